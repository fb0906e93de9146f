"""Reads past events in windows of blocks, with their block times."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Contract, DecodedEvent

YIELD_INTERVAL: Final = 200
"""The reader lets other tasks run after this many events, or about 10 ms of decoding."""

LogPosition = tuple[int, int]
"""A block number and the log's index in that block."""


class EventReader:
    """Reads events for one query and caches block times. Create a new one for each query."""

    def __init__(self, client: ChainClient) -> None:
        self._client = client
        self._times: dict[int, int] = {}

    async def _events(
        self, contract: Contract, names: Sequence[str], start: int, to: int, *indexed: bytes | None
    ) -> list[DecodedEvent]:
        """List a contract's events from block `start` to `to`, inclusive, oldest first. `indexed`
        has the required values of the leading indexed fields; None matches any value."""

        async def read(blocks: range) -> list[DecodedEvent]:
            last = blocks.stop - 1
            events = self._events_oldest_first(contract, names, blocks.start, last, *indexed)
            return [event async for event in events]

        key = EventReader, contract.address, contract.abi.name, tuple(names), indexed
        return await self._client.decoded_events(key, range(start, to + 1), read)

    def _events_oldest_first(
        self, contract: Contract, names: Sequence[str], start: int, to: int, *indexed: bytes | None
    ) -> AsyncIterator[DecodedEvent]:
        """Iterate over events, oldest first. They are fetched only when the caller needs them."""
        return self._read(
            contract, names, start=start, to=to, indexed=indexed, is_newest_first=False
        )

    def _events_newest_first(
        self, contract: Contract, names: Sequence[str], start: int, to: int, *indexed: bytes | None
    ) -> AsyncIterator[DecodedEvent]:
        """Iterate over events, newest first. They are fetched only when the caller needs them."""
        return self._read(
            contract, names, start=start, to=to, indexed=indexed, is_newest_first=True
        )

    async def _read(
        self,
        contract: Contract,
        names: Sequence[str],
        start: int,
        to: int,
        indexed: Sequence[bytes | None],
        is_newest_first: bool,
    ) -> AsyncIterator[DecodedEvent]:
        event_topics = contract.topics_of(names)
        self._client.follow(contract.address, event_topics)
        logs = self._client.past_logs(
            addresses=[contract.address],
            topics=[event_topics, *indexed],
            from_block=start,
            to_block=to,
            is_newest_first=is_newest_first,
        )
        seen = 0
        async for log in logs:
            seen += 1
            if seen % YIELD_INTERVAL == 0:
                # A window may contain any number of events.
                await asyncio.sleep(0)
            for event in contract.decode_logs([log]):
                yield event

    async def _time_of(self, event: DecodedEvent) -> int:
        """Return the Unix time of an event's block. Not all nodes send it with the event."""
        log = event.log
        known = log.time or self._client.recall("time", log)
        if known:
            return int(known)
        time = await self._block_time(log.block_number)
        self._client.remember("time", log, time)
        return time

    async def _block_time(self, block: int) -> int:
        if block not in self._times:
            self._times[block] = (await self._client.block(block)).time
        return self._times[block]
