"""Finds out whether a new operator has taken over the GPUs.

Appointing an operator changes no key: only the predecessor's agents can sign samples until the
trustee registers the successor's list of GPUs.
"""

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import ClusterId


async def is_open(platform: Platform, cluster_id: ClusterId, block: Block, *, since: int) -> bool:
    """Whether a running cluster has had no new GPU list since the appointment, at the Unix time
    `since`. Measured hours prove nothing, because the predecessor's agents may still run."""
    registry = platform.registry
    at = block.number
    cluster = await registry.cluster(cluster_id, block=at)
    if cluster.status not in (ClusterStatus.LIVE, ClusterStatus.SUSPENDED):
        return False
    before, _ = await registry.spec_at(cluster_id, epoch_at(since), block=at)
    current, _ = await registry.spec_at(cluster_id, epoch_at(block.time), block=at)
    scheduled, _ = await registry.scheduled_spec(cluster_id, block=at) or (current, 0)
    return before.gpu_set_root == current.gpu_set_root == scheduled.gpu_set_root
