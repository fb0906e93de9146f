"""Follows a contract's events. Events of older ("settled") blocks are read once and cached."""

import asyncio
from bisect import bisect_right
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

from rackstream.chain.block_time import SETTLED
from rackstream.chain.contracts import Contract, DecodedEvent
from rackstream.chain.contracts.base import merge_events
from rackstream.chain.contracts.totals import Total
from rackstream.chain.views import Block, Log
from rackstream.domain.errors import ChainError

_ALIGNED_BLOCKS: Final = 32
"""After its first read, a cache ends at a block number divisible by this. All caches in a server
then end at the same block, so one fetched header checks them all for reorganisations."""


class FollowedEvents:
    """Reads a contract's events from block `start` on, and caches those of settled blocks.

    If `first_indexed` is given, only events whose first indexed field has one of its values are
    read. The cache is cleared if a reorganisation replaces a cached block, or if the client has
    found a gap in any events.
    """

    def __init__(
        self,
        contract: Contract,
        names: Sequence[str],
        start: int,
        first_indexed: Sequence[bytes] = (),
    ) -> None:
        self._contract = contract
        self._names = names
        self._start = self._next = start
        self._first_indexed = first_indexed
        self._anchor: Block | None = None
        self._events: list[DecodedEvent] = []
        self._times: dict[int, int] = {}
        self._turn = asyncio.Lock()
        self._total: Total | None = None
        self._checked: tuple[int, int] | None = None
        self._gaps = contract.client.gaps

    @classmethod
    def of(cls, total: Total) -> FollowedEvents:
        """Follow the events of a total, and check them against it at every block."""
        followed = cls(total.contract, total.names, total.start, total.first_indexed)
        followed._total = total
        return followed

    async def until(self, block: int) -> list[DecodedEvent]:
        """Return the events up to and including `block`, oldest first. Raises Unavailable or
        ChainError."""
        settled, count, young = await self.split_until(block)
        return settled[:count] + young

    async def split_until(self, block: int) -> tuple[list[DecodedEvent], int, list[DecodedEvent]]:
        """Return the events up to `block` without copying the cache.

        The result is (cached, count, newer), and the events are `cached[:count] + newer`. The list
        `cached` is only ever appended to. After a reorganisation or a repair, it is another list.
        """
        client = self._contract.client
        async with self._turn:
            if self._gaps != client.gaps or await self._is_replaced(block):
                self._gaps = client.gaps
                self._next = self._start
                self._anchor = None
                self._events = []
                self._times = {}
            young = await self._advance(block) if self._next <= block else []
            if self._total is not None:
                young = await self._complete(self._total, young, block)
            return self._events, self._count_until(block), young

    async def read_again(self) -> None:
        """Ask every node for the cached blocks again, and add the events that were missing."""
        async with self._turn:
            blocks = range(self._start, self._next)
            self._add(await self._contract.events_again(self._names, blocks, self._first_indexed))

    async def _complete(
        self, total: Total, young: list[DecodedEvent], block: int
    ) -> list[DecodedEvent]:
        """Check all events against their total. Repair the cached ones, and return the others."""
        count = self._count_until(block)
        known_count = count + len(young)
        is_checked = self._checked == (block, known_count)
        if block < self._start or is_checked:
            return young
        events = await total.completed(self._events[:count] + young, block)
        self._checked = block, len(events)
        if len(events) == known_count:
            return young
        self._add([event for event in events if event.log.block_number < self._next])
        return [event for event in events if event.log.block_number >= self._next]

    def _add(self, settled: Sequence[DecodedEvent]) -> None:
        self._events = merge_events(self._events, settled)

    def _count_until(self, block: int) -> int:
        return bisect_right(self._events, block, key=lambda event: event.log.block_number)

    async def _is_replaced(self, known_block: int) -> bool:
        """Whether a reorganisation has removed the last cached block."""
        client = self._contract.client
        anchor = self._anchor
        if anchor is None:
            return False
        if known_block < anchor.number:
            newest = await client.block()
            if newest.number < anchor.number:
                return True
        return (await client.block(anchor.number)).hash != anchor.hash

    async def _advance(self, block: int) -> list[DecodedEvent]:
        """Read the new events up to `block`. Cache the settled ones, and return the others."""
        settled = await self._last_to_cache(block)
        if settled < self._next:
            return await self._read(self._next, block)
        anchor = await self._contract.client.block(settled)
        events = await self._read(self._next, block)
        self._anchor = anchor
        self._events += [event for event in events if event.log.block_number <= settled]
        self._next = settled + 1
        return [event for event in events if event.log.block_number > settled]

    async def _last_to_cache(self, block: int) -> int:
        client = self._contract.client
        young_blocks = await client.blocks_in(SETTLED)
        if self._anchor:
            return (block - young_blocks) // _ALIGNED_BLOCKS * _ALIGNED_BLOCKS
        if block - self._next < young_blocks:
            return -1
        return min(block, max(block, client.newest) - young_blocks)

    async def _read(self, first: int, last: int) -> list[DecodedEvent]:
        contract = self._contract
        contract.client.follow(contract.address, contract.topics_of(self._names))
        return await contract.events(
            self._names, from_block=first, to_block=last, first_indexed=self._first_indexed
        )

    async def time_of(self, event: DecodedEvent) -> int:
        """Return the Unix time of an event's block, in seconds."""
        if event.log.time is not None:
            return event.log.time
        number = event.log.block_number
        if number in self._times:
            return self._times[number]
        time = (await self._contract.client.block(number)).time
        if number < self._next:
            self._times[number] = time
        return time


class FollowedBook[Book]:
    """Maintains a state (a "book") built from events, applying each settled event only once.

    The callback `after` returns a new book with the given events applied. It must not change the
    old book. It raises KeyError if an event refers to an earlier one that is missing.
    """

    def __init__(
        self,
        events: FollowedEvents,
        empty: Book,
        after: Callable[[Book, Sequence[DecodedEvent]], Awaitable[Book]],
    ) -> None:
        self._events = events
        self._empty = empty
        self._after = after
        # The cache's list of events, the number of them that were applied, and the resulting book.
        self._settled: tuple[list[DecodedEvent], int, Book] = [], 0, empty
        self._newest = empty
        self._newest_version: tuple[Log, int] | None = None
        self._turn = asyncio.Lock()

    async def at(self, block: int) -> Book:
        """Return the state as of the end of `block`. Raises Unavailable or ChainError."""
        try:
            return await self._at(block)
        except KeyError:
            await self._events.read_again()
        try:
            return await self._at(block)
        except KeyError as error:
            raise ChainError(
                "the node returned an incomplete list of contract events: try another RPC node"
            ) from error

    async def _at(self, block: int) -> Book:
        async with self._turn:
            settled, count, young = await self._events.split_until(block)
            source, applied, book = self._settled
            if source is not settled or count < applied:
                applied = 0
                book = self._empty
            if applied < count:
                book = await self._after(book, settled[applied:count])
            self._settled = settled, count, book
            if not young:
                return book
            # A log has its block's hash, which commits to all earlier blocks. The count changes if
            # an omitted event turns up.
            version = young[-1].log, count + len(young)
            if version != self._newest_version:
                self._newest = await self._after(book, young)
                self._newest_version = version
            return self._newest


class Groups[Group, Key, Value]:
    """A copy-on-write mapping of groups, such as clusters, to their entries. A copy shares each
    group with the original until the group is edited."""

    def __init__(self, original: Groups[Group, Key, Value] | None = None) -> None:
        self._groups: dict[Group, dict[Key, Value]] = dict(original._groups) if original else {}
        self._own: set[Group] = set()

    def of(self, group: Group) -> Mapping[Key, Value]:
        return self._groups.get(group, {})

    def was_used(self, group: Group) -> bool:
        """Whether the group was ever edited. It may be empty by now."""
        return group in self._groups

    def names(self) -> list[Group]:
        """List the groups that have entries."""
        return [group for group, entries in self._groups.items() if entries]

    def edit(self, group: Group) -> dict[Key, Value]:
        if group not in self._own:
            self._own.add(group)
            self._groups[group] = dict(self.of(group))
        return self._groups[group]
