"""Reports the progress of work that takes more than a few seconds."""

from collections.abc import Callable
from time import monotonic
from typing import Final

INTERVAL_SECONDS: Final = 5


class Progress:
    """Calls `say` with lines such as "Statements written: 300 of 2,000". Quick work is silent."""

    def __init__(self, label: str, total: int, say: Callable[[str], None]) -> None:
        self._label = label
        self._total = total
        self._say = say
        self._done = 0
        self._said_at = monotonic()

    def advance(self, count: int = 1) -> None:
        self._done += count
        if self._done < self._total and monotonic() >= self._said_at + INTERVAL_SECONDS:
            self._said_at = monotonic()
            self._say(f"{self._label}: {self._done:,} of {self._total:,}")
