"""ClusterRegistry.withdrawSpec: a scheduled change is taken back before it acts."""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI

from tests.support.contracts.registry import spec_of
from tests.support.contracts.scenario import (
    EPOCH_SECONDS,
    SHARE,
    Scenario,
    current_epoch,
    default_spec,
)


@pytest.fixture(scope="module")
def cluster_id(scenario: Scenario, holder: AccountAPI) -> int:
    return scenario.live_cluster([holder], [100 * SHARE])[0]


def test_withdraw_spec__scheduled__the_one_in_force_stays(registry, issuer, cluster_id):
    change_epoch = current_epoch() + 3
    registry.scheduleSpec(cluster_id, change_epoch, default_spec(gpuCount=7), sender=issuer)

    receipt = registry.withdrawSpec(cluster_id, sender=issuer)

    [event] = receipt.decode_logs(registry.SpecWithdrawn)
    assert event.clusterId == cluster_id
    assert event.fromEpoch == change_epoch
    assert registry.scheduledSpec(cluster_id).fromEpoch == 0
    spec, from_epoch = registry.specAt(cluster_id, change_epoch)
    assert spec_of(spec) == default_spec()
    assert from_epoch == 0


def test_withdraw_spec__after_earlier_changes__history_is_as_before(registry, issuer, cluster_id):
    change_epochs = []
    for count in (7, 6, 5):
        change_epoch = current_epoch() + 2
        registry.scheduleSpec(cluster_id, change_epoch, default_spec(gpuCount=count), sender=issuer)
        chain.pending_timestamp = change_epoch * EPOCH_SECONDS
        chain.mine()
        change_epochs.append(change_epoch)
    later = current_epoch() + 4
    registry.scheduleSpec(cluster_id, later, default_spec(gpuCount=4), sender=issuer)

    registry.withdrawSpec(cluster_id, sender=issuer)

    for change_epoch, previous in zip(change_epochs, [0, *change_epochs], strict=False):
        assert registry.specEpochAt(cluster_id, change_epoch) == change_epoch
        assert registry.specEpochAt(cluster_id, change_epoch - 1) == previous
    assert registry.specEpochAt(cluster_id, later) == change_epochs[-1]


def test_withdraw_spec__withdrawn__another_may_be_scheduled_for_the_same_epoch(
    registry, issuer, cluster_id
):
    change_epoch = current_epoch() + 3
    registry.scheduleSpec(cluster_id, change_epoch, default_spec(gpuCount=7), sender=issuer)
    registry.withdrawSpec(cluster_id, sender=issuer)
    registry.scheduleSpec(cluster_id, change_epoch, default_spec(gpuCount=6), sender=issuer)
    assert spec_of(registry.specAt(cluster_id, change_epoch).spec) == default_spec(gpuCount=6)


def test_withdraw_spec__none_scheduled__refused(registry, issuer, cluster_id):
    with ape.reverts(registry.ClusterRegistry_NoSpecScheduled, clusterId=cluster_id):
        registry.withdrawSpec(cluster_id, sender=issuer)


def test_withdraw_spec__already_in_force__refused(registry, issuer, cluster_id):
    change_epoch = current_epoch() + 3
    registry.scheduleSpec(cluster_id, change_epoch, default_spec(gpuCount=7), sender=issuer)
    chain.pending_timestamp = change_epoch * EPOCH_SECONDS
    with ape.reverts(registry.ClusterRegistry_NoSpecScheduled, clusterId=cluster_id):
        registry.withdrawSpec(cluster_id, sender=issuer)
