"""Limits how often a gap in the events has the whole chain scanned again.

A scan can take hours, and does not help if the node stays faulty. The count is kept in the cache
file, so that it covers all commands and services. Other nodes have a count of their own.
"""

import math
import sqlite3
import time
from typing import Final

from rackstream.domain.types import DAY_SECONDS

MAX_PER_DAY: Final = 2
"""One scan follows the gap at once. The other is for a node that has recovered since."""

_PAUSE_SECONDS: Final = 3_600
"""One process waits this long between its scans, so that a command cannot use up both."""


class Rescans:
    """The scans that were started with the nodes at `hosts`."""

    def __init__(self, hosts: str) -> None:
        self._hosts = hosts
        self._own_until = -math.inf

    def are_used_up(self, database: sqlite3.Connection) -> bool:
        """Whether these nodes have had their scans, and this process has started none of them."""
        return not self._has_own and self._count(database) >= MAX_PER_DAY

    def start(self, database: sqlite3.Connection) -> bool:
        """Count a new scan, if one is allowed now."""
        if self._has_own or self.are_used_up(database):
            return False
        database.execute("INSERT INTO rescans VALUES (?, ?)", [self._hosts, time.time()])
        self._own_until = time.monotonic() + _PAUSE_SECONDS
        return True

    @property
    def _has_own(self) -> bool:
        return time.monotonic() < self._own_until

    def _count(self, database: sqlite3.Connection) -> int:
        query = "SELECT count(*) FROM rescans WHERE hosts = ? AND abs(at - ?) < ?"
        (count,) = database.execute(query, [self._hosts, time.time(), DAY_SECONDS]).fetchone()
        return int(count)
