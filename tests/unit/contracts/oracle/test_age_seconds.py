"""MetricsOracle.ageSeconds and isStale: how old a cluster's newest Final figures are."""

import pytest

from tests.support.contracts.oracle import end_of
from tests.support.contracts.scenario import EPOCH_SECONDS, travel_to, travel_to_epoch

STALE_SECONDS = 3 * EPOCH_SECONDS
UNKNOWN_CLUSTER = 4_000_000


def test_stale_seconds__as_deployed__three_epochs(oracle):
    assert oracle.STALE_SECONDS() == STALE_SECONDS


def test_age_seconds__not_live__zero_and_never_stale(oracle, scenario):
    for cluster_id in (scenario.register_cluster(), UNKNOWN_CLUSTER):
        assert oracle.ageSeconds(cluster_id) == 0
        assert not oracle.isStale(cluster_id)


def test_age_seconds__before_the_first_epoch__zero(oracle, cluster_id, first_epoch):
    assert oracle.ageSeconds(cluster_id) == 0
    travel_to_epoch(first_epoch)
    assert oracle.ageSeconds(cluster_id) == 0


@pytest.mark.parametrize("reported_epochs", [0, 1, 3])
@pytest.mark.parametrize("age", [1, STALE_SECONDS, STALE_SECONDS + 1, 10**7])
def test_age_seconds__live__counts_from_the_end_of_the_last_final_epoch(
    reporter_group, oracle, cluster_id, first_epoch, reported_epochs, age
):
    for epoch in range(first_epoch, first_epoch + reported_epochs):
        reporter_group.post_at(end_of(epoch), reporter_group.report(epoch, cluster_id))
    travel_to((first_epoch + reported_epochs) * EPOCH_SECONDS + age)
    assert oracle.ageSeconds(cluster_id) == age
    assert oracle.isStale(cluster_id) == (age > STALE_SECONDS)


def test_age_seconds__figures_posted_but_not_final__delay_staleness_but_do_not_lower_the_age(
    reporter_group, oracle, oracle_admin, keeper, cluster_id, first_epoch
):
    """Age counts from the last final epoch. Stale means three epochs since the last posted one."""
    oracle.setDisputeWindow(2 * EPOCH_SECONDS, sender=oracle_admin)
    reporter_group.post_at(end_of(first_epoch), reporter_group.report(first_epoch, cluster_id))

    # Nothing is final, so the age counts from the start of the first epoch.
    travel_to(end_of(first_epoch) + 2 * EPOCH_SECONDS + 10)
    assert oracle.ageSeconds(cluster_id) == 3 * EPOCH_SECONDS + 10
    assert not oracle.isStale(cluster_id)

    travel_to(end_of(first_epoch) + 4 * EPOCH_SECONDS + 10)
    assert oracle.isStale(cluster_id)

    oracle.finalize(cluster_id, 1, sender=keeper)
    assert oracle.ageSeconds(cluster_id) < 5 * EPOCH_SECONDS, "the first epoch no longer counts"
    assert oracle.isStale(cluster_id), "the next reports are missing"


def test_age_seconds__retired__grows_until_the_last_epoch_is_reported(
    reporter_group, oracle, registry, issuer, cluster_id, first_epoch
):
    last_epoch = first_epoch + 1
    travel_to_epoch(last_epoch)
    registry.retire(cluster_id, sender=issuer)
    travel_to_epoch(last_epoch + 9)
    reporter_group.post(reporter_group.report(first_epoch, cluster_id))
    travel_to_epoch(last_epoch + 10)
    assert oracle.ageSeconds(cluster_id) == 10 * EPOCH_SECONDS
    assert oracle.isStale(cluster_id)

    reporter_group.post(reporter_group.report(last_epoch, cluster_id))
    assert oracle.ageSeconds(cluster_id) == 0
    assert not oracle.isStale(cluster_id)
