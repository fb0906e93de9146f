"""Stores each shard's Merkle roots and GPU uptime for an epoch, once they are computed."""

from collections.abc import Mapping, Sequence
from typing import Final, Literal

from sqlalchemy import LargeBinary, literal_column, select
from sqlalchemy.dialects.postgresql import insert

from rackstream.base.store.database import Database
from rackstream.base.store.driver import driver, fetch
from rackstream.base.store.tables.reporter import closed_shards, epoch_sums
from rackstream.domain.errors import Unavailable
from rackstream.domain.telemetry.figures import Measured
from rackstream.domain.telemetry.shards import ClosedShard
from rackstream.domain.types import ClusterId, Digest, Epoch

Part = Literal["node_roots", "batch_roots", "available_ms", "proof_ids"]
"""A stored attribute of `ClosedShard`. Loading `batch_roots` adds the roots from `block_ids`."""

BATCH_ROOTS: Final = """(
    select coalesce(string_agg(roots, '' order by last_at_ms, id), '') from blocks
    where id = any(closed_shards.block_ids)
) || closed_shards.batch_roots"""
"""SQL for the Merkle roots of all batches that a row of `closed_shards` was computed from."""

_HOLD_BLOCKS: Final = "select 1 from blocks where id = any(%(ids)s::bigint[]) order by id for share"

_ADD: Final = """
insert into closed_shards
    (cluster_id, epoch, shard, root, node_roots, batch_roots, block_ids, available_ms, proof_ids)
values (
    %(cluster_id)s, %(epoch)s, %(shard)s, %(root)b, %(node_roots)b, %(batch_roots)b,
    %(block_ids)s::bigint[], %(available_ms)b, %(proof_ids)b
)
on conflict on constraint pk_closed_shards do update
set batch_roots = excluded.batch_roots,
    block_ids = excluded.block_ids,
    proof_ids = excluded.proof_ids
where closed_shards.proof_ids <> excluded.proof_ids
"""


def _columns(number: int, shard: ClosedShard) -> dict[str, object]:
    return {
        "shard": number,
        "root": shard.root,
        "node_roots": shard.node_roots,
        "batch_roots": shard.batch_roots,
        "block_ids": list(shard.block_ids),
        "available_ms": shard.available_ms,
        "proof_ids": shard.proof_ids,
    }


class ClosedShardStore:
    """Stores each shard's computed results for an epoch, keyed by their Merkle root.

    A shard can have several roots for one epoch, each from a different set of batches. A stored row
    is overwritten only by a result that has the same root but other attestation proofs.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    async def add(
        self, cluster_id: ClusterId, epoch: Epoch, shards: Mapping[int, ClosedShard]
    ) -> None:
        """Store closed shards. Raises Unavailable if any of their batches has left the database."""
        block_ids = {block_id for shard in shards.values() for block_id in shard.block_ids}
        async with driver(self._database.writing()) as connection:
            # The lock keeps the batches in the database until their shards are stored.
            if block_ids:
                held = await fetch(connection, _HOLD_BLOCKS, {"ids": list(block_ids)})
                if len(held) < len(block_ids):
                    raise Unavailable(
                        f"batches of epoch {epoch} were removed from the database during this"
                        f" request; try again"
                    )
            key = {"cluster_id": cluster_id, "epoch": epoch}
            rows = [key | _columns(number, shard) for number, shard in shards.items()]
            await connection.cursor().executemany(_ADD, rows)

    async def part(
        self, name: Part, cluster_id: ClusterId, epoch: Epoch, shard: int, root: Digest
    ) -> bytes | None:
        """Load one attribute of the closed shard with this root, or None if it is not stored."""
        columns = closed_shards.c
        value = literal_column(BATCH_ROOTS, LargeBinary) if name == "batch_roots" else columns[name]
        query = select(value).where(
            columns.cluster_id == cluster_id,
            columns.epoch == epoch,
            columns.shard == shard,
            columns.root == root,
        )
        return (await self._database.read(query)).scalar()

    async def set_sums(
        self, cluster_id: ClusterId, epoch: Epoch, periods: Sequence[Measured]
    ) -> None:
        """Store a cluster's five-minute totals for an epoch, replacing any earlier ones."""
        values = {"periods": [list(sums) for sums in periods]}
        await self._database.write(
            insert(epoch_sums)
            .values(cluster_id=cluster_id, epoch=epoch, **values)
            .on_conflict_do_update(constraint=epoch_sums.primary_key, set_=values)
        )

    async def sums(
        self, cluster_id: ClusterId, first: Epoch, last: Epoch
    ) -> dict[Epoch, list[Measured]]:
        """Read a cluster's five-minute totals for the epochs from `first` to `last`, inclusive."""
        query = select(epoch_sums.c.epoch, epoch_sums.c.periods).where(
            epoch_sums.c.cluster_id == cluster_id, epoch_sums.c.epoch.between(first, last)
        )
        rows = await self._database.read(query)
        return {Epoch(row[0]): [Measured(*sums) for sums in row[1]] for row in rows}
