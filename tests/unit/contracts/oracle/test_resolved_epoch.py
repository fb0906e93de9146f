"""MetricsOracle.resolvedEpoch: up to which epoch a cluster's energy can no longer change."""

import pytest

from tests.support.contracts.oracle import DAY_SECONDS, GRACE_SECONDS, end_of
from tests.support.contracts.scenario import travel_to, travel_to_epoch

EPOCHS_UNTIL_LAPSE = 1 + GRACE_SECONDS // 3_600
"""An epoch lapses at the start of the one that is so much later."""
UNKNOWN_CLUSTER = 4_000_000


def test_resolved_epoch__not_live__zero(oracle, scenario):
    assert oracle.resolvedEpoch(scenario.register_cluster()) == 0
    assert oracle.resolvedEpoch(UNKNOWN_CLUSTER) == 0


def test_resolved_epoch__just_live__epoch_before_the_first(oracle, cluster_id, first_epoch):
    assert oracle.resolvedEpoch(cluster_id) == first_epoch - 1
    travel_to(end_of(first_epoch - 2) + GRACE_SECONDS)
    assert oracle.resolvedEpoch(cluster_id) == first_epoch - 1


def test_resolved_epoch__no_report__advances_when_each_grace_period_ends(
    oracle, cluster_id, first_epoch
):
    for epoch in (first_epoch, first_epoch + 1, first_epoch + 50):
        travel_to(end_of(epoch) + GRACE_SECONDS - 1)
        assert oracle.resolvedEpoch(cluster_id) == epoch - 1
        travel_to(end_of(epoch) + GRACE_SECONDS)
        assert oracle.resolvedEpoch(cluster_id) == epoch


def test_resolved_epoch__no_dispute_window__is_the_last_reported_epoch(
    reporter_group, oracle, cluster_id, first_epoch
):
    for epoch in range(first_epoch, first_epoch + 3):
        reporter_group.post_at(end_of(epoch), reporter_group.report(epoch, cluster_id))
        assert oracle.resolvedEpoch(cluster_id) == epoch


def test_resolved_epoch__reports_stop__advances_when_the_next_grace_period_ends(
    reporter_group, oracle, cluster_id, first_epoch
):
    reporter_group.post_at(end_of(first_epoch), reporter_group.report(first_epoch, cluster_id))
    travel_to(end_of(first_epoch + 1) + GRACE_SECONDS - 1)
    assert oracle.resolvedEpoch(cluster_id) == first_epoch
    travel_to(end_of(first_epoch + 1) + GRACE_SECONDS)
    assert oracle.resolvedEpoch(cluster_id) == first_epoch + 1


@pytest.mark.parametrize("second", [0, 1])
def test_resolved_epoch__report_after_the_grace_period__is_unchanged(
    reporter_group, oracle, cluster_id, first_epoch, second
):
    lapsed_at = end_of(first_epoch) + GRACE_SECONDS
    travel_to(lapsed_at - 1)
    reporter_group.post_at(lapsed_at + second, reporter_group.report(first_epoch, cluster_id))
    assert oracle.resolvedEpoch(cluster_id) == first_epoch
    assert reporter_group.reading(cluster_id).energy_wh == 0


def test_resolved_epoch__timely_figures_pending__stops_before_them_until_finalized(
    reporter_group, oracle, oracle_admin, keeper, cluster_id, first_epoch
):
    oracle.setDisputeWindow(DAY_SECONDS, sender=oracle_admin)
    travel_to_epoch(first_epoch + 2)
    reporter_group.post(reporter_group.report(first_epoch, cluster_id))
    reporter_group.post(reporter_group.report(first_epoch + 1, cluster_id))
    assert oracle.resolvedEpoch(cluster_id) == first_epoch - 1

    last_lapsed = first_epoch + 1 + EPOCHS_UNTIL_LAPSE
    travel_to_epoch(last_lapsed + EPOCHS_UNTIL_LAPSE)
    assert oracle.resolvedEpoch(cluster_id) == first_epoch - 1
    oracle.finalize(cluster_id, 1, sender=keeper)
    assert oracle.resolvedEpoch(cluster_id) == first_epoch
    oracle.finalize(cluster_id, 1, sender=keeper)
    assert oracle.resolvedEpoch(cluster_id) == last_lapsed, "nothing is pending any more"


def test_resolved_epoch__late_figures_pending__advances_past_them(
    reporter_group, oracle, oracle_admin, keeper, cluster_id, first_epoch
):
    last_late, first_timely = first_epoch + 1, first_epoch + 2
    last_lapsed = first_epoch + 40  # Any epoch well after the four reports.
    oracle.setDisputeWindow(DAY_SECONDS, sender=oracle_admin)
    travel_to_epoch(last_late + EPOCHS_UNTIL_LAPSE)
    assert oracle.resolvedEpoch(cluster_id) == last_late
    for epoch in range(first_epoch, first_epoch + 4):
        reporter_group.post(reporter_group.report(epoch, cluster_id))
        assert oracle.resolvedEpoch(cluster_id) == last_late

    # Two late and two timely reports are pending. Only the timely ones hold the epoch back.
    travel_to_epoch(last_lapsed + EPOCHS_UNTIL_LAPSE)
    assert oracle.resolvedEpoch(cluster_id) == last_late
    for resolved in (last_late, last_late, first_timely, last_lapsed):
        oracle.finalize(cluster_id, 1, sender=keeper)
        assert oracle.resolvedEpoch(cluster_id) == resolved


def test_resolved_epoch__late_and_timely_figures_alternate__stops_before_each_timely_one(
    reporter_group, oracle, oracle_admin, keeper, cluster_id, first_epoch
):
    """Epochs 0 and 2 are late, 1 and 3 timely. The grace period has ended up to epoch 48."""
    oracle.setDisputeWindow(DAY_SECONDS, sender=oracle_admin)
    start = end_of(first_epoch) + GRACE_SECONDS
    reporter_group.post_at(start, reporter_group.report(first_epoch, cluster_id))
    reporter_group.post_at(start + 1, reporter_group.report(first_epoch + 1, cluster_id))
    reporter_group.post_at(start + 2 * 3_600, reporter_group.report(first_epoch + 2, cluster_id))
    reporter_group.post_at(
        start + 2 * 3_600 + 1, reporter_group.report(first_epoch + 3, cluster_id)
    )
    assert oracle.resolvedEpoch(cluster_id) == first_epoch

    travel_to(start + 2 * DAY_SECONDS)
    assert oracle.resolvedEpoch(cluster_id) == first_epoch
    resolved_after_finalizing = {"epoch 0": 0, "epoch 1": 2, "epoch 2": 2, "epoch 3": 48}
    for finalized, resolved in resolved_after_finalizing.items():
        oracle.finalize(cluster_id, 1, sender=keeper)
        assert oracle.resolvedEpoch(cluster_id) == first_epoch + resolved, finalized


def test_resolved_epoch__retired__never_past_the_last_epoch(
    registry, issuer, oracle, cluster_id, first_epoch
):
    last_epoch = first_epoch + 2
    travel_to_epoch(last_epoch)
    registry.retire(cluster_id, sender=issuer)

    for last_lapsed in (
        first_epoch - 1,
        first_epoch,
        last_epoch,
        last_epoch + 1,
        first_epoch + 500,
    ):
        travel_to_epoch(last_lapsed + EPOCHS_UNTIL_LAPSE)
        assert oracle.resolvedEpoch(cluster_id) == min(last_lapsed, last_epoch)
