"""Precomputes results for clusters whose epochs take long to compute.

- `close` computes an epoch as soon as its samples are complete, so that a proposed report can be
  validated at once. It also stores the epoch's sums for the time series API.
- `fold` compresses each five minutes of a large cluster's batches together, one minute after they
  end. It pauses while the cluster's report is due. It skips epochs under the older rules without
  shards, because their proposals refer to individual batches by id.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.store.samples.batches import BatchStore
from rackstream.domain.telemetry import shard_jobs
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at, epoch_end
from rackstream.domain.telemetry.roster import SHARDS
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.telemetry.shards import PERIOD_MS, Block
from rackstream.domain.types import ClusterId, Epoch
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.samples.epoch_batches import EpochBatches
from rackstream.oracle.server.samples.evidence import EvidenceOf
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.oracle.server.samples.shard_closer import ShardCloser, jobs_of
from rackstream.oracle.server.samples.workers import LARGE_GPUS, Workers

# A smaller cluster is computed in a moment, when its proposal arrives.
_MIN_GPUS: Final = 256

_CLOSE_SECONDS: Final = 1.0
_FOLD_SECONDS: Final = 5.0
_FOLD_AFTER_MS: Final = 60_000

# Folding pauses for up to this long after an epoch's end. Longer delays are not due to the CPU.
_DUE_SECONDS: Final = 240


@dataclass(kw_only=True, eq=False, repr=False)
class Preparation:
    """Precomputes large clusters' metrics and compresses their batches, in the background."""

    watch: ChainWatch
    clock: Clock
    manifests: Manifests
    epoch_batches: EpochBatches
    closer: ShardCloser
    evidence: EvidenceOf
    store: BatchStore
    schedule: RuleSchedule
    workers: Workers

    def __post_init__(self) -> None:
        self._closed: dict[ClusterId, Epoch] = {}

    async def close(self) -> None:
        """Compute each epoch's metrics once its samples are complete. Runs until cancelled."""
        while True:
            await asyncio.sleep(_CLOSE_SECONDS)
            async for cluster_id, epoch, _ in self._clusters(_MIN_GPUS):
                is_done = self._closed.get(cluster_id) == epoch
                if is_done or self.clock.now() < epoch_end(epoch):
                    continue
                if await self.epoch_batches.are_declared([cluster_id], epoch):
                    await self._close_epoch(cluster_id, epoch)

    async def _close_epoch(self, cluster_id: ClusterId, epoch: Epoch) -> None:
        await self.evidence(epoch).compute([cluster_id], epoch, [])
        if not self.schedule.rules_at(epoch).is_sharded:
            # Without shards, `compute` does not store the sums for the time series.
            shards = await self.closer.own(cluster_id, epoch)
            await self.closer.add_up(cluster_id, epoch, shards.values())
        self._closed[cluster_id] = epoch

    async def fold(self) -> None:
        while True:
            await asyncio.sleep(_FOLD_SECONDS)
            await self.fold_once()

    async def fold_once(self) -> None:
        """Compress large clusters' batches into blocks, for all finished five-minute periods."""
        first = self.schedule.first_sharded_epoch()
        if first is None:
            return
        since_ms = first * EPOCH_MS
        until_ms = (self.clock.now_ms() - _FOLD_AFTER_MS) // PERIOD_MS * PERIOD_MS
        async for cluster_id, _, gpus in self._clusters(LARGE_GPUS):
            while not self._is_due(cluster_id):
                period_ms = await self.store.oldest_unfolded(cluster_id, since_ms, until_ms)
                if period_ms is None:
                    break
                for shards in jobs_of(range(SHARDS), gpus):
                    if not self._is_due(cluster_id):
                        await self.store.fold(
                            cluster_id,
                            shards,
                            period_ms,
                            since_ms=since_ms,
                            to_blocks=self._to_blocks,
                        )

    async def _to_blocks(self, packed: Sequence[bytes]) -> Sequence[Block]:
        return await self.workers.run_on_arrays(shard_jobs.to_blocks, packed)

    def _is_due(self, cluster_id: ClusterId) -> bool:
        epoch = self.watch.snapshot.next_epochs.get(cluster_id)
        return epoch is not None and 0 <= self.clock.now() - epoch_end(epoch) < _DUE_SECONDS

    async def _clusters(self, min_gpus: int) -> AsyncIterator[tuple[ClusterId, Epoch, int]]:
        """Yield (id, next epoch to report, GPU count) of each cluster with over `min_gpus` GPUs."""
        for cluster_id, epoch in self.watch.snapshot.next_epochs.items():
            gpus = 0
            with suppress(GpuSetUnknown):
                if epoch <= epoch_at(self.clock.now()):
                    gpus = len(await self.manifests.roster(cluster_id, epoch))
            if gpus > min_gpus:
                yield cluster_id, epoch, gpus
