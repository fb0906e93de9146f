"""Finds the GPU machines that send no samples. A large cluster's result is cached for 30 s."""

import asyncio
from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.store.samples.batches import BatchStore
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.nodes import NodeCensus, NodeStates
from rackstream.domain.types import ClusterId, Digest
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.oracle.server.samples.workers import LARGE_GPUS

_KEPT_SECONDS: Final = 30


class NodeQueries:
    def __init__(self, *, clock: Clock, manifests: Manifests, store: BatchStore) -> None:
        self._clock = clock
        self._manifests = manifests
        self._store = store
        self._counting = asyncio.Lock()
        self._kept: dict[tuple[ClusterId, Digest], tuple[int, NodeCensus]] = {}

    async def page(
        self, cluster_id: ClusterId, root: Digest, offset: int, limit: int
    ) -> NodeStates:
        """List one page of the machines in a manifest. Raises GpuSetUnknown or StoreUnavailable."""
        table = await self._manifests.table(cluster_id, root)
        if len(table) <= LARGE_GPUS:
            census = await self._count(cluster_id, table)
        else:
            # If a caller is cancelled, the count continues for the next caller.
            census = await asyncio.shield(self._recent(cluster_id, root, table))
        return await asyncio.to_thread(census.page, offset, limit)

    async def _recent(self, cluster_id: ClusterId, root: Digest, table: GpuTable) -> NodeCensus:
        async with self._counting:
            now = self._clock.now()
            self._kept = {
                key: (expires_at, census)
                for key, (expires_at, census) in self._kept.items()
                if now < expires_at
            }
            if (cluster_id, root) not in self._kept:
                census = await self._count(cluster_id, table)
                self._kept[cluster_id, root] = now + _KEPT_SECONDS, census
            _, census = self._kept[cluster_id, root]
            return census

    async def _count(self, cluster_id: ClusterId, table: GpuTable) -> NodeCensus:
        found = await self._store.progress_by_account(cluster_id, self._clock.now_ms())
        through_ms = {agent: progress.through_ms for agent, progress in found.items()}
        return await asyncio.to_thread(NodeCensus, table, through_ms, self._clock.now())
