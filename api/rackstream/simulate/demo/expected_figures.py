"""Computes the metrics that reporters must report, using only the trace.

It implements the rules of `rackstream.domain.telemetry.figures` a second time, so that the demo can
detect bugs in that module. No agent or reporter is involved. The rules are:

- A container is in service from its first to its last sample.
- An epoch's metrics use its own samples and those of the 300 seconds before it.
- A sample is valid until the next sample, if the gap is at most 1.5 sampling intervals. Otherwise
  it is valid for one interval. So is the last sample used for an epoch.
- Power rises linearly with use, from idle to peak. A counter sums the energy in whole millijoules.
  Each sample in an epoch adds the counter's increase since the previous sample that is used.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.domain.types import BPS
from rackstream.oracle.recordings.gpu_trace import Trace, TraceSeries

HOUR_MS = 3_600_000
_SIGHT_MS = 300_000
_MJ_A_WH = 3_600_000


@dataclass(frozen=True)
class EpochFigures:
    """The expected metrics of one epoch, in whole GPU-seconds and watt-hours."""

    energy_wh: int
    contracted: int
    available: int
    busy: int
    billable: int


@dataclass
class _Sums:
    contracted_ms: int = 0
    available_ms: int = 0
    busy_bps_ms: int = 0
    energy_mj: int = 0


def last_epoch(trace: Trace, first_epoch: int) -> int:
    """Return the epoch in which the trace ends, if it starts at the beginning of `first_epoch`."""
    length_ms = trace.end_ms - trace.start_ms
    return first_epoch + max(length_ms - 1, 0) // HOUR_MS


def expected_figures(
    trace: Trace, first_epoch: int, epochs: int, idle_watts: int, max_watts: int
) -> dict[int, EpochFigures]:
    """Compute each epoch's metrics from a trace that starts at the beginning of `first_epoch`.

    All busy time counts as billable, because the recorded containers serve customers.
    """
    sums = [_Sums() for _ in range(epochs)]
    start_ms = trace.start_ms
    for series in trace.series:
        times = [at - start_ms for at in series.at_ms]
        _add_time(sums, series, times)
        _add_energy(sums, series, times, idle_watts, max_watts)
    return {
        first_epoch + number: EpochFigures(
            energy_wh=min(hour.energy_mj, hour.contracted_ms * max_watts) // _MJ_A_WH,
            contracted=hour.contracted_ms // 1_000,
            available=hour.available_ms // 1_000,
            busy=hour.busy_bps_ms // (1_000 * BPS),
            billable=hour.busy_bps_ms // (1_000 * BPS),
        )
        for number, hour in enumerate(sums)
    }


def missing_gpu_seconds(trace: Trace, gpus: Sequence[TraceSeries], epochs: int) -> list[int]:
    """Return, for each epoch, the GPU-seconds in which `gpus` were unavailable, rounded up."""
    sums = _time_of(trace, gpus, epochs)
    return [-((hour.available_ms - len(gpus) * HOUR_MS) // 1_000) for hour in sums]


def busy_gpu_seconds(trace: Trace, gpus: Sequence[TraceSeries], epochs: int) -> list[int]:
    """Return, for each epoch, the GPU-seconds in which `gpus` were busy, rounded down."""
    return [hour.busy_bps_ms // (1_000 * BPS) for hour in _time_of(trace, gpus, epochs)]


def _time_of(trace: Trace, gpus: Sequence[TraceSeries], epochs: int) -> list[_Sums]:
    sums = [_Sums() for _ in range(epochs)]
    start_ms = trace.start_ms
    for series in gpus:
        _add_time(sums, series, [at - start_ms for at in series.at_ms])
    return sums


def _held_ms(gap: int | None, interval: int) -> int:
    return gap if gap is not None and 2 * gap <= 3 * interval else interval


def _add_time(sums: Sequence[_Sums], series: TraceSeries, times: Sequence[int]) -> None:
    begins = times[0]
    ends = times[-1]
    for number, hour in enumerate(sums):
        start = number * HOUR_MS
        hour.contracted_ms += max(0, min(ends, start + HOUR_MS) - max(begins, start))
    for index, at in enumerate(times):
        following = times[index + 1] if index + 1 < len(times) else None
        own = at // HOUR_MS
        if own < len(sums) and following is not None and following < (own + 1) * HOUR_MS:
            # Most samples end within their hour.
            covered = _held_ms(following - at, series.interval_ms)
            sums[own].available_ms += covered
            sums[own].busy_bps_ms += covered * series.busy_bps[index]
            continue
        for number in (own, own + 1):
            start = number * HOUR_MS
            end = (number + 1) * HOUR_MS
            if number >= len(sums) or at < start - _SIGHT_MS:
                continue
            visible = following is not None and following < end
            gap = following - at if visible and following is not None else None
            until = min(at + _held_ms(gap, series.interval_ms), ends, end)
            covered = until - max(at, start)
            if covered > 0:
                sums[number].available_ms += covered
                sums[number].busy_bps_ms += covered * series.busy_bps[index]


def _add_energy(
    sums: Sequence[_Sums],
    series: TraceSeries,
    times: Sequence[int],
    idle_watts: int,
    max_watts: int,
) -> None:
    scaled = before = 0
    for index in range(1, len(times)):
        earlier = times[index - 1]
        at = times[index]
        watts_bps = idle_watts * BPS + (max_watts - idle_watts) * series.busy_bps[index - 1]
        scaled += _held_ms(at - earlier, series.interval_ms) * watts_bps
        counter = scaled // BPS
        number = at // HOUR_MS
        if number < len(sums) and earlier >= number * HOUR_MS - _SIGHT_MS:
            sums[number].energy_mj += counter - before
        before = counter
