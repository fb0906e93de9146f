"""Removes the batches of final hours that are archived or past the retention period.

Computing an epoch also needs the last 300 s of the previous epoch, so removing an epoch keeps those
batches. Batches with samples before `since_ms` are never removed. Epochs before that time predate
shards, and their reports refer to each batch by its id.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from rackstream.base.store.database import Database
from rackstream.base.store.driver import driver, fetch
from rackstream.base.store.samples.batches import MAX_SPAN_MS
from rackstream.base.store.samples.closed_shards import BATCH_ROOTS
from rackstream.domain.errors import Conflict
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_window_ms
from rackstream.domain.telemetry.figures import LOOKBACK_MS
from rackstream.domain.types import ClusterId, Epoch

_REMOVABLE: Final = """
cluster_id = %(cluster)s and last_at_ms >= %(from)s and last_at_ms < %(until)s
    and first_at_ms >= %(since)s
"""

_COUNT: Final = f"""
select shard, sum(sample_count)::bigint from (
    select shard::int, sample_count from blocks where {_REMOVABLE}
    union all
    select get_byte(agent, 0), sample_count from batches where {_REMOVABLE}
) found group by shard
"""  # noqa: S608

# A separate statement, so that the next one sees a closed shard that was just being stored.
_LOCK_BLOCKS: Final = f"""
select from blocks where {_REMOVABLE} and shard = %(shard)s order by id for update
"""

# Before a block is dropped, its roots are copied into the closed shards that refer to it.
_KEEP_ROOTS: Final = f"""
update closed_shards set batch_roots = {BATCH_ROOTS}, block_ids = '{{}}'
where cluster_id = %(cluster)s and epoch between %(earliest)s and %(epoch)s and block_ids && array(
    select id from blocks where {_REMOVABLE} and shard = %(shard)s
)
"""  # noqa: S608

_DROP: Final = f"""
with folded as (
    delete from blocks where {_REMOVABLE} and shard = %(shard)s returning sample_count
), unfolded as (
    delete from batches where {_REMOVABLE} and get_byte(agent, 0) = %(shard)s returning sample_count
)
select coalesce(sum(sample_count), 0)::bigint from (table folded union all table unfolded) dropped
"""  # noqa: S608

_DELETE: Final = (
    f"delete from blocks where {_REMOVABLE}",  # noqa: S608
    f"delete from batches where {_REMOVABLE}",  # noqa: S608
    """delete from batches where cluster_id = %(cluster)s and sample_count = 0
        and through_ms >= greatest(%(from)s, %(since)s) and through_ms < %(until)s""",
    "delete from closed_shards where cluster_id = %(cluster)s and epoch = %(epoch)s",
    "delete from archived_shards where cluster_id = %(cluster)s and epoch = %(epoch)s",
    """insert into histories (cluster_id, deleted_until) values (%(cluster)s, %(epoch)s + 1)
        on conflict (cluster_id) do update set deleted_until = excluded.deleted_until""",
)


class History(NamedTuple):
    """The first epoch of a cluster that is not archived yet, and the first that is not deleted."""

    archived_until: int = 0
    deleted_until: int = 0


class ArchivedShard(NamedTuple):
    """A file in the archive, with its number of samples and its SHA-256."""

    epoch: Epoch
    shard: int
    sample_count: int
    checksum: bytes


class Removed(NamedTuple):
    """The archived files of some epochs, and the cluster's first epoch that is not deleted."""

    files: list[ArchivedShard]
    deleted_until: int


class HistoryStore:
    def __init__(self, database: Database, since_ms: int) -> None:
        self._database = database
        self.since_ms = since_ms

    async def of(self, cluster_id: ClusterId) -> History:
        query = "select archived_until, deleted_until from histories where cluster_id = %(cluster)s"
        rows = await self._database.fetch(query, cluster=cluster_id)
        return History(*rows[0]) if rows else History()

    async def removed(self, cluster_id: ClusterId, epochs: Collection[int]) -> Removed:
        """Find archived and deleted epochs. Each read of samples needs both, so this is one
        query."""
        query = """
            select coalesce(deleted_until, 0), epoch, shard, sample_count, checksum
            from (select) one_row
            left join histories on histories.cluster_id = %(cluster)s
            left join archived_shards files
                on files.cluster_id = %(cluster)s and epoch = any(%(epochs)s::bigint[])
            order by epoch, shard
        """
        rows = await self._database.fetch(query, cluster=cluster_id, epochs=list(epochs))
        files = [ArchivedShard(epoch, *rest) for _, epoch, *rest in rows if epoch is not None]
        return Removed(files, deleted_until=rows[0][0])

    async def archived(self, cluster_id: ClusterId, epochs: Collection[int]) -> list[ArchivedShard]:
        return (await self.removed(cluster_id, epochs)).files

    async def removable(self, cluster_id: ClusterId, epoch: Epoch) -> dict[int, int]:
        """Count an epoch's samples that archiving would remove from the database, by shard."""
        return dict(await self._database.fetch(_COUNT, **self._values(cluster_id, epoch)))

    async def replace_by_file(
        self, cluster_id: ClusterId, file: ArchivedShard, removable: int
    ) -> None:
        """Record an archive file, and delete its batches from the database. `removable` is the
        number of samples in those batches, counted before the file was written. If that number has
        changed, raises Conflict and changes nothing."""
        values = self._values(cluster_id, file.epoch) | {"shard": file.shard}
        async with driver(self._database.writing()) as connection:
            await connection.execute(_LOCK_BLOCKS, values)
            earliest = file.epoch - MAX_SPAN_MS // EPOCH_MS - 1
            await connection.execute(_KEEP_ROOTS, values | {"earliest": earliest})
            ((dropped,),) = await fetch(connection, _DROP, values)
            if dropped != removable:
                raise Conflict(
                    f"shard {file.shard} was not archived, because its number of samples changed"
                    f" from {removable} to {dropped} meanwhile. The samples stay in the database",
                    value=dropped,
                    limit=removable,
                )
            await connection.execute(
                "insert into archived_shards (cluster_id, epoch, shard, sample_count, checksum)"
                " values (%s, %s, %s, %s, %b)",
                (cluster_id, *file),
            )

    async def set_archived(self, cluster_id: ClusterId, epoch: Epoch) -> None:
        """Note that all epochs up to this one are archived."""
        async with driver(self._database.writing()) as connection:
            await connection.execute(
                "insert into histories (cluster_id, archived_until) values (%s, %s)"
                " on conflict (cluster_id) do update set archived_until = excluded.archived_until",
                (cluster_id, epoch + 1),
            )

    async def delete(self, cluster_id: ClusterId, epoch: Epoch) -> None:
        """Delete the batches and closed shards of `epoch`, which must be the oldest one stored. The
        epoch's proposal and sums are kept."""
        async with driver(self._database.writing()) as connection:
            for statement in _DELETE:
                await connection.execute(statement, self._values(cluster_id, epoch))

    def _values(self, cluster_id: ClusterId, epoch: Epoch) -> dict[str, int]:
        start_ms, end_ms = epoch_window_ms(epoch)
        window = {"from": start_ms - LOOKBACK_MS, "until": end_ms - LOOKBACK_MS}
        return {"cluster": cluster_id, "epoch": epoch, "since": self.since_ms} | window
