"""What ClusterRegistry answers about clusters that there are not, and are."""

import ape
import pytest
from ape import chain

from tests.support.contracts.registry import Status, spec_of
from tests.support.contracts.scenario import EPOCH_SECONDS, current_epoch, default_spec


@pytest.mark.parametrize("unknown", ["zero", "next", "largest"])
def test_status_of__unknown_cluster__is_none_with_an_empty_epoch_range(registry, scenario, unknown):
    last = scenario.register_cluster()
    cluster_id = {"zero": 0, "next": last + 1, "largest": 2**32 - 1}[unknown]
    assert registry.statusOf(cluster_id) == Status.NONE
    assert tuple(registry.epochRange(cluster_id)) == (0, 0)


def test_cluster__no_such_cluster__refused(registry):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=77):
        registry.cluster(77)


def test_issuer_of__no_such_cluster__refused(registry):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=77):
        registry.issuerOf(77)


def test_spec_at__no_such_cluster__refused(registry):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=77):
        registry.specAt(77, 0)


def test_spec_epoch_at__no_such_cluster__refused(registry):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=77):
        registry.specEpochAt(77, 0)


def test_scheduled_spec__no_such_cluster__refused(registry):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=77):
        registry.scheduledSpec(77)


def test_scheduled_spec__nothing_scheduled__returns_only_zeros(registry, scenario):
    spec, from_epoch = registry.scheduledSpec(scenario.register_cluster())
    assert from_epoch == 0
    assert set(spec_of(spec).values()) == {0, b"\0" * 32}


def test_scheduled_spec__its_epoch_has_begun__no_longer_scheduled(registry, issuer, scenario):
    cluster_id = scenario.register_cluster()
    change_epoch = current_epoch() + 2
    registry.scheduleSpec(cluster_id, change_epoch, default_spec(gpuCount=9), sender=issuer)
    assert registry.scheduledSpec(cluster_id).fromEpoch == change_epoch

    chain.pending_timestamp = change_epoch * EPOCH_SECONDS
    chain.mine()
    assert registry.scheduledSpec(cluster_id).fromEpoch == 0
