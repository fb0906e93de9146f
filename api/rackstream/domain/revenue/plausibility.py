"""Checks that a cluster's energy, work and sales agree with each other.

The checks only warn and move no money, because a careful forger can pass them. Their thresholds are
estimates that were not fitted to real energy data.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from fractions import Fraction
from typing import Final, NamedTuple

from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Epoch

HOURS: Final = 24
"""Energy is checked over this many hours, because single hours are too noisy."""

IDLE_MARGIN: Final = 2
STALLED_POWER: Final = Fraction(5, 4)


class Oddity(StrEnum):
    ENERGY_WITHOUT_WORK = "energy without work"
    WORK_WITHOUT_ENERGY = "work without energy"
    TOKENS_WITHOUT_GPUS = "tokens without GPUs"


class Doubt(NamedTuple):
    """A warning about the epochs from `first` to `last`, inclusive."""

    oddity: Oddity
    first: Epoch
    last: Epoch
    text: str


class MeteredHour(NamedTuple):
    """One hour's final metrics, with the specified maximum and idle power of one GPU."""

    epoch: Epoch
    figures: ClusterFigures
    max_watts: int
    idle_watts: int


def energy_doubts(hours: Sequence[MeteredHour]) -> Iterator[Doubt]:
    """Yield a warning for each day whose energy use does not match the GPUs' work. `hours` must be
    sorted oldest first. Days are groups of 24 hours, counted back from the newest hour."""
    for end in range(len(hours), HOURS - 1, -HOURS):
        day = hours[end - HOURS : end]
        joules = 3_600 * sum(hour.figures.energy_wh for hour in day)
        max_joules = sum(_max_joules(hour) for hour in day)
        idle_joules = sum(hour.idle_watts * hour.figures.available_gpu_seconds for hour in day)
        busy = sum(hour.figures.busy_gpu_seconds for hour in day)
        available = sum(hour.figures.available_gpu_seconds for hour in day)
        span = day[0].epoch, day[-1].epoch
        if joules > max_joules:
            text = (
                f"{joules // 3_600:,} Wh were reported, but the GPUs’ work explains at most"
                f" {max_joules // 3_600:,} Wh"
            )
            yield Doubt(Oddity.ENERGY_WITHOUT_WORK, *span, text)
        is_mostly_busy = 2 * busy > available
        if is_mostly_busy and joules < STALLED_POWER * idle_joules:
            text = (
                f"the GPUs were {100 * busy // available} % busy, but drew {joules // available} W"
                f" each, and {idle_joules // available} W is idle"
            )
            yield Doubt(Oddity.WORK_WITHOUT_ENERGY, *span, text)


def hidden_gpu_seconds(day: Sequence[MeteredHour]) -> int:
    """Estimate how many GPU-seconds were reported as idle although the day's energy use shows work.
    The estimate is a lower bound."""
    excess_joules = sum(3_600 * hour.figures.energy_wh - _max_joules(hour) for hour in day)
    work_watts = max((hour.max_watts - IDLE_MARGIN * hour.idle_watts for hour in day), default=0)
    if excess_joules <= 0 or work_watts <= 0:
        return 0
    idle = sum(hour.figures.contracted_gpu_seconds - hour.figures.busy_gpu_seconds for hour in day)
    return min(excess_joules // work_watts, idle)


def sales_doubts(
    available_gpu_seconds: Mapping[Epoch, int], served_at: Iterable[int]
) -> Iterator[Doubt]:
    """Warn if requests were served in an hour whose final metrics show no available GPU. An answer
    or a sample can span two hours. So the warning is given only if the previous hour had no
    available GPU either."""
    requests = Counter(map(epoch_at, served_at))
    for epoch, count in sorted(requests.items()):
        is_down = available_gpu_seconds.get(epoch) == 0
        was_down = available_gpu_seconds.get(Epoch(epoch - 1)) == 0
        if is_down and was_down:
            text = f"no GPU was available, but receipts show requests: {count:,}"
            yield Doubt(oddity=Oddity.TOKENS_WITHOUT_GPUS, first=epoch, last=epoch, text=text)


def _max_joules(hour: MeteredHour) -> int:
    busy = hour.figures.busy_gpu_seconds
    other = hour.figures.contracted_gpu_seconds - busy
    return hour.max_watts * busy + IDLE_MARGIN * hour.idle_watts * other
