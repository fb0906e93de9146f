"""Turns a GPU's readings into an energy counter that reporters can bill.

Reporters take any fall of a counter for a reset, and bill its whole new value. So the counter in a
sample falls only after a real reset, and never rises faster than a GPU can draw power. Energy that
is in doubt is not counted. The counter of a healthy GPU is passed on unchanged. Power readings
replace a counter that is missing, or far behind them.
"""

from collections.abc import Iterable
from pathlib import Path
from typing import Final, NamedTuple

import structlog
from pydantic import TypeAdapter, ValidationError

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists
from rackstream.oracle.agent.sources.counter_check import CounterCheck, Step

_log = structlog.get_logger(__name__)

MAX_WATTS: Final = 4_000
"""More power than any single GPU draws."""

STALE_MS: Final = 30_000
"""An exporter's value can be this old when it is read."""


def has_restarted(before_mj: int, now_mj: int) -> bool:
    """Whether a counter fell as after a reset. A fall of up to a tenth is a wrong reading."""
    return 10 * now_mj < 9 * before_mj


class _Mark(NamedTuple):
    """A value of the GPU's own counter, and the time at which it was first read."""

    energy_mj: int
    at_ms: int

    def max_rise_mj(self, now_ms: int) -> int:
        return MAX_WATTS * (max(now_ms - self.at_ms, 0) + STALE_MS)

    def leads_to(self, later: _Mark) -> bool:
        return 0 < later.energy_mj - self.energy_mj <= self.max_rise_mj(later.at_ms)


class _State(NamedTuple):
    """A GPU's corrected counter, and the last plausible reading of its own counter."""

    total_mj: int | None
    mark: _Mark | None = None
    has_counter_failed: bool = False


_States = dict[str, _State]

_STORED: Final = TypeAdapter[tuple[int | None, _States] | _States](
    tuple[int | None, _States] | _States
)
"""The file has the time of the last sample, and the states. Releases up to 0.14.0 saved no time."""


class EnergyCounter:
    """One GPU's corrected counter. It integrates the power of a GPU that has no working counter.

    Attributes:
        total_mj: The corrected counter. If it is None, it starts at the GPU's own value.
    """

    def __init__(self, uuid: str, state: _State) -> None:
        self.total_mj = state.total_mj
        self._uuid = uuid
        self._mark = state.mark
        """The last plausible reading of the GPU's own counter."""
        self._stray: _Mark | None = None
        self._has_counter = False
        self._check = CounterCheck()
        self._has_counter_failed = state.has_counter_failed
        self._unchecked_mj = 0
        """The counter's rise since the last power reading."""
        self._power: tuple[int, int] | None = None
        self._integrated_uj = 0
        """Energy from power readings that no sample has yet."""

    @property
    def state(self) -> _State:
        """The state for a restart. A failed counter stays failed, because it may catch up."""
        return _State(self.total_mj, self._mark, self._has_counter_failed)

    def add_counter(self, energy_mj: int | None, now_ms: int) -> int | None:
        """Record a reading of the GPU's own counter. Return it if it is plausible."""
        # Some devices show 0 instead of no value.
        if not energy_mj:
            return None
        if not self._has_counter:
            # The counter's rise since a saved reading includes this energy.
            self._integrated_uj = 0
        self._has_counter = True
        reading = _Mark(energy_mj, now_ms)
        if self.total_mj is None:
            self.total_mj = energy_mj
        elif self._mark is not None:
            total_mj = self._total_after(self.total_mj, self._mark, reading)
            if total_mj is None:
                return None
            if not self._has_counter_failed:
                is_reset = total_mj < self.total_mj
                self._unchecked_mj += total_mj if is_reset else total_mj - self.total_mj
                self.total_mj = total_mj
        self._mark = reading
        self._stray = None
        return energy_mj

    def _total_after(self, total_mj: int, mark: _Mark, reading: _Mark) -> int | None:
        """Return the corrected counter after a reading; None if the reading is to be ignored."""
        # After a leap, the counter may return, or go on from its new value.
        for start in filter(None, (mark, self._stray)):
            if start.leads_to(reading):
                return total_mj + reading.energy_mj - start.energy_mj
        max_mj = mark.max_rise_mj(reading.at_ms)
        if reading.energy_mj <= max_mj and has_restarted(mark.energy_mj, reading.energy_mj):
            return reading.energy_mj
        leap_mj = reading.energy_mj - mark.energy_mj
        if abs(leap_mj) > max_mj:
            if self._stray is None:
                _log.warning("implausible energy is not counted", gpu=self._uuid, leap_mj=leap_mj)
            self._stray = reading
        return None

    def add_power(self, power_mw: int | None, now_ms: int, longest_gap_ms: int) -> None:
        """Record a power reading, after the counter's reading of the same time."""
        before = self._power
        self._power = None
        if power_mw is None or power_mw > 1_000 * MAX_WATTS:
            return
        self._power = (now_ms, power_mw)
        if before is None:
            return
        before_ms, before_mw = before
        duration_ms = now_ms - before_ms
        # Energy used during longer gaps is not counted.
        if not 0 < duration_ms <= longest_gap_ms:
            return
        # Trapezoidal rule; mW × ms = µJ.
        integrated_uj = (before_mw + power_mw) * duration_ms // 2
        if self._has_counter and not self._has_counter_failed:
            self._check.add(Step(duration_ms, 1_000 * self._unchecked_mj, integrated_uj))
            self._unchecked_mj = 0
        else:
            self._integrated_uj += integrated_uj

    def check_counter(self) -> None:
        """If the counter is far behind the power readings, add what it has missed, and use only
        the power from now on. Returning to it could count energy twice: it may catch up later."""
        if self._check.has_failed and not self._has_counter_failed:
            _log.warning("energy counter has failed: power readings replace it", gpu=self._uuid)
            self._has_counter_failed = True
            self._integrated_uj += self._check.missed_uj

    def end_power(self, at_ms: int, longest_gap_ms: int) -> None:
        """Count the last power reading until an outage begins, and nothing during the outage."""
        if self._power is not None:
            self.add_power(self._power[1], at_ms, longest_gap_ms)
        self._power = None
        # The last readings may have come from a frozen exporter.
        self._check = CounterCheck()

    def sample_mj(self) -> int:
        """Return the counter for a sample. Later samples continue from this value."""
        whole_mj, self._integrated_uj = divmod(self._integrated_uj, 1_000)
        self.total_mj = (self.total_mj or 0) + whole_mj
        if whole_mj and not self._has_counter:
            # If the GPU's counter returns, its rise includes this energy.
            self._mark = None
        return self.total_mj


class EnergyCounters:
    """The counters of an agent's GPUs. They are saved in `folder`, so they survive a restart."""

    def __init__(self, folder: Path | None, sampled_ms: int | None = None) -> None:
        """`sampled_ms` is the time of the last sample that the agent has stored."""
        self._file = file = folder and folder / "energy" / "counters.json"
        self._start_mj: int | None = None
        self._counters: dict[str, EnergyCounter] = {}
        if file is not None and exists(file):
            self._load(file, sampled_ms)

    def of(self, uuid: str) -> EnergyCounter:
        return self._counters.setdefault(uuid, EnergyCounter(uuid, _State(self._start_mj)))

    def restart(self, uuids: Iterable[str]) -> None:
        """Save these counters as zero, because reporters bill nothing for a fall to it."""
        self._counters |= {uuid: EnergyCounter(uuid, _State(0)) for uuid in uuids}
        self.save(None)

    def save(self, sampled_ms: int | None) -> None:
        """Write the file. A failure is only logged, because a missing sample is downtime."""
        if self._file is None:
            return
        states = {uuid: gpu.state for uuid, gpu in self._counters.items()}
        try:
            self._file.parent.mkdir(parents=True, exist_ok=True)
            write_atomically(self._file, _STORED.dump_json((sampled_ms, states)))
        except OSError as error:
            _log.warning("energy counters are not saved", error=str(error))

    def _load(self, file: Path, sampled_ms: int | None) -> None:
        try:
            stored = _STORED.validate_json(file.read_bytes())
        except OSError, ValidationError:
            self._start_at_zero("unreadable")
            return
        saved_ms, states = stored if isinstance(stored, tuple) else (None, stored)
        if saved_ms is not None and sampled_ms is not None and saved_ms < sampled_ms:
            # A save has failed, or the file was restored. Reporters would take the older values
            # for a reset, and bill them again.
            self._start_at_zero("older than the last sample")
            return
        self._counters = {uuid: EnergyCounter(uuid, state) for uuid, state in states.items()}

    def _start_at_zero(self, reason: str) -> None:
        """Whatever the last sample had, reporters bill nothing for a fall to 0."""
        self._start_mj = 0
        _log.warning(f"energy counters are {reason}, and restart at 0", file=str(self._file))
