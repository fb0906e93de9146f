"""Compares the dollars that a cluster received with the value of its busy GPU-hours.

1. Each payment is assigned to the days that it is for, in proportion to their busy time.
2. Each day's busy time comes from the reports. It is raised if the energy use shows more work.
3. The compared period begins 71 days ago. Income for the last 41 days may not have arrived yet, so
   the comparison is repeated with each of those days as the period's end.
4. The result is `matches` if, in one of these periods, income reaches 60 % of the expected rent
   (`Yardstick`). Otherwise it is `low`, or `unchecked` if less than three days' income is due.

All these periods begin on the same day. Otherwise, one good month could let a cluster pass the
check for several months.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final, NamedTuple

from rackstream.domain.revenue.outlook import rent_after_down
from rackstream.domain.revenue.plausibility import MeteredHour, hidden_gpu_seconds
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.types import BPS, EPOCH_SECONDS, Epoch

MIN_BPS: Final = 6_000
MONTH_DAYS: Final = 30
LATE_DAYS: Final = 31 + 10
"""The longest usual delay of income: a monthly statement comes ten days after the month ends."""

MIN_DAYS: Final = 3
UNCHECKED_DAYS: Final = 45
"""The age of a cluster, in days, from which the result `unchecked` counts as a warning."""

HISTORY_DAYS: Final = LATE_DAYS + 2 * MONTH_DAYS
"""The days of history needed: those that are compared, and one earlier month as a benchmark."""


class Result(StrEnum):
    MATCHES = "matches"
    LOW = "low"
    UNCHECKED = "unchecked"


class Basis(StrEnum):
    FORECAST = "forecast"
    INDEX = "index"
    HISTORY = "history"


class Yardstick(NamedTuple):
    """The expected rent of a busy GPU-hour on day `since`, and its change per year."""

    basis: Basis
    rent_usd6: int
    since: int = 0
    change_bps: int = 0

    def value_down_usd6(self, day: Day) -> int:
        months = max(day.number - self.since, 0) // MONTH_DAYS if self.change_bps else 0
        rent = rent_after_down(self.rent_usd6, self.change_bps, months)
        return rent * day.busy_gpu_seconds // EPOCH_SECONDS


class Day(NamedTuple):
    """A cluster's busy GPU time and income on one UTC day, numbered from 1970. The busy time
    includes `hidden_gpu_seconds`: time reported as idle, although the energy use shows work."""

    number: int
    busy_gpu_seconds: int
    hidden_gpu_seconds: int
    received_usd6: int
    has_statement: bool


@dataclass(frozen=True)
class IncomeCheck:
    """The result of comparing received with expected income. The sums cover `days`.

    Attributes:
        age_days: The days since the cluster went live.
        hidden_gpu_seconds: The part of the busy time that was reported as idle.
    """

    result: Result
    yardstick: Basis | None
    age_days: int
    days: range = range(0)
    busy_gpu_seconds: int = 0
    hidden_gpu_seconds: int = 0
    expected_usd6: int = 0
    received_usd6: int = 0

    @property
    def missing_usd6(self) -> int:
        return max(self.expected_usd6 - self.received_usd6, 0)

    @property
    def received_bps(self) -> int:
        return self.received_usd6 * BPS // (self.expected_usd6 or 1)

    @property
    def is_warning(self) -> bool:
        is_overdue = self.result is Result.UNCHECKED and self.age_days >= UNCHECKED_DAYS
        return is_overdue or self.result is Result.LOW


def income_days(
    first: Epoch, now: Epoch, hours: Iterable[MeteredHour], payments: Iterable[Payment]
) -> list[Day]:
    """Sum busy time and income for today and each of the HISTORY_DAYS before, oldest first.

    The cluster went live in the epoch `first`. `payments` must come from unrelated payers only.
    """
    known = range(max(first // 24, now // 24 - HISTORY_DAYS), now // 24 + 1)
    metered: defaultdict[int, list[MeteredHour]] = defaultdict(list)
    for hour in hours:
        metered[hour.epoch // 24].append(hour)
    hidden = {day: hidden_gpu_seconds(metered[day]) for day in known}
    busy = {
        day: hidden[day] + sum(hour.figures.busy_gpu_seconds for hour in metered[day])
        for day in known
    }
    received, stated = dict.fromkeys(known, 0), set[int]()
    for payment in payments:
        period = _days_of(payment, first)
        days = range(max(period.start, known.start), min(period.stop, known.stop))
        work = sum(busy[day] for day in days)
        usd6 = (payment.amount_usd6 - payment.fees_usd6) * len(days) // (len(period) or 1)
        for day in days:
            received[day] += usd6 * busy[day] // work if work else usd6 // len(days)
        if payment.source is Source.OUTSIDE:
            stated.update(days)
    return [Day(day, busy[day], hidden[day], received[day], day in stated) for day in known]


def _days_of(payment: Payment, first: Epoch) -> range:
    """Return the days that a payment is for. If income from outside states no period, it is for the
    last 30 days."""
    stop = payment.epoch // 24 + 1
    start = stop - (MONTH_DAYS if payment.source is Source.OUTSIDE else 1)
    if payment.period is not None:
        start, stop = payment.period.start // 24, payment.period.stop // 24
    return range(max(start, first // 24), stop)


def check_income(days: Sequence[Day], age_days: int, yardstick: Yardstick | None) -> IncomeCheck:
    """Check whether the income in `days` is as high as `yardstick` predicts.

    If `yardstick` is None, compare with the cluster's own income in the month before. That
    comparison can reveal a fall, but it misses income that was always too low. So without a
    yardstick, the result is never `matches`.
    """
    earlier, days = days[: -LATE_DAYS - MONTH_DAYS - 1], days[-LATE_DAYS - MONTH_DAYS - 1 :]
    yardstick = yardstick or _own_yardstick(earlier)
    if yardstick is None:
        return IncomeCheck(Result.UNCHECKED, None, age_days)
    values = [yardstick.value_down_usd6(day) for day in days]

    def until(end: int, result: Result) -> IncomeCheck:
        return IncomeCheck(
            result,
            yardstick.basis,
            age_days,
            range(days[0].number, days[0].number + end),
            sum(day.busy_gpu_seconds for day in days[:end]),
            sum(day.hidden_gpu_seconds for day in days[:end]),
            sum(values[:end]),
            sum(day.received_usd6 for day in days[:end]),
        )

    due = len(days) - 1 - LATE_DAYS
    ends = [end for end in range(len(days), max(due, MIN_DAYS) - 1, -1) if any(values[:end])]
    checks = (until(end, Result.MATCHES) for end in ends)
    best = max(checks, key=lambda check: min(check.received_bps, BPS), default=None)
    if best and best.received_bps >= MIN_BPS:
        return replace(best, result=Result.UNCHECKED) if yardstick.basis is Basis.HISTORY else best
    if due not in ends:
        return IncomeCheck(Result.UNCHECKED, yardstick.basis, age_days)
    stated = [end for end in ends if days[end - 1].has_statement]
    return until(max(stated, default=due), Result.LOW)


def _own_yardstick(days: Sequence[Day]) -> Yardstick | None:
    busy = sum(day.busy_gpu_seconds for day in days)
    received = sum(day.received_usd6 for day in days)
    if len(days) < MONTH_DAYS or not busy or not received:
        return None
    return Yardstick(Basis.HISTORY, received * EPOCH_SECONDS // busy)
