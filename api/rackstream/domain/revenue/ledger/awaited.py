"""Finds the payments that a cluster is waiting for.

The operator passes on all invoices from one account, so the chain does not say which customer paid.
A *series* stands in for a customer: payments of a similar size, whose periods follow each other.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from fractions import Fraction
from statistics import median_high
from typing import Final

from rackstream.domain.revenue.ledger.entries import (
    MAX_CYCLE_HOURS,
    SIMILAR,
    WINDOW_HOURS,
    Dating,
    Earnings,
    Entry,
)
from rackstream.domain.revenue.ledger.work import Work, overlap
from rackstream.types import DAY_HOURS

GRACE_HOURS: Final = 10 * DAY_HOURS

MAX_WAIT_HOURS: Final = 155 * DAY_HOURS
"""A quarter's invoice at net 60. No habit of paying late makes a longer wait count as punctual."""

_LOST_HOURS: Final = 60 * DAY_HOURS
"""A customer who is this late counts as lost, if others still pay."""

_MAX_SERIES: Final = 50
_MAX_CHANGE: Final = 10
"""A payment can continue a series whose last payment was up to this many times larger."""

_WEEK_HOURS: Final = 7 * DAY_HOURS
_LONG_MONTH_HOURS: Final = 31 * DAY_HOURS

_Series = list[Entry]


@dataclass(frozen=True, slots=True, kw_only=True)
class Awaited:
    """The next payment of a series, which has paid up to the epoch `paid_until`.

    Attributes:
        wait_hours: How long after `paid_until` the next payment usually arrives.
        rate: The series' revenue per hour, in 10⁻⁶ dollars.
        part: Its part of the cluster's revenue.
    """

    paid_until: int
    wait_hours: int
    rate: Fraction
    part: Fraction

    @property
    def due_in(self) -> int:
        return self.paid_until + self.wait_hours

    def is_overdue(self, now: int) -> bool:
        return now > self.due_in + GRACE_HOURS

    def complete_until(self, now: int) -> int:
        """Return the epoch up to which the series has paid, or should have."""
        return max(self.paid_until, now - self.wait_hours - min(self.wait_hours, GRACE_HOURS))


def awaited_payments(entries: Sequence[Entry], work: Work, life: range) -> Iterator[Awaited]:
    """Yield the next payment of each series that has not ended."""
    now = life.stop
    running, earnings = _running_series(entries, life)
    total = _total_rate(running, entries, life)
    has_regulars = any(len(series) > 1 and 5 * _weight(series, life) > total for series in running)
    for series in running:
        last = series[-1]
        awaited = Awaited(
            paid_until=last.hours.stop,
            wait_hours=min(_usual_wait(series), MAX_WAIT_HOURS),
            rate=_rate(series),
            part=Fraction(_weight(series, life), total),
        )
        # One payment makes no regular customer, unless the cluster depends on it.
        is_regular = len(series) > 1 or (2 * awaited.part > 1 and not has_regulars)
        may_be_monthly = len(series) == 1 and now - last.paid_in <= _LONG_MONTH_HOURS + GRACE_HOURS
        if not awaited.is_overdue(now):
            if is_regular or not last.is_guessed:
                yield awaited
        elif is_regular and not may_be_monthly and not _has_left(awaited, earnings, work, now):
            yield awaited


def _running_series(entries: Sequence[Entry], life: range) -> tuple[list[_Series], Earnings]:
    """Return the series that nothing has replaced, and the earnings that could replace one."""
    found = [*_stated_series(entries), *_guessed_series(entries)]
    # A lone payment without a period may be no rent, so it cannot stand in for another customer.
    lone = {series[0] for series in found if len(series) == 1 and series[0].is_guessed}
    earnings = Earnings(entry for entry in entries if entry not in lone)
    everything = Earnings(entries)
    running = [
        series
        for series in found
        if not _is_replaced(series, everything if series[-1].is_guessed else earnings, life)
    ]
    return running, earnings


def _stated_series(entries: Sequence[Entry]) -> list[_Series]:
    """Link each stated period to the series that it continues best."""
    stated = (entry for entry in entries if entry.dating is Dating.STATED)
    found: list[_Series] = []
    for entry in sorted(stated, key=lambda entry: (entry.paid_in, entry.hours.start)):
        candidates = [series for series in found if _can_follow(series[-1], entry)]
        if candidates:
            min(candidates, key=lambda series: _distance(series[-1], entry)).append(entry)
        else:
            found.append([entry])
            if len(found) > _MAX_SERIES:
                found.remove(min(found, key=lambda series: series[-1].usd6))
    return found


def _can_follow(last: Entry, entry: Entry) -> bool:
    overlap_hours = last.hours.stop - entry.hours.start
    has_same_cycle = _is_within(len(last.hours), len(entry.hours), 2)
    is_cut_short = not overlap_hours and DAY_HOURS < len(entry.hours) < len(last.hours)
    return (
        4 * overlap_hours <= len(entry.hours)
        and (has_same_cycle or is_cut_short)
        and _is_within(last.usd6, entry.usd6, _MAX_CHANGE)
    )


def _distance(last: Entry, entry: Entry) -> tuple[int, int, int]:
    return (
        abs(entry.hours.start - last.hours.stop),
        abs(entry.wait_hours - last.wait_hours) // GRACE_HOURS,
        abs(entry.usd6 - last.usd6),
    )


def _is_within(amount: int, other: int, factor: int) -> bool:
    return amount <= other * factor and other <= amount * factor


def _guessed_series(entries: Sequence[Entry]) -> Iterator[_Series]:
    """Group the payments without a period by size. Similar customers form one series."""
    guessed = sorted((entry for entry in entries if entry.is_guessed), key=lambda e: e.hours.stop)
    largest_later_usd6 = 0
    for index, last in reversed(list(enumerate(guessed))):
        if last.usd6 > largest_later_usd6 * SIMILAR:
            series = [entry for entry in guessed if _is_within(entry.usd6, last.usd6, SIMILAR)]
            cycle = max(len(entry.hours) for entry in series[-3:])
            has_shrunk = any(
                entry.usd6 * _MAX_CHANGE >= last.usd6 and 2 * len(entry.hours) > cycle
                for entry in guessed[index + 1 :]
            )
            if not has_shrunk:
                yield series
        largest_later_usd6 = max(largest_later_usd6, last.usd6)


def _usual_wait(series: _Series) -> int:
    """Return the median of the recent waits, so that one late payment sets no new habit."""
    last = series[-1]
    by_arrival: dict[int, int] = {}
    for entry in series:
        if entry.paid_in > last.paid_in - MAX_CYCLE_HOURS:
            by_arrival[entry.paid_in] = max(entry.wait_hours, by_arrival.get(entry.paid_in, 0))
    waits = list(by_arrival.values())
    if last.is_guessed:
        # The short gaps are those between different customers.
        longest = max(waits[-10:])
        return median_high(wait for wait in waits[-10:] if 3 * wait >= 2 * longest)
    if len(series) == 1 and len(last.hours) > DAY_HOURS:
        # A first invoice is often for a part of a month.
        return last.wait_hours + max(_LONG_MONTH_HOURS - len(last.hours), 0)
    return median_high(waits[-3:])


def _rate(series: _Series) -> Fraction:
    """Return the hourly revenue of the latest 30 days that the series has paid for."""
    stop = series[-1].hours.stop
    return Earnings(series).rate(range(max(stop - WINDOW_HOURS, series[0].hours.start), stop))


def _weight(series: _Series, life: range) -> Fraction:
    """Like `_rate`, but a few dollars for a short period weigh little."""
    hours = max(min(len(life), WINDOW_HOURS), 1)
    return min(_rate(series), Fraction(sum(entry.usd6 for entry in series), hours))


def _total_rate(running: Sequence[_Series], entries: Sequence[Entry], life: range) -> Fraction:
    automatic = Earnings(entry for entry in entries if entry.dating is Dating.AUTOMATIC)
    rate = automatic.rate(life[-WINDOW_HOURS:]) + sum(_weight(series, life) for series in running)
    return max(rate, Fraction(1))


def _is_replaced(series: _Series, earnings: Earnings, life: range) -> bool:
    """Whether other payments took over where the series ends, as after a change of terms."""
    last = series[-1].hours
    hours = max(len(last) // 3, _WEEK_HOURS) if series[-1].is_guessed else _WEEK_HOURS
    after = overlap(range(last.stop, last.stop + hours), life)
    if len(after) < DAY_HOURS or not earnings.usd6(after):
        return False
    before = range(max(last.stop - hours, series[0].hours.start), last.stop)
    drop = min(earnings.rate(before), earnings.rate(last)) - earnings.rate(after)
    # Once the payment is due, doubt favours the operator.
    is_due = life.stop > last.stop + _usual_wait(series)
    return drop * (2 if is_due else 5) < _rate(series)


def _has_left(late: Awaited, earnings: Earnings, work: Work, now: int) -> bool:
    """Whether a late customer owes nothing, as its work has stopped too, or is long gone."""
    end = late.paid_until
    unpaid = range(end, now - GRACE_HOURS)
    before = range(end - WINDOW_HOURS, end)
    change = max(work.change(before, unpaid), work.change(before, unpaid[:_WEEK_HOURS]))
    others_pay = earnings.rate(unpaid) * _MAX_CHANGE > late.rate
    work_has_stopped = 4 * (1 - change) > 3 * late.part
    return work_has_stopped or (others_pay and now > late.due_in + _LOST_HOURS)
