"""A contract's events since a block, each settled block read once."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

from rackstream.chain.block_time import SETTLED
from rackstream.chain.contracts import Contract, DecodedEvent

_STEP_BLOCKS: Final = 2_000
"""Read before the progress is kept, so that a failure does not start the search again."""


class FollowedEvents:
    """The events with these names from block `start` on; `first_indexed` filters the first indexed
    field. If the chain has replaced blocks that were read, it reads all again.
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
        self._last_hash: bytes | None = None
        self._events: list[DecodedEvent] = []
        self._times: dict[int, int] = {}
        self._turn = asyncio.Lock()

    async def until(self, block: int) -> list[DecodedEvent]:
        """The events up to this block, inclusive, oldest first. Raises Unavailable or ChainError; a
        repeated call continues.
        """
        client = self._contract.client
        async with self._turn:
            newest = (await client.block()).number
            if self._last_hash is not None and (
                newest < self._next - 1
                or (await client.block(self._next - 1)).hash != self._last_hash
            ):
                self._next, self._last_hash = self._start, None
                self._events, self._times = [], {}
            settled = min(block, newest - await client.blocks_in(SETTLED))
            while self._next <= settled:
                last = min(self._next + _STEP_BLOCKS - 1, settled)
                last_hash = (await client.block(last)).hash
                self._events += await self._read(self._next, last)
                self._next, self._last_hash = last + 1, last_hash
            known = [one for one in self._events if one.log.block_number <= block]
            return known + (await self._read(self._next, block) if self._next <= block else [])

    async def _read(self, first: int, last: int) -> list[DecodedEvent]:
        return await self._contract.events(
            self._names, from_block=first, to_block=last, first_indexed=self._first_indexed
        )

    async def time_of(self, event: DecodedEvent) -> int:
        """The Unix second of an event's block."""
        if event.log.time is not None:
            return event.log.time
        number = event.log.block_number
        if number in self._times:
            return self._times[number]
        time = (await self._contract.client.block(number)).time
        if number < self._next:
            self._times[number] = time
        return time
