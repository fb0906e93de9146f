"""The clock interface. Services read the time only from the `Clock` that they are given.

- In production: `SystemClock`.
- In a replay: `ChainClock` (`rackstream.chain.clock`), so that the demo controls the time of every
  process through the chain.

Time is Unix time. A clock may stand still or jump ahead by hours. It never goes backwards, except
when the system clock is corrected.
"""

import time
from typing import Protocol


class Clock(Protocol):
    def now_ms(self) -> int:
        """Return the current Unix time in milliseconds."""

    def now(self) -> int:
        """Return the current Unix time in seconds, rounded down."""


class SystemClock:
    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def now(self) -> int:
        return time.time_ns() // 1_000_000_000
