"""Reads a supplier's electricity prices, which are given per hour or per shorter interval."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from fractions import Fraction
from itertools import groupby, pairwise
from math import gcd
from pathlib import Path
from typing import Final

from rackstream.base.tables.files import open_tables
from rackstream.base.tables.guard import RowGuard
from rackstream.base.tables.header import shown
from rackstream.base.tables.numbers import has_no_reading, parse_amounts, plain_text
from rackstream.base.tables.rows import Rows, is_total
from rackstream.base.tables.unread import UnreadColumns
from rackstream.domain.errors import InvalidInput, TableRefused
from rackstream.domain.formatting import price, utc
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.sell.power.price_columns import COLUMNS, PriceFormat, PriceUnit, unit_of
from rackstream.sell.power.price_times import PriceTimes, TimeCells

MAX_PRICES: Final = 120_000
"""The maximum number of prices, which is enough for over a year of five-minute intervals."""

MAX_DOLLARS_A_KWH: Final = 25
"""A bound above any wholesale price. It settles ambiguous numbers: "8,512" ct/kWh must mean 8.512,
because 8512 would exceed the bound."""

_DISPATCH_SECONDS: Final = 300
"""The shortest regular price interval. New York's market (NYISO) has extra prices in between."""

_NEGATIVE: Final = re.compile(r"[-−–]\s*(.+)|\((.+)\)|(.+)-")
_DECIMAL_COMMA: Final = re.compile(r"\d+,\d{1,2}")
_DIGIT: Final = re.compile(r"\d")


@dataclass(frozen=True, slots=True)
class PowerPrices:
    """Electricity prices in micro-dollars per kWh. `by_time` is keyed by the start of each
    interval, or by its end if `is_end` is true.

    Attributes:
        notes: What the user should know about how the file was read, in sentences.
        sources: For each time, a description of its row in the file, with zone and original price.
    """

    by_time: Mapping[int, Fraction]
    sources: Mapping[int, str]
    is_end: bool = False
    notes: tuple[str, ...] = ()

    @property
    def epochs(self) -> range:
        """Return the epochs covered, from the first complete hour to the last price's hour."""
        first = min(self.by_time)
        last = max(self.by_time)
        if self.is_end:
            first -= _step(sorted(t for t in self.by_time if t <= first + EPOCH_SECONDS))
        return range(-(-first // EPOCH_SECONDS), self._epoch_of(last) + 1)

    def hourly(self, epochs: range) -> dict[int, Fraction]:
        """Compute each hour's time-weighted mean price. Raises TableRefused if a price is
        missing."""
        times = sorted(time for time in self.by_time if self._epoch_of(time) in epochs)
        step = _step(times)
        shift = step * self.is_end
        for start in range(epochs.start * EPOCH_SECONDS, epochs.stop * EPOCH_SECONDS, step):
            if start + shift not in self.by_time:
                raise TableRefused(
                    f"the file has no price for the {step // 60} minutes from {utc(start)}"
                    f"{self._change_of_length(times)}",
                    value=start,
                )
        means = {}
        for epoch, group in groupby(times, self._epoch_of):
            stamps = list(group)
            bounds = sorted([*stamps, (epoch + (not self.is_end)) * EPOCH_SECONDS])
            spans = zip(stamps, pairwise(bounds), strict=True)
            total = sum(self.by_time[stamp] * (end - start) for stamp, (start, end) in spans)
            means[epoch] = Fraction(total, EPOCH_SECONDS)
        return means

    def describe(self, epochs: range) -> Iterator[str]:
        """Describe the first and last hour's price and source row, so the user can check them."""
        hourly = self.hourly(epochs)
        for word, epoch in (("First", epochs[0]), ("Last", epochs[-1])):
            first, *others = sorted(time for time in self.by_time if self._epoch_of(time) == epoch)
            rows = self.sources[first] + f" and {len(others)} more" * bool(others)
            mean = price(round(hourly[epoch]))
            yield f"{word} hour: {utc(epoch * EPOCH_SECONDS)}, {mean} per kWh, from {rows}."

    def _epoch_of(self, time: int) -> int:
        return (time - self.is_end) // EPOCH_SECONDS

    def _change_of_length(self, times: Sequence[int]) -> str:
        """If the intervals change their length exactly once, return advice to append to an error
        message. Otherwise return an empty string."""
        steps: dict[int, int] = {}
        for time in times:
            epoch = self._epoch_of(time)
            steps[epoch] = gcd(steps.get(epoch, EPOCH_SECONDS), time)
        changes = [epoch for epoch in steps if steps.get(epoch - 1, steps[epoch]) != steps[epoch]]
        if len(changes) != 1:
            return ""
        before = steps[changes[0] - 1] // 60
        after = steps[changes[0]] // 60
        return (
            f". If it has intervals of two lengths, {before} minutes until"
            f" {utc(changes[0] * EPOCH_SECONDS)} and then {after}, settle the parts one by one with"
            " --end and --start"
        )


def _step(times: Sequence[int]) -> int:
    """Infer the intervals' length in seconds from the timestamps, ignoring irregular extra ones."""
    usual = Counter(later - time for time, later in pairwise(times)).most_common(1)
    grid = gcd(_DISPATCH_SECONDS, *(gap for gap, _ in usual if EPOCH_SECONDS % gap == 0))
    return gcd(EPOCH_SECONDS, *(time for time in times if time % grid == 0))


def read_prices(path: Path, given: PriceFormat) -> PowerPrices:
    """Read electricity prices from all sheets of a file. Raises InvalidInput."""
    prices = _Prices(given)
    with open_tables(path, COLUMNS, given.layout) as tables:
        for title, lines in tables.items():
            try:
                rows = Rows(lines, COLUMNS, given.layout, is_guarded=True)
                prices.add(rows)
                sheet = f"Sheet {shown(title)}: " if len(tables) > 1 else ""
                prices.notes += [sheet + note for note in rows.notes()]
            except InvalidInput as error:
                if len(tables) == 1:
                    raise
                raise TableRefused(
                    f"sheet {shown(title)}: {error.message}. To read one sheet only,"
                    f" {given.layout.remedy('sheet=NAME')}",
                    value=error.value,
                    limit=error.limit,
                ) from None
    if not prices.by_time:
        raise TableRefused("the file has no prices")
    times = sorted(prices.by_time)
    notes = list(dict.fromkeys(prices.notes))
    found = PowerPrices(prices.by_time, prices.sources, prices.is_end)
    step = _step(times)
    start = found.epochs.start * EPOCH_SECONDS + found.is_end
    if extra := [time for time in times if time % step]:
        notes.append(
            f"Prices between the usual times, weighted by their seconds: {len(extra):,}, the first"
            f" at {datetime.fromtimestamp(extra[0], UTC):%Y-%m-%d %H:%M:%S} UTC."
        )
    if early := sum(time < start for time in times):
        notes.append(f"Rows before the first whole hour: {early:,}.")
    return replace(found, notes=tuple(notes))


class _Prices:
    def __init__(self, given: PriceFormat) -> None:
        self._given = given
        self._count = 0
        self._date_order = given.layout.dates
        self.by_time: dict[int, Fraction] = {}
        self.is_end = False
        self.notes: list[str] = []
        self.sources: dict[int, str] = {}
        self._unread: dict[int, list[str]] = {}
        """The cells of the current sheet's unread columns, by row."""

    def add(self, rows: Rows) -> None:
        given = self._given
        self._unread.clear()
        times, prices, units = self._cells(rows)
        unit = unit_of(rows, given.unit, units)
        worth = unit.dollars_a_kwh(given.usd_rate)
        if not times:
            return
        name = shown(rows.place("time").name)
        parser = PriceTimes(rows, given.zone, self._date_order)
        seconds, words, is_end = parser.parse(times)
        self.notes += parser.notes
        self._date_order = parser.column.date_order
        if self.by_time and is_end != self.is_end:
            raise TableRefused(
                "one sheet gives the start time of each interval, and another the end time: use"
                " the same in all sheets"
            )
        self.is_end = is_end
        if is_end:
            self.notes.append(f"The times in column {name} were read as the ends of intervals.")
        amounts = _signed_amounts(prices, rows, unit, int(MAX_DOLLARS_A_KWH / worth))
        first_rows: dict[int, int] = {}
        for cells, second, time, amount in zip(times, seconds, words, amounts, strict=True):
            first_row = first_rows.setdefault(second, cells.row)
            rows.left_out["Rows that repeat another"] += second in self.by_time
            self.sources[second] = f"row {cells.row} ({time}: {amount / 1e6:.12g} {unit.text})"
            if self.by_time.setdefault(second, amount * worth) != amount * worth:
                raise TableRefused(
                    f"{shown(cells.time)} has a second, different price:"
                    f" {self._advise_on_series(rows, first_row, cells.row)}",
                    row=cells.row,
                    value=cells.time,
                )

    def _advise_on_series(self, rows: Rows, first_row: int, second_row: int) -> str:
        """Name the column that tells two rows of one time apart. Of several, choose the one with
        the fewest values, and prefer text to numbers."""
        remedy = rows.layout.remedy
        names = list(rows.other_columns().values())
        first = self._unread[first_row]
        second = self._unread[second_row]

        def rank(index: int) -> tuple[int, bool]:
            values = {cells[index] for cells in self._unread.values()}
            return len(values), not any(map(str.isalpha, first[index]))

        differing = [index for index in range(len(names)) if first[index] != second[index]]
        if not differing:
            return (
                "check the time zone (--zone). If the file has several price series,"
                f" {remedy('only=COLUMN=VALUE')} to select one"
            )
        index = min(differing, key=rank)
        values = first[index], second[index]
        choices = (f"only={names[index]}={value}" for value in values if value)
        return (
            f"column {shown(names[index])} has {shown(values[0])} in row {first_row}, and"
            f" {shown(values[1])} here. If these are two price series, {remedy(*choices)}."
            " Otherwise check the time zone (--zone)"
        )

    def _cells(self, rows: Rows) -> tuple[list[TimeCells], list[tuple[int, str]], list[str]]:
        """Collect the rows' times, their prices with row numbers, and the units and currencies."""
        times = []
        prices = []
        units = set[str]()
        guard = RowGuard(rows)
        unread = rows.other_columns()
        statuses = UnreadColumns(rows.layout, "final|actual|firm|settled|approved|ok|valid")
        judged = {i: name for i, name in unread.items() if name.casefold().endswith("status")}
        for row, cells in rows:
            time, text, date, interval, repeated, zone, *stated = map(plain_text, cells)
            if rows.is_summary() and (not _DIGIT.search(time) or is_total(date)):
                rows.left_out["Rows with a total or a remark"] += 1
                continue
            guard.check(row)
            for index, name in judged.items() if rows.layout.checks_status else ():
                statuses.add(row, name, rows.fields[index].strip())
            if has_no_reading(text):
                rows.left_out["Rows without a price"] += 1
                continue
            self._count += 1
            if self._count > MAX_PRICES:
                raise TableRefused(
                    f"there are more than {MAX_PRICES:,} prices: split the file. If it has several"
                    f" series, {rows.layout.remedy('only=COLUMN=VALUE')}",
                    row=row,
                    limit=MAX_PRICES,
                )
            times.append(
                TimeCells(
                    row=row, time=time, date=date, interval=interval, repeated=repeated, zone=zone
                )
            )
            units.update(stated)
            prices.append((row, text))
            self._unread[row] = [rows.fields[index].strip() for index in unread]
        if findings := guard.findings():
            raise findings[0]
        if unclear := statuses.refusal("add only=COLUMN=VALUE to the layout"):
            raise unclear
        self.notes += [f"warning: {warning}" for warning in guard.warnings()]
        return times, prices, sorted(units)


def _signed_amounts(
    cells: Sequence[tuple[int, str]], rows: Rows, unit: PriceUnit, max_amount: int
) -> list[int]:
    """Parse prices into millionths. A minus sign or parentheses mark a negative price."""
    currency = re.compile("|".join(map(re.escape, (unit.text, *unit.signs, "$"))), re.IGNORECASE)
    signs = []
    unsigned = []
    for row, cell in cells:
        text = currency.sub("", cell, count=1).strip()
        negative = _NEGATIVE.fullmatch(text)
        sign = 1
        if negative:
            sign = -1
            text = "".join(negative.groups(default=""))
        signs.append(sign)
        unsigned.append((row, text))
    # Allow decimal commas: a workbook can hold "85,12" as text, although its lines have commas.
    has_commas = any(_DECIMAL_COMMA.fullmatch(text) for _, text in unsigned)
    separator = ";" if has_commas else rows.separator
    amounts = parse_amounts(
        unsigned,
        "price",
        separator,
        rows.layout,
        max_amount=max_amount,
        is_rounded_to_nearest=True,
    )
    return [sign * amount for sign, amount in zip(signs, amounts, strict=True)]
