"""Gives each payment the hours that earned it, and sums what any period earned."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from fractions import Fraction
from itertools import accumulate, pairwise
from typing import Final

from rackstream.domain.revenue.ledger.work import Work, overlap
from rackstream.domain.revenue.outside_income import is_sales_line, payment_id
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.types import DAY_HOURS

WINDOW_HOURS: Final = 30 * DAY_HOURS
"""The length of the period behind a cluster's recent figures."""

_MIN_MONTH_HOURS: Final = 21 * DAY_HOURS
"""Two monthly payments are at least this far apart."""

MAX_CYCLE_HOURS: Final = 100 * DAY_HOURS
"""The longest usual billing cycle: a quarter and a few days."""

SIMILAR: Final = 3
"""Two amounts are similar if they differ by at most this factor."""


class Dating(Enum):
    """How an entry got its period. OPENING is the guess for the first payment of its size."""

    AUTOMATIC = auto()
    STATED = auto()
    GUESSED = auto()
    OPENING = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """Money that arrived in the epoch `paid_in`, and was earned in `hours`. `outside_usd6` is the
    part that nothing on chain proves."""

    hours: range
    usd6: int
    outside_usd6: int
    paid_in: int
    dating: Dating

    @property
    def wait_hours(self) -> int:
        """How long the first of its hours stayed unpaid."""
        return max(self.paid_in - self.hours.start, 0)

    @property
    def is_advance(self) -> bool:
        return len(self.hours) > DAY_HOURS and 2 * self.wait_hours < len(self.hours)

    @property
    def is_guessed(self) -> bool:
        return self.dating in (Dating.GUESSED, Dating.OPENING)

    def lasting(self, hours: int) -> Entry:
        """Return a copy with the same end, and another length."""
        return replace(self, hours=range(self.hours.stop - max(hours, 1), self.hours.stop))


def entries_of(payments: Iterable[Payment], life: range) -> list[Entry]:
    """Date the payments. `life` has the epochs from the cluster's first until now."""
    entries = _merged(_entry(payment, life) for payment in payments if payment.net_usd6)
    undated = [entry for entry in entries if entry.is_guessed]
    return [*(entry for entry in entries if not entry.is_guessed), *_guessed(undated, life)]


def by_arrival(entries: Sequence[Entry], life: range) -> list[Entry]:
    """Date direct payments again, without trusting the periods that they state."""
    late = [entry for entry in entries if not entry.is_advance]
    arrears = _merged(
        replace(entry, hours=range(entry.paid_in - 1, entry.paid_in), dating=Dating.GUESSED)
        for entry in late
    )
    dated = []
    for entry in _guessed(arrears, life):
        if entry.dating is Dating.OPENING:
            # The wait for a customer's first payment says nothing about its billing cycle.
            periods = [other.hours for other in late if other.paid_in == entry.paid_in]
            start = min(period.start for period in periods)
            entry = entry.lasting(max(period.stop for period in periods) - start)
        dated.append(entry)
    advances = sorted((entry for entry in entries if entry.is_advance), key=lambda e: e.paid_in)
    for entry, previous in _with_previous(advances):
        length = len(entry.hours)
        if previous:
            cycle = min(entry.paid_in - previous.paid_in, entry.hours.stop - previous.hours.stop)
            length = max(length, cycle)
        dated.append(replace(entry, hours=range(entry.hours.start, entry.hours.start + length)))
    return dated


def without_gaps(entries: Sequence[Entry], first: int) -> Iterator[Entry]:
    """Extend each stated period back to the end of the last similar one, so that short periods do
    not look well paid. A period that includes the epoch `first` starts there."""
    yield from (entry for entry in entries if entry.dating is Dating.AUTOMATIC)
    direct = (entry for entry in entries if entry.dating is not Dating.AUTOMATIC)
    last_stop = first
    for entry, previous in _with_previous(sorted(direct, key=lambda entry: entry.hours.stop)):
        start = first if first in entry.hours else entry.hours.start
        gap_hours = start - (previous.hours.stop if previous else last_stop)
        if entry.dating is Dating.STATED and 0 < gap_hours <= 3 * len(entry.hours):
            start -= gap_hours
        yield entry.lasting(entry.hours.stop - start)
        last_stop = entry.hours.stop


def _entry(payment: Payment, life: range) -> Entry:
    """Convert a payment. If its period must be guessed, `hours` has only the last hour."""
    epoch = payment.epoch
    period = payment.period
    hours = range(epoch - 1, epoch)
    dating = Dating.GUESSED
    if payment.is_automatic:
        # A gateway collects within the hour, and a lease pays for the hour before.
        start = max(epoch if payment.source is Source.INFERENCE else epoch - 1, life.start)
        hours = range(start, start + 1)
        dating = Dating.AUTOMATIC
    elif period and _is_booking_date(payment, period):
        hours = period[-1:]
    elif period:
        hours = period
        dating = Dating.STATED
    return Entry(
        hours=hours,
        usd6=payment.net_usd6,
        outside_usd6=payment.net_usd6 if payment.source is Source.OUTSIDE else 0,
        paid_in=payment.prepaid_in or epoch,
        dating=dating,
    )


def _is_booking_date(payment: Payment, period: range) -> bool:
    """A bank statement's line names one day, even if it pays for a month. A day's sales do not."""
    is_sales = payment.line is not None and is_sales_line(payment_id(payment.line))
    is_past_day = len(period) == DAY_HOURS and period.start <= payment.epoch
    return is_past_day and not is_sales and payment.prepaid_in is None


def _merged(entries: Iterable[Entry]) -> list[Entry]:
    """Add up the entries that arrived together for the same hours."""
    merged: dict[tuple[range, Dating, int], Entry] = {}
    for entry in entries:
        key = entry.hours, entry.dating, 0 if entry.is_guessed else entry.paid_in
        if known := merged.get(key):
            outside_usd6 = known.outside_usd6 + entry.outside_usd6
            larger = max(known, entry, key=lambda entry: entry.usd6)
            entry = replace(larger, usd6=known.usd6 + entry.usd6, outside_usd6=outside_usd6)
        merged[key] = entry
    return list(merged.values())


def _guessed(undated: Sequence[Entry], life: range) -> Iterator[Entry]:
    """A payment without a period covers the time since the last one of a similar or larger size."""
    ordered = sorted(undated, key=lambda entry: entry.hours.stop)
    for index, (entry, previous) in enumerate(_with_previous(ordered)):
        if previous:
            yield entry.lasting(entry.hours.stop - previous.hours.stop)
        else:
            yield _opening(replace(entry, dating=Dating.OPENING), ordered[index + 1 :], life)


def _with_previous(entries: Iterable[Entry]) -> Iterator[tuple[Entry, Entry | None]]:
    """Pair each entry with the latest earlier one of a similar or larger size."""
    descending: list[Entry] = []
    for entry in entries:
        large = bisect_right(descending, -entry.usd6, key=lambda other: -other.usd6 * SIMILAR)
        yield entry, descending[large - 1] if large else None
        while descending and descending[-1].usd6 <= entry.usd6:
            descending.pop()
        descending.append(entry)


def _opening(entry: Entry, later: Sequence[Entry], life: range) -> Entry:
    """Guess the period of the first payment of its size. Later ones show the cycle's length."""
    end = entry.hours.stop
    ends = [other.hours.stop for other in later if other.usd6 * SIMILAR >= entry.usd6][:10]
    if end <= life.start <= entry.paid_in + WINDOW_HOURS and not ends:
        # Before any hour has ended, a payment can only be for the future.
        return replace(entry, hours=range(life.start, life.start + WINDOW_HOURS))
    length = min(end - life.start, MAX_CYCLE_HOURS)
    cycle = max((stop - start for start, stop in pairwise([end, *ends])), default=0)
    if cycle >= _MIN_MONTH_HOURS or (len(ends) >= 3 and ends[-1] - end >= 3 * DAY_HOURS):
        length = min(length, cycle)
    return entry.lasting(length)


class Earnings:
    """Sums entries over any hours. With `work`, a payment in arrears is divided among its hours by
    their busy time. Everything else is earned evenly."""

    def __init__(self, entries: Iterable[Entry], work: Work | None = None) -> None:
        self.entries = sorted(entries, key=lambda entry: entry.hours.stop)
        self._work = work or Work({})
        self._totals = [0, *accumulate(entry.usd6 for entry in self.entries)]
        self._long = [entry for entry in self.entries if len(entry.hours) > 1]

    def usd6(self, hours: range) -> int:
        """Return what the hours earned. Adjacent periods add up exactly."""
        return self._before_down(hours.stop) - self._before_down(hours.start) if hours else 0

    def rate(self, hours: range) -> Fraction:
        """Return what the hours earned on average."""
        return Fraction(self.usd6(hours), len(hours) or 1)

    def _before_down(self, epoch: int) -> int:
        ended = bisect_right(self.entries, epoch, key=lambda entry: entry.hours.stop)
        running = (entry for entry in self._long if epoch in entry.hours)
        return self._totals[ended] + sum(self._part_down(entry, epoch) for entry in running)

    def _part_down(self, entry: Entry, epoch: int) -> int:
        """Return the part of an entry that was earned before one of its epochs."""
        work = self._work
        measured = overlap(entry.hours, work.span)
        busy = work.busy_gpu_seconds(measured)
        if entry.is_advance or not busy or epoch not in measured:
            return entry.usd6 * (epoch - entry.hours.start) // len(entry.hours)
        done = work.busy_gpu_seconds(range(measured.start, epoch))
        weight = (measured.start - entry.hours.start) * busy + len(measured) * done
        return entry.usd6 * weight // (len(entry.hours) * busy)
