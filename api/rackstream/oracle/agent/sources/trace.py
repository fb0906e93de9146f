"""Replays a recorded trace: returns its samples up to the current time."""

from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.types import EnergySource, GpuId
from rackstream.oracle.agent.sources.source import Collected
from rackstream.oracle.recordings.replay import Replay


class TraceSource:
    """Returns a replay's samples when the clock reaches them; at most one epoch per call."""

    def __init__(self, replay: Replay, after_ms: int | None, *, starts_now: bool = False) -> None:
        """Replay the samples after the time `after_ms`, or all samples if it is None. If
        `starts_now` is true, samples from before the current time are skipped."""
        self._starts_now = starts_now
        self._replay = replay
        self._through_ms = replay.start_ms - 1 if after_ms is None else after_ms

    @property
    def energy_source(self) -> EnergySource:
        return EnergySource.MODELLED

    async def collect(self, now_ms: int) -> Collected | None:
        if self._starts_now:
            self._starts_now, self._through_ms = False, max(self._through_ms, now_ms - 1)
        if now_ms <= self._through_ms:
            return None
        following = self._replay.next_after(self._through_ms)
        if following is None or following > now_ms:
            # Skip a period without samples in one step: after the end of the trace it can be
            # years.
            self._through_ms = now_ms
            return Collected([], now_ms)
        end_ms = following // EPOCH_MS * EPOCH_MS
        if end_ms <= self._through_ms:
            end_ms += EPOCH_MS
        # Declare the end of an epoch separately. Reporters wait for it, but reject later samples
        # while their clocks are behind.
        through_ms = min(now_ms, end_ms)
        samples = self._replay.between(self._through_ms, through_ms)
        self._through_ms = through_ms
        return Collected(samples, through_ms)

    def names(self) -> list[str]:
        return [series.identity for series in self._replay.series]

    def name_of(self, gpu: GpuId) -> str:
        series = self._replay.series
        return next((item.identity for item in series if item.gpu_id == gpu), to_hex(gpu))

    async def release(self) -> None:
        """There is nothing to release."""

    async def close(self) -> None:
        """There is nothing to release."""
