"""Reads a supplier's electricity prices, for hours or parts of them."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from itertools import chain, islice
from math import gcd
from pathlib import Path
from typing import Final

from rackstream.errors import TableRefused
from rackstream.formatting import utc
from rackstream.operations.power.price_columns import PriceColumns, PriceFormat, find_columns
from rackstream.tables.files import table_lines
from rackstream.tables.header import HEADER_ROWS, shown
from rackstream.tables.local_times import parse_local_times
from rackstream.tables.numbers import has_no_reading, parse_amounts
from rackstream.tables.rows import Rows
from rackstream.types import EPOCH_SECONDS

MAX_PRICES: Final = 120_000
"""More than a year of five-minute intervals."""

_AFTER_START: Final = re.compile(r" [-–] | \([A-Z/]+\)")
"""What follows the start in `01.01.2027 00:00 (CET) - 01.01.2027 01:00 (CET)`."""

_TIME_OF_DAY: Final = re.compile(r"\d{1,2}:\d\d")
_HOUR: Final = re.compile(r"(0?[1-9]|1\d|2[0-4])(?::00){0,2}")
_NEGATIVE: Final = re.compile(r"\$?[-−–](.+)|\((.+)\)")
_DECIMAL_COMMA: Final = re.compile(r"\d+,\d{1,2}")


@dataclass(frozen=True, slots=True)
class PowerPrices:
    """10⁻⁶ dollars a kWh, by the Unix second at which an interval starts."""

    by_start: Mapping[int, Fraction]

    @property
    def epochs(self) -> range:
        """From the first whole hour to that of the last price."""
        first, last = min(self.by_start), max(self.by_start)
        return range(-(-first // EPOCH_SECONDS), last // EPOCH_SECONDS + 1)

    def hourly(self, epochs: range) -> dict[int, Fraction]:
        """The mean price of each hour. Raises TableRefused if an interval has no price."""
        starts = [one for one in self.by_start if one // EPOCH_SECONDS in epochs]
        step = gcd(EPOCH_SECONDS, *starts)
        means = {}
        for epoch in epochs:
            parts = range(epoch * EPOCH_SECONDS, (epoch + 1) * EPOCH_SECONDS, step)
            for start in parts:
                if start not in self.by_start:
                    raise TableRefused(
                        f"the file has no price for the {step // 60} minutes from {utc(start)}",
                        value=start,
                    )
            means[epoch] = Fraction(sum(self.by_start[one] for one in parts), len(parts))
        return means


def read_prices(path: Path, given: PriceFormat) -> PowerPrices:
    """The prices in a file. Raises InvalidInput with the row and the remedy."""
    lines = table_lines(path, [given.time_column or "start", given.price_column or "price"])
    start = list(islice(lines, HEADER_ROWS))
    columns = find_columns(start, given)
    chosen, wanted = given.only or (columns.time, None)
    rows = Rows(chain(start, lines), [columns.date, columns.time, columns.price, chosen])
    times: list[tuple[int, str]] = []
    prices: list[tuple[int, str]] = []
    for row, cells in rows:
        date, time, price, choice = map(str.strip, cells)
        is_data = not (rows.is_total() or rows.is_repeated_header() or has_no_reading(price))
        if not is_data or wanted not in (None, choice):
            continue
        if len(times) == MAX_PRICES:
            raise TableRefused(
                f"more than {MAX_PRICES:,} prices: split the file", row=row, limit=MAX_PRICES
            )
        times.append((row, _start_of(date, time, columns, row)))
        prices.append((row, price))
    if not times:
        where = "" if wanted is None else f" where {chosen} is {shown(wanted)}"
        raise TableRefused(f"column {shown(columns.price)} has no prices{where}")
    found: dict[int, int] = {}
    for (row, text), second, amount in zip(
        times,
        parse_local_times(times, columns.time, columns.zone),
        _signed_amounts(prices, rows.separator),
        strict=True,
    ):
        if found.setdefault(second, amount) != amount:
            raise TableRefused(
                f"{shown(text)} has a second, different price: check --zone, or choose one series"
                " with --only COLUMN VALUE",
                row=row,
                value=text,
            )
    return PowerPrices({second: one * columns.dollars_a_kwh for second, one in found.items()})


def _start_of(date: str, time: str, columns: PriceColumns, row: int) -> str:
    """When an interval starts, as one text."""
    time = _AFTER_START.split(time)[0]
    if columns.is_hour_ending:
        hour = _HOUR.fullmatch(time)
        if hour is None:
            raise TableRefused(
                f"{columns.time} is {shown(time)}, expected 1 to 24", row=row, value=time
            )
        time = f"{int(hour[1]) - 1:02}:00"
    # A workbook gives a date the time 00:00.
    return f"{date.partition(' ')[0]} {time}" if _TIME_OF_DAY.match(time) else time


def _signed_amounts(cells: Sequence[tuple[int, str]], separator: str) -> list[int]:
    """In millionths. Negative prices have a minus or, as in accounts, parentheses."""
    signs, unsigned = [], []
    for row, text in cells:
        negative = _NEGATIVE.fullmatch(text)
        signs.append(-1 if negative else 1)
        unsigned.append((row, negative[1] or negative[2] if negative else text))
    # Prices such as "85,12" also occur as texts in workbooks, whose lines have commas.
    if any(_DECIMAL_COMMA.fullmatch(text) for _, text in unsigned):
        separator = ";"
    amounts = parse_amounts(unsigned, "price", separator)
    return [sign * amount for sign, amount in zip(signs, amounts, strict=True)]
