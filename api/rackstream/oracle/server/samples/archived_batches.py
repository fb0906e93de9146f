"""Reads batches wherever they are: in the database, or in the archive."""

import asyncio
from collections.abc import Callable, Collection
from typing import Final

import structlog

from rackstream.base.concurrency import map_concurrently
from rackstream.base.store.database import Database
from rackstream.base.store.samples.batches import BatchStore
from rackstream.base.store.samples.history import ArchivedShard, HistoryStore
from rackstream.domain.errors import ArchiveUnavailable
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at_ms
from rackstream.domain.telemetry.figures import LOOKBACK_MS
from rackstream.domain.telemetry.shards import Block, StoredBatches
from rackstream.domain.types import ClusterId, Epoch
from rackstream.oracle.archive.files import Archive, shard_name
from rackstream.oracle.server.errors import SamplesDeleted

_log = structlog.get_logger(__name__)

_PARALLEL_FILES: Final = 4


class ArchivedBatches(BatchStore):
    """Reads batches from the database first, and then from the archive. This order ensures that no
    batch is missed. A batch that is archived between the two reads is just found twice.

    Methods raise ArchiveUnavailable, or SamplesDeleted for a time older than the retention period.
    """

    def __init__(
        self,
        database: Database,
        history: HistoryStore,
        archive: Archive | None,
        on_failure: Callable[[], None],
    ) -> None:
        super().__init__(database)
        self._history = history
        self._archive = archive
        self._on_failure = on_failure

    async def read_shards(
        self,
        cluster_id: ClusterId,
        shards: Collection[int],
        from_ms: int,
        until_ms: int,
        *,
        signed: bool = True,
    ) -> dict[int, StoredBatches]:
        found = await super().read_shards(cluster_id, shards, from_ms, until_ms, signed=signed)

        async def add(file: ArchivedShard) -> None:
            block = await self._block(cluster_id, file)
            stored = found[file.shard]
            found[file.shard] = StoredBatches([block, *stored.blocks], stored.packed)

        files = await self._files(cluster_id, from_ms, until_ms)
        wanted = [file for file in files if file.shard in found]
        await map_concurrently(add, wanted, _PARALLEL_FILES)
        return found

    async def counts(self, cluster_id: ClusterId, from_ms: int, until_ms: int) -> dict[int, int]:
        found = await super().counts(cluster_id, from_ms, until_ms)
        for file in await self._files(cluster_id, from_ms, until_ms):
            found[file.shard] = found.get(file.shard, 0) + file.sample_count
        return found

    async def is_removed(self, cluster_id: ClusterId, epoch: Epoch) -> bool:
        """Whether this epoch's batches have left the database, by archiving or deletion."""
        files, kept_since = await self._history.removed(cluster_id, [epoch])
        return bool(files) or epoch < kept_since

    async def _files(
        self, cluster_id: ClusterId, from_ms: int, until_ms: int
    ) -> list[ArchivedShard]:
        # An epoch's file includes its lookback.
        first = epoch_at_ms(from_ms + LOOKBACK_MS)
        last = epoch_at_ms(until_ms - 1)
        epochs = range(min(first, last), last + 1)
        files, kept_since = await self._history.removed(cluster_id, epochs)
        deletable_since = self._history.since_ms // EPOCH_MS
        deleted_epochs = range(max(first, deletable_since), min(last + 1, kept_since))
        if deleted_epochs:
            raise SamplesDeleted(
                f"this reporter has deleted the samples of cluster {cluster_id} before epoch"
                f" {kept_since}",
                value=first,
                limit=kept_since,
            )
        return files

    async def _block(self, cluster_id: ClusterId, file: ArchivedShard) -> Block:
        name = shard_name(cluster_id, file.epoch, file.shard)
        try:
            if self._archive is None:
                raise ArchiveUnavailable(
                    f"the samples of epoch {file.epoch} are archived, but this reporter cannot"
                    f" read them: RACKSTREAM_ORACLE_ARCHIVE is not set"
                )
            from rackstream.oracle.archive.parquet import read_block

            return await asyncio.to_thread(read_block, self._archive, name, file.checksum)
        except ArchiveUnavailable as error:
            self._on_failure()
            _log.warning("archive not read", file=name, reason=error.message)
            raise
