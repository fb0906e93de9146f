"""Says what a cluster has earned, and up to when that is complete. All estimates start here.

1. One-off payments are set aside (`one_offs.py`).
2. Every other payment is earned over a period (`entries.py`).
3. Revenue is complete as far as the slowest customers have paid, or should have (`awaited.py`).
4. An estimate uses the 30 days up to then, or a quarter if long periods had to be guessed.
5. It is lowered if the GPUs have worked less since, or if the cash does not support it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import cached_property
from typing import Final

from rackstream.domain.revenue.ledger.awaited import MAX_WAIT_HOURS, Awaited, awaited_payments
from rackstream.domain.revenue.ledger.entries import (
    WINDOW_HOURS,
    Dating,
    Earnings,
    Entry,
    by_arrival,
    entries_of,
)
from rackstream.domain.revenue.ledger.one_offs import is_windfall
from rackstream.domain.revenue.ledger.work import Work, overlap
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.types import DAY_HOURS, EPOCH_SECONDS, Epoch

MEMORY_DAYS: Final = 366
"""Estimates need the direct payments of this many days, and never older reports."""

_QUARTER_HOURS: Final = 91 * DAY_HOURS
_LONG_HOURS: Final = 3 * DAY_HOURS

_MATERIAL: Final = Fraction(8, 100)
"""A smaller part of the revenue moves no date."""

_MARGIN: Final = Fraction(115, 100)
"""An estimate can exceed the cash that supports it by this factor."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Estimate:
    """The revenue that a cluster can be expected to keep earning. Rates are in 10⁻⁶ dollars per
    hour, without fees, related parties and one-off payments.

    Attributes:
        hours: The epochs that it is based on.
        work_hours: The epochs whose work it assumes: `hours`, or the last 30 days if less busy.
        direct_rate: The part of `rate` that comes neither through a gateway nor from a lease.
        outside_rate: The part of `rate` that nothing on chain proves.
        is_limited: Whether it was lowered to what the cash supports.
    """

    hours: range
    work_hours: range
    rate: Fraction
    direct_rate: Fraction
    outside_rate: Fraction
    is_limited: bool


@dataclass(frozen=True, eq=False)
class Ledger:
    """A cluster's revenue in `life`, the epochs from its first until now.

    Attributes:
        payments: Those of unrelated payers. A prepayment appears whole, instead of its releases.
        usual_usd6: The hourly revenue of all its GPUs, at the usual rent of their model.
    """

    life: range
    measured: Mapping[Epoch, ClusterFigures]
    payments: Sequence[Payment]
    usual_usd6: int

    @cached_property
    def work(self) -> Work:
        return Work(self.measured)

    def is_one_off(self, payment: Payment) -> bool:
        return payment.is_one_off or is_windfall(
            payment, self._unmarked, self.life.start, self.usual_usd6
        )

    @cached_property
    def _unmarked(self) -> list[Payment]:
        return [payment for payment in self.payments if not payment.is_one_off]

    @cached_property
    def one_offs(self) -> list[Payment]:
        return list(filter(self.is_one_off, self.payments))

    @cached_property
    def entries(self) -> list[Entry]:
        one_offs = set(self.one_offs)
        return entries_of((paid for paid in self.payments if paid not in one_offs), self.life)

    @cached_property
    def earnings(self) -> Earnings:
        return Earnings(self.entries, self.work)

    @cached_property
    def _direct(self) -> Earnings:
        direct = (entry for entry in self.entries if entry.dating is not Dating.AUTOMATIC)
        return Earnings(direct, self.work)

    @cached_property
    def outside(self) -> Earnings:
        """The earnings that nothing on chain proves."""
        outside = (entry for entry in self.entries if entry.outside_usd6)
        return Earnings((replace(entry, usd6=entry.outside_usd6) for entry in outside), self.work)

    def is_prepaid_since(self, epoch: int) -> bool:
        """Whether all outside revenue since the epoch came through the Prepayments contract."""
        return all(
            paid.prepaid_in is not None or self.is_one_off(paid)
            for paid in self.payments
            if paid.source is Source.OUTSIDE
            and (paid.period.stop if paid.period else paid.epoch) > epoch
        )

    @cached_property
    def has_income(self) -> bool:
        """Whether more than dust has arrived: a day's usual rent, or less in the first 20 days."""
        received_usd6 = sum(entry.usd6 for entry in self.entries)
        return 20 * received_usd6 > self.usual_usd6 * min(len(self.life), 20 * DAY_HOURS)

    @cached_property
    def awaited(self) -> list[Awaited]:
        return list(awaited_payments(self.entries, self.work, self.life)) if self.has_income else []

    @cached_property
    def slowest(self) -> Awaited | None:
        """The material customer that has paid for the least."""
        return _first_material(sorted(self.awaited, key=lambda series: series.paid_until))

    @cached_property
    def overdue(self) -> Awaited | None:
        """The material customer whose payment is the longest overdue."""
        late = (series for series in self.awaited if series.is_overdue(self.life.stop))
        return _first_material(sorted(late, key=lambda series: series.due_in))

    @cached_property
    def complete(self) -> range:
        """The epochs whose revenue is known. Payments without periods hide how late they are, so
        the time before the first one's guessed period stays unknown."""
        first = self.life.start
        if not self.has_income:
            return range(first, first)
        early = range(first, first + MAX_WAIT_HOURS)
        starts = (entry.hours.start for entry in _openings(self.earnings, early))
        until = _complete_until(self.awaited, self.life.stop)
        automatic = (entry for entry in self.entries if entry.dating is Dating.AUTOMATIC)
        if max((entry.hours.stop for entry in automatic), default=0) == until - 1:
            # The rent of the last hour is on its way.
            until -= 1
        return range(max([first, *(start for start in starts if start < until)]), until)

    def rent_down_usd6(self, hours: range) -> int | None:
        """Return the revenue per busy GPU-hour, as far as these hours are measured and paid for."""
        known = overlap(overlap(hours, self.complete), self.work.span)
        busy = self.work.busy_gpu_seconds(known)
        return self.earnings.usd6(known) * EPOCH_SECONDS // busy if busy else None

    @cached_property
    def basis(self) -> range:
        """The epochs that estimates are based on."""
        return _basis(self.earnings, range(self.life.start, self.complete.stop))

    @property
    def reports_needed_from(self) -> int:
        """The oldest epoch whose report affects the estimate."""
        earlier = _QUARTER_HOURS if len(self.basis) > WINDOW_HOURS else 0
        return max(self.basis.start - earlier, self.life.start)

    @cached_property
    def estimate(self) -> Estimate | None:
        """None until a real payment has arrived, and if nearly all revenue is overdue."""
        hours = self.basis
        earned = self.earnings.rate(hours)
        if not hours or not self.earnings.usd6(self.life):
            return None
        if self.overdue and earned < _MATERIAL * self.overdue.rate:
            return None
        recent = self.life[-WINDOW_HOURS:]
        change = min(self.work.change(hours, recent), Fraction(1))
        if self.life.stop - hours.stop <= DAY_HOURS and len(hours) <= WINDOW_HOURS:
            change = Fraction(1)
        rate = min(earned * change, self._cash_limit(), self._rise_limit() * change)
        return Estimate(
            hours=hours,
            work_hours=recent if change < 1 else hours,
            rate=rate,
            direct_rate=rate * Fraction(self._direct.rate(hours), earned or 1),
            outside_rate=min(rate * Fraction(self.outside.rate(hours), earned or 1), rate),
            is_limited=rate < earned * change,
        )

    def _cash_limit(self) -> Fraction:
        """Periods are the payer's word, so the same method on arrival times limits the rate."""
        automatic = self.earnings.rate(self.basis) - self._direct.rate(self.basis)
        cash = Earnings(by_arrival(self._direct.entries, self.life))
        awaited = list(awaited_payments(cash.entries, self.work, self.life))
        latest = max(_complete_until(awaited, self.life.stop), self.basis.stop)
        start = max(min((entry.hours.start for entry in cash.entries), default=0), self.life.start)
        periods = {_basis(cash, range(start, end)) for end in (latest, self.basis.stop)}
        if len(self.life) < MAX_WAIT_HOURS:
            # Slow customers have not yet paid for a whole quarter.
            periods.add(range(start, latest)[-WINDOW_HOURS:])
        rates = (_without_arrears(cash, hours, self.life) for hours in periods if hours)
        return automatic + _MARGIN * max(rates, default=Fraction(0))

    def _rise_limit(self) -> Fraction:
        """Without stated periods, faster payment looks like a higher rent. So the rent can only
        rise by the margin from one quarter to the next."""
        hours = self.basis
        before = range(self.reports_needed_from, hours.start)
        # The time before a customer's first payment is no measure of the rent.
        for opening in _openings(self.earnings, range(self.life.start, hours.start + 1)):
            settled = max(opening.hours.start, self.life.start + _QUARTER_HOURS)
            before = range(max(before.start, settled), before.stop)
        new = _openings(self.earnings, range(hours.start + 1, self.life.stop + 1))
        earlier_rate = self.earnings.rate(before) - Earnings(new, self.work).rate(before)
        if len(before) < WINDOW_HOURS or earlier_rate <= _MATERIAL * self.earnings.rate(hours):
            return self.earnings.rate(hours)
        return _MARGIN * earlier_rate * max(self.work.change(before, hours), Fraction(1))


def _first_material(awaited: Iterable[Awaited]) -> Awaited | None:
    """Skip series until they add up to a material part of the revenue."""
    part = Fraction(0)
    for series in awaited:
        part += series.part
        if part >= _MATERIAL:
            return series
    return None


def _complete_until(awaited: Sequence[Awaited], now: int) -> int:
    slowest = _first_material(sorted(awaited, key=lambda series: series.complete_until(now)))
    return min(slowest.complete_until(now), now) if slowest else now


def _openings(earnings: Earnings, hours: range) -> list[Entry]:
    """List the first payments of customers who state no periods, if they matter in these hours."""
    least = _MATERIAL * earnings.rate(hours)
    return [
        entry
        for entry in earnings.entries
        if entry.dating is Dating.OPENING
        and entry.hours.stop in hours
        and entry.usd6 > least * max(len(entry.hours), DAY_HOURS * 7)
    ]


def _basis(earnings: Earnings, complete: range) -> range:
    """Choose the period of an estimate. One with long guesses starts and ends at a payment."""
    month = complete[-WINDOW_HOURS:]
    guesses = Earnings(
        entry for entry in earnings.entries if entry.is_guessed and len(entry.hours) > _LONG_HOURS
    )
    if guesses.usd6(month) <= _MATERIAL * earnings.usd6(month):
        return month
    quarter = complete[-_QUARTER_HOURS:]
    nearby = [e for e in guesses.entries if abs(e.hours.stop - quarter.start) <= 7 * DAY_HOURS]
    start = quarter.start
    if nearby and quarter != complete:
        start = max(nearby, key=lambda entry: entry.usd6).hours.stop
    for opening in _openings(earnings, range(start, complete.stop + 1)):
        # A first payment can be for a part of a cycle, or for the next one.
        starts = [max(start, opening.hours.start)]
        if complete.stop - opening.hours.stop > _LONG_HOURS:
            starts.append(max(start, opening.hours.stop))
        start = min(starts, key=lambda start: earnings.rate(range(start, complete.stop)))
    return range(max(start, complete.start), complete.stop)


def _without_arrears(cash: Earnings, hours: range, life: range) -> Fraction:
    """Return the hourly cash, without a rise that only makes up for the months just before."""
    rate = cash.rate(hours)
    lowest = rate
    for months in 1, 2, 3:
        gap = range(hours.start - months * WINDOW_HOURS, hours.start)
        usual = cash.rate(overlap(range(gap.start - _QUARTER_HOURS, gap.start), life))
        arrears = usual * len(gap) - cash.usd6(gap)
        lowest = min(lowest, max(usual, rate - Fraction(arrears, len(hours))))
    return lowest
