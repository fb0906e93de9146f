"""Sums a cluster's hourly reports over any period."""

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from fractions import Fraction
from itertools import accumulate

from rackstream.domain.telemetry.figures import ClusterFigures, Totals
from rackstream.domain.types import BPS, Epoch


def overlap(period: range, other: range) -> range:
    return range(max(period.start, other.start), min(period.stop, other.stop))


class GpuTime(Totals):
    """The sum of hourly reports."""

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


class Work:
    """A cluster's final hourly reports. `span` has the epochs from the first to the last."""

    def __init__(self, measured: Mapping[Epoch, ClusterFigures]) -> None:
        self._epochs = sorted(measured)
        self._reports = [measured[epoch] for epoch in self._epochs]
        self._busy = [0, *accumulate(hour.busy_gpu_seconds for hour in self._reports)]
        self.span = range(min(measured, default=0), max(measured, default=-1) + 1)

    def reports(self, hours: range) -> list[ClusterFigures]:
        start, stop = self._positions(hours)
        return self._reports[start:stop]

    def gpu_time(self, hours: range) -> GpuTime:
        return GpuTime.sum_of(self.reports(hours))

    def busy_gpu_seconds(self, hours: range) -> int:
        start, stop = self._positions(hours)
        return self._busy[stop] - self._busy[start]

    def change(self, before: range, after: range) -> Fraction:
        """Return the later load as a multiple of the earlier one; 1 if that is unknown."""
        earlier, later = (
            Fraction(self.busy_gpu_seconds(hours), len(self.reports(hours)) or 1)
            for hours in (before, after)
        )
        return Fraction(later, earlier) if earlier and overlap(after, self.span) else Fraction(1)

    def _positions(self, hours: range) -> tuple[int, int]:
        start = bisect_left(self._epochs, hours.start)
        return start, bisect_left(self._epochs, hours.stop, lo=start)
