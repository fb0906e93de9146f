"""Measures a cluster's past: its GPU time, the rent that this time earned, and its outages.

Rent is revenue per busy GPU-hour. Money often arrives after the work, so each payment is first
attributed to the hours that earned it:

- A payment that states its days is for those days.
- Other income from outside is for the time since the previous such payment, at most 35 days.
- Gateways and leases pay for the hour before.

Within these hours, a payment is divided in proportion to the busy time.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping, Sequence
from itertools import accumulate, groupby, pairwise
from math import expm1, log
from statistics import linear_regression
from typing import Final, NamedTuple

from rackstream.domain.revenue.income_check import LATE_DAYS
from rackstream.domain.revenue.income_sources import STATEMENT_LAG_HOURS, WINDOW_HOURS
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.types import BPS, EPOCH_SECONDS, Epoch

MIN_TREND_MONTHS: Final = 4

_INVOICED_BPS: Final = 500
"""Invoices are awaited only if they bring this part of the income."""


class GpuTime(NamedTuple):
    """The sum of hourly reports."""

    contracted_gpu_seconds: int
    available_gpu_seconds: int
    busy_gpu_seconds: int
    billable_gpu_seconds: int
    energy_wh: int

    @classmethod
    def sum_of(cls, hours: Sequence[ClusterFigures]) -> GpuTime:
        return cls(*(sum(getattr(hour, name) for hour in hours) for name in cls._fields))

    @property
    def availability_bps(self) -> int | None:
        return self._bps(self.available_gpu_seconds)

    @property
    def utilisation_bps(self) -> int | None:
        return self._bps(self.busy_gpu_seconds)

    def _bps(self, gpu_seconds: int) -> int | None:
        contracted = self.contracted_gpu_seconds
        return gpu_seconds * BPS // contracted if contracted else None


class Outage(NamedTuple):
    """Consecutive hours in which the GPUs were down, as Unix times. `end` is exclusive."""

    start: int
    end: int

    @property
    def seconds(self) -> int:
        return self.end - self.start


def is_down(hour: ClusterFigures) -> bool:
    """Whether less than half of an hour's GPU time was available."""
    return 2 * hour.available_gpu_seconds < hour.contracted_gpu_seconds


def annual_change_bps(monthly: Sequence[int | None]) -> int | None:
    """Fit a constant rate of change to monthly prices, by least squares on their logarithms.
    Months without a price are skipped. None if too few are left."""
    known = {month: log(usd6) for month, usd6 in enumerate(monthly) if usd6}
    if len(known) < MIN_TREND_MONTHS:
        return None
    slope, _ = linear_regression(list(known), list(known.values()))
    return round(expm1(12 * slope) * BPS)


class Work:
    """A cluster's final hours since the epoch `first`, and the payments for them.

    `bounds` are the epochs at which consecutive periods start, and the end of the last one.
    """

    def __init__(
        self, first: Epoch, measured: Mapping[Epoch, ClusterFigures], payments: Sequence[Payment]
    ) -> None:
        self._first = first
        self._epochs = sorted(measured)
        self._hours = [measured[epoch] for epoch in self._epochs]
        self._busy = [0, *accumulate(hour.busy_gpu_seconds for hour in self._hours)]
        self._end = max(measured, default=first - 1) + 1
        self._payments = list(_attributed(first, payments))

    def gpu_times(self, bounds: Sequence[int]) -> list[GpuTime]:
        places = [bisect_left(self._epochs, epoch) for epoch in bounds]
        return [GpuTime.sum_of(self._hours[start:stop]) for start, stop in pairwise(places)]

    def earned_usd6(self, bounds: Sequence[int]) -> list[int]:
        """Return what each period has earned, after fees and royalties."""
        sums = [0] * (len(bounds) - 1)
        for hours, payment in self._payments:
            first = max(bisect_right(bounds, hours.start) - 1, 0)
            for index in range(first, min(bisect_left(bounds, hours.stop), len(sums))):
                sums[index] += self._earned_down(payment, hours, bounds[index + 1])
                sums[index] -= self._earned_down(payment, hours, bounds[index])
        return sums

    def rents_down(self, bounds: Sequence[int]) -> list[int | None]:
        """Return each period's rent. Hours whose invoice is still to come are left out."""
        until = self._billed_until()
        billed = [min(epoch, until) for epoch in bounds]
        busy = (self._busy_between(start, stop) for start, stop in pairwise(billed))
        return [
            usd6 * EPOCH_SECONDS // gpu_seconds if gpu_seconds else None
            for usd6, gpu_seconds in zip(self.earned_usd6(billed), busy, strict=True)
        ]

    def rent_trend_bps(self, month_starts: Sequence[int]) -> int | None:
        """Return the rent's annual change over the last twelve whole months. `month_starts` has
        the Unix times at which the cluster's months begin."""
        epochs = (start // EPOCH_SECONDS for start in month_starts)
        whole = [epoch for epoch in epochs if self._first <= epoch <= self._end]
        return annual_change_bps(self.rents_down(whole[-13:]))

    def outages(self) -> Iterator[Outage]:
        hours = zip(self._epochs, self._hours, strict=True)
        for was_down, run in groupby(hours, lambda hour: is_down(hour[1])):
            if was_down:
                epochs = [epoch for epoch, _ in run]
                yield Outage(epochs[0] * EPOCH_SECONDS, (epochs[-1] + 1) * EPOCH_SECONDS)

    def _billed_until(self) -> int:
        """Return the end of the last invoiced hour. Once the next invoice is overdue, all hours
        count, so that missing income shows."""
        ends = (hours.stop for hours, paid in self._payments if paid.source is Source.OUTSIDE)
        end = max(ends, default=0)
        if not self._end - 24 * LATE_DAYS <= end < self._end:
            return self._end
        recent = [paid for hours, paid in self._payments if hours.stop > end - WINDOW_HOURS]
        invoiced = sum(paid.amount_usd6 for paid in recent if paid.source is Source.OUTSIDE)
        matters = invoiced * BPS >= sum(paid.amount_usd6 for paid in recent) * _INVOICED_BPS
        return end if matters else self._end

    def _earned_down(self, payment: Payment, hours: range, until: int) -> int:
        """Return the part of a payment for `hours` that was earned before the epoch `until`."""
        usd6 = payment.amount_usd6 - payment.fees_usd6
        if until <= hours.start:
            return 0
        if until >= hours.stop:
            return usd6
        busy = self._busy_between(hours.start, hours.stop)
        if busy and hours.stop <= self._end:
            return usd6 * self._busy_between(hours.start, until) // busy
        return usd6 * (until - hours.start) // len(hours)

    def _busy_between(self, start: int, stop: int) -> int:
        before, after = (self._busy[bisect_left(self._epochs, epoch)] for epoch in (start, stop))
        return after - before


def _attributed(first: Epoch, payments: Sequence[Payment]) -> Iterator[tuple[range, Payment]]:
    """Pair each payment with the epochs that it is for."""
    undated = {paid.epoch for paid in payments if paid.source is Source.OUTSIDE and not paid.period}
    previous = {later: earlier for earlier, later in pairwise([first, *sorted(undated)])}
    for payment in payments:
        epoch = payment.epoch
        if payment.period:
            hours = payment.period
        elif payment.source is Source.OUTSIDE:
            hours = range(max(previous[epoch], epoch - STATEMENT_LAG_HOURS), epoch)
        else:
            hours = range(epoch - 1, epoch)
        yield range(max(hours.start, first), max(hours.stop, first + 1)), payment
