"""ClusterRegistry.openFunding: Proposed → Funding."""

import ape

from tests.support.contracts.registry import Status
from tests.support.contracts.system import deploy_share


def test_open_funding__share_registered__funding(system, registry, registrar, deployer, scenario):
    cluster_id = scenario.register_cluster()
    share = deploy_share(system, cluster_id, "Cluster", "RACK", deployer)
    registry.registerShare(cluster_id, share, sender=registrar)

    receipt = registry.openFunding(cluster_id, sender=registrar)

    assert registry.statusOf(cluster_id) == Status.FUNDING
    assert tuple(registry.epochRange(cluster_id)) == (0, 0)
    [event] = receipt.decode_logs(registry.ClusterStatusChanged)
    assert event.previousStatus == Status.PROPOSED
    assert event.status == Status.FUNDING


def test_open_funding__no_share__refused(registry, registrar, scenario):
    cluster_id = scenario.register_cluster()
    with ape.reverts(registry.ClusterRegistry_NoShareRegistered, clusterId=cluster_id):
        registry.openFunding(cluster_id, sender=registrar)


def test_open_funding__already_open__refused(registry, registrar, scenario):
    cluster_id = scenario.register_cluster()
    scenario.open_funding(cluster_id)
    with ape.reverts(
        registry.ClusterRegistry_WrongStatus,
        clusterId=cluster_id,
        status=Status.FUNDING,
        required=Status.PROPOSED,
    ):
        registry.openFunding(cluster_id, sender=registrar)


def test_open_funding__unknown_cluster__refused(registry, registrar):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=0):
        registry.openFunding(0, sender=registrar)
