"""MetricsOracle.nextEpoch: which epoch a cluster's next report must be of."""

from tests.support.contracts.oracle import DAY_SECONDS, end_of
from tests.support.contracts.scenario import travel_to, travel_to_epoch

UNKNOWN_CLUSTER = 4_000_000


def test_next_epoch__not_live__zero(oracle, scenario):
    assert oracle.nextEpoch(scenario.register_cluster()) == 0
    assert oracle.nextEpoch(UNKNOWN_CLUSTER) == 0


def test_next_epoch__live_and_unreported__is_the_first_epoch_at_any_time(
    oracle, cluster_id, first_epoch
):
    assert oracle.nextEpoch(cluster_id) == first_epoch
    travel_to_epoch(first_epoch + 1_000)
    assert oracle.nextEpoch(cluster_id) == first_epoch


def test_next_epoch__first_epoch_reported__is_the_second(
    reporter_group, oracle, cluster_id, first_epoch
):
    reporter_group.post_at(end_of(first_epoch), reporter_group.report(first_epoch, cluster_id))
    assert oracle.nextEpoch(cluster_id) == first_epoch + 1


def test_next_epoch__posted_and_not_final__also_advances(
    reporter_group, oracle, oracle_admin, keeper, cluster_id, first_epoch
):
    reporter_group.post_at(end_of(first_epoch), reporter_group.report(first_epoch, cluster_id))
    oracle.setDisputeWindow(DAY_SECONDS, sender=oracle_admin)
    for epoch in (first_epoch + 1, first_epoch + 2):
        reporter_group.post_at(end_of(epoch), reporter_group.report(epoch, cluster_id))
        assert oracle.nextEpoch(cluster_id) == epoch + 1
    travel_to(end_of(first_epoch + 2) + DAY_SECONDS)
    oracle.finalize(cluster_id, 10, sender=keeper)
    assert oracle.nextEpoch(cluster_id) == first_epoch + 3


def test_next_epoch__suspended__still_advances(
    reporter_group, oracle, registry, registrar, cluster_id, first_epoch
):
    registry.suspend(cluster_id, sender=registrar)
    reporter_group.post_at(end_of(first_epoch), reporter_group.report(first_epoch, cluster_id))
    assert oracle.nextEpoch(cluster_id) == first_epoch + 1


def test_next_epoch__retired__up_to_the_last_epoch_then_zero(
    reporter_group, oracle, registry, issuer, cluster_id, first_epoch
):
    travel_to_epoch(first_epoch + 1)
    registry.retire(cluster_id, sender=issuer)
    travel_to_epoch(first_epoch + 5)
    assert oracle.nextEpoch(cluster_id) == first_epoch

    reporter_group.post(reporter_group.report(first_epoch, cluster_id))
    assert oracle.nextEpoch(cluster_id) == first_epoch + 1

    reporter_group.post(reporter_group.report(first_epoch + 1, cluster_id))
    assert oracle.nextEpoch(cluster_id) == 0
