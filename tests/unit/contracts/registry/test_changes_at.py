"""ClusterRegistry.changesAt: how many clusters have a specification that acts from an epoch on."""

from tests.support.contracts.scenario import current_epoch, default_spec, travel_to_epoch


def test_changes_at__clusters_schedule_and_withdraw__counts_the_remaining_changes(
    registry, scenario, issuer
):
    clusters = [scenario.register_cluster() for _ in range(3)]
    change_epoch = current_epoch() + 5
    assert registry.changesAt(change_epoch) == 0
    for number, cluster_id in enumerate(clusters, 1):
        registry.scheduleSpec(
            cluster_id, change_epoch, default_spec(gpuCount=number), sender=issuer
        )
        assert registry.changesAt(change_epoch) == number
    registry.withdrawSpec(clusters[1], sender=issuer)
    assert registry.changesAt(change_epoch) == 2
    assert registry.changesAt(change_epoch - 1) == registry.changesAt(change_epoch + 1) == 0

    travel_to_epoch(change_epoch + 1)
    assert registry.changesAt(change_epoch) == 2


def test_changes_at__first_specification__is_no_change(registry, scenario):
    scenario.register_cluster()
    assert registry.changesAt(0) == 0
