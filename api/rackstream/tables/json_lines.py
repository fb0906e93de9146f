"""Reads a log with one JSON object in each line as a table."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal

from rackstream.errors import TableRefused


def is_json(start: Sequence[str]) -> bool:
    """Whether a file that begins with these lines is JSON rather than CSV."""
    return "".join("".join(start)[:200].split()).startswith(('{"', "[{", "[["))


def json_names(start: Sequence[str]) -> list[str]:
    """The keys in the first lines. Those of inner objects count too: `usage` has the tokens."""
    return list({key: None for _, cells in _objects(start, ".") for key in cells})


def json_rows(
    lines: Iterable[str], names: Sequence[str], decimal_mark: str
) -> Iterator[tuple[int, list[str]]]:
    """The row number and the cells of each line. Raises TableRefused."""
    for row, cells in _objects(lines, decimal_mark):
        yield row, [cells.get(name, "") for name in names]


def _objects(lines: Iterable[str], decimal_mark: str) -> Iterator[tuple[int, dict[str, str]]]:
    for row, line in enumerate(lines, 1):
        try:
            found = json.loads(line.strip() or "{}", parse_float=Decimal)
        except (ValueError, ArithmeticError, RecursionError):
            found = None
        if not isinstance(found, dict):
            raise TableRefused(
                "the file is JSON, but this line is not one whole object: save it as CSV, or with"
                " one object in each line, as `jq -c '.[]'` does with a list",
                row=row,
            )
        inner = [pair for part in found.values() if isinstance(part, dict) for pair in part.items()]
        yield (
            row,
            {
                key: str(value).replace(".", decimal_mark if isinstance(value, Decimal) else ".")
                for key, value in (*inner, *found.items())
                if not isinstance(value, dict | list | None)
            },
        )
