"""Replays a recorded trace as live telemetry, shifted in time, repeated and split among agents."""

from array import array
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate
from operator import itemgetter

from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import counted
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.samples import Sample, new_sample
from rackstream.domain.types import BPS, STILL_IN_SERVICE_MS, Address, ClusterId
from rackstream.oracle.recordings.gpu_trace import Trace, TraceSeries


@dataclass(frozen=True, slots=True)
class PowerModel:
    """A GPU's power: `idle_watts` at 0 % utilisation, `peak_watts` at 100 %, linear in between.

    This is a model, not a measurement: real power depends on the kernels, and utilisation traces do
    not contain it. Results are always labelled as modelled.
    """

    idle_watts: int
    peak_watts: int

    def scaled_mj(self, busy_bps: int, for_ms: int) -> int:
        """Return the energy used in `for_ms` at this utilisation, in 1/10,000 millijoules."""
        return for_ms * (self.idle_watts * BPS + (self.peak_watts - self.idle_watts) * busy_bps)

    def counter_mj(self, series: TraceSeries) -> array[int]:
        """Return the energy counter at each of a GPU's samples, and at the end of its last one."""
        covers = map(series.cover_ms, range(len(series.at_ms)))
        scaled = accumulate(map(self.scaled_mj, series.busy_bps, covers, strict=False), initial=0)
        return array("Q", (energy // BPS for energy in scaled))

    def __str__(self) -> str:
        return f"{self.idle_watts} W when idle, rising to {self.peak_watts} W when busy"


class _Playback:
    """Plays back one GPU's samples, shifted in time and optionally repeated."""

    __slots__ = ("_at_ms", "_busy_bps", "_energy_mj", "_gpu", "_period_mj", "_period_ms")

    def __init__(
        self, series: TraceSeries, shift_ms: int, power: PowerModel, is_repeated: bool
    ) -> None:
        self._gpu = series.gpu_id
        self._at_ms = array("q", (at + shift_ms for at in series.at_ms))
        self._busy_bps = series.busy_bps
        self._energy_mj = power.counter_mj(series)
        # In a repeated series, the first sample follows the last one after one interval.
        self._period_mj = self._energy_mj.pop()
        self._period_ms = (
            series.until_ms - series.from_ms + series.interval_ms if is_repeated else 0
        )

    def next_after(self, after_ms: int) -> int | None:
        turn = max(after_ms - self._at_ms[0], 0) // self._period_ms if self._period_ms else 0
        index = bisect_right(self._at_ms, after_ms - turn * self._period_ms)
        if index < len(self._at_ms):
            return self._at_ms[index] + turn * self._period_ms
        return self._at_ms[0] + (turn + 1) * self._period_ms if self._period_ms else None

    def between(self, after_ms: int, until_ms: int, is_billable: bool) -> Iterator[Sample]:
        """Yield the samples taken after `after_ms`, up to and including `until_ms`."""
        start = self._at_ms[0]
        if until_ms < start:
            return
        turns = range(1)
        if self._period_ms:
            first_turn = max(after_ms - start, 0) // self._period_ms
            turns = range(first_turn, (until_ms - start) // self._period_ms + 1)
        for turn in turns:
            passed_ms = turn * self._period_ms
            passed_mj = turn * self._period_mj
            first = bisect_right(self._at_ms, after_ms - passed_ms)
            last = bisect_right(self._at_ms, until_ms - passed_ms)
            for index in range(first, last):
                busy = self._busy_bps[index]
                at_ms = self._at_ms[index] + passed_ms
                billable = busy if is_billable else 0
                energy_mj = self._energy_mj[index] + passed_mj
                yield new_sample((self._gpu, at_ms, busy, billable, energy_mj, 0))


class Replay:
    """Replays a recorded trace as live telemetry, shifted in time, repeated and split among
    agents."""

    def __init__(
        self,
        trace: Trace,
        power: PowerModel,
        *,
        part: int = 0,
        parts: int = 1,
        anchor_ms: int | None = None,
        is_repeated: bool = False,
        is_billable: bool = True,
    ) -> None:
        """
        Args:
            trace: The recorded trace.
            power: The model for the energy counters.
            part, parts: This agent's number, and the number of agents. They select which of the
                trace's containers this agent replays as GPUs (see `Trace.part`).
            anchor_ms: The time of the trace's first sample in Unix milliseconds; None keeps the
                recorded times.
            is_repeated: Whether each GPU's samples start at `anchor_ms` and repeat forever.
            is_billable: Whether busy time is billable, as in a cluster that serves customers.

        Raises:
            InvalidInput: There is no container for this agent.
        """
        series = trace.part(part, parts)
        if not series:
            raise InvalidInput(
                f"{trace.name} has only {counted(len(trace.series), 'GPU')}, which leaves none for"
                f" agent {part} of {parts}: use fewer agents",
                value=part,
                limit=len(trace.series),
            )
        self.series = series
        self.start_ms = trace.start_ms if anchor_ms is None else anchor_ms
        self._is_billable = is_billable
        self._playbacks = [
            _Playback(
                gpu,
                self.start_ms - (gpu.from_ms if is_repeated else trace.start_ms),
                power,
                is_repeated,
            )
            for gpu in series
        ]

    def next_after(self, after_ms: int) -> int | None:
        """Return the time of the first sample after `after_ms`, or None if there is none."""
        following = (playback.next_after(after_ms) for playback in self._playbacks)
        return min((at for at in following if at is not None), default=None)

    def between(self, after_ms: int, until_ms: int) -> list[Sample]:
        """Return the samples with `after_ms < time <= until_ms`, sorted by time and then by GPU."""
        found = [
            sample
            for playback in self._playbacks
            for sample in playback.between(after_ms, until_ms, self._is_billable)
        ]
        found.sort(key=itemgetter(1, 0))
        return found


def gpu_set_of_trace(
    cluster_id: ClusterId,
    trace: Trace,
    agents: Sequence[Address],
    *,
    anchor_ms: int | None = None,
    is_repeated: bool = False,
) -> GpuSet:
    """Build the GPU manifest for a replay of `trace`, dividing its GPUs among `agents`.

    Each recorded container becomes one GPU, which is in service from its first sample to its last.
    In a repeated replay, every GPU is in service from the replay's start, without an end.

    Raises:
        InvalidInput: There are no agents, or more agents than containers.
    """
    if not 1 <= len(agents) <= len(trace.series):
        raise InvalidInput(
            f"there are {len(agents)} agents for {len(trace.series)} GPUs in the trace: each"
            f" agent needs"
            " at least one GPU",
            value=len(agents),
            limit=len(trace.series),
        )
    start_ms = trace.start_ms if anchor_ms is None else anchor_ms
    shift_ms = start_ms - trace.start_ms
    return GpuSet(
        cluster_id,
        (
            GpuRecord(
                uuid=gpu.identity,
                agent=agents[index % len(agents)],
                from_ms=start_ms if is_repeated else gpu.from_ms + shift_ms,
                until_ms=STILL_IN_SERVICE_MS if is_repeated else gpu.until_ms + shift_ms,
                sample_interval_ms=gpu.interval_ms,
            )
            for index, gpu in enumerate(trace.series)
        ),
    )
