"""Keeps the headers and events that a server's readers would each request for every block.

A page follows a dozen kinds of events. Each kind needs the newest events, and the proof that the
chain still has the older ones. Here one request serves all kinds.

All that is kept belongs to the chain that ends in `head`. A head that does not continue this chain
gets a new `RecentBlocks`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from itertools import product
from typing import Final

from rackstream.chain.block_time import SETTLED
from rackstream.chain.log_reader import MAX_ADDRESSES, LogFilter
from rackstream.chain.views import Block, Log
from rackstream.types import Address

_MAX_HEADERS: Final = 10_000

_Read = Callable[[LogFilter, int, int, bool], Awaitable[tuple[list[Log], int]]]


class RecentBlocks:
    """`read` returns the events of a range's first blocks, and the number of these blocks."""

    def __init__(self, head: Block, read: _Read) -> None:
        self.head = head
        self.headers: dict[int, Block] = {}
        self._read = read
        self._followed: frozenset[tuple[Address, bytes]] = frozenset()
        # `_logs` has all events of `_kinds` in `_blocks`.
        self._kinds = self._followed
        self._blocks = range(0)
        self._logs: list[Log] = []
        self._turn = asyncio.Lock()

    def keep(self, block: Block) -> None:
        """Keep a header, if it is settled."""
        if len(self.headers) >= _MAX_HEADERS:
            self.headers.clear()
        if block.number <= self.head.number - SETTLED.min_blocks:
            self.headers[block.number] = block

    def follow(self, address: Address, topics: Iterable[bytes]) -> None:
        """Read these events too. If the list is full, it starts again."""
        kinds = frozenset((address, topic) for topic in topics)
        if not kinds <= self._followed:
            is_full = len(self._followed) >= MAX_ADDRESSES
            self._followed = kinds if is_full else self._followed | kinds

    async def logs(
        self, wanted: LogFilter, blocks: range, kept_blocks: int, lag_blocks: int
    ) -> list[Log] | None:
        """The events of these blocks; None if they are not kept. The last `lag_blocks` are read
        again with the next head, because a node that lags may omit their events."""
        names = wanted.topics[0] if wanted.topics else None
        kinds = set(product(wanted.addresses, [names] if isinstance(names, bytes) else names or ()))
        kept = range(max(self.head.number + 1 - kept_blocks, 0), self.head.number + 1)
        if not (kinds and kinds <= self._followed and _includes(kept, blocks)):
            return None
        async with self._turn:
            if self._blocks.stop < kept.stop:
                await self._renew(kept, lag_blocks)
        if not (kinds <= self._kinds and _includes(self._blocks, blocks)):
            return None
        return [log for log in self._logs if log.block_number in blocks and wanted.matches(log)]

    async def _renew(self, blocks: range, lag_blocks: int) -> None:
        kinds, first = self._followed, blocks.start
        if kinds == self._kinds and self._blocks.start <= first:
            first = max(self._blocks.stop - lag_blocks, first)
        addresses, topics = (sorted(set(column)) for column in zip(*kinds, strict=True))
        wanted = LogFilter(addresses, [topics])
        logs = [log for log in self._logs if blocks.start <= log.block_number < first]
        while first < blocks.stop:
            found, count = await self._read(wanted, first, blocks[-1], False)
            logs, first = logs + found, first + count
        self._kinds, self._blocks, self._logs = kinds, blocks, logs


def _includes(outer: range, inner: range) -> bool:
    return outer.start <= inner.start < inner.stop <= outer.stop
