"""Compares a GPU's energy counter with its power readings."""

from collections import deque
from typing import Final, NamedTuple

WINDOW_MS: Final = 300_000
"""Long enough for several updates of an exporter's values."""

MAX_POWER_FACTOR: Final = 10
"""An idle GPU draws about a tenth of its maximum. So power readings that happen to catch only the
peaks of a load do not discredit a working counter."""


class Step(NamedTuple):
    """The energy between two readings, by the counter and by the power readings."""

    duration_ms: int
    counted_uj: int
    integrated_uj: int


class CounterCheck:
    """Sums the steps of the last `WINDOW_MS`. Time without power readings does not count."""

    def __init__(self) -> None:
        self._steps: deque[Step] = deque()
        self._duration_ms = 0
        self._counted_uj = 0
        self._integrated_uj = 0

    @property
    def has_failed(self) -> bool:
        """Whether the counter has missed most of a whole window's energy."""
        is_far_behind = MAX_POWER_FACTOR * self._counted_uj < self._integrated_uj
        return self._duration_ms >= WINDOW_MS and is_far_behind

    @property
    def missed_uj(self) -> int:
        return self._integrated_uj - self._counted_uj

    def add(self, step: Step) -> None:
        self._steps.append(step)
        self._sum(step, sign=1)
        while self._duration_ms - self._steps[0].duration_ms >= WINDOW_MS:
            self._sum(self._steps.popleft(), sign=-1)

    def _sum(self, step: Step, *, sign: int) -> None:
        self._duration_ms += sign * step.duration_ms
        self._counted_uj += sign * step.counted_uj
        self._integrated_uj += sign * step.integrated_uj
