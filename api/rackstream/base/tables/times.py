"""Parses the times of one column: Unix times, ISO 8601 and the dates of spreadsheets."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Final

from rackstream.base.tables.columns import Column, name_and_unit
from rackstream.base.tables.header import bad_cell, shown
from rackstream.base.tables.layout import DATE_ORDERS, NO_LAYOUT, Layout
from rackstream.base.tables.numbers import (
    ambiguous_mark,
    decimal_mark,
    is_rounded,
    plain_number,
    plain_text,
)
from rackstream.base.tables.rows import Rows
from rackstream.domain.errors import TableRefused
from rackstream.domain.types import DAY_SECONDS

SECOND_US: Final = 1_000_000
_DAY_US: Final = Decimal(DAY_SECONDS * SECOND_US)
_MICROSECOND: Final = timedelta(microseconds=1)

MAX_SECONDS: Final = 32_503_680_000
"""The year 3000 in Unix seconds. A larger number is taken to be in a smaller unit, such as ms."""

TIME_UNITS: Final[Mapping[str, Decimal | None]] = {
    "": None,
    "s": Decimal(SECOND_US),
    "sec": Decimal(SECOND_US),
    "seconds": Decimal(SECOND_US),
    "ms": Decimal(1_000),
    "milliseconds": Decimal(1_000),
    "us": Decimal(1),
    "\u03bcs": Decimal(1),
    "microseconds": Decimal(1),
    "ns": Decimal("0.001"),
    "nanoseconds": Decimal("0.001"),
    "utc": None,
}
"""Maps a column's unit to its length in microseconds. With None, the unit is inferred."""

TIME_NAMES: Final = (
    "timestamp",
    "time",
    "datetime",
    "ts",
    "created at",
    "created",
    "start time",
    "arrival time",
    "arrived at",
    "date",
)
"""The names that logs and monitoring tools use for their timestamp column."""

DATE: Final = Column("date", ("date", "day", "datum"), is_required=False)
"""The separate date column of a table whose times have no date."""

TIME_OF_DAY: Final = re.compile(r"\d\d?:\d\d")
TIME_IN_DATE: Final = re.compile(r"[ T]+\d\d?:\d\d.*")
"""Matches the time of day in a date. Workbooks add 00:00 to plain dates."""

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_EPOCH_AS_DAY: Final = 25_569
"""The spreadsheet day number of 1 January 1970."""

_SHOWN_DECIMALS: Final = 6
_YEAR_DIGITS: Final = 4
_DAY_FIRST: Final = DATE_ORDERS[0]
_MONTHS: Final = (
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
)
_MAX_DAY: Final = 31

MAX_HELD_ROWS: Final = 200_000
"""The maximum number of rows buffered until a later row reveals the format of their times."""

_CACHED_TIMES: Final = 100_000

# Spreadsheet day numbers for 2009 to 2069. Elapsed seconds can be in this range too, but rarely
# have as many decimals as a spreadsheet shows (5) or stores (10 and more).
_DAY_NUMBER: Final = re.compile(r"(?:[45]\d|6[01])\d{3}[.,](?:\d{5}|\d{10,})")

_ISO: Final = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d\S*")
_OTHER: Final = re.compile(
    r"(?P<date>\d{1,4}(?P<mark>[./-])\d{1,2}(?P=mark)\d{1,4}"
    r"|\d{1,2}\.?[ -][a-z]{3,9}\.?[ -]\d{2,4}|[a-z]{3,9}\.? \d{1,2},? \d{4}),?[ T]+"
    r"(?P<hour>\d{1,2}):(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?"
    r"(?: ?(?P<half>[ap])\.?m\.?)?(?: ?(?P<offset>Z|[+-]\d\d:?\d\d))?",
    re.IGNORECASE,
)
_MINUTE: Final = re.compile(r"[ T]\d\d?:\d\d$")
_SECONDS: Final = re.compile(r"[0-5][0-9](?:\.[0-9]{1,6})?")
_UNIX_SECONDS: Final = re.compile(r"[0-9]{10}(?:\.[0-9]{1,6})?")
_DATE_PART: Final = re.compile(r"[^\W_]+")

HAS_OFFSET: Final = re.compile(r":\d\d(?:\.\d+)?(?: ?[AP]M)? ?(?:Z|UTC|GMT|[+-]\d\d(?::?\d\d)?)$")
_ZONE_NAMES: Final = ("timezone", "tz", "utcoffset")
_UTC: Final = re.compile(r"(?:Etc/)?(?:UTC|GMT|Z)?[+-]?[0:]*", re.IGNORECASE)


class AmbiguousTime(TableRefused):
    """A time that can be read in two ways, such as 11/12/2023. A later row may resolve it."""


class TimeColumn:
    """Parses a column's times as microseconds since 1970. Times without a zone are in UTC.

    If no unit is given, it is inferred from the first number. A date such as 11/12/2023 is
    ambiguous until `layout` or an earlier row shows the order of day and month. Without a unit,
    1,020 is ambiguous until the decimal mark is known. A comma-separated file is assumed to use a
    decimal point.
    """

    def __init__(
        self,
        name: str,
        unit_us: Decimal | None = None,
        separator: str = ",",
        layout: Layout = NO_LAYOUT,
    ) -> None:
        self._name = name
        self._layout = layout
        self._unit_us = unit_us
        self._has_stated_unit = unit_us is not None
        self._decimal_mark = layout.decimal_mark or ("." if separator == "," else None)
        self._orders: Sequence[str] = (layout.dates,) if layout.dates else DATE_ORDERS
        self._minutes_us: dict[str, int] = {}
        self._seconds_us: dict[str, int] = {}
        self._others_us: dict[str, int] = {}
        self.has_local_times = False
        """Whether a date and time had no zone."""

    @property
    def has_assumed_seconds(self) -> bool:
        """Whether the times are numbers without a unit that were read as seconds."""
        return not self._has_stated_unit and self._unit_us == SECOND_US

    @property
    def date_order(self) -> str | None:
        """The order of day, month and year, once it is known."""
        return self._orders[0] if len(self._orders) == 1 else None

    def parse(self, text: str, row: int) -> int:
        """Parse one timestamp. Raises TableRefused, which names the row."""
        # A log has millions of distinct times, but far fewer minutes, and seconds of a minute.
        minute, _, seconds = text.rpartition(":")
        if minute in self._minutes_us and seconds in self._seconds_us:
            return self._minutes_us[minute] + self._seconds_us[seconds]
        if text in self._others_us:
            return self._others_us[text]
        if self._unit_us == SECOND_US and _UNIX_SECONDS.fullmatch(text):
            return _remember(self._others_us, text, _microseconds(text))
        at_us = self._parse(text, row)
        if _SECONDS.fullmatch(seconds) and _MINUTE.search(minute):
            seconds_us = _remember(self._seconds_us, seconds, _microseconds(seconds))
            _remember(self._minutes_us, minute, at_us - seconds_us)
            return at_us
        return _remember(self._others_us, text, at_us)

    def _parse(self, text: str, row: int) -> int:
        spelled = text.strip().removesuffix(" UTC").removesuffix(" GMT")
        if not _ISO.fullmatch(spelled):
            number = plain_number(spelled)
            if number is not None:
                return self._from_number(number, text, row)
            spelled = self._iso(plain_text(spelled), text, row)
        try:
            at = datetime.fromisoformat(spelled)
        except ValueError:
            raise bad_cell(self._name, text, row, "does not exist as a date or time") from None
        self.has_local_times |= at.tzinfo is None and not text.rstrip().endswith(("UTC", "GMT"))
        since = (at if at.tzinfo else at.replace(tzinfo=UTC)) - _EPOCH
        return self._checked(since // _MICROSECOND, text, row)

    def _from_number(self, number: Decimal, text: str, row: int) -> int:
        if is_rounded(text):
            remedy = "format the column as a number without decimals, and save it again"
            raise bad_cell(self._name, text, row, f"was rounded by a spreadsheet: {remedy}")
        if self._layout.decimal_mark or not self._has_stated_unit:
            number *= 1_000 if self._has_thousands(text, row) else 1
        if self._unit_us is None:
            self._unit_us = _unit_of(number, text)
        # Compare before multiplying, because the number may be huge.
        if not 0 <= number <= MAX_SECONDS * SECOND_US / self._unit_us:
            return self._checked(-1, text, row)
        at_us = int((number * self._unit_us).to_integral_value())
        if self._unit_us == _DAY_US:
            at_us = _without_rounding(at_us, number) - _EPOCH_AS_DAY * int(_DAY_US)
        return self._checked(at_us, text, row)

    def _has_thousands(self, text: str, row: int) -> bool:
        """Whether the comma or point in a number such as 1,020 is a thousands separator."""
        self._decimal_mark = self._decimal_mark or decimal_mark(text)
        mark = ambiguous_mark(text)
        if mark is None or mark == self._decimal_mark:
            return False
        if self._layout.decimal_mark is None:
            raise AmbiguousTime(
                f"{self._name} {shown(text)} is ambiguous: write {text.strip().replace(mark, '')}"
                f" or {text.strip().replace(mark, '.')}0, or"
                f" {self._layout.remedy('decimal=point', 'decimal=comma')}",
                row=row,
                value=text,
            )
        return True

    def _iso(self, spelled: str, text: str, row: int) -> str:
        """Convert a date in any usual order and with any usual separator to ISO format."""
        found = _OTHER.fullmatch(spelled)
        if found is None:
            rule = "is not YYYY-MM-DD HH:MM:SS or a Unix time"
            hint = f": {self._layout.remedy('date=NAME')}" if TIME_OF_DAY.match(spelled) else ""
            raise bad_cell(self._name, text, row, rule + hint)
        parts = _DATE_PART.findall(found["date"])
        if found["mark"] is None:
            day, name = sorted(parts[:2])
            months = (n for n, month in enumerate(_MONTHS, 1) if month.startswith(name.lower()))
            return _as_iso(found, (parts[2], next(months, 0), int(day)))
        if len(parts[0]) == _YEAR_DIGITS:
            return _as_iso(found, (parts[0], int(parts[1]), int(parts[2])))
        readings = _readings(*parts)
        if found["mark"] == "." and self._layout.dates is None:
            readings = {order: date for order, date in readings.items() if order == _DAY_FIRST}
        if not readings:
            raise bad_cell(self._name, text, row, "does not exist as a date or time")
        orders = [order for order in self._orders if order in readings]
        if not orders:
            source = f"the date format set by {self._layout.option} or by an earlier row"
            raise bad_cell(self._name, text, row, f"is not {' or '.join(self._orders)}, {source}")
        self._orders = orders
        if len({readings[order] for order in orders}) > 1:
            remedy = self._layout.remedy(*(f"dates={order}" for order in orders))
            raise AmbiguousTime(
                f"{self._name} {shown(text)} is ambiguous: {remedy}", row=row, value=text
            )
        return _as_iso(found, readings[orders[0]])

    def _checked(self, at_us: int, text: str, row: int) -> int:
        if not 0 <= at_us <= MAX_SECONDS * SECOND_US:
            raise bad_cell(
                self._name, text, row, "is outside the years 1970 to 3000", [0, MAX_SECONDS]
            )
        return at_us


class TimedRows:
    """Parses each row's time, and yields (row number, Unix microseconds, cells).

    `rows` must have `time` as its first column, and may have DATE as its second. The time format is
    inferred from the first rows. Summary rows are skipped. If a time zone column names a zone other
    than UTC, the row's time must have its own UTC offset, or it is refused.
    """

    def __init__(self, rows: Rows) -> None:
        self._rows = rows
        unit_us = rows.unit_of("time", TIME_UNITS)
        self._column = TimeColumn(rows.place("time").name, unit_us, rows.separator, rows.layout)
        others = {} if rows.place("time").unit else rows.other_columns()
        self._zones = {i: n for i, n in others.items() if name_and_unit(n)[0] in _ZONE_NAMES}

    @property
    def has_local_times(self) -> bool:
        return self._column.has_local_times

    @property
    def milliseconds_remedy(self) -> str:
        """Advice on how to declare the times as milliseconds. Empty unless seconds were assumed."""
        if not self._column.has_assumed_seconds:
            return ""
        return self._rows.layout.remedy(self._rows.place("time").setting("time", "ms"))

    def __iter__(self) -> Iterator[tuple[int, int, Sequence[str]]]:
        parse = self._column.parse
        held: list[tuple[int, Sequence[str]]] = []
        has_dates = "date" in self._rows
        for row, given in self._rows:
            cells = given
            if has_dates and TIME_OF_DAY.match(cells[0]):
                cells = (f"{TIME_IN_DATE.sub('', cells[1])} {cells[0]}", *cells[1:])
            try:
                at_us = parse(cells[0], row)
            except AmbiguousTime:
                at_us = None
            except TableRefused:
                if self._rows.is_summary():
                    self._rows.left_out["Rows with a total or a remark"] += 1
                    continue
                raise
            if self._zones:
                self._require_utc(cells[0], row)
            if at_us is not None and not held:
                yield row, at_us, cells
                continue
            held.append((row, cells))
            if len(held) == MAX_HELD_ROWS or (at_us is not None and self._is_clear(*held[0])):
                yield from ((row, parse(cells[0], row), cells) for row, cells in held)
                held.clear()
        yield from ((row, parse(cells[0], row), cells) for row, cells in held)

    def _require_utc(self, time: str, row: int) -> None:
        rows = self._rows
        for index, name in self._zones.items():
            zone = rows.fields[index].strip()
            if ":" in time and not _UTC.fullmatch(zone) and not HAS_OFFSET.search(time.strip()):
                remedy = rows.layout.remedy(rows.place("time").setting("time", "UTC"))
                rule = f"is not UTC: export the times in UTC. To read them as they are, {remedy}"
                raise bad_cell(name, zone, row, rule)

    def _is_clear(self, row: int, cells: Sequence[str]) -> bool:
        try:
            self._column.parse(cells[0], row)
        except AmbiguousTime:
            return False
        return True


def _remember(known: dict[str, int], text: str, microseconds: int) -> int:
    if len(known) == _CACHED_TIMES:
        known.clear()
    known[text] = microseconds
    return microseconds


def _microseconds(seconds: str) -> int:
    whole, _, fraction = seconds.partition(".")
    return int(whole + fraction.ljust(6, "0"))


def _readings(first: str, second: str, last: str) -> dict[str, tuple[str, int, int]]:
    """Return (year, month, day) for each date order in which the three parts are plausible."""
    orders = zip(
        DATE_ORDERS,
        ((last, second, first), (last, first, second), (first, second, last)),
        strict=True,
    )
    return {
        order: (year, int(month), int(day))
        for order, (year, month, day) in orders
        if len(year) in (2, _YEAR_DIGITS) and int(month) <= len(_MONTHS) and int(day) <= _MAX_DAY
    }


def _unit_of(number: Decimal, text: str) -> Decimal:
    """Guess a number's time unit, and return the unit's length in microseconds. The unit of a
    spreadsheet's date is a day. For other numbers, it is the first of s, ms, µs and ns that gives a
    time before the year 3000."""
    if _DAY_NUMBER.fullmatch(text.strip()):
        return _DAY_US
    powers = (power for power in (0, 3, 6, 9) if number <= MAX_SECONDS * 10**power)
    return Decimal(SECOND_US).scaleb(-next(powers, 0))


def _without_rounding(at_us: int, days: Decimal) -> int:
    """Round a spreadsheet time to the second, or to the millisecond if `days` has over 6
    decimals."""
    exponent = days.as_tuple().exponent
    step = SECOND_US if isinstance(exponent, int) and exponent >= -_SHOWN_DECIMALS else 1_000
    return (at_us + step // 2) // step * step


def _as_iso(found: re.Match[str], date: tuple[str, int, int]) -> str:
    """Rewrite a matched date in ISO format. Two-digit years count from 2000."""
    year, month, day = date
    hour = int(found["hour"])
    if found["half"] and 1 <= hour <= 12:
        hour = hour % 12 + (12 if found["half"] in "pP" else 0)
    seconds = f"{found['second'] or '00'}.{(found['fraction'] or '0')[:9]}"
    return (
        f"{'20' * (len(year) == 2)}{year}-{month:02}-{day:02} {hour:02}:{found['minute']}:{seconds}"
        f"{(found['offset'] or '').upper()}"
    )


def parse_days(cells: Sequence[tuple[int, str]], separator: str, layout: Layout) -> list[date]:
    """Parse a column of dates, given as (row, text). One unambiguous date, such as 30/11/2023,
    decides the order of day and month for the whole column."""
    times = TimeColumn("date", separator=separator, layout=layout)

    def parse(row: int, text: str) -> date:
        text = text.strip()
        if re.fullmatch(r"\d{8}", text):
            text = f"{text[:4]}-{text[4:6]}-{text[6:]}"
        if re.fullmatch(r"\d{5}(?:[.,]\d+)?", text):
            text = f"{text[:5]}.00000"  # A spreadsheet's number of the day.
        elif ":" not in text and not re.fullmatch(r"[\d]+(?:[.,][\dE+]+)?", text):
            text += " 00:00"
        elif ":" in text:
            # Keep the day that the file states, without converting time zones.
            text = re.sub(r"(?<=:\d\d) ?[+-]\d\d:?\d\d$", "", text)
        return (_EPOCH + times.parse(text, row) * _MICROSECOND).date()

    for row, text in cells:
        with suppress(AmbiguousTime):
            parse(row, text)
    return [parse(row, text) for row, text in cells]
