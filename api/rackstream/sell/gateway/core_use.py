"""Measures how much of its one core the gateway's event loop uses."""

import asyncio
import time
from collections import deque
from collections.abc import Callable
from typing import Final

_STEP_SECONDS: Final = 5
_WINDOW_SECONDS: Final = 60


async def watch_core(report: Callable[[float], None]) -> None:
    """Report the share of the last minute in which this thread has run, until cancelled."""
    clock = asyncio.get_running_loop()
    readings = deque([(clock.time(), time.thread_time())], maxlen=_WINDOW_SECONDS // _STEP_SECONDS)
    while True:
        await asyncio.sleep(_STEP_SECONDS)
        now = clock.time()
        cpu_seconds = time.thread_time()
        first_at, first_cpu_seconds = readings[0]
        # The time before the start counts as idle.
        report((cpu_seconds - first_cpu_seconds) / max(now - first_at, _WINDOW_SECONDS))
        readings.append((now, cpu_seconds))
