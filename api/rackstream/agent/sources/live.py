"""Samples live GPUs: reads a meter every few seconds, and creates one sample per interval.

One reading of utilisation covers a second or less, so a sample averages all readings in its
interval. If a GPU cannot be read when its sample is due, the sample waits for the next successful
reading. The gap counts as downtime. Missing values are never estimated.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from rackstream.agent.errors import ClockSetBack
from rackstream.agent.sources.energy import EnergyCounter, EnergyCounters
from rackstream.agent.sources.sickness import SicknessWatch, Vitals, health_file
from rackstream.agent.sources.source import Collected
from rackstream.domain.signing.codec import gpu_id_of, to_hex
from rackstream.domain.telemetry.samples import Sample, checked_sample
from rackstream.domain.telemetry.xids import graver_xid
from rackstream.errors import SourceUnavailable
from rackstream.types import BPS, UINT64_MAX, EnergySource, GpuId


@dataclass(frozen=True, slots=True)
class Reading:
    """One reading of a GPU.

    Attributes:
        uuid: The GPU's UUID, as registered.
        busy_bps: Utilisation in basis points.
        energy_mj: Cumulative energy counter in millijoules; None if the GPU has none.
        power_mw: Current power in milliwatts; None if not available.
        xid: Code of the last XID error; 0 if there is none or it is not available.
        vitals: The GPU's health.
    """

    uuid: str
    busy_bps: int
    energy_mj: int | None
    power_mw: int | None
    xid: int
    vitals: Vitals = field(default_factory=Vitals)


@dataclass(frozen=True, slots=True)
class Readings:
    """One reading of all GPUs. `missing` has messages about GPUs that could not be read."""

    gpus: tuple[Reading, ...]
    missing: tuple[str, ...] = ()


class Meter(Protocol):
    poll_ms: int
    """The interval between two new readings, in milliseconds."""

    async def read(self) -> Readings:
        """Read all GPUs. Raises SourceUnavailable if none can be read at the moment."""

    async def release(self) -> None:
        """Close the GPUs, so that they can be reset. The next reading opens them again."""

    async def close(self) -> None:
        """Close the meter permanently."""


class _GpuState:
    """Accumulates one GPU's readings until the next sample."""

    __slots__ = ("_energy", "_sickness", "busy_sum", "readings", "xid")

    def __init__(self, sickness: SicknessWatch, energy: EnergyCounter) -> None:
        self.busy_sum = 0
        self.readings = 0
        self.xid = 0
        self._sickness = sickness
        self._energy = energy

    def add(self, reading: Reading, now_ms: int, longest_gap_ms: int) -> None:
        self.busy_sum += reading.busy_bps
        self.readings += 1
        plausible_mj = self._energy.add_counter(reading.energy_mj, now_ms)
        self._energy.add_power(reading.power_mw, now_ms, longest_gap_ms)
        xid = self._sickness.xid(reading.xid, reading.vitals, plausible_mj, now_ms)
        self.xid = graver_xid(self.xid, xid)

    def take_sample(self, uuid: str, now_ms: int, *, is_billable: bool) -> Sample:
        """Average the readings since the last sample into a new sample, and clear them."""
        busy = min(self.busy_sum // self.readings, BPS)
        sample = Sample(
            gpu=gpu_id_of(uuid),
            at_ms=now_ms,
            busy_bps=busy,
            billable_bps=busy if is_billable else 0,
            energy_mj=self._energy.sample_mj() & UINT64_MAX,
            xid=self.xid,
        )
        self.forget_readings()
        return checked_sample(sample)

    def forget_readings(self) -> None:
        self.busy_sum = self.readings = self.xid = 0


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
        self._is_billable = is_billable
        self._only = only
        self._health_folder = health_folder
        self._energy = EnergyCounters(health_folder and health_folder / "energy" / "counters.json")
        self._through_ms = -1 if after_ms is None else after_ms
        self._interval = None if after_ms is None else after_ms // interval_ms
        self._read_at_ms: int | None = None
        self._gpus: dict[str, _GpuState] = {}
        # GPUs that could not be read when their last sample was due.
        self._late: set[str] = set()

    @property
    def energy_source(self) -> EnergySource:
        return EnergySource.METERED

    async def collect(self, now_ms: int) -> Collected | None:
        behind_ms = self._through_ms - now_ms
        if behind_ms > self._interval_ms:
            raise ClockSetBack(behind_ms, self._interval_ms)
        if behind_ms >= 0:
            return None
        interval = now_ms // self._interval_ms
        if self._interval is None:
            self._interval = interval
        is_due = interval > self._interval
        read_at_ms = self._read_at_ms
        if not is_due and read_at_ms is not None and 0 <= now_ms - read_at_ms < self._poll_ms:
            return None
        self._read_at_ms = None  # after a failure, the next call reads again
        seen, missing = await self._read(now_ms)
        self._read_at_ms = now_ms
        sampled = seen if is_due else seen & self._late
        if not sampled:
            return None
        self._interval = interval
        self._through_ms = now_ms
        self._late = (set(self._only or self._gpus) if is_due else self._late) - sampled
        samples = [
            self._gpus[uuid].take_sample(uuid, now_ms, is_billable=self._is_billable)
            for uuid in sorted(sampled)
        ]
        for uuid in self._late & self._gpus.keys():
            self._gpus[uuid].forget_readings()
        self._energy.save()
        return Collected(samples, now_ms, missing)

    def names(self) -> list[str]:
        return list(self._only or self._gpus)

    def name_of(self, gpu: GpuId) -> str:
        return next((uuid for uuid in self._gpus if gpu_id_of(uuid) == gpu), to_hex(gpu))

    async def release(self) -> None:
        await self._meter.release()

    async def close(self) -> None:
        await self._meter.close()

    async def _read(self, now_ms: int) -> tuple[set[str], tuple[str, ...]]:
        """Read all GPUs. Returns the UUIDs that were read, and messages about the others."""
        readings = await self._meter.read()
        seen: set[str] = set()
        for reading in readings.gpus:
            if self._only and reading.uuid not in self._only:
                continue
            seen.add(reading.uuid)
            if reading.uuid not in self._gpus:
                file = health_file(self._health_folder, reading.uuid)
                energy = self._energy.of(reading.uuid)
                self._gpus[reading.uuid] = _GpuState(SicknessWatch(file), energy)
            self._gpus[reading.uuid].add(reading, now_ms, 3 * self._poll_ms)
        if not seen:
            raise SourceUnavailable(
                "; ".join(readings.missing) or "none of this agent's GPUs can be read"
            )
        gone = sorted((self._only or self._gpus.keys()) - seen)
        return seen, (*readings.missing, *(f"GPU {uuid} gave no reading" for uuid in gone))
