"""Finds out whether a new operator has taken over the GPUs.

Appointing an operator changes no key: only the predecessor's agents can sign samples until the
trustee registers the successor's list of GPUs.
"""

from __future__ import annotations

from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.kit.caches import cached
from rackstream.types import ClusterId


class HandOverReader:
    def __init__(self, platform: Platform) -> None:
        self._platform = platform

    async def is_open(self, cluster_id: ClusterId, block: Block, *, since: int, start: int) -> bool:
        """Whether a running cluster has neither a new GPU list nor a measured hour since the
        appointment, which was at the Unix time `since`, in the block `start`."""
        registry = self._platform.registry
        at = block.number
        cluster = await registry.cluster(cluster_id, block=at)
        if cluster.status not in (ClusterStatus.LIVE, ClusterStatus.SUSPENDED):
            return False
        epoch = epoch_at(since)
        before, _ = await registry.spec_at(cluster_id, epoch, block=at)
        current, _ = await registry.spec_at(cluster_id, epoch_at(block.time), block=at)
        scheduled, _ = await registry.scheduled_spec(cluster_id, block=at) or (current, 0)
        if {current.gpu_set_root, scheduled.gpu_set_root} != {before.gpu_set_root}:
            return False
        return not any(
            ClusterFigures.unpack(event.fields["figures"]).available_gpu_seconds
            for event in await (await self._final_hours(cluster_id, start)).until(at)
            if event.fields["epoch"] > epoch
        )

    @cached()
    async def _final_hours(self, cluster_id: ClusterId, start: int) -> FollowedEvents:
        topic = cluster_id.to_bytes(32)
        return FollowedEvents(self._platform.oracle, ["FiguresFinal"], start, [topic])
