"""The event cache for a local chain, where any block can be undone at any time.

It has the tables of the cache on disk, but they are in memory and belong to one connection of the
library. It differs in two ways:

- It keeps events up to the newest block. So `tip` has every head that was read. After a revert,
  the events after the newest head that is still on the chain are discarded.
- A span belongs to a filter, not to an address. Requests are free here, and only their size counts.
"""

import asyncio
import json
import sqlite3
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Protocol

from rackstream.chain.deployments import Deployment
from rackstream.chain.log_reader import LogFilter
from rackstream.chain.scanning.event_cache import EventCache, EventSource
from rackstream.chain.scanning.event_tables import (
    add_span,
    discard_after,
    gap_around,
    load_page,
    span_around,
    store_logs,
)
from rackstream.chain.views import Block, Log


class LocalSource(EventSource, Protocol):
    @property
    def last_head(self) -> Block | None: ...

    async def has_block(self, number: int, block_hash: bytes, head: Block) -> bool: ...


class LocalEventCache(EventCache):
    """Caches events in `database`, which outlives it. Clients must use that one after another."""

    _client: LocalSource

    def __init__(
        self,
        client: LocalSource,
        deployment: Deployment,
        say: Callable[[str], None],
        database: sqlite3.Connection,
    ) -> None:
        super().__init__(client, deployment, say, is_shared=True)
        self._database = database
        self._fetching = defaultdict[str, asyncio.Lock](asyncio.Lock)

    def _disconnect(self) -> None:
        """The database stays open for the next client."""

    async def fill(self) -> None:
        """Events are fetched only when they are read."""

    def repair(self, logs: Sequence[Log]) -> None:
        self.doubt()

    def doubt(self) -> None:
        with self._database as database:
            discard_after(database, -1)

    async def read(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]:
        key = json.dumps(wanted.request(0, 0))
        start = last if is_newest_first else first
        database = self._database
        async with self._fetching[key]:
            head = await self._checked_head(last)
            if span := span_around(database, key, start):
                span_first, span_last = span
                first = max(first, span_first)
                last = min(last, span_last)
                return load_page(
                    database, wanted, first=first, last=last, is_newest_first=is_newest_first
                )
            first, last = gap_around(database, key, start, first=first, last=last)
            logs, count = await self._client.read_logs(wanted, first, last, is_newest_first)
            if is_newest_first:
                first = last - count + 1
            else:
                last = first + count - 1
            is_loadable = bool(wanted.addresses) and all(map(wanted.matches, logs))
            if is_loadable and last <= head.number and self._has_tip(head):
                with database:
                    store_logs(database, logs)
                    add_span(database, key, first, last)
            return logs, count

    async def tip(self, block: int) -> Block:
        return await self._checked_head(block)

    async def _checked_head(self, block: int) -> Block:
        """Return the client's head, after discarding the events that do not lead up to it. The head
        is read again if it is older than `block`."""
        async with self._turn:
            head = self._client.last_head
            if head is None or head.number < block:
                head = await self._client.block()
            query = "SELECT block, hash FROM tip ORDER BY block DESC LIMIT 1"
            tip = self._database.execute(query).fetchone()
            if tip == (head.number, head.hash):
                return head
            tip_number, tip_hash = tip or (-1, b"")
            is_continued = tip is not None and await self._client.has_block(
                tip_number, tip_hash, head
            )
            kept_until = None if is_continued else await self._last_common_tip(head)
            with self._database as database:
                if kept_until is not None:
                    discard_after(database, kept_until)
                if not self._has_tip(head):
                    database.execute("INSERT INTO tip VALUES (?, ?)", [head.number, head.hash])
            return head

    async def _last_common_tip(self, head: Block) -> int:
        """Bisect the earlier heads for the newest that leads up to `head`. Returns -1 for none."""
        tips = self._database.execute("SELECT block, hash FROM tip ORDER BY block").fetchall()
        common = -1
        while tips:
            middle = len(tips) // 2
            number, block_hash = tips[middle]
            if await self._client.has_block(number, block_hash, head):
                common = number
                tips = tips[middle + 1 :]
            else:
                tips = tips[:middle]
        return common

    def _has_tip(self, head: Block) -> bool:
        query = "SELECT 1 FROM tip WHERE block = ? AND hash = ?"
        return self._database.execute(query, [head.number, head.hash]).fetchone() is not None
