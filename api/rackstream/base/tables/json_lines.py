"""Reads a JSON Lines file as a table."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal
from itertools import chain, islice
from typing import Final

from rackstream.base.tables.header import HEADER_ROWS
from rackstream.domain.errors import TableRefused

MAX_DOCUMENT_CHARS: Final = 100_000_000

_NO_RECORD: Final = re.compile(r"[\[\]]?|```\w*|//.*")
"""Matches lines without a record: empty ones, comments, and the brackets of a JSON list."""


def is_json(start: Sequence[str]) -> bool:
    """Whether a file that begins with these lines is JSON rather than CSV."""
    text = "".join(line[:100] for line in start if not _NO_RECORD.fullmatch(line.strip()))
    return "".join(text.split()).startswith(('{"', "[{", "[["))


def json_names(start: Sequence[str], *, is_deep: bool = False) -> list[str]:
    """Return the JSON keys in these lines, including nested ones such as those in `usage`."""
    return list({key: None for _, cells in _objects(start, ".", is_deep=is_deep) for key in cells})


def json_rows(
    lines: Iterable[str], names: Sequence[str], decimal_mark: str, *, is_deep: bool = False
) -> Iterator[tuple[int, list[str]]]:
    """Yield each JSON line's row number and its values for the keys `names`. Raises
    TableRefused."""
    for row, cells in _objects(lines, decimal_mark, is_deep=is_deep):
        yield row, [cells.get(name, "") for name in names]


def unwrapped(lines: Iterable[str]) -> Iterator[str]:
    """Convert a JSON document to JSON Lines, if it is a list of objects or has one as its `data`.
    Any other text, and a document above `MAX_DOCUMENT_CHARS`, is passed on as it is."""
    rest = iter(lines)
    start = list(islice(rest, HEADER_ROWS))
    if not is_json(start):
        return chain(start, rest)
    size = sum(map(len, start))
    for line in rest:
        start.append(line)
        size += len(line)
        if size > MAX_DOCUMENT_CHARS:
            return chain(start, rest)
    try:
        document = json.loads("".join(start))
    except ValueError, RecursionError:
        return iter(start)
    records = document.get("data") if isinstance(document, dict) else document
    if not isinstance(records, list) or not all(isinstance(record, dict) for record in records):
        return iter(start)
    # A key that is null in the first rows must still become a column.
    return (
        json.dumps({key: "" if value is None else value for key, value in record.items()}) + "\n"
        for record in records
    )


def _objects(
    lines: Iterable[str], decimal_mark: str, *, is_deep: bool
) -> Iterator[tuple[int, dict[str, str]]]:
    for row, line in enumerate(lines, 1):
        text = line.strip().removesuffix(",")
        try:
            found = json.loads("{}" if _NO_RECORD.fullmatch(text) else text, parse_float=Decimal)
        except ValueError, ArithmeticError, RecursionError:
            found = None
        if not isinstance(found, dict):
            raise TableRefused(
                "the file is JSON, but this line is not one whole object. Save it as CSV, or with"
                " one object in each line. To convert a JSON list, run `jq -c '.[]' FILE`",
                row=row,
            )
        inner = [pair for part in found.values() if isinstance(part, dict) for pair in part.items()]
        if is_deep:
            parts = [(key, part) for key, part in inner if isinstance(part, dict)]
            inner += [(f"{key}.{name}", cell) for key, part in parts for name, cell in part.items()]
        yield (
            row,
            {
                key: str(value).replace(".", decimal_mark if isinstance(value, Decimal) else ".")
                for key, value in (*inner, *found.items())
                if not isinstance(value, dict | list | None)
            },
        )
