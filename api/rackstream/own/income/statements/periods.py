"""Reads the days that each row of a table covers."""

import re
from calendar import monthrange
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import date
from itertools import islice
from typing import Final, NamedTuple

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
_BETWEEN: Final = re.compile(r" (?:-|to|until|through|bis) | ?[–—] ?|(?<=-\d\d)/(?=\d{4}-)")
_MONTHS: Final = ("%Y-%m", "%m/%Y", "%b %Y", "%B %Y")


class Dates(NamedTuple):
    """A row's own date and the days that it covers, since 1970."""

    day: int
    days: range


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


def split_periods(found: Sequence[Entry], rows: Rows) -> bool:
    """Move the days in the column `period` to `from` and `until`. False if it has no days."""
    cells = [entry.cells for entry in found if entry.cells["period"] and not entry.cells["until"]]
    ends = [_ends_of(row["period"], rows) for row in cells]
    if not all(ends):
        return False
    for row, (first, last) in zip(cells, filter(None, ends), strict=True):
        row["from"] = first
        row["until"] = last
    return True


def _ends_of(text: str, rows: Rows) -> tuple[str, str] | None:
    """Read two dates, or a month."""
    ends = _BETWEEN.split(text)
    if len(ends) == 2 and all(_is_date(end, rows) for end in ends):
        return ends[0], ends[1]
    for pattern in _MONTHS:
        with suppress(ValueError):
            first = date.strptime(f"1 {text}", f"%d {pattern}")
            return str(first), str(first.replace(day=monthrange(first.year, first.month)[1]))
    return None


def read_dates(
    wanted: Sequence[Entry], found: Sequence[Entry], rows: Rows, default_days: int
) -> dict[int, Dates]:
    """Return the dates of the `wanted` rows, by row number. Raises InvalidInput."""
    dated = _date_cells(wanted)
    try:
        days = parse_days(dated, rows.separator, rows.layout)
    except AmbiguousTime:
        # Any row can reveal the order of day and month.
        others = [cell for cell in _date_cells(found) if _DAY_AND_MONTH.match(cell[1])]
        days = parse_days([*dated, *others], rows.separator, rows.layout)
    date_of = dict(zip(dated, days, strict=False))
    dates = {}
    for entry in wanted:
        row = entry.row
        cells = entry.cells
        if not cells["date"]:
            raise TableRefused("the row has no date: fill it in", row=row)
        end = date_of[row, cells["until"] or cells["date"]]
        last = (end - EPOCH).days
        first = last - default_days + 1
        if cells["from"]:
            start = date_of[row, cells["from"]]
            first = (start - EPOCH).days
            last -= _is_exclusive(start, end, cells["until"])
        if not 0 <= first <= last < MAX_DAY:
            raise TableRefused(
                "the period ends before it starts, or lies outside the years 1970 to 2148: check"
                " the row's dates",
                row=row,
            )
        dates[row] = Dates((date_of[row, cells["date"]] - EPOCH).days, range(first, last + 1))
    return dates


def _is_exclusive(start: date, end: date, text: str) -> bool:
    """Whether a period ends as its last date begins: after whole months, or at midnight."""
    return bool(text) and start < end and (start.day == end.day or "T00:00" in text)


def doubt_future(
    income: Sequence[Entry], dates: Mapping[int, Dates], today: int, summary: Summary
) -> None:
    # East of Greenwich it may be tomorrow already.
    if future := [e for e in income if dates[e.row].day > today + 1]:
        summary.findings.doubt(
            "future",
            f"The date of {counted(len(future), 'row')} is in the future, first in row"
            f" {future[0].row}: {shown(future[0].cells['date'])}.",
        )


def _date_cells(found: Sequence[Entry]) -> list[tuple[int, str]]:
    return [(e.row, e.cells[key]) for key in _DATE_KEYS for e in found if e.cells[key]]
