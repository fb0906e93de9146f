"""Reads a statement of income earned off the platform: a table, or Vast.ai's earnings."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from itertools import chain, islice
from pathlib import Path
from typing import Final

from rackstream.errors import TableRefused
from rackstream.features.income.statements.formats import REQUIRED, format_of, required_columns
from rackstream.features.income.statements.lines import Line, Summary
from rackstream.features.income.statements.table import NO_CHOICES, Choices, TableReader
from rackstream.features.income.statements.vast import is_vast, read_earnings
from rackstream.tables.columns import with_layout
from rackstream.tables.files import table_lines
from rackstream.tables.header import HEADER_ROWS
from rackstream.tables.layout import NO_LAYOUT, Layout
from rackstream.tables.rows import header_of

MAX_ROWS: Final = 20_000


def read_statement(
    path: Path,
    today: int,
    layout: Layout = NO_LAYOUT,
    machines: Collection[int] = (),
    choices: Choices = NO_CHOICES,
) -> tuple[list[Line], Summary]:
    """Read the lines of income, and a summary of how the file was read. `machines` are the
    cluster's machine ids at Vast.ai. Raises InvalidInput."""
    required = required_columns()
    named = {key: name for key, name in layout.columns.items() if key in REQUIRED}
    finding = replace(layout, columns=named)
    rest = _limited(table_lines(path, required, finding))
    start = list(islice(rest, HEADER_ROWS))
    if is_vast(start):
        return read_earnings(chain(start, rest), set(machines), today)
    if machines:
        raise TableRefused("--machine is for Vast.ai's earnings: use --layout only=COLUMN=VALUE")
    form = format_of(header_of(start, with_layout(required, finding)).names)
    reader = TableReader(chain(start, rest), form, layout, choices)
    return reader.lines(today), reader.summary


def _limited(text: Iterable[str]) -> Iterator[str]:
    for row, line in enumerate(text, 1):
        if row > MAX_ROWS:
            raise TableRefused(f"more than {MAX_ROWS:,} rows: split the file", limit=MAX_ROWS)
        yield line
