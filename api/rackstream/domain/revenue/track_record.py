"""Measures the trend of a cluster's rent, and finds its outages and idle days."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from fractions import Fraction
from itertools import combinations, groupby, pairwise, takewhile
from statistics import median
from typing import Final, NamedTuple

from rackstream.domain.revenue.ledger.entries import Earnings
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.work import GpuTime
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import BPS, DAY_HOURS, EPOCH_SECONDS, Epoch

MIN_TREND_MONTHS: Final = 4

MIN_IDLE_DAYS: Final = 4
"""Longer than a weekend with a holiday."""

_IDLE_LOAD: Final = Fraction(1, 4)
_PAID_RATE: Final = Fraction(1, 2)


class Outage(NamedTuple):
    """Consecutive hours in which GPUs were down, as Unix times. `end` is exclusive."""

    start: int
    end: int
    gpu_time: GpuTime

    @property
    def seconds(self) -> int:
        return self.end - self.start

    @property
    def lost_gpu_seconds(self) -> int:
        return self.gpu_time.contracted_gpu_seconds - self.gpu_time.available_gpu_seconds

    @property
    def is_total(self) -> bool:
        """Whether 90 % of the GPU time was lost. Even a blackout begins and ends within an hour."""
        return 10 * self.lost_gpu_seconds >= 9 * self.gpu_time.contracted_gpu_seconds


def is_down(hour: ClusterFigures) -> bool:
    """Whether less than half of an hour's GPU time was available."""
    return 2 * hour.available_gpu_seconds < hour.contracted_gpu_seconds


def is_disrupted(hour: ClusterFigures) -> bool:
    """Whether less than 90 % of an hour's GPU time was available."""
    return 10 * hour.available_gpu_seconds < 9 * hour.contracted_gpu_seconds


def outages(
    measured: Mapping[Epoch, ClusterFigures], is_affected: Callable[[ClusterFigures], bool]
) -> Iterator[Outage]:
    for was_affected, run in groupby(sorted(measured), lambda epoch: is_affected(measured[epoch])):
        if was_affected:
            epochs = list(run)
            gpu_time = GpuTime.sum_of([measured[epoch] for epoch in epochs])
            yield Outage(epochs[0] * EPOCH_SECONDS, (epochs[-1] + 1) * EPOCH_SECONDS, gpu_time)


def idle_hours(ledger: Ledger) -> range | None:
    """Return the newest days' epochs, if their work is far below that behind the estimate.

    1. A day is idle if its available GPUs had under a quarter of their usual load.
    2. The last `MIN_IDLE_DAYS` whole days must be idle, and so must the hours since.
    3. These days do not count if they earned at least half of the usual revenue.
    """
    work = ledger.work
    usual = work.gpu_time(ledger.basis)
    limit = _IDLE_LOAD * Fraction(usual.busy_gpu_seconds, usual.available_gpu_seconds or 1)

    def is_idle(midnight: int) -> bool:
        day = work.gpu_time(range(midnight, midnight + DAY_HOURS))
        return day.busy_gpu_seconds < limit * day.available_gpu_seconds

    stop = work.span.stop
    midnights = range(0, stop, DAY_HOURS)
    hours = range(min(takewhile(is_idle, reversed(midnights)), default=stop), stop)
    if len(hours) < MIN_IDLE_DAYS * DAY_HOURS:
        return None
    # The ledger divides a payment by busy time, which would leave idle days unpaid.
    evenly = Earnings(ledger.entries)
    recent_rate = evenly.rate(hours[-MIN_IDLE_DAYS * DAY_HOURS :])
    return None if recent_rate >= _PAID_RATE * evenly.rate(ledger.basis) else hours


def rent_trend_bps(ledger: Ledger, month_starts: Sequence[int]) -> int | None:
    """Return the rent's annual change. `month_starts` has the Unix times at which the cluster's
    months begin. Only whole months that are paid for count."""
    last = min(ledger.complete.stop, ledger.work.span.stop)
    epochs = (start // EPOCH_SECONDS for start in month_starts)
    bounds = [epoch for epoch in epochs if ledger.life.start <= epoch <= last][-16:]
    return annual_change_bps([ledger.rent_down_usd6(range(*month)) for month in pairwise(bounds)])


def annual_change_bps(monthly: Sequence[int | None]) -> int | None:
    """Return the median change of monthly prices against a year before. In the first year, all
    pairs of months are compared. None if too few months have a price."""
    known = {month: usd6 for month, usd6 in enumerate(monthly) if usd6}
    if len(known) < MIN_TREND_MONTHS:
        return None
    a_year_apart = [(month - 12, month) for month in known if month - 12 in known]
    pairs = a_year_apart or combinations(known, 2)
    factors = (
        Fraction(known[later], known[month]) ** Fraction(12, later - month)
        for month, later in pairs
    )
    return round((median(factors) - 1) * BPS)
