"""Defines the interface that every source of GPU samples implements."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Protocol

from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.types import EnergySource, GpuId


@dataclass(frozen=True, slots=True)
class Collected:
    """The new samples from a source, and the time up to which they are complete.

    Attributes:
        samples: The samples, oldest first. All are later than the previous call's `through_ms`.
        through_ms: All samples up to this time, in Unix milliseconds, have now been returned.
        missing: Messages about GPUs that gave no sample. Those GPUs count as down.
        unavailable: The GPUs whose sample only marks the start of an outage, and reports no fault.
    """

    samples: list[Sample]
    through_ms: int
    missing: tuple[str, ...] = ()
    unavailable: frozenset[GpuId] = frozenset()


class Source(Protocol):
    """Produces the samples of this agent's GPUs, from live readings or a recorded trace."""

    @property
    def energy_source(self) -> EnergySource:
        """Whether the energy counters are measured or modelled."""

    async def collect(self, now_ms: int) -> Collected | None:
        """New samples up to `now_ms`; None while no sample is due.

        A source that replays a recording may return only part of a long period. `through_ms` is
        then earlier than `now_ms`, and the caller should call again at once.

        Raises:
            SourceUnavailable: No GPU can be read at the moment.
            ClockSetBack: `now_ms` is long before the previous `through_ms`.
        """

    def names(self) -> Collection[str]:
        """The names of the GPUs that this source has sampled or will sample."""

    def name_of(self, gpu: GpuId) -> str:
        """Return the GPU's UUID, or the GPU's id if the UUID is unknown."""

    async def release(self) -> None:
        """Close the GPUs, so that they can be reset. The next `collect` opens them again."""

    async def close(self) -> None:
        """Close the source permanently."""
