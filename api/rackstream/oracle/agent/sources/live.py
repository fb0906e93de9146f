"""Samples live GPUs: reads a meter every few seconds, and creates one sample per interval.

One reading of utilisation covers a second or less, so a sample averages an interval of readings.
A failed reading is repeated soon, and a sample that is due waits for it. If it fails again, the
GPU is down from the first failure until its next successful reading.
"""

from dataclasses import replace
from pathlib import Path

from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.signing.codec import gpu_id_of, to_hex
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.types import EnergySource, GpuId
from rackstream.oracle.agent.errors import ClockSetBack
from rackstream.oracle.agent.sources.energy import EnergyCounters
from rackstream.oracle.agent.sources.faults import FaultWatch, health_file
from rackstream.oracle.agent.sources.live_gpu import LiveGpu
from rackstream.oracle.agent.sources.meter import Meter, Readings
from rackstream.oracle.agent.sources.source import Collected


class LiveSource:
    """Creates one sample for each GPU of a meter at every multiple of the interval."""

    def __init__(
        self,
        meter: Meter,
        interval_ms: int,
        *,
        after_ms: int | None = None,
        is_billable: bool = False,
        only: frozenset[str] = frozenset(),
        health_folder: Path | None = None,
    ) -> None:
        """
        Args:
            meter: The meter to read.
            interval_ms: The registered sampling interval.
            after_ms: Sample only after this time. The agent has declared earlier times complete.
            is_billable: Whether busy time counts as billable.
            only: UUIDs of the GPUs to sample, which must be registered to this agent; default: all.
            health_folder: The folder that keeps the GPUs' faults and energy across restarts.
        """
        self._meter = meter
        self._interval_ms = interval_ms
        self._poll_ms = min(meter.poll_ms, interval_ms)
        self._retry_ms = min(self._poll_ms // 2, interval_ms // 4)
        self._is_billable = is_billable
        self._only = only
        self._health_folder = health_folder
        self._energy = EnergyCounters(health_folder, after_ms)
        self._through_ms = -1 if after_ms is None else after_ms
        self._interval = None if after_ms is None else after_ms // interval_ms
        self._polled_at_ms: int | None = None
        self._read_at_ms = 0
        self._gpus: dict[str, LiveGpu] = {}
        self._names: dict[GpuId, str] = {}
        self._has_been_due = False
        self._failure: str | None = None
        """Why the last reading had no GPU."""

    @property
    def energy_source(self) -> EnergySource:
        return EnergySource.METERED

    async def collect(self, now_ms: int) -> Collected | None:
        behind_ms = self._through_ms - now_ms
        if behind_ms > self._interval_ms:
            raise ClockSetBack(behind_ms, self._interval_ms)
        if behind_ms >= 0:
            return None
        collected = await self._sample(now_ms) if self._schedule_reading(now_ms) else None
        if collected is None and self._failure is not None:
            raise SourceUnavailable(self._failure)
        return collected

    def names(self) -> list[str]:
        return list(self._only or self._gpus)

    def name_of(self, gpu: GpuId) -> str:
        return self._names.get(gpu) or to_hex(gpu)

    async def release(self) -> None:
        await self._meter.release()

    async def close(self) -> None:
        await self._meter.close()

    def _schedule_reading(self, now_ms: int) -> bool:
        """Mark the samples that are due, and return whether to read the meter now."""
        interval = now_ms // self._interval_ms
        if self._interval is None:
            self._interval = interval
        elif interval > self._interval:
            self._interval = interval
            self._polled_at_ms = None
            self._has_been_due = True
            for gpu in self._gpus.values():
                gpu.is_due = True
        if self._polled_at_ms is None or not 0 <= now_ms - self._polled_at_ms < self._poll_ms:
            self._polled_at_ms = now_ms
            return True
        # An outage's end is polled no faster than its start, or outages would seem shorter.
        needs_retry = not self._gpus or any(gpu.is_in_doubt for gpu in self._gpus.values())
        return needs_retry and now_ms - self._read_at_ms >= self._retry_ms

    async def _sample(self, now_ms: int) -> Collected | None:
        readings = await self._read(now_ms)
        seen = {reading.uuid for reading in readings.gpus}
        outages = self._begin_outages(self._gpus.keys() - seen, now_ms)
        samples = [
            self._gpus[uuid].take_sample(now_ms, is_billable=self._is_billable)
            for uuid in sorted(seen)
            if self._gpus[uuid].is_due
        ]
        if not outages and not samples:
            return None
        self._through_ms = now_ms
        self._energy.save(now_ms)
        gone = sorted((self._only or self._gpus.keys()) - seen)
        return Collected(
            samples=[*outages, *samples],
            through_ms=now_ms,
            missing=(*readings.missing, *(f"GPU {uuid} gave no reading" for uuid in gone)),
            unavailable=frozenset(sample.gpu for sample in outages),
        )

    def _begin_outages(self, unread: set[str], now_ms: int) -> list[Sample]:
        """Return a sample for each GPU whose reading has failed again, oldest first."""
        samples = []
        for uuid in sorted(unread):
            gpu = self._gpus[uuid]
            if gpu.missed_at_ms is None:
                gpu.missed_at_ms = now_ms
            has_failed_again = now_ms - gpu.missed_at_ms >= self._retry_ms
            if gpu.is_in_doubt and has_failed_again:
                # The time up to `_through_ms` has been declared complete.
                samples.append(gpu.begin_outage(max(gpu.missed_at_ms, self._through_ms + 1)))
        return sorted(samples, key=lambda sample: sample.at_ms)

    async def _read(self, now_ms: int) -> Readings:
        """Read this agent's GPUs, and record their readings."""
        self._read_at_ms = now_ms
        try:
            readings = await self._meter.read()
        except SourceUnavailable as error:
            readings = Readings((), (error.message,))
        own = tuple(gpu for gpu in readings.gpus if not self._only or gpu.uuid in self._only)
        for reading in own:
            if reading.uuid not in self._gpus:
                self._gpus[reading.uuid] = self._new_gpu(reading.uuid)
            self._gpus[reading.uuid].add(reading, now_ms)
        self._failure = None
        if not own:
            self._failure = "; ".join(readings.missing) or "none of this agent's GPUs can be read"
        return replace(readings, gpus=own)

    def _new_gpu(self, uuid: str) -> LiveGpu:
        gpu = LiveGpu(
            uuid,
            FaultWatch(health_file(self._health_folder, uuid)),
            self._energy.of(uuid),
            interval_ms=self._interval_ms,
            poll_ms=self._poll_ms,
            deadline_ms=int(self._meter.deadline_seconds * 1_000),
        )
        gpu.is_due = self._has_been_due
        self._names[gpu_id_of(uuid)] = uuid
        return gpu
