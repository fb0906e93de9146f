"""Reads events from the cache or from nodes, and asks again for those that a node left out."""

import math
import time
from collections.abc import AsyncIterator, Callable, Hashable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from rackstream.chain.block_time import MAX_LAG
from rackstream.chain.connection.kept_events import ReadEvents
from rackstream.chain.connection.memory import ChainMemory
from rackstream.chain.connection.state import StateClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.log_reader import LogFilter, LogReader, decode_logs, merged
from rackstream.chain.node import LOGS_METHOD, Node
from rackstream.chain.record.journal import TransactionJournal
from rackstream.chain.scanning.event_cache import EventCache
from rackstream.chain.scanning.local_events import LocalEventCache
from rackstream.chain.views import Block, DecodedEvent, Log
from rackstream.domain.errors import (
    RackstreamError,
)
from rackstream.domain.types import Address

_COMPARED_REQUESTS: Final = 10
"""The maximum number of requests to a second node for one range. More would slow a scan down."""

_SPARED_SECONDS: Final = 600
"""A second node that has failed, or needs more requests, is not compared for this long."""


class EventClient(StateClient):
    def __init__(
        self,
        urls: Sequence[str],
        chain_id: int,
        timeout_seconds: float,
        on_switch: Callable[[Node, Node], None] | None,
        *,
        is_following: bool,
        origin: ContractRecord | None,
    ) -> None:
        super().__init__(urls, chain_id, timeout_seconds, on_switch, is_following=is_following)
        self.log_readers = {node: LogReader(node, origin) for node in self.nodes}
        self._spared_until = dict.fromkeys(self.nodes, -math.inf)
        self._cache: EventCache | None = None
        self.memory: ChainMemory | None = None
        self.journal = TransactionJournal(None, _log)
        self.gaps = 0
        """Counts the proven gaps. Events that were read before the last one may be incomplete."""
        self.on_gap: Callable[[], None] | None = None

    def _keep_events(
        self, deployment: Deployment, say: Callable[[str], None] | None, *, is_shared: bool
    ) -> None:
        self._cache = EventCache(self, deployment, say or _log, is_shared=is_shared)
        self.journal = TransactionJournal.of(deployment, say or _log)

    def _keep_local_events(self, deployment: Deployment, memory: ChainMemory) -> None:
        self._cache = LocalEventCache(self, deployment, _log, memory.local_events)

    @property
    def hosts(self) -> str:
        return " ".join(sorted(node.host for node in self.nodes))

    async def close(self) -> None:
        if self._cache is not None:
            await self._cache.close()
        await super().close()

    async def scanned_head(self, wait_seconds: float | None = None) -> Block:
        """Bring the event cache up to date, and only then return the newest block.

        Pick a block this way to read both events and state at it: a node may delete the block's
        state during a scan. After `wait_seconds`, the scan continues in the background.
        """
        if self._cache is not None:
            if wait_seconds is None:
                await self._cache.fill()
            else:
                await self._cache.fill_in_background(wait_seconds)
        return await self.block()

    def follow(self, address: Address, topics: Iterable[bytes]) -> None:
        """Announce that these events will be read at every block. Only `BatchingClient` uses it."""

    async def logs(
        self,
        *,
        addresses: Sequence[Address],
        topics: Sequence[bytes | Sequence[bytes] | None],
        from_block: int,
        to_block: int | str = "latest",
    ) -> list[Log]:
        """Fetch these addresses' matching events, oldest first. A topic of None matches all."""
        if isinstance(to_block, str):
            to_block = (await self.block(to_block)).number
        found = self.past_logs(
            addresses=addresses, topics=topics, from_block=from_block, to_block=to_block
        )
        return [log async for log in found]

    async def past_logs(
        self,
        *,
        addresses: Sequence[Address],
        topics: Sequence[bytes | Sequence[bytes] | None],
        from_block: int,
        to_block: int,
        is_newest_first: bool = False,
    ) -> AsyncIterator[Log]:
        """Yield the matching events from `from_block` to `to_block`, inclusive. Fetches lazily."""
        wanted = LogFilter(addresses, topics)
        cache = self._cache
        if cache is not None and self._is_following:
            await cache.keep_up()
        read = self.read_logs if cache is None else cache.read
        while from_block <= to_block:
            found, blocks = await read(wanted, from_block, to_block, is_newest_first)
            first = to_block - blocks + 1 if is_newest_first else from_block
            if omitted := self.journal.omitted_from(found, wanted, range(first, first + blocks)):
                found = sorted([*found, *omitted], key=_position)
            if is_newest_first:
                to_block -= blocks
                found.reverse()
            else:
                from_block += blocks
            for log in found:
                yield log

    async def decoded_events(
        self, key: Hashable, blocks: range, read: ReadEvents
    ) -> list[DecodedEvent]:
        """Return `read(blocks)`, but take from `memory` what an earlier call with this key has
        read. Only blocks that the cache may hold are kept."""
        if self.memory is None or self._cache is None or not blocks:
            return await read(blocks)
        kept = self.memory.events
        tip = await self._cache.tip(blocks[-1])
        if tip is None or tip.number < blocks.start:
            return await read(blocks)
        if kept.tip != tip:
            if kept.tip is None or not await self.continues(kept.tip, tip):
                kept.clear()
            kept.tip = tip
        old = range(blocks.start, min(blocks.stop, tip.number + 1))
        young = range(old.stop, blocks.stop)
        return await kept.read(key, old, read) + (await read(young) if young else [])

    def _forget_decoded(self) -> None:
        if self.memory is not None:
            self.memory.events.clear()

    async def logs_again(self, wanted: LogFilter, blocks: range) -> list[Log]:
        """Ask every usable node for events that an earlier answer may have lacked, and repair the
        cache with them. A node that fails adds nothing."""
        if self._cache is not None:
            blocks = self._cache.worth_asking_again(blocks)
        found: list[Log] = []
        for node in self._usable():
            read = partial(self.log_readers[node].read, wanted, is_newest_first=False)
            first = blocks.start
            answer: list[Log] = []
            with suppress(RackstreamError):
                while first < blocks.stop:
                    logs, count = await self.patiently(partial(read, first, blocks[-1]))
                    answer += logs
                    first += count
            # The preferred node's numbers are kept.
            found = merged(answer, found, lambda log: log)
        if self._cache is not None:
            self._forget_decoded()
            self._cache.repair(found)
        return found

    def doubt_cache(self) -> None:
        """Have all cached blocks read again, because an unknown one may lack events."""
        if self._cache is not None:
            self._forget_decoded()
            self._cache.doubt()

    def note_gap(self) -> None:
        """Tell readers that the events they have read so far may be incomplete."""
        self.gaps += 1
        self._forget_decoded()
        if self.on_gap is not None:
            self.on_gap()

    def recall(self, kind: str, log: Log) -> Any:
        """Return the fact that `remember` has stored about an event, or None."""
        if self._cache is None:
            return None
        return self._cache.recall(kind, log)

    def remember(self, kind: str, log: Log, fact: object) -> None:
        """Cache a fact about an event. It must be JSON, and follow from the event's block."""
        if self._cache is not None:
            self._cache.remember(kind, log, fact)

    async def read_compared_logs(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]:
        """Like `read_logs`, but add the events that only a second node has. Many events have no
        total that would reveal their absence later."""
        logs, count = await self.read_logs(wanted, first, last, is_newest_first)
        start = last - count + 1 if is_newest_first else first
        for node in self._usable()[1:]:
            if node.failure is None and time.monotonic() >= self._spared_until[node]:
                others = await self._read_briefly(node, wanted, range(start, start + count))
                if others is not None:
                    return merged(others, logs, lambda log: log), count
                self._spared_until[node] = time.monotonic() + _SPARED_SECONDS
        return logs, count

    async def _read_briefly(self, node: Node, wanted: LogFilter, blocks: range) -> list[Log] | None:
        """Read a range from one node. Returns None if it fails, or needs too many requests."""
        found: list[Log] = []
        first = blocks.start
        with suppress(RackstreamError):
            for _ in range(_COMPARED_REQUESTS):
                logs, count = await self.log_readers[node].read(
                    wanted, first, blocks[-1], is_newest_first=False
                )
                found += logs
                first += count
                if first == blocks.stop:
                    return found
        return None

    async def read_logs(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]:
        """Read the events of a range's first blocks, or of its last blocks if `is_newest_first`.
        Returns the events and the number of blocks that were read.

        A lagging node may silently omit the newest blocks of a range. So after `catch_up`, each
        recent block is requested by its hash. A node that lacks the block then returns an error.
        """
        has_caught_up = self._pinned_until == math.inf
        if has_caught_up:
            last_old = self.newest - MAX_LAG.min_blocks
            start = last if is_newest_first else first
            if last_old < start <= self.newest:
                block = await self.block(start)
                by_hash = [wanted.block_request(block.hash)]
                return await self._read_block(start, LOGS_METHOD, by_hash, decode_logs), 1
            if start <= last_old:
                last = min(last, last_old)

        async def read(node: Node) -> tuple[list[Log], int]:
            return await self.log_readers[node].read(
                wanted, first, last, is_newest_first=is_newest_first
            )

        return await self.patiently(lambda: self._try_nodes(read), outwaits_lag=self.is_public)


def _position(log: Log) -> tuple[int, int]:
    return log.block_number, log.index


def _log(text: str) -> None:
    # Only services get here, and structlog is slow to import.
    import structlog

    structlog.get_logger().info(text)
