"""Measures direct payments by their arrival alone, which nobody can misstate."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable
from fractions import Fraction
from itertools import accumulate, pairwise

from rackstream.domain.revenue.ledger import thresholds as limits
from rackstream.domain.types import DAY_HOURS


def totals[Key](amounts: Iterable[tuple[Key, int]]) -> Counter[Key]:
    """Sum the amounts that have the same key."""
    sums: Counter[Key] = Counter()
    for key, usd6 in amounts:
        sums[key] += usd6
    return sums


class Cash:
    """Takes (epoch, amount) pairs, and the cluster's first epoch. Rates are per hour.

    Attributes:
        last: The latest epoch with a material amount.
        has_rhythm: Whether the recent cash is more than one batch of payments.
        gap_hours: The longest recent wait for a payment. For a single batch, the time before it.
        lump_hours: How long the cluster takes to earn its largest recent payment.
        hours: The epochs that probably earned the cash behind the slope.
    """

    def __init__(self, arrivals: Iterable[tuple[int, int]], first: int) -> None:
        self._usd6 = totals(sorted(arrivals))
        self._epochs = list(self._usd6)
        least = limits.MATERIAL * Fraction(self._usd6.total(), len(self._usd6) or 1)
        material = [epoch for epoch, usd6 in self._usd6.items() if usd6 >= least] or [first]
        self.last = material[-1]
        recent = [epoch for epoch in material if epoch > self.last - limits.SLOPE_HOURS]
        span = self.last - recent[0]
        age = max(self.last - first, 1)
        self.has_rhythm = 2 * span >= min(age, limits.WINDOW_HOURS)
        self.gap_hours = self.lump_hours = min(age, limits.CYCLE_HOURS)
        if self.has_rhythm:
            amounts = [self._usd6[epoch] for epoch in recent]
            self.gap_hours = max(later - earlier for earlier, later in pairwise(recent))
            self.lump_hours = max(amounts) * span // sum(amounts[1:])
        cycles = limits.SLOPE_CYCLES * max(self.gap_hours, self.lump_hours)
        self._recent = self._within(min(max(cycles, limits.WINDOW_HOURS), limits.SLOPE_HOURS))
        start = self.last - self.gap_hours
        stop = self.last
        if self.has_rhythm:
            # Cash lags behind the work by a cycle, but by no more than the cluster's age.
            oldest = min(self._recent)
            lag = min(self.gap_hours, limits.WINDOW_HOURS, max(oldest - first, 0))
            start = oldest - lag
            stop -= lag
        self.hours = range(max(start, first), max(stop, first + 1))

    def _within(self, hours: int) -> dict[int, int]:
        return {epoch: usd6 for epoch, usd6 in self._usd6.items() if 0 <= self.last - epoch < hours}

    def slope(self) -> Fraction:
        """Return the least-squares slope of cumulative cash, weighted by the amounts."""
        cash = self._recent
        total = sum(cash.values())
        if not self.has_rhythm:
            return Fraction(total, self.gap_hours)
        moment = sum(epoch * usd6 for epoch, usd6 in cash.items())
        covariance = variance = 0
        for (epoch, usd6), so_far in zip(cash.items(), accumulate(cash.values()), strict=True):
            offset = epoch * total - moment
            covariance += usd6 * offset * (2 * so_far - usd6)
            variance += usd6 * offset * offset
        return Fraction(covariance * total, 2 * variance)

    def record(self, hours: int) -> Fraction:
        """Return the rate of the last `hours` of cash, without its two largest days."""
        days = totals((epoch // DAY_HOURS, usd6) for epoch, usd6 in self._within(hours).items())
        kept = sorted(days.values())[:-2]
        return Fraction(sum(kept), min(hours, self.last - self._epochs[0])) if kept else Fraction(0)

    def covered(self, epoch: int) -> range:
        """Guess a payment's period: the longest gap that ended shortly before it, or with it."""
        index = bisect_left(self._epochs, epoch)
        oldest = max(bisect_left(self._epochs, epoch - self.lump_hours // 2) - 1, 0)
        gaps = (stop - start for start, stop in pairwise(self._epochs[oldest : index + 1]))
        return range(epoch - min(max(gaps, default=self.gap_hours), limits.CYCLE_HOURS), epoch)
