"""Time limits for work on this machine, which grow when the machine is busy."""

import os
import time
from typing import Final

_PROBE_CPU_SECONDS: Final = 0.05


class Deadline:
    """The limit for one step that takes at most `seconds` on an idle machine.

    A process that gets a tenth of a core waits ten times as long. A step that hangs still fails.
    """

    def __init__(self, seconds: float) -> None:
        self._idle_seconds = seconds
        self._allowed_seconds = seconds
        self._started = time.monotonic()

    @property
    def waited_seconds(self) -> float:
        return time.monotonic() - self._started

    def has_passed(self) -> bool:
        if self.waited_seconds > self._allowed_seconds:
            self._allowed_seconds = self._idle_seconds * slowdown()
        return self.waited_seconds > self._allowed_seconds


def slowdown() -> float:
    """Measure how many times longer work takes now than on an idle machine.

    The load average covers the last minute. A short computation also shows a low priority, or a
    container's CPU quota.
    """
    started = time.monotonic()
    done_at = time.thread_time() + _PROBE_CPU_SECONDS
    while time.thread_time() < done_at:
        pass
    measured = (time.monotonic() - started) / _PROBE_CPU_SECONDS
    return max(measured, os.getloadavg()[0] / (os.cpu_count() or 1))
