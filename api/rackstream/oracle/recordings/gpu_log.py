"""One GPU's rows of a trace, and how they are put into the order of time."""

from array import array
from collections.abc import Collection
from datetime import UTC, datetime
from itertools import pairwise
from typing import Final

from rackstream.domain.errors import TableRefused
from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.epochs import EPOCH_MS

JOINED_HOSTS: Final = "If logs of several hosts were joined, add a column uuid or host"

_MIN_RUN: Final = 10
"""Rows that ascend for this long on average are a log, and not shuffled."""

# Clocks go back early on a Sunday: in autumn, which is April in the south.
_CHANGE_MONTHS: Final = (4, 10, 11)
_CHANGE_HOURS: Final = (1, 2, 3)
_SUNDAY: Final = 7


class GpuLog:
    """The samples of one GPU, in the file's order until `put_in_order` has run.

    Attributes:
        failed_ms: The times of the rows that have an error in place of a value.
        steps_back: The indexes of the samples that are not later than the one before.
        overlap_row: A row at which the time starts again, with other samples than before.
    """

    __slots__ = ("at_ms", "busy_bps", "failed_ms", "overlap_row", "power_mw", "rows", "steps_back")

    def __init__(self) -> None:
        self.at_ms = array("q")
        self.busy_bps = array("H")
        self.power_mw = array("i")
        self.rows = array("I")
        self.failed_ms = array("q")
        self.steps_back = array("I")
        self.overlap_row: int | None = None

    def restarts(self) -> list[int]:
        """The indexes at which the time starts again, if the rows are otherwise in order."""
        if _MIN_RUN * len(self.steps_back) > len(self.at_ms):
            return []
        return [index for index in self.steps_back if self.at_ms[index] < self.at_ms[index - 1]]

    def put_in_order(self, identity: str) -> int:
        """Sort the samples by time, drop duplicates, and return how many were dropped.

        This also sets `overlap_row`, because an overlap is visible only before sorting.
        """
        if not self.steps_back:
            return 0
        kept: list[int] = []
        for index in sorted(range(len(self.at_ms)), key=self.at_ms.__getitem__):
            if not kept or self.at_ms[kept[-1]] != self.at_ms[index]:
                kept.append(index)
            elif self.busy_bps[kept[-1]] != self.busy_bps[index]:
                raise self._contradiction(identity, kept[-1], index)
        self.overlap_row = self._find_overlap(kept)
        repeated = len(self.at_ms) - len(kept)
        self.at_ms = array("q", map(self.at_ms.__getitem__, kept))
        self.busy_bps = array("H", map(self.busy_bps.__getitem__, kept))
        self.power_mw = array("i", map(self.power_mw.__getitem__, kept))
        return repeated

    def _find_overlap(self, order: list[int]) -> int | None:
        """Return the row at which a second series of samples begins, if the two interleave in time.
        Files that were only joined in the wrong order do not. `order` has the indexes by time."""
        restarts = self.restarts()
        switches = sum(later < earlier for earlier, later in pairwise(order))
        return self.rows[restarts[0]] if restarts and switches > len(restarts) + 1 else None

    def _contradiction(self, identity: str, first: int, second: int) -> TableRefused:
        remedy = "delete one of the rows, or save times with their seconds"
        if _may_occur_twice(self.at_ms[second]):
            remedy += ". If the clocks went back in this hour, export the times in UTC"
        elif self.restarts():
            remedy += f". {JOINED_HOSTS}"
        return TableRefused(
            f"contradicts row {self.rows[first]}: GPU {identity} is both"
            f" {self.busy_bps[first] / 100:g} % and {self.busy_bps[second] / 100:g} % busy at the"
            f" same time ({self.at_ms[second]} ms); {remedy}",
            row=self.rows[second],
            value=self.busy_bps[second],
            limit=self.busy_bps[first],
        )


def undo_clock_changes(logs: Collection[GpuLog]) -> list[str]:
    """Move local times an hour on from where the clocks went back. Returns a note for each."""
    hours = {hour for log in logs for hour in _repeated_hours(log)}
    for log in logs if hours else ():
        second_passes = _repeated_hours(log)
        for hour in sorted(hours, reverse=True):
            second_pass = second_passes.get(hour, len(log.at_ms))
            for index, at_ms in enumerate(log.at_ms):
                if at_ms // EPOCH_MS >= (hour if index >= second_pass else hour + 1):
                    log.at_ms[index] += EPOCH_MS
            for index, at_ms in enumerate(log.failed_ms):
                if at_ms // EPOCH_MS > hour:
                    log.failed_ms[index] += EPOCH_MS
    return [
        f"The clocks went back, so the hour from {utc(hour * 3_600).removesuffix(' UTC')} occurs"
        " twice. Later times were moved an hour on."
        for hour in sorted(hours)
    ]


def _repeated_hours(log: GpuLog) -> dict[int, int]:
    """Map each hour that the clocks repeated to the index at which it begins again."""
    found = {}
    for index in log.restarts():
        before_ms = log.at_ms[index - 1]
        at_ms = log.at_ms[index]
        is_repeat = at_ms // EPOCH_MS == before_ms // EPOCH_MS and before_ms - at_ms >= EPOCH_MS / 2
        if is_repeat and _may_occur_twice(at_ms):
            found[at_ms // EPOCH_MS] = index
    return found


def _may_occur_twice(at_ms: int) -> bool:
    at = datetime.fromtimestamp(at_ms // 1_000, UTC)
    return at.month in _CHANGE_MONTHS and at.isoweekday() == _SUNDAY and at.hour in _CHANGE_HOURS
