"""Reads the days that each row of a table covers."""

import re
from collections.abc import Sequence
from itertools import islice
from typing import Final

from rackstream.base.tables.header import shown
from rackstream.base.tables.rows import Rows
from rackstream.base.tables.times import AmbiguousTime, parse_days
from rackstream.domain.errors import InvalidInput, TableRefused
from rackstream.domain.formatting import counted
from rackstream.domain.revenue.outside_income import MAX_DAY
from rackstream.own.income.statements.entries import (
    Entry,
)
from rackstream.own.income.statements.formats import (
    Kind,
    words,
)
from rackstream.own.income.statements.lines import EPOCH, Summary

_DATE_KEYS: Final = ("date", "from", "until")
_SAMPLE_CELLS: Final = 20
_DAY_AND_MONTH: Final = re.compile(r"\d\d?[-/.]\d\d?[-/.]\d{2,4}")
_DATE_LIKE: Final = re.compile(r"\d{1,4}[-/.]\d\d?\b.*|[\w .,]{0,14}\b20\d\d")
_TIME: Final = re.compile(r"[ T]\d\d?:\d\d.*")


def party_columns(found: Sequence[Entry], rows: Rows) -> list[str]:
    """Return the keys of the columns "From" and "To" if they hold payer and payee, not dates."""
    keys = [
        key
        for key in ("from", "until")
        if key in rows
        and key not in rows.layout.columns
        and words(rows.place(key).name) in ("from", "to")
    ]
    for key in keys:
        filled = (e.cells[key] for e in found if e.kind in (Kind.INCOME, Kind.UNKNOWN))
        sample = list(islice(filter(None, filled), _SAMPLE_CELLS))
        if 2 * sum(_is_date(text, rows) for text in sample) < len(sample):
            return keys
    return []


def _is_date(text: str, rows: Rows) -> bool:
    """Whether a cell is meant as a date. It need not be valid."""
    try:
        parse_days([(0, text)], rows.separator, rows.layout)
    except InvalidInput:
        return bool(_DATE_LIKE.fullmatch(text))
    return True


def day_text(entry: Entry) -> str:
    """Return a row's last day as the file writes it, without the time."""
    return _TIME.sub("", entry.cells["until"] or entry.cells["date"])


def read_periods(
    found: Sequence[Entry], rows: Rows, *, default_days: int, today: int, summary: Summary
) -> dict[int, range]:
    """Return the days of each income row, by row number. Raises InvalidInput."""
    income = [entry for entry in found if entry.kind is Kind.INCOME]
    dated = _date_cells(income)
    try:
        days = parse_days(dated, rows.separator, rows.layout)
    except AmbiguousTime:
        # Any row can reveal the order of day and month.
        others = [cell for cell in _date_cells(found) if _DAY_AND_MONTH.match(cell[1])]
        days = parse_days([*dated, *others], rows.separator, rows.layout)
    day_of = {cell: (day - EPOCH).days for cell, day in zip(dated, days, strict=False)}
    periods = {}
    for entry in income:
        row = entry.row
        cells = entry.cells
        last = day_of[row, cells["until"] or cells["date"]]
        first = day_of[row, cells["from"]] if cells["from"] else last - default_days + 1
        if not 0 <= first <= last < MAX_DAY:
            raise TableRefused(
                "the period ends before it starts, or lies outside the years 1970 to 2148: check"
                " the row's dates",
                row=row,
            )
        periods[row] = range(first, last + 1)
    # East of Greenwich it may be tomorrow already.
    if future := [e for e in income if day_of[e.row, e.cells["date"]] > today + 1]:
        summary.findings.doubt(
            "future",
            f"The date of {counted(len(future), 'row')} is in the future, first in row"
            f" {future[0].row}: {shown(future[0].cells['date'])}.",
        )
    return periods


def _date_cells(found: Sequence[Entry]) -> list[tuple[int, str]]:
    return [(e.row, e.cells[key]) for key in _DATE_KEYS for e in found if e.cells[key]]
