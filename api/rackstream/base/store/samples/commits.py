"""Stores a group of batches in one transaction.

The transaction first locks the database row of each batch's agent. This lets many processes store
batches concurrently. Each process still sees all earlier batches of the agents that it has locked.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Final

from rackstream.base.store.connection import WatchedConnection
from rackstream.base.store.database import Database
from rackstream.base.store.driver import driver, fetch
from rackstream.base.store.samples.batches import packed_row
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.telemetry.packed_batches import PackedBatch, ReceivedBatch, unpack_batches
from rackstream.domain.telemetry.samples import SampleBatch
from rackstream.domain.telemetry.sequences import Sequences
from rackstream.domain.telemetry.shards import PERIOD_MS, Block
from rackstream.domain.types import ClusterId, EnergySource, Epoch

AgentKey = tuple[ClusterId, bytes]
"""The key of an agent, made of its cluster's id and its address."""

# All processes lock in the same order, so that they do not deadlock.
_LOCK: Final = """
select found.*, (select epoch from signed_epochs where cluster_id = wanted.cluster_id)
from unnest(%(clusters)b::bigint[], %(agents)b::bytea[]) wanted (cluster_id, agent), lateral (
    select cluster_id, agent, runs, forgotten, epoch, load from agents
    where cluster_id = wanted.cluster_id and agent = wanted.agent for update
) found
"""

_CREATE: Final = """
insert into agents (cluster_id, agent)
select * from unnest(%(clusters)b::bigint[], %(agents)b::bytea[]) on conflict do nothing
"""

# Written as an insert, which always uses the index. An update would scan a small table.
_UPDATE: Final = """
insert into agents (cluster_id, agent, runs, forgotten, through_ms, epoch, load)
select * from unnest(
    %b::bigint[], %b::bytea[], %b::bytea[], %b::bigint[], %b::bigint[], %b::bigint[], %b::bigint[]
)
on conflict (cluster_id, agent) do update set runs = excluded.runs, forgotten = excluded.forgotten,
    through_ms = excluded.through_ms, epoch = excluded.epoch, load = excluded.load
"""

_MARK_MODELLED: Final = """
insert into modelled_hours (cluster_id, epoch)
select * from unnest(%b::bigint[], %b::bigint[]) on conflict do nothing
"""

_COPY: Final = """
copy batches (id, cluster_id, agent, sequence, through_ms, first_at_ms, last_at_ms, sample_count,
    received_at_ms, packed) from stdin (format binary)
"""
_COPY_TYPES: Final = "bytea int8 bytea int8 int8 int8 int8 int4 int8 bytea"

_ROWS: Final = """
select packed, body, received_at_ms from batches
join unnest(%(clusters)b::bigint[], %(agents)b::bytea[], %(sequences)b::bigint[])
    wanted (cluster_id, agent, sequence) using (cluster_id, agent, sequence)
order by position
"""

_BLOCKS: Final = """
select gpu_ids, roots, samples, signatures from blocks
where cluster_id = %(cluster)s and shard = %(shard)s
    and last_at_ms >= %(from)s and last_at_ms < %(until)s
"""


@dataclass(slots=True)
class AgentState:
    """A reporter's record of one agent: its sequence numbers and how much it has sent.

    Attributes:
        epoch: The newest epoch of the agent's samples.
        load: How many samples plus batches the agent has sent since that epoch's first sample.
        signed_epoch: The newest epoch that this reporter has signed for the agent's cluster.
    """

    sequences: Sequences = field(default_factory=Sequences)
    epoch: int = 0
    load: int = 0
    signed_epoch: Epoch | None = None


def key_of(batch: PackedBatch | SampleBatch) -> AgentKey:
    return batch.cluster_id, address_bytes(batch.agent)


class Commit:
    """A transaction that stores sample batches. `agents` holds the agents' locked rows; changes to
    a row are saved only if a batch of that agent is added."""

    def __init__(self, connection: WatchedConnection) -> None:
        self._connection = connection
        self.agents: dict[AgentKey, AgentState] = {}
        self._rows: list[tuple[object, ...]] = []
        self._changed: set[AgentKey] = set()
        self._modelled_hours: set[tuple[ClusterId, int]] = set()

    async def lock(self, keys: Collection[AgentKey], create: Collection[AgentKey]) -> None:
        """Lock these agents' rows. Missing rows are created for the agents in `create`."""
        await self._lock({*keys, *create})
        if new := [key for key in create if key not in self.agents]:
            await self._connection.execute(_CREATE, _columns(new))
            await self._lock(new)

    async def with_same_sequence(self, batches: Sequence[PackedBatch]) -> list[ReceivedBatch]:
        """Find stored batches with the same agent and sequence number as one of `batches`.

        Older batches are stored in compressed blocks of five minutes. For each given batch, only
        the block that covers the time of its last sample is searched.
        """
        if not batches:
            return []
        wanted = {(*key_of(batch), batch.sequence) for batch in batches}
        values = dict(zip(("clusters", "agents", "sequences"), _transposed(wanted), strict=True))
        rows = await fetch(self._connection, _ROWS, values)
        packed = [packed_row(*row) for row in rows]
        # Read blocks after rows, so that a batch that is folded in between is still found.
        places: defaultdict[tuple[int, int, int], set[tuple[bytes, int]]] = defaultdict(set)
        for batch in batches:
            if batch.sample_count:
                cluster_id, agent = key_of(batch)
                period = batch.last_at_ms // PERIOD_MS * PERIOD_MS
                places[cluster_id, agent[0], period].add((agent, batch.sequence))
        for (cluster, shard, period), numbers in places.items():
            place = {
                "cluster": cluster,
                "shard": shard,
                "from": period,
                "until": period + PERIOD_MS,
            }
            for parts in await fetch(self._connection, _BLOCKS, place):
                packed.append(await asyncio.to_thread(_in_block, Block(*parts), numbers))
        return list(unpack_batches(b"".join(packed)))

    def add(self, batch: PackedBatch, received_at_ms: int) -> None:
        """Store a new batch. Its agent must be locked."""
        key = batch.cluster_id, batch.account
        self.agents[key].sequences.add(batch.sequence, batch.through_ms)
        self._changed.add(key)
        if batch.energy_source is EnergySource.MODELLED:
            self._modelled_hours.update((batch.cluster_id, epoch) for epoch in batch.gpus)
        times = (batch.first_at_ms, batch.last_at_ms) if batch.sample_count else (None, None)
        self._rows.append(
            (
                batch.id,
                *key,
                batch.sequence,
                batch.through_ms,
                *times,
                batch.sample_count,
                received_at_ms,
                batch.received(received_at_ms),
            )
        )

    async def _lock(self, keys: Collection[AgentKey]) -> None:
        for cluster_id, agent, runs, forgotten, *rest in await fetch(
            self._connection, _LOCK, _columns(keys)
        ):
            self.agents[cluster_id, agent] = AgentState(Sequences.unpack(runs, forgotten), *rest)

    async def _write(self) -> None:
        if not self._rows:
            return
        async with self._connection.cursor().copy(_COPY) as copy:
            copy.set_types(_COPY_TYPES.split())
            # Sorted by agent, so that folding and the close, which read by shard, read fewer pages.
            for row in sorted(self._rows, key=itemgetter(2)):
                await copy.write_row(row)
        rows = []
        for key in self._changed:
            state = self.agents[key]
            known = state.sequences
            rows.append(
                (*key, known.pack(), known.forgotten, known.through_ms, state.epoch, state.load)
            )
        await self._connection.execute(_UPDATE, _transposed(rows))
        if self._modelled_hours:
            hours = _transposed(sorted(self._modelled_hours))
            await self._connection.execute(_MARK_MODELLED, hours)


class CommitStore:
    """Stores new sample batches, and records which epochs accept no more samples."""

    def __init__(self, database: Database) -> None:
        self._database = database

    @asynccontextmanager
    async def commit(self) -> AsyncIterator[Commit]:
        """Open a transaction for adding batches. It commits when the `with` block succeeds."""
        async with driver(self._database.writing()) as connection:
            commit = Commit(connection)
            yield commit
            await commit._write()

    async def close(self, clusters: Collection[ClusterId], epoch: Epoch) -> None:
        """Stop accepting these clusters' samples up to `epoch`, whose report is being signed."""
        async with driver(self._database.writing()) as connection:
            await connection.execute(
                "insert into signed_epochs (cluster_id, epoch) select unnest(%s::bigint[]), %s"
                " on conflict (cluster_id) do update"
                " set epoch = greatest(signed_epochs.epoch, excluded.epoch)",
                (list(clusters), epoch),
            )


def _columns(keys: Collection[AgentKey]) -> dict[str, object]:
    return dict(zip(("clusters", "agents"), _transposed(sorted(keys)), strict=True))


def _transposed(rows: Collection[Sequence[object]]) -> list[list[object]]:
    return [list(column) for column in zip(*rows, strict=True)]


def _in_block(block: Block, wanted: Collection[tuple[bytes, int]]) -> bytes:
    # Imported here because numpy takes a tenth of a second, and small clusters have no blocks.
    from rackstream.domain.telemetry.blocks import BatchColumns

    columns = BatchColumns.from_block(block)
    numbers = zip(*(columns.batches[name].tolist() for name in ("agent", "sequence")), strict=True)
    return columns.to_packed(number in wanted for number in numbers)
