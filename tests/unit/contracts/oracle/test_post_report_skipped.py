"""MetricsOracle.postReport: clusters whose turn it is not are left out, the others count."""

import ape

from tests.support.contracts.oracle import Reading, end_of
from tests.support.contracts.scenario import travel_to_epoch

UNKNOWN_CLUSTER = 4_000_000


def skip_event(cluster_id: int, epoch: int, expected_epoch: int) -> dict[str, int]:
    return {"clusterId": cluster_id, "epoch": epoch, "expectedEpoch": expected_epoch}


def test_post_report__one_cluster_is_ahead__it_is_skipped_and_the_others_count(
    reporter_group, oracle, clusters, first_epoch
):
    travel_to_epoch(first_epoch + 2)
    alone = reporter_group.report(first_epoch, clusters[1])
    reporter_group.post(alone)
    report = reporter_group.report(first_epoch, *clusters, salt=1)
    receipt = reporter_group.post(report)

    assert reporter_group.events(receipt, "FiguresSkipped") == [
        skip_event(clusters[1], first_epoch, expected_epoch=first_epoch + 1)
    ]
    counted = [event["clusterId"] for event in reporter_group.events(receipt, "FiguresFinal")]
    assert counted == [clusters[0], clusters[2]]
    assert [reporter_group.reading(id_) for id_ in clusters] == [
        Reading().plus(figures, first_epoch) for figures in report.figures
    ]
    assert oracle.report(report.root).epoch == first_epoch


def test_post_report__earlier_epoch_is_missing__cluster_is_skipped(
    reporter_group, clusters, first_epoch
):
    up_to_date, misses_second, misses_first = clusters
    travel_to_epoch(first_epoch + 3)
    reporter_group.post(reporter_group.report(first_epoch, up_to_date, misses_second))
    receipt = reporter_group.post(reporter_group.report(first_epoch + 1, up_to_date, misses_first))
    assert reporter_group.events(receipt, "FiguresSkipped") == [
        skip_event(misses_first, first_epoch + 1, expected_epoch=first_epoch)
    ]

    receipt = reporter_group.post(reporter_group.report(first_epoch + 2, up_to_date, misses_second))
    assert reporter_group.events(receipt, "FiguresSkipped") == [
        skip_event(misses_second, first_epoch + 2, expected_epoch=first_epoch + 1)
    ]
    assert reporter_group.reading(up_to_date).epoch == first_epoch + 2
    assert reporter_group.reading(misses_second).epoch == first_epoch
    assert reporter_group.reading(misses_first).epoch == 0


def test_post_report__epoch_before_the_first__skipped(reporter_group, clusters, first_epoch):
    travel_to_epoch(first_epoch)
    receipt = reporter_group.post(reporter_group.report(first_epoch - 1, clusters[0]))
    assert reporter_group.events(receipt, "FiguresSkipped") == [
        skip_event(clusters[0], first_epoch - 1, expected_epoch=first_epoch)
    ]
    assert reporter_group.reading(clusters[0]) == Reading()


def test_post_report__proposed_or_unknown_cluster__is_skipped(
    reporter_group, scenario, clusters, first_epoch
):
    proposed = scenario.register_cluster()
    travel_to_epoch(first_epoch + 1)
    receipt = reporter_group.post(
        reporter_group.report(first_epoch, clusters[0], proposed, UNKNOWN_CLUSTER)
    )

    assert reporter_group.events(receipt, "FiguresSkipped") == [
        skip_event(proposed, first_epoch, expected_epoch=0),
        skip_event(UNKNOWN_CLUSTER, first_epoch, expected_epoch=0),
    ]
    assert reporter_group.reading(clusters[0]).epoch == first_epoch
    assert reporter_group.reading(proposed) == Reading()


def test_post_report__every_cluster_skipped__report_can_be_posted_again_later(
    reporter_group, oracle, cluster_id, first_epoch
):
    travel_to_epoch(first_epoch + 2)
    early = reporter_group.report(first_epoch + 1, cluster_id)
    receipt = reporter_group.post(early)
    assert reporter_group.events(receipt, "ReportPosted") == []
    assert tuple(oracle.report(early.root)) == (0, 0, 0, 0)

    reporter_group.post(reporter_group.report(first_epoch, cluster_id))
    reporter_group.post(early)
    assert reporter_group.reading(cluster_id).epoch == first_epoch + 1
    with ape.reverts(oracle.MetricsOracle_Replayed, root=early.root):
        reporter_group.post(early)


def test_post_report__same_epoch_with_other_figures__first_one_stands(
    reporter_group, oracle, cluster_id, first_epoch
):
    travel_to_epoch(first_epoch + 1)
    reporter_group.post(reporter_group.report(first_epoch, cluster_id))
    before = reporter_group.reading(cluster_id)
    again = reporter_group.report(first_epoch, cluster_id, salt=1)
    receipt = reporter_group.post(again)

    assert reporter_group.events(receipt, "FiguresSkipped") == [
        skip_event(cluster_id, first_epoch, expected_epoch=first_epoch + 1)
    ]
    assert reporter_group.reading(cluster_id) == before
    assert oracle.report(again.root).postedAt == 0


def test_post_report__epoch_after_retirement__is_counted_but_the_views_ignore_it(
    reporter_group, oracle, registry, issuer, cluster_id, first_epoch
):
    last_epoch = first_epoch
    no_epoch_due = 0
    travel_to_epoch(last_epoch)
    registry.retire(cluster_id, sender=issuer)
    reporter_group.post_at(end_of(last_epoch), reporter_group.report(last_epoch, cluster_id))
    assert oracle.nextEpoch(cluster_id) == no_epoch_due

    reporter_group.post_at(
        end_of(last_epoch + 1), reporter_group.report(last_epoch + 1, cluster_id)
    )
    assert reporter_group.reading(cluster_id).epoch == last_epoch + 1
    assert oracle.nextEpoch(cluster_id) == no_epoch_due
    assert oracle.resolvedEpoch(cluster_id) == last_epoch
    assert oracle.ageSeconds(cluster_id) == 0
