"""Detects faults that make a GPU count as down although it still responds.

Samples report such a fault in `xid`. Power capping, software throttling and corrected memory errors
are not faults, because the GPU still works as specified.
"""

from collections import deque
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import reduce
from pathlib import Path
from typing import Final
from urllib.parse import quote

import structlog
from pydantic import TypeAdapter, ValidationError

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.telemetry import xids
from rackstream.oracle.agent.sources.energy import has_restarted

_log = structlog.get_logger(__name__)

SLOWDOWN_MS: Final = 600_000
SLOWDOWN_PERCENT: Final = 60

HARDWARE_SLOWDOWN: Final = 0x08 | 0x40 | 0x80
"""The NVML flags for lowered clocks: hardware slowdown, thermal slowdown and power brake."""

_RESETS: Final = frozenset({1, 2, 4, 6, 7})
"""The NVML recovery actions that count as down: any reset (GPU or bus) or reboot."""

_RESET_XIDS: Final = frozenset({46, 62, 109, 110, 136, 143, 150, 151, 155, 156, 158})
"""Errors that need a reset or restart according to NVIDIA's Xid catalogue, but that the oracle's
rules do not list as downtime. The agent reports them as `RESET_NEEDED`."""

_NVLINK_XIDS: Final = frozenset({144, 145, 146, 149})
"""NVLink 5 errors whose severity depends on a subcode that the agent cannot see. After such an
error, the GPU counts as down if the driver's recovery action is a reset, or cannot be read."""

_CONTAINED_XID: Final = 94
"""A memory error that the GPU has isolated. It is counted as uncorrectable, but needs no reset."""


@dataclass(frozen=True, slots=True)
class Vitals:
    """The health readings of a GPU. A value of None means unknown, and never counts as down.

    Attributes:
        uncorrectable_errors: The number of uncorrectable memory errors since the last reset.
        failed_remappings: Not 0 if a faulty row of memory could not be replaced.
        recovery_action: The action that the driver requests, as NVML numbers it.
        clock_events: NVML's bit mask of the reasons for lower clocks.
        nvlinks: Whether each NVLink is active.
    """

    uncorrectable_errors: int | None = None
    failed_remappings: int | None = None
    recovery_action: int | None = None
    clock_events: int | None = None
    nvlinks: tuple[bool | None, ...] = ()

    def unknown(self) -> list[str]:
        """List the kinds of fault that these readings cannot reveal."""
        known = {
            "uncorrectable memory errors": self.uncorrectable_errors is not None,
            "failed row remapping": self.failed_remappings is not None,
            "a reset that the driver asks for": self.recovery_action is not None,
            "hardware slowdown": self.clock_events is not None,
            "a lost NVLink": any(link is not None for link in self.nvlinks),
        }
        return [condition for condition, is_known in known.items() if not is_known]


@dataclass(frozen=True, slots=True)
class _Memory:
    """A GPU's past faults and NVLinks, kept because later readings do not show them.

    Attributes:
        held_xid: The most serious past error, among those that last until the GPU is reset.
        is_contained: Whether a memory error was contained since the last reset.
        shown_xid: The error in the last reading. Exporters repeat old errors even after a reset, so
            only a different code counts as a new error.
        links: The NVLinks that have been active.
    """

    held_xid: int = 0
    is_contained: bool = False
    shown_xid: int = 0
    links: tuple[int, ...] = ()
    is_slowed: bool = False


_STORED: Final = TypeAdapter(tuple[int, _Memory])
"""The format of a GPU's file: its energy counter and its `_Memory`."""


def gravest_event(earlier: int, later: int) -> int:
    ranked = sorted(
        (earlier, later),
        key=lambda xid: (xid in _RESET_XIDS, xid in _NVLINK_XIDS, xid == _CONTAINED_XID),
    )
    return xids.graver_xid(*ranked)


def _code_of(xid: int, vitals: Vitals) -> int:
    """Return the code under which a sample reports an XID error from NVIDIA's driver."""
    is_fatal = xid in _RESET_XIDS or (xid in _NVLINK_XIDS and vitals.recovery_action is None)
    return xids.RESET_NEEDED if is_fatal else xid


def health_file(folder: Path | None, uuid: str) -> Path | None:
    return folder and folder / f"{quote(uuid, safe='+')}.json"


class FaultWatch:
    """Tracks the health of one GPU. Past faults are stored in `file`, so they survive a restart.
    Deleting the file clears them, even while the agent runs."""

    def __init__(self, file: Path | None = None) -> None:
        self._file = file
        self._clocks: deque[tuple[int, bool]] = deque()
        self._clocks_since_ms = 0
        self._slow_readings = 0
        self._energy_mj = 0
        self._memory = _Memory()
        self._stored: _Memory | None = None
        if file is not None:
            with suppress(FileNotFoundError):
                self._load(file)

    def xid(self, shown_xid: int, vitals: Vitals, energy_mj: int | None, now_ms: int) -> int:
        """Record a reading, and return the code of the most serious fault; 0 if there is none."""
        if self._file and self._stored and not exists(self._file):
            self._memory = _Memory(shown_xid=self._memory.shown_xid)
            self._stored = None
        memory = self._with_error(shown_xid, vitals, energy_mj)
        active = {number for number, link in enumerate(vitals.nvlinks) if link}
        self._memory = memory = replace(
            memory,
            links=tuple(sorted({*memory.links, *active})),
            is_slowed=self._is_slowed(vitals.clock_events, now_ms),
        )
        self._store()
        is_explained = memory.is_contained or vitals.recovery_action is not None
        conditions = {
            # A link that was never active may not be connected at all.
            xids.NVLINK_LOST: any(
                link is False and number in memory.links
                for number, link in enumerate(vitals.nvlinks)
            ),
            xids.SLOWED: memory.is_slowed and vitals.clock_events is not None,
            xids.RESET_NEEDED: vitals.recovery_action in _RESETS,
            xids.ROW_REMAPPING_FAILED: vitals.failed_remappings,
            xids.UNCORRECTABLE_MEMORY: vitals.uncorrectable_errors and not is_explained,
        }
        present = (xid for xid, holds in conditions.items() if holds)
        return reduce(xids.graver_xid, (_code_of(shown_xid, vitals), memory.held_xid, *present))

    def preview(self, shown_xid: int, vitals: Vitals, energy_mj: int | None) -> int:
        """Return the code that a running agent gives this reading. Nothing is stored."""
        copy = deepcopy(self)
        copy._file = None
        code = copy.xid(shown_xid, vitals, energy_mj, now_ms=0)
        # One reading cannot show that a slowdown has ended.
        is_slowed = self._memory.is_slowed and vitals.clock_events is not None
        return xids.graver_xid(xids.SLOWED, code) if is_slowed else code

    def forget_errors(self) -> None:
        """Clear the past error that would last until the GPU is reset."""
        self._memory = replace(self._memory, held_xid=0)

    def _with_error(self, xid: int, vitals: Vitals, energy_mj: int | None) -> _Memory:
        """Add an error to the fault history. If the energy counter restarted, the GPU was reset:
        clear the history instead."""
        memory = replace(self._memory, shown_xid=xid)
        if energy_mj is not None:
            before_mj = self._energy_mj
            self._energy_mj = energy_mj
            if has_restarted(before_mj, energy_mj):
                return replace(memory, held_xid=0, is_contained=False)
        if xid == self._memory.shown_xid:
            return memory
        if not xids.is_draining(code := _code_of(xid, vitals)):
            return replace(memory, is_contained=memory.is_contained or xid == _CONTAINED_XID)
        if self._file is not None:
            _log.error("GPU is down until its reset", xid=xid, file=str(self._file))
        return replace(memory, held_xid=xids.graver_xid(memory.held_xid, code))

    def _is_slowed(self, clock_events: int | None, now_ms: int) -> bool:
        while self._clocks and self._clocks[0][0] <= now_ms - SLOWDOWN_MS:
            self._slow_readings -= self._clocks.popleft()[1]
        if clock_events is None:
            return self._memory.is_slowed
        if not self._clocks:
            self._clocks_since_ms = now_ms
        is_slow = bool(clock_events & HARDWARE_SLOWDOWN)
        self._clocks.append((now_ms, is_slow))
        self._slow_readings += is_slow
        is_lasting = self._memory.is_slowed or now_ms - self._clocks_since_ms >= SLOWDOWN_MS
        return is_lasting and 100 * self._slow_readings >= SLOWDOWN_PERCENT * len(self._clocks)

    def _load(self, file: Path) -> None:
        try:
            self._energy_mj, self._memory = _STORED.validate_json(file.read_bytes())
        except ValidationError:
            raise ConfigurationError(f"{file} is damaged: delete it", value=str(file)) from None
        self._stored = self._memory

    def _store(self) -> None:
        """Save the fault history if it changed. A failed write is retried at the next reading."""
        if self._file is None or self._memory == (self._stored or _Memory()):
            return
        with suppress(OSError):
            self._file.parent.mkdir(exist_ok=True)
            write_atomically(self._file, _STORED.dump_json((self._energy_mj, self._memory)))
            self._stored = self._memory
