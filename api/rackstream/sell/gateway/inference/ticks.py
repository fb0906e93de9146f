"""Decides how often a stream is passed on.

Reading, storing and sending cost about as much for several tokens as for one. So a process with
many streams passes each on in ticks. The tick grows with the number of streams, which keeps the
process's work nearly constant until the tick has reached its maximum.
"""

from dataclasses import dataclass
from typing import Final

MAX_TICK_SECONDS: Final = 0.1

_SECONDS_PER_STREAM: Final = 0.002

_MAX_UNTICKED_STREAMS: Final = 8


@dataclass(slots=True)
class Ticks:
    """Counts a process's open streams."""

    streams: int = 0

    @property
    def seconds(self) -> float:
        """The shortest time between two pieces of a stream; 0 if there are only a few streams."""
        if self.streams <= _MAX_UNTICKED_STREAMS:
            return 0.0
        return min(self.streams * _SECONDS_PER_STREAM, MAX_TICK_SECONDS)
