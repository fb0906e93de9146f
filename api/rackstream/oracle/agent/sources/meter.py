"""Defines a meter, which reads live GPUs, and its readings."""

from dataclasses import dataclass, field
from typing import Final, Protocol

from rackstream.oracle.agent.sources.faults import Vitals

ONE_OFF_SECONDS: Final = 60.0
"""The deadline of a command that reads the GPUs once. The driver may have to start them first."""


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

    def repeats(self, earlier: Reading | None) -> bool:
        """Whether this is a copy of an earlier reading, rather than a new measurement.

        A working GPU always uses energy. Without a counter, an idle GPU's values may be constant.
        """
        if earlier is None or not self.energy_mj:
            return False
        measured = (self.energy_mj, self.power_mw, self.busy_bps)
        return measured == (earlier.energy_mj, earlier.power_mw, earlier.busy_bps)


@dataclass(frozen=True, slots=True)
class Readings:
    """One reading of all GPUs.

    Attributes:
        missing: Messages about GPUs that could not be read.
    """

    gpus: tuple[Reading, ...]
    missing: tuple[str, ...] = ()


class Meter(Protocol):
    poll_ms: int
    """The interval between two new readings, in milliseconds."""

    deadline_seconds: float
    """How long a reading waits for a GPU or an exporter."""

    async def read(self) -> Readings:
        """Read all GPUs. Raises SourceUnavailable if none can be read at the moment."""

    async def release(self) -> None:
        """Close the GPUs, so that they can be reset. The next reading opens them again."""

    async def close(self) -> None:
        """Close the meter permanently."""
