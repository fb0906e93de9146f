"""Reads a statement of income earned off the platform: a table, or Vast.ai's earnings."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from itertools import chain, islice
from pathlib import Path
from typing import Final

from rackstream.base.files.presence import is_file
from rackstream.base.tables.columns import Column, name_and_unit, with_layout
from rackstream.base.tables.files import table_lines
from rackstream.base.tables.garbage_collection import without_garbage_collection
from rackstream.base.tables.header import HEADER_ROWS, Header
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.base.tables.rows import header_of
from rackstream.domain.errors import TableRefused
from rackstream.domain.revenue.outside_income import source_id
from rackstream.own.income.statements.choices import NO_CHOICES, Choices
from rackstream.own.income.statements.formats import (
    ANY_TABLE,
    REQUIRED,
    format_of,
    required_columns,
)
from rackstream.own.income.statements.lines import Line, Summary
from rackstream.own.income.statements.litellm import is_litellm
from rackstream.own.income.statements.table import MAX_ROWS, TableReader
from rackstream.own.income.statements.vast import is_vast, read_earnings

_MAX_LINES: Final = 10 * MAX_ROWS
"""Leaves room for headings, empty lines and cells of several lines."""


@without_garbage_collection()
def read_statement(
    path: Path,
    today: int,
    layout: Layout = NO_LAYOUT,
    machines: Collection[int] = (),
    choices: Choices = NO_CHOICES,
) -> tuple[list[Line], Summary]:
    """Read the lines of income, and a summary of how the file was read. `machines` are the
    cluster's machine ids at Vast.ai. Raises InvalidInput."""
    named = {key: name for key, name in layout.columns.items() if key in REQUIRED}
    finding = replace(layout, columns=named)
    # A sheet or header with references is preferred to one without.
    try:
        start, rest = _opened(path, required_columns(), finding)
    except TableRefused:
        if not is_file(path):
            raise
        start, rest = _opened(path, _lenient_columns(), finding)
    if is_vast(start):
        if choices.conditions:
            raise TableRefused("--where does not apply to Vast.ai's earnings: use --machine")
        return read_earnings(chain(start, rest), set(machines), today, choices.source)
    if machines:
        raise TableRefused(
            "--machine applies only to Vast.ai's earnings files: select rows with --where"
            " COLUMN=VALUE"
        )
    try:
        header, required = _find_header(start, finding)
        form = format_of(header.names)
        headings = sorted(filter(None, (name_and_unit(name)[0] for name in header.names)))
        source = source_id(
            choices.source or (" ".join(headings) if form is ANY_TABLE else form.name)
        )
        accepted = dict.fromkeys((*choices.accepted.get(source.hex(), ()), *layout.ignored))
        layout = replace(layout, ignored=tuple(accepted))
        reader = TableReader(
            chain(start, rest), form, layout, choices, required=required, source_id=source
        )
    except TableRefused:
        if is_litellm(start) and not layout.columns:
            raise TableRefused("the file looks like LiteLLM's log or export: add --sales") from None
        raise
    return reader.lines(today), reader.summary


def _find_header(start: list[str], finding: Layout) -> tuple[Header, Collection[str]]:
    """Find the header, and the keys of the columns that it must have."""
    required: Collection[str] = REQUIRED
    header = header_of(start, with_layout(required_columns(), finding))
    if not header.is_complete:
        header = header_of(start, with_layout(_lenient_columns(), finding))
        # Two columns of references are an error, not a table without any.
        if not any(places for column, places in header.places.items() if column.key == "reference"):
            required = ("date", "amount")
    return header, required


def _lenient_columns() -> list[Column]:
    return [replace(column, is_required=column.key != "reference") for column in required_columns()]


def _opened(path: Path, columns: list[Column], layout: Layout) -> tuple[list[str], Iterator[str]]:
    rest = _limited(table_lines(path, columns, layout))
    return list(islice(rest, HEADER_ROWS)), rest


def _limited(text: Iterable[str]) -> Iterator[str]:
    for row, line in enumerate(text, 1):
        if row > _MAX_LINES:
            raise TableRefused(
                f"the statement has more than {_MAX_LINES:,} lines: split the file",
                limit=_MAX_LINES,
            )
        yield line
