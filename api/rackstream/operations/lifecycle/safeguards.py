"""What platform roles can stop for a time: incoming money, and a cluster's new risk."""

from __future__ import annotations

from ape.api import AccountAPI

from rackstream.chain.views import ClusterStatus
from rackstream.deployment.system import System
from rackstream.operations.clusters import require_cluster


def suspend(system: System, cluster_id: int, registrar: AccountAPI) -> bool:
    """Suspend a live cluster; False if it already is."""
    if require_cluster(system, cluster_id).status == ClusterStatus.SUSPENDED:
        return False
    system.registry.suspend(cluster_id, sender=registrar)
    return True


def end_suspension(system: System, cluster_id: int, registrar: AccountAPI) -> bool:
    """End a cluster's suspension; False if it is live."""
    if require_cluster(system, cluster_id).status == ClusterStatus.LIVE:
        return False
    system.registry.resume(cluster_id, sender=registrar)
    return True
