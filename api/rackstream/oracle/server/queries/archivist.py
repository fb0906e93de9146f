"""Moves a cluster's old hours to the archive, and deletes those past the retention period.

Both jobs start at the oldest hour, and stop at the first that is not final. To archive an hour:

1. Write the hour's proposed report and GPU manifest, so that an audit needs only the archive.
2. For each shard, write the batches as a file, read it back and compare.
3. In one database transaction, record the file and delete the batches.

After a failure, the batches are still in the database, and the next attempt completes the file.
A restored database archives its hours again, which never takes a batch out of a file.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.base.concurrency import map_concurrently
from rackstream.base.store.agreements import AgreementStore
from rackstream.base.store.posted_reports import CountedEpoch, ReportStore
from rackstream.base.store.samples.batches import BatchStore
from rackstream.base.store.samples.closed_shards import ClosedShardStore
from rackstream.base.store.samples.history import ArchivedShard, HistoryStore
from rackstream.chain.leases.book import LeaseReader
from rackstream.domain.errors import ArchiveUnavailable, ChainError, Conflict, Unavailable
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at, epoch_window_ms
from rackstream.domain.telemetry.figures import LOOKBACK_MS
from rackstream.domain.telemetry.shards import Selection
from rackstream.domain.types import ClusterId, Digest, Epoch
from rackstream.oracle.archive.files import Archive, gpus_name, proposal_name, put, shard_name
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.queries.reports import ReportQueries
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.oracle.server.samples.shard_closer import ShardCloser
from rackstream.oracle.server.samples.workers import Workers

_log = structlog.get_logger(__name__)

# The pause between two passes, as a number of poll intervals.
_PAUSE_POLLS: Final = 20

# The newest hours are read most, and late peers still ask for their batches.
_KEPT_EPOCHS: Final = 2

# The limit per cluster and pass, so that a long history does not delay other clusters.
_MAX_EPOCHS: Final = 100

# Workers spend much of their time waiting for the archive.
_PARALLEL_SHARDS: Final = 2


@dataclass(kw_only=True, eq=False, repr=False)
class Archivist:
    """Moves old samples to the archive, and deletes those past the retention period."""

    archive: Archive | None
    retention_days: int | None
    watch: ChainWatch
    clock: Clock
    history: HistoryStore
    batches: BatchStore
    closer: ShardCloser
    closed_shards: ClosedShardStore
    manifests: Manifests
    reports: ReportStore
    agreements: AgreementStore
    queries: ReportQueries
    leases: LeaseReader
    workers: Workers
    metrics: Metrics

    def __post_init__(self) -> None:
        self._written_manifests: dict[ClusterId, bytes] = {}

    async def run(self, poll_seconds: float) -> None:
        while True:
            if self.archive is not None or self.retention_days is not None:
                await self.run_once()
            await asyncio.sleep(_PAUSE_POLLS * poll_seconds)

    async def run_once(self) -> None:
        """Delete and archive the hours that are due. If one cluster fails, the others continue."""
        for cluster_id in map(ClusterId, range(1, self.watch.snapshot.cluster_count + 1)):
            try:
                if self.retention_days is not None:
                    await self._delete_old(cluster_id, self.retention_days)
                if self.archive is not None:
                    await self._archive_final(cluster_id, self.archive)
            except (Unavailable, ChainError, Conflict) as error:
                if isinstance(error, ArchiveUnavailable):
                    self.metrics.archive_failed()
                _log.warning("archiving postponed", cluster=cluster_id, reason=error.message)

    async def _delete_old(self, cluster_id: ClusterId, days: int) -> None:
        first = (await self.history.of(cluster_id)).deleted_until
        until = epoch_at(self.clock.now()) - 24 * days
        if until <= first:
            return
        book = await self.leases.book(self.watch.current().block.number)
        for lease in book.unsettled():
            if lease.cluster_id == cluster_id:
                until = min(until, lease.settled_until_epoch)
        async for counted in self._final(cluster_id, first, until):
            if self.archive is not None:
                for file in await self.history.archived(cluster_id, [counted.epoch]):
                    name = shard_name(cluster_id, file.epoch, file.shard)
                    await asyncio.to_thread(self.archive.delete, name)
            await self.history.delete(cluster_id, counted.epoch)
            _log.info("samples deleted", cluster=cluster_id, epoch=counted.epoch)

    async def _archive_final(self, cluster_id: ClusterId, archive: Archive) -> None:
        progress = await self.history.of(cluster_id)
        first = max(progress.archived_until, progress.deleted_until)
        until = epoch_at(self.clock.now()) - _KEPT_EPOCHS
        async for counted in self._final(cluster_id, first, until):
            # Without its manifest, no batch of the hour was accepted.
            with suppress(GpuSetUnknown):
                await self._write_documents(counted, archive)
                await self._move_shards(counted, archive)
            await self.history.set_archived(cluster_id, counted.epoch)
            _log.info("archived", cluster=cluster_id, epoch=counted.epoch)

    async def _final(
        self, cluster_id: ClusterId, first: int, until: int
    ) -> AsyncIterator[CountedEpoch]:
        """Yield the reported epochs in [first, until), stopping at the first that is not final.
        Epochs that were reported before the rules introduced shards are skipped."""
        cluster = await self.watch.cluster(cluster_id)
        first = max(first, cluster.first_epoch, self.history.since_ms // EPOCH_MS)
        for epoch in range(first, until)[:_MAX_EPOCHS]:
            counted = await self.reports.counted(cluster_id, Epoch(epoch))
            if counted is None or not counted.is_final:
                return
            yield counted

    async def _write_documents(self, counted: CountedEpoch, archive: Archive) -> None:
        cluster_id = counted.cluster_id
        proposal = await self.agreements.proposal(counted.root)
        if proposal is not None:
            await asyncio.to_thread(put, archive, proposal_name(counted.root), proposal)
        root = Digest((await self.watch.spec(cluster_id, counted.epoch)).gpu_set_root)
        if self._written_manifests.get(cluster_id) != root:
            manifest = await self.manifests.text(cluster_id, root)
            await asyncio.to_thread(put, archive, gpus_name(root), manifest)
            self._written_manifests[cluster_id] = root

    async def _move_shards(self, counted: CountedEpoch, archive: Archive) -> None:
        from rackstream.oracle.archive.parquet import write_shard

        cluster_id = counted.cluster_id
        epoch = counted.epoch
        gpus = len(await self.manifests.roster(cluster_id, epoch))
        part = await self.queries.part_of(counted)
        roots = {} if part is None else dict(part.shard_roots)
        start_ms, end_ms = epoch_window_ms(epoch)
        removable = await self.history.removable(cluster_id, epoch)
        counts = await self.batches.counts(cluster_id, start_ms - LOOKBACK_MS, end_ms)

        async def move(shard: int) -> None:
            stored = await self.closer.stored(cluster_id, epoch, shard)
            if not stored.blocks and not stored.packed:
                return
            used = None
            if root := roots.get(shard):
                used = await self.closed_shards.part(
                    "batch_roots", cluster_id, epoch, shard=shard, root=root
                )
            name = shard_name(cluster_id, epoch, shard)
            written = await self.workers.run(
                gpus, write_shard, archive, name, stored, Selection(used or b"")
            )
            file = ArchivedShard(
                epoch=epoch,
                shard=shard,
                sample_count=written.sample_count,
                checksum=written.checksum,
            )
            await self.history.replace_by_file(cluster_id, file, removable.get(shard, 0))

        done = {file.shard for file in await self.history.archived(cluster_id, [epoch])}
        remaining = (counts.keys() | roots.keys()) - done
        await map_concurrently(move, sorted(remaining), _PARALLEL_SHARDS)
