"""Compares the dollars that a cluster received with the value of its GPU-hours.

Busy time comes from the reports. It is raised if the energy use shows more work. The chain shows
when money arrived, but only the operator says which days it is for. So there are two tests:

1. `low` gives the operator every benefit of the doubt. Payments count for the ledger's days. The
   period may end on any day whose income can still be on its way, and begins 30 days before those.
   The result is `low` if no such period reaches 60 % of the busy hours' value.
2. `matches` gives none. Each payment is spread over the 30 days up to its arrival, and the period
   is fixed: the 72 days that no later payment can reach. The income must also reach 75 % of the
   hours that the forecast meant to sell; without a forecast, of the busy hours.

Anything else is `unchecked`. Delays of up to 31 days can move 103 days' income into the 72. Half of
that is 72 %, so an operator that passes on half cannot reach 75 % by its timing.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import accumulate
from typing import Final, NamedTuple

from rackstream.domain.revenue.ledger.awaited import without_gaps
from rackstream.domain.revenue.ledger.entries import Earnings, Entry
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.thresholds import CYCLE_HOURS
from rackstream.domain.revenue.ledger.work import overlap
from rackstream.domain.revenue.outlook.assumptions import rent_after_down
from rackstream.domain.revenue.plausibility import MeteredHour, hidden_gpu_seconds
from rackstream.domain.revenue.revenue_audit import Payment
from rackstream.domain.types import BPS, DAY_HOURS, EPOCH_SECONDS

MIN_BPS: Final = 6_000
MATCH_BPS: Final = 7_500
MONTH_DAYS: Final = 30
LATE_DAYS: Final = 31 + 10
"""The delay that every cluster is allowed: a monthly statement, ten days after the month."""

MIN_DAYS: Final = 3
UNCHECKED_DAYS: Final = 45
"""The age of a cluster, in days, from which the result `unchecked` gets a notice."""

PROOF_DAYS: Final = 120
"""Replaces UNCHECKED_DAYS if the income was compared, and is neither low nor enough. That result is
usual for a young cluster whose operator is honest, but made the first payments late."""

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
    """The expected rent of a GPU-hour on day `since`, and its change per year. `sold_bps` is the
    part of all hours that a forecast meant to sell."""

    basis: Basis
    rent_usd6: int
    since: int = 0
    change_bps: int = 0
    sold_bps: int = 0

    def value_down_usd6(self, day: Day) -> int:
        return self._rent_down_usd6(day, day.busy_gpu_seconds)

    def forecast_down_usd6(self, day: Day) -> int:
        return self._rent_down_usd6(day, day.contracted_gpu_seconds * self.sold_bps // BPS)

    def _rent_down_usd6(self, day: Day, gpu_seconds: int) -> int:
        months = 0
        if self.change_bps:
            months = max(day.number - self.since, 0) // MONTH_DAYS
        rent = rent_after_down(self.rent_usd6, self.change_bps, months)
        return rent * gpu_seconds // EPOCH_SECONDS


class Day(NamedTuple):
    """A cluster's busy GPU time and income on one UTC day, numbered from 1970. The busy time
    includes `hidden_gpu_seconds`: time reported as idle, although the energy use shows work.
    `received_usd6` follows the ledger, and `arrived_usd6` their arrival."""

    number: int
    busy_gpu_seconds: int
    hidden_gpu_seconds: int
    received_usd6: int
    has_statement: bool
    contracted_gpu_seconds: int
    arrived_usd6: int


@dataclass(frozen=True)
class IncomeCheck:
    """The result of comparing received with expected income. The sums cover `days`.

    Attributes:
        age_days: The days since the cluster went live.
        hidden_gpu_seconds: The part of the busy time that was reported as idle.
        expected_usd6: The value of the busy hours.
        forecast_usd6: The value of the hours that the forecast meant to sell; 0 without one.
        is_plausible: Whether the ledger's income would match, so that only its arrival is in doubt.
    """

    result: Result
    yardstick: Basis | None
    age_days: int
    days: range = range(0)
    busy_gpu_seconds: int = 0
    hidden_gpu_seconds: int = 0
    expected_usd6: int = 0
    received_usd6: int = 0
    forecast_usd6: int = 0
    is_plausible: bool = False

    @property
    def missing_usd6(self) -> int:
        return max(self.expected_usd6 - self.received_usd6, 0)

    @property
    def is_enough(self) -> bool:
        target_usd6 = self.forecast_usd6 or self.expected_usd6
        is_comparable = len(self.days) >= MIN_DAYS and target_usd6 > 0
        reaches_target = self.received_usd6 * BPS >= target_usd6 * MATCH_BPS
        covers_busy_hours = self.received_usd6 * BPS >= self.expected_usd6 * MIN_BPS
        return is_comparable and reaches_target and covers_busy_hours

    @property
    def is_in_doubt(self) -> bool:
        """Whether the income is still unchecked, although the cluster is old enough."""
        is_compared = self.expected_usd6 != 0 and self.yardstick is not Basis.HISTORY
        is_old = self.age_days >= (PROOF_DAYS if is_compared else UNCHECKED_DAYS)
        return self.result is Result.UNCHECKED and is_old and not self.is_plausible

    @property
    def is_warning(self) -> bool:
        """Rented GPUs can be mostly idle. Then only the forecast can show that income is low."""
        is_mostly_idle = self.received_usd6 > 2 * self.expected_usd6
        is_short = self.received_usd6 * BPS < self.forecast_usd6 * MIN_BPS
        return self.result is Result.LOW or (self.is_in_doubt and is_mostly_idle and is_short)


def late_days(ledger: Ledger) -> int:
    """Return the number of recent days whose income may still be on its way."""
    unpaid_hours = ledger.life.stop - ledger.complete.stop
    usual_hours = ledger.slowest.wait_hours if ledger.slowest else 0
    # Small payments hide how long a pool's largest customer has not paid.
    pool_hours = min(2 * ledger.cash.lump_hours, CYCLE_HOURS) if ledger.is_rough else 0
    return max(min(unpaid_hours, usual_hours), pool_hours, LATE_DAYS * DAY_HOURS) // DAY_HOURS


def checked_days(ledger: Ledger) -> range:
    """Return the days that the check needs, numbered from 1970. The last one is today."""
    today = ledger.life.stop // DAY_HOURS
    oldest = today - late_days(ledger) - 2 * MONTH_DAYS
    return range(min(max(ledger.complete.start // DAY_HOURS, oldest), today), today + 1)


def income_days(
    ledger: Ledger, hours: Iterable[MeteredHour], payments: Iterable[Payment]
) -> list[Day]:
    """Sum busy time and income for each checked day. `payments` are those of unrelated payers."""
    known = checked_days(ledger)
    metered: defaultdict[int, list[MeteredHour]] = defaultdict(list)
    for hour in hours:
        metered[hour.epoch // 24].append(hour)
    hidden = {day: hidden_gpu_seconds(metered[day]) for day in known}
    busy = {
        day: hidden[day] + sum(hour.figures.busy_gpu_seconds for hour in metered[day])
        for day in known
    }
    one_offs = set(ledger.one_offs)
    arrived: Counter[int] = Counter()
    for payment in payments:
        spread = range(0) if payment in one_offs else _arrival_days(payment)
        for day in overlap(spread, known):
            arrived[day] += payment.net_usd6 // len(spread)
    earnings = Earnings(_checked_entries(ledger), ledger.work)
    return [
        Day(
            number=day,
            busy_gpu_seconds=busy[day],
            hidden_gpu_seconds=hidden[day],
            received_usd6=earnings.usd6(_hours_of(day)),
            has_statement=ledger.outside.usd6(_hours_of(day)) > 0,
            contracted_gpu_seconds=sum(
                hour.figures.contracted_gpu_seconds for hour in metered[day]
            ),
            arrived_usd6=arrived[day],
        )
        for day in known
    ]


def _checked_entries(ledger: Ledger) -> Iterator[Entry]:
    """Date a whole pool by arrival, since a mix of stated and guessed periods leaves holes."""
    for entry in without_gaps(ledger.entries, ledger.life.start):
        is_redated = ledger.is_rough and entry.is_invoice and not entry.is_undated
        if is_redated and (hours := overlap(ledger.cash.covered(entry.paid_in), ledger.life)):
            entry = replace(entry, hours=hours)
        yield entry


def _hours_of(day: int) -> range:
    return range(day * DAY_HOURS, (day + 1) * DAY_HOURS)


def _arrival_days(payment: Payment) -> range:
    """Return the days over which a payment is spread by its arrival. Gateways and leases pay as
    they earn. A release of prepaid revenue counts for its own days, but a backdated one reaches
    back only a month.

    A direct payment counts for the 30 days up to its arrival. An advance keeps its length, and is
    moved 30 days back: January to March, paid on 1 January, counts from 3 December to 1 March.
    """
    if payment.prepaid_in is not None:
        earliest = payment.prepaid_in // 24 + 1 - MONTH_DAYS
        return range(max(payment.days.start, earliest), payment.days.stop)
    if hours := payment.lease_hours:
        return range(hours.start // 24, hours[-1] // 24 + 1)
    stop = payment.epoch // 24 + 1
    if payment.is_automatic:
        return range(stop - 1, stop)
    start = stop - MONTH_DAYS
    advance_stop = payment.period.stop // 24 - MONTH_DAYS if payment.period else stop
    return range(start, max(stop, advance_stop))


def check_income(ledger: Ledger, days: Sequence[Day], yardstick: Yardstick | None) -> IncomeCheck:
    """Check whether the income in `days` is as high as `yardstick` predicts.

    If `yardstick` is None, compare with the cluster's own income in the month before. That
    comparison can reveal a fall, but it misses income that was always too low. So without a
    yardstick, the result is never `matches`.
    """
    age_days = len(ledger.life) // DAY_HOURS
    late = late_days(ledger)
    recent = days[-late - MONTH_DAYS - 1 :]
    earlier = days[: -len(recent)]
    yardstick = yardstick or _own_yardstick(earlier)
    if yardstick is None:
        return IncomeCheck(Result.UNCHECKED, None, age_days)
    stated = _by_stated_days(recent, age_days, yardstick, late=late)
    if stated.result is Result.LOW or yardstick.basis is Basis.HISTORY:
        return stated
    arrived = _by_arrival(days[-HISTORY_DAYS - 1 :], age_days, yardstick)
    if stated.days:
        return replace(arrived, is_plausible=stated.is_enough)
    # No income is due for busy hours. An idle cluster can still match, if it is paid anyway.
    is_idle = not any(day.busy_gpu_seconds for day in recent)
    if is_idle and arrived.result is Result.MATCHES:
        return arrived
    return stated


def _by_stated_days(
    days: Sequence[Day], age_days: int, yardstick: Yardstick, *, late: int
) -> IncomeCheck:
    """Test for `low`. Otherwise return the best period, or none if no income is due yet."""
    # Each period is `days[:end]`. These lists have its totals at the index `end`.
    values = [0, *accumulate(map(yardstick.value_down_usd6, days))]
    received = [0, *accumulate(day.received_usd6 for day in days)]
    due_end = len(days) - 1 - late
    ends = range(max(due_end, MIN_DAYS), len(days) + 1)
    # The longest period comes first, so it wins a tie.
    reached_bps: dict[int, int] = {}
    for end in reversed(ends):
        if values[end]:
            reached_bps[end] = min(received[end] * BPS // values[end], BPS)
    best_end = max(reached_bps, key=lambda end: reached_bps[end], default=None)
    if best_end and reached_bps[best_end] >= MIN_BPS:
        return _sums(days[:best_end], age_days, yardstick)
    if due_end not in reached_bps:
        return IncomeCheck(Result.UNCHECKED, yardstick.basis, age_days)
    # Report the shortfall up to the last statement, or else for the days whose income is due.
    stated_ends = [end for end in reached_bps if days[end - 1].has_statement]
    end = max(stated_ends, default=due_end)
    return replace(_sums(days[:end], age_days, yardstick), result=Result.LOW)


def _by_arrival(days: Sequence[Day], age_days: int, yardstick: Yardstick) -> IncomeCheck:
    """Test for `matches`. In a cluster's first two months, the period is its first month."""
    period = days[: max(len(days) - MONTH_DAYS, MONTH_DAYS)]
    arrived_usd6 = sum(day.arrived_usd6 for day in period)
    check = replace(_sums(period, age_days, yardstick), received_usd6=arrived_usd6)
    return replace(check, result=Result.MATCHES) if check.is_enough else check


def _sums(days: Sequence[Day], age_days: int, yardstick: Yardstick) -> IncomeCheck:
    return IncomeCheck(
        result=Result.UNCHECKED,
        yardstick=yardstick.basis,
        age_days=age_days,
        days=range(days[0].number, days[-1].number + 1),
        busy_gpu_seconds=sum(day.busy_gpu_seconds for day in days),
        hidden_gpu_seconds=sum(day.hidden_gpu_seconds for day in days),
        expected_usd6=sum(map(yardstick.value_down_usd6, days)),
        received_usd6=sum(day.received_usd6 for day in days),
        forecast_usd6=sum(map(yardstick.forecast_down_usd6, days)),
    )


def _own_yardstick(days: Sequence[Day]) -> Yardstick | None:
    busy = sum(day.busy_gpu_seconds for day in days)
    received = sum(day.received_usd6 for day in days)
    if len(days) < MONTH_DAYS or not busy or not received:
        return None
    return Yardstick(Basis.HISTORY, received * EPOCH_SECONDS // busy)
