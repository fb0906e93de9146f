"""Decides when a process's streams are passed on.

Reading, storing and sending cost about as much for several tokens as for one. So a process with
many streams passes them on in ticks. All streams share each tick, so that one commit stores their
charges. The tick grows with the number of streams, up to MAX_TICK_SECONDS.
"""

import asyncio
from dataclasses import dataclass, field
from typing import Final

MAX_TICK_SECONDS: Final = 0.1

_SECONDS_PER_STREAM: Final = 0.002

_MAX_UNTICKED_STREAMS: Final = 8


@dataclass(slots=True)
class Ticks:
    """The clock of a process's open `streams`."""

    streams: int = 0
    _next: asyncio.Event | None = field(default=None, init=False)

    @property
    def seconds(self) -> float:
        """The time between two ticks; 0 if there are only a few streams, which then never wait."""
        if self.streams <= _MAX_UNTICKED_STREAMS:
            return 0.0
        return min(self.streams * _SECONDS_PER_STREAM, MAX_TICK_SECONDS)

    async def wait(self) -> None:
        """Wait for the next tick."""
        if not (seconds := self.seconds):
            return
        if self._next is None or self._next.is_set():
            self._next = asyncio.Event()
            clock = asyncio.get_running_loop()
            clock.call_later(seconds - clock.time() % seconds, self._next.set)
        await self._next.wait()
