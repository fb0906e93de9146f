"""Turns a GPU's means over a period into samples from which reporters compute those means."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, replace
from fractions import Fraction

from rackstream.domain.errors import InvalidInput
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.telemetry.xids import UNAVAILABLE
from rackstream.domain.types import BPS, EPOCH_SECONDS, GpuId


@dataclass(frozen=True)
class Means:
    """`uptime` and `utilisation` are shares of a whole period, and `watts` is the mean over it."""

    uptime: Fraction
    utilisation: Fraction
    watts: Fraction

    def check_power(self, field: str, idle_watts: int) -> None:
        """Refuse a power that is so low that it was meant in kilowatts. Raises InvalidInput."""
        minimum = self.uptime * idle_watts / 10
        if 0 < self.watts < minimum:
            raise InvalidInput(
                f"{field} is {float(self.watts):g}, but such a GPU draws {idle_watts} W even when"
                " idle. Give watts, not kilowatts",
                value=float(self.watts),
                limit=float(minimum),
            )


def period_samples(
    gpu: GpuId, interval_ms: int, period: range, means: Means, counter_mj: int = 0
) -> list[Sample]:
    """Build the samples of a period in Unix milliseconds, which must lie within one hour.

    `counter_mj` is the counter of the GPU's previous sample in this hour. Each hour starts at zero.
    """
    times = _sample_times(period, interval_ms, is_continued=counter_mj > 0)
    down_from_ms = period.start + math.ceil(means.uptime * len(period))
    if down_from_ms < period.stop:
        times.add(down_from_ms)
    span_ms = max(times) - period.start
    energy_mj = math.floor(means.watts * len(period))
    busy_bps = math.ceil(means.utilisation * BPS / means.uptime) if means.uptime else 0

    def used_mj(at_ms: int) -> int:
        """The last sample has all the period's energy, because no later one may follow."""
        return energy_mj * (at_ms - period.start) // span_ms if span_ms else energy_mj

    return [
        Sample(
            gpu=gpu,
            at_ms=at_ms,
            busy_bps=busy_bps,
            billable_bps=busy_bps,
            energy_mj=counter_mj + used_mj(at_ms),
            xid=0 if at_ms < down_from_ms else UNAVAILABLE,
        )
        for at_ms in sorted(times)
    ]


def _sample_times(period: range, interval_ms: int, *, is_continued: bool) -> set[int]:
    ends_hour = period.stop % EPOCH_MS == 0
    is_about_one_interval = 4 * len(period) <= 5 * interval_ms
    if is_continued and is_about_one_interval and not ends_hour:
        # The next period's sample follows in time, so one sample covers all of this period.
        return {period.start}
    # Energy counts between two samples, so a counter that starts at zero needs a second one.
    earliest_ms = period.start if is_continued else min(period.start + 1, period.stop - 1)
    # A sample covers one interval, so a later one would reach beyond the period.
    last_ms = max(period.stop - interval_ms, earliest_ms)
    return {*range(period.start, last_ms, interval_ms), last_ms}


def rounded_up[M: Means](hours: Mapping[str, M]) -> dict[str, M]:
    """Round the totals of some GPUs' whole hour up to seconds. Reporters round them down, which
    would turn 99.9 % into 99.89 %."""
    second = Fraction(1, EPOCH_SECONDS)
    missing_up = -sum(hour.uptime for hour in hours.values()) % second
    missing_busy = -sum(hour.utilisation for hour in hours.values()) % second
    rounded = dict(hours)
    for name, hour in hours.items():
        if hour.uptime and (missing_up or missing_busy):
            uptime = min(hour.uptime + missing_up, Fraction(1))
            utilisation = min(hour.utilisation + missing_busy, uptime)
            missing_up -= uptime - hour.uptime
            missing_busy -= utilisation - hour.utilisation
            rounded[name] = replace(hour, uptime=uptime, utilisation=utilisation)
    return rounded
