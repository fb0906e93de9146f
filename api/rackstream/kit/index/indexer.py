"""Copies the events of a deployment's contracts from the chain into the index.

1. Find the newest final block: `depth` blocks below the newest one.
2. If a reorganisation replaced the last indexed block (the position), find the newest stored block
   that the chain still has. Delete everything after that block.
3. Add contracts that are new in the deployment record.
4. Read the past events of newly found contracts, such as a new cluster's share token. Read them
   separately, from each contract's first block to the position.
5. Read all contracts together from the position to the final block, in ranges of a few thousand
   events. Each range is one database transaction, which also moves the position.

If the chain is reorganised while a range is being read, that range is not stored.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

import structlog

from rackstream.base.concurrency import map_concurrently
from rackstream.base.store.chain_index import (
    ChainIndexStore,
    IndexBatch,
    IndexedBlock,
    IndexedContract,
)
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.deployments import Deployment
from rackstream.chain.log_reader import MAX_ADDRESSES, MAX_WINDOW_BLOCKS
from rackstream.chain.views import Block, Log
from rackstream.domain.errors import ChainUnavailable, RackstreamError
from rackstream.domain.types import Address, Digest
from rackstream.kit.index.batch_builder import build_batch

_log = structlog.get_logger(__name__)

FIRST_RANGE: Final = 1_000
"""The number of blocks in the first range. Later ranges adapt to the number of events found."""

RANGE_EVENTS: Final = 4_000
"""The target number of events per range of blocks. A range's events are all held in memory."""

_PARALLEL: Final = 8

NOT_INDEXED: Final = frozenset({"TestUsd"})
"""The contracts that are not indexed. The stablecoin's events would cover all of its holders."""


class ChainIndexer:
    """Copies new events from the chain into the index. `on_batch` is called after each commit."""

    def __init__(
        self,
        client: ChainClient,
        load_deployment: Callable[[], Deployment],
        store: ChainIndexStore,
        *,
        depth: int | None,
        on_batch: Callable[[IndexBatch], None] = lambda _: None,
    ) -> None:
        self._client = client
        self._load_deployment = load_deployment
        self._store = store
        self._depth = depth
        self._on_batch = on_batch
        self._range_blocks = FIRST_RANGE
        self._target = 0
        self.position: IndexedBlock | None = None

    @property
    def behind_blocks(self) -> int:
        """The number of final blocks that have not been read yet."""
        return max(0, self._target - self.position_number)

    @property
    def position_number(self) -> int:
        """The number of the last block that was read, or 0 if none was read."""
        return 0 if self.position is None else self.position.number

    async def find_target(self) -> int:
        """Set the target to the newest final block, and return the newest mined block's number."""
        newest = await self._client.block()
        self._target = newest.number - await depth_of(self._client, self._depth)
        return newest.number

    async def observe(self) -> None:
        """Reload the last indexed block from the database. Used while another process indexes."""
        await self.find_target()
        self.position = await self._store.position()

    async def run_once(self) -> None:
        """Read everything up to the newest final block."""
        newest = await self.find_target()
        self.position = await self._still_valid(newest)
        await self._add_contracts()
        while True:
            contracts = {contract.address: contract for contract in await self._store.contracts()}
            behind = [row for row in contracts.values() if row.next_block is not None]
            if behind and self.position is not None:
                await self._catch_up(behind, self.position)
            elif contracts and self._next_block(contracts.values()) <= self._target:
                await self._advance(contracts)
            else:
                return

    # -- reorganisations --------------------------------------------------------------------------

    async def _still_valid(self, newest: int) -> IndexedBlock | None:
        """Delete the indexed blocks that are no longer on the chain. Returns the last one left."""
        position = await self._store.position()
        # A node that is behind, or a chain that was reset, can only confirm blocks that it has.
        known = await self._store.block_until(newest)
        if known is None or await self._has(known):
            return position
        low = -1
        high = known.number
        kept = -1
        while low + 1 < high:
            middle = (low + high) // 2
            stored = await self._store.block_until(middle)
            if stored is None:
                low = middle
            elif await self._has(stored):
                low = middle
                kept = stored.number
            else:
                high = stored.number
        _log.warning("chain reorganised", from_block=known.number, to_block=kept)
        await self._store.roll_back(kept)
        return await self._store.position()

    async def _has(self, block: IndexedBlock) -> bool:
        return (await self._client.block(block.number)).hash == block.hash

    # -- contracts --------------------------------------------------------------------------------

    async def _add_contracts(self) -> None:
        try:
            deployment = self._load_deployment()
        except RackstreamError as error:
            _log.warning("deployment record not read", reason=error.message)
            return
        known = {contract.address for contract in await self._store.contracts()}
        await self._store.add_contracts(
            IndexedContract(
                record.address,
                name,
                None,
                record.block,
                None if self.position is None else record.block,
            )
            for name, record in deployment.singletons.items()
            if name not in NOT_INDEXED and record.address not in known
        )

    def _next_block(self, contracts: Collection[IndexedContract]) -> int:
        if self.position is None:
            return min(contract.known_since for contract in contracts)
        return self.position.number + 1

    # -- events -----------------------------------------------------------------------------------

    async def _catch_up(self, behind: Sequence[IndexedContract], position: IndexedBlock) -> None:
        """Index the next block range for those contracts that are furthest behind."""
        starts = sorted({row.next_block for row in behind if row.next_block is not None})
        first = starts[0]
        chosen = {contract.address: contract for contract in behind if contract.next_block == first}
        last = min(position.number, first + self._range_blocks - 1, *(at - 1 for at in starts[1:]))
        batch = IndexBatch()
        following = None
        if first <= position.number:
            batch, end = await self._read(chosen, first, last)
            following = end.number + 1 if end.number < position.number else None
        batch.progress = dict.fromkeys(chosen, following)
        await self._store.advance(batch, None)
        self._on_batch(batch)

    async def _advance(self, contracts: Mapping[Address, IndexedContract]) -> None:
        first = self._next_block(contracts.values())
        last = min(self._target, first + self._range_blocks - 1)
        batch, end = await self._read(contracts, first, last)
        position = IndexedBlock(end.number, Digest(end.hash), end.time)
        if not batch.blocks or batch.blocks[-1].number != end.number:
            batch.blocks.append(position)
        await self._store.advance(batch, self.position)
        self.position = position
        self._on_batch(batch)

    async def _read(
        self, contracts: Mapping[Address, IndexedContract], first: int, last: int
    ) -> tuple[IndexBatch, Block]:
        """Read a block range's events, and return their index rows and the last block read. The
        range ends early if it has too many events."""
        planned = await self._client.block(last)
        addresses = list(contracts)
        groups = await map_concurrently(
            lambda at: self._logs(addresses[at : at + MAX_ADDRESSES], first, last),
            range(0, len(addresses), MAX_ADDRESSES),
            _PARALLEL,
        )
        reached = min(until for _, until in groups)
        end = planned if reached == last else await self._client.block(reached)
        logs = [log for found, _ in groups for log in found if log.block_number <= reached]
        logs.sort(key=lambda log: (log.block_number, log.index))
        self._adapt_range(reached - first + 1, len(logs))
        blocks = await self._blocks_of(logs)
        await self._check_unchanged(planned, blocks)
        times = {block.number: block.time for block in blocks}
        batch = await build_batch(self._store, contracts, logs, times)
        batch.blocks = blocks
        return batch, end

    async def _logs(
        self, addresses: Sequence[Address], first: int, last: int
    ) -> tuple[list[Log], int]:
        """Return the logs of blocks `first` to `last`, and the last block that was read.

        To limit memory, stop at a block boundary after more than 2 × RANGE_EVENTS logs.
        """
        found = list[Log]()
        async for log in self._client.past_logs(
            addresses=addresses, topics=[], from_block=first, to_block=last
        ):
            if len(found) > 2 * RANGE_EVENTS and log.block_number > found[-1].block_number:
                return found, log.block_number - 1
            found.append(log)
        return found, last

    def _adapt_range(self, blocks: int, found: int) -> None:
        if found > 2 * RANGE_EVENTS:
            self._range_blocks = max(blocks // 2, 1)
        elif found < RANGE_EVENTS // 2 and blocks == self._range_blocks:
            self._range_blocks = min(blocks * 2, MAX_WINDOW_BLOCKS)

    async def _blocks_of(self, logs: Sequence[Log]) -> list[IndexedBlock]:
        by_number = {log.block_number: log for log in logs}

        async def block(log: Log) -> IndexedBlock:
            # Some nodes send zero instead of the time.
            time = log.time or (await self._client.block(log.block_number)).time
            return IndexedBlock(log.block_number, Digest(log.block_hash), time)

        return await map_concurrently(block, by_number.values(), _PARALLEL)

    async def _check_unchanged(self, end: Block, blocks: Sequence[IndexedBlock]) -> None:
        """Raise ChainUnavailable if the chain was reorganised while events were read."""
        checked = [IndexedBlock(end.number, Digest(end.hash), end.time), *blocks[-1:]]
        if self.position is not None and self.position.hash != end.parent_hash:
            checked.append(self.position)
        found = await asyncio.gather(*map(self._has, checked))
        if not all(found):
            raise ChainUnavailable(
                self._client.node.url, "the chain was reorganised while events were read"
            )
