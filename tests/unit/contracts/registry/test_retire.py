"""ClusterRegistry.retire: the end of a cluster, with the running epoch as the last."""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI

from tests.support.contracts.registry import Status
from tests.support.contracts.scenario import EPOCH_SECONDS, SHARE, Scenario, travel_to


@pytest.fixture(scope="module")
def cluster_id(scenario: Scenario, holder: AccountAPI) -> int:
    return scenario.live_cluster([holder], [100 * SHARE])[0]


@pytest.mark.parametrize("second", [0, EPOCH_SECONDS // 2, EPOCH_SECONDS - 1])
@pytest.mark.parametrize("epochs", [0, 1, 5])
def test_retire__measured_for_some_epochs__running_epoch_is_last(
    registry, issuer, cluster_id, epochs, second
):
    first = registry.epochRange(cluster_id).firstEpoch
    chain.pending_timestamp = (first + epochs) * EPOCH_SECONDS + second

    receipt = registry.retire(cluster_id, sender=issuer)

    assert receipt.timestamp == (first + epochs) * EPOCH_SECONDS + second
    assert tuple(registry.epochRange(cluster_id)) == (first, first + epochs)
    assert registry.statusOf(cluster_id) == Status.RETIRED
    [event] = receipt.decode_logs(registry.ClusterStatusChanged)
    assert event.actor == issuer.address
    assert event.previousStatus == Status.LIVE
    assert event.status == Status.RETIRED


def test_retire__before_the_first_epoch__first_epoch_is_last(registry, issuer, cluster_id):
    first = registry.epochRange(cluster_id).firstEpoch
    receipt = registry.retire(cluster_id, sender=issuer)
    assert receipt.timestamp < first * EPOCH_SECONDS
    assert tuple(registry.epochRange(cluster_id)) == (first, first)


def test_retire__suspended__retired(registry, registrar, issuer, cluster_id):
    registry.suspend(cluster_id, sender=registrar)
    receipt = registry.retire(cluster_id, sender=issuer)
    assert registry.statusOf(cluster_id) == Status.RETIRED
    [event] = receipt.decode_logs(registry.ClusterStatusChanged)
    assert event.previousStatus == Status.SUSPENDED


def test_retire__retired__refused_and_last_epoch_unchanged(registry, issuer, cluster_id):
    registry.retire(cluster_id, sender=issuer)
    before = tuple(registry.epochRange(cluster_id))
    travel_to((registry.epochRange(cluster_id).firstEpoch + 10) * EPOCH_SECONDS)
    with ape.reverts(
        registry.ClusterRegistry_WrongStatus,
        clusterId=cluster_id,
        status=Status.RETIRED,
        required=Status.LIVE,
    ):
        registry.retire(cluster_id, sender=issuer)
    assert tuple(registry.epochRange(cluster_id)) == before


def test_retire__never_live__refused(registry, issuer, scenario):
    funding = scenario.register_cluster()
    scenario.open_funding(funding)
    with ape.reverts(
        registry.ClusterRegistry_WrongStatus, status=Status.FUNDING, required=Status.LIVE
    ):
        registry.retire(funding, sender=issuer)
