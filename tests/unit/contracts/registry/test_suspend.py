"""ClusterRegistry.suspend: Live → Suspended; measuring and costs go on."""

import ape
import pytest
from ape.api import AccountAPI

from tests.support.contracts.registry import Status
from tests.support.contracts.scenario import SHARE, Scenario


@pytest.fixture(scope="module")
def cluster_id(scenario: Scenario, holder: AccountAPI) -> int:
    return scenario.live_cluster([holder], [100 * SHARE])[0]


def test_suspend__live__suspended_and_still_measured(registry, registrar, cluster_id):
    before = tuple(registry.epochRange(cluster_id))

    receipt = registry.suspend(cluster_id, sender=registrar)

    assert registry.statusOf(cluster_id) == Status.SUSPENDED
    assert tuple(registry.epochRange(cluster_id)) == before
    [event] = receipt.decode_logs(registry.ClusterStatusChanged)
    assert event.actor == registrar.address
    assert event.previousStatus == Status.LIVE
    assert event.status == Status.SUSPENDED


def test_suspend__suspended__refused(registry, registrar, cluster_id):
    registry.suspend(cluster_id, sender=registrar)
    with ape.reverts(
        registry.ClusterRegistry_WrongStatus,
        clusterId=cluster_id,
        status=Status.SUSPENDED,
        required=Status.LIVE,
    ):
        registry.suspend(cluster_id, sender=registrar)


def test_suspend__unknown_cluster__refused(registry, registrar):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=999):
        registry.suspend(999, sender=registrar)
