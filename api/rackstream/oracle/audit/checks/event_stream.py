"""Reads the events of several contracts in their order on chain, each with its block's time."""

from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Final, NamedTuple

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Contract, DecodedEvent
from rackstream.chain.views import Log
from rackstream.domain.types import Address, Digest
from rackstream.oracle.audit.checks.finding import Place

_CHUNK: Final = 1_000
"""The number of events that are kept in memory at a time."""

_PARALLEL: Final = 8


class TimedEvent(NamedTuple):
    event: DecodedEvent
    time: int

    @property
    def name(self) -> str:
        return self.event.name

    @property
    def address(self) -> Address:
        return self.event.log.address

    @property
    def place(self) -> Place:
        return Place(self.event.log.block_number, Digest(self.event.log.tx_hash))


class EventStream:
    """Reads events in blocks `start` to `to`, inclusive. `wanted` maps contracts to event names.

    If `first_indexed` is given, an event's first indexed field must be one of its values.
    """

    def __init__(
        self,
        client: ChainClient,
        wanted: Mapping[Contract, Sequence[str]],
        start: int,
        to: int,
        first_indexed: Sequence[bytes] = (),
    ) -> None:
        self._client = client
        self._start = start
        self._to = to
        self._first_indexed = first_indexed
        self._known = {
            (contract.address, contract.abi.events[name].topic): contract.abi.events[name]
            for contract, names in wanted.items()
            for name in names
        }

    async def __aiter__(self) -> AsyncIterator[TimedEvent]:
        """Yield the events in order. Raises Unavailable or ChainError."""
        if not self._known:
            return
        topics: list[bytes | Sequence[bytes] | None] = [sorted({key[1] for key in self._known})]
        if self._first_indexed:
            topics.append(list(self._first_indexed))
        logs = self._client.past_logs(
            addresses=sorted({key[0] for key in self._known}),
            topics=topics,
            from_block=self._start,
            to_block=self._to,
        )
        chunk: list[Log] = []
        async for log in logs:
            if (log.address, log.topics[0]) in self._known:
                chunk.append(log)
            if len(chunk) == _CHUNK:
                for event in await self._decoded(chunk):
                    yield event
                chunk = []
        for event in await self._decoded(chunk):
            yield event

    async def _decoded(self, logs: Sequence[Log]) -> list[TimedEvent]:
        unknown = sorted({log.block_number for log in logs if log.time is None})
        blocks = await map_concurrently(self._client.block, unknown, _PARALLEL)
        times = {block.number: block.time for block in blocks}
        decoded = []
        for log in logs:
            event = self._known[log.address, log.topics[0]]
            fields = event.decode(log.topics, log.data)
            time = times[log.block_number] if log.time is None else log.time
            decoded.append(TimedEvent(DecodedEvent(event.name, fields, log), time))
        return decoded
