"""MetricsOracle.postReport: with a dispute window figures wait, in order, and count nowhere."""

import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.contracts.oracle import (
    DAY_SECONDS,
    GRACE_SECONDS,
    Figures,
    Reading,
    ReporterGroup,
    end_of,
)
from tests.support.contracts.scenario import travel_to, travel_to_epoch

WINDOW = 7_200


@pytest.fixture
def _dispute_window(
    oracle: ContractInstance, oracle_admin: AccountAPI, reporter_group: ReporterGroup
) -> None:
    oracle.setDisputeWindow(WINDOW, sender=oracle_admin)


@pytest.mark.usefixtures("_dispute_window")
def test_post_report__with_a_dispute_window__is_pending_and_not_counted(
    reporter_group, oracle, cluster_id, first_epoch
):
    report = reporter_group.report(first_epoch, Figures(cluster_id, energy_wh=2**32 - 1))
    posted_at = end_of(first_epoch) + 5
    receipt = reporter_group.post_at(posted_at, report)

    assert oracle.postedFigures(cluster_id, first_epoch).figures == report.words[0]
    assert reporter_group.reading(cluster_id) == Reading()
    assert reporter_group.events(receipt, "FiguresFinal") == []
    assert reporter_group.events(receipt, "FiguresPosted") == [
        {
            "clusterId": cluster_id,
            "epoch": first_epoch,
            "figures": report.words[0],
            "finalAt": posted_at + WINDOW,
        }
    ]
    record = oracle.report(report.root)
    assert record.epoch == first_epoch
    assert record.reporterSetId == report.set_id
    assert record.postedAt == posted_at
    assert record.finalAt == posted_at + WINDOW
    [posted] = reporter_group.events(receipt, "ReportPosted")
    assert posted["finalAt"] == posted_at + WINDOW


@pytest.mark.usefixtures("_dispute_window")
def test_post_report__same_epoch_is_pending__is_skipped(
    reporter_group, oracle, cluster_id, first_epoch
):
    reporter_group.post_at(end_of(first_epoch), reporter_group.report(first_epoch, cluster_id))
    assert oracle.nextEpoch(cluster_id) == first_epoch + 1
    receipt = reporter_group.post(reporter_group.report(first_epoch, cluster_id, salt=1))
    assert reporter_group.events(receipt, "FiguresSkipped") == [
        {"clusterId": cluster_id, "epoch": first_epoch, "expectedEpoch": first_epoch + 1}
    ]


@pytest.mark.usefixtures("_dispute_window")
def test_post_report__window_removed__only_a_cluster_with_a_pending_epoch_still_queues(
    reporter_group, oracle, oracle_admin, clusters, first_epoch
):
    queued_cluster, other_cluster, _ = clusters
    travel_to_epoch(first_epoch + 3)
    reporter_group.post(reporter_group.report(first_epoch, queued_cluster))
    final_at = int(chain.blocks.head.timestamp) + WINDOW
    oracle.setDisputeWindow(0, sender=oracle_admin)

    second = reporter_group.report(first_epoch + 1, queued_cluster)
    receipt = reporter_group.post(second)
    [posted] = reporter_group.events(receipt, "FiguresPosted")
    assert posted["epoch"] == first_epoch + 1
    assert posted["finalAt"] == final_at
    assert oracle.report(second.root).finalAt == final_at

    # The other cluster has no queue, so it is final at once. The repeated figures are skipped.
    both = reporter_group.report(first_epoch, queued_cluster, other_cluster, salt=1)
    receipt = reporter_group.post(both)
    [final] = reporter_group.events(receipt, "FiguresFinal")
    assert final["clusterId"] == other_cluster
    [skipped] = reporter_group.events(receipt, "FiguresSkipped")
    assert skipped["clusterId"] == queued_cluster
    assert oracle.report(both.root).finalAt == receipt.timestamp
    assert reporter_group.reading(queued_cluster).epoch == 0
    assert reporter_group.reading(other_cluster).epoch == first_epoch


@pytest.mark.usefixtures("_dispute_window")
def test_post_report__window_shortened__later_epoch_never_final_before_an_earlier_one(
    reporter_group, oracle, oracle_admin, clusters, first_epoch
):
    queued_cluster, other_cluster, _ = clusters
    start = end_of(first_epoch + 1)
    reporter_group.post_at(start, reporter_group.report(first_epoch, queued_cluster))
    oracle.setDisputeWindow(60, sender=oracle_admin)
    reporter_group.post_at(start + 10, reporter_group.report(first_epoch, other_cluster))
    report = reporter_group.report(first_epoch + 1, queued_cluster, other_cluster)
    receipt = reporter_group.post_at(start + 20, report)

    of_queued, of_other = reporter_group.events(receipt, "FiguresPosted")
    assert of_queued["finalAt"] == start + WINDOW, "its first epoch still has the long window"
    assert of_other["finalAt"] == start + 20 + 60
    assert oracle.report(report.root).finalAt == start + WINDOW


@pytest.mark.usefixtures("_dispute_window")
def test_post_report__queue_emptied_and_window_zero__counted_at_once_again(
    reporter_group, oracle, oracle_admin, keeper, clusters, first_epoch
):
    first = reporter_group.report(first_epoch, *clusters)
    reporter_group.post_at(end_of(first_epoch), first)
    oracle.setDisputeWindow(0, sender=oracle_admin)
    travel_to(end_of(first_epoch) + WINDOW)
    for cluster_id in clusters:
        oracle.finalize(cluster_id, 10, sender=keeper)
    second = reporter_group.report(first_epoch + 1, *clusters)
    receipt = reporter_group.post(second)

    assert reporter_group.events(receipt, "FiguresPosted") == []
    assert [reporter_group.reading(id_) for id_ in clusters] == [
        Reading().plus(one, first_epoch).plus(two, first_epoch + 1)
        for one, two in zip(first.figures, second.figures, strict=True)
    ]


def test_post_report__late_and_with_a_dispute_window__is_queued_without_its_energy(
    reporter_group, oracle, oracle_admin, keeper, cluster_id, first_epoch
):
    oracle.setDisputeWindow(DAY_SECONDS, sender=oracle_admin)
    report = reporter_group.report(first_epoch, cluster_id)
    receipt = reporter_group.post_at(end_of(first_epoch) + GRACE_SECONDS, report)
    counted = report.figures[0].without_energy()
    [lapsed] = reporter_group.events(receipt, "EnergyLapsed")
    assert lapsed["energyWh"] == report.figures[0].energy_wh
    [posted] = reporter_group.events(receipt, "FiguresPosted")
    assert posted["figures"] == counted.word

    travel_to(end_of(first_epoch) + GRACE_SECONDS + DAY_SECONDS)
    oracle.finalize(cluster_id, 1, sender=keeper)
    assert reporter_group.reading(cluster_id) == Reading().plus(counted, first_epoch)


def test_post_report__timely_but_final_after_the_grace_period__energy_counts(
    reporter_group, oracle, oracle_admin, keeper, cluster_id, first_epoch
):
    oracle.setDisputeWindow(DAY_SECONDS, sender=oracle_admin)
    figures = Figures(cluster_id)
    reporter_group.post_at(
        end_of(first_epoch) + GRACE_SECONDS - 1, reporter_group.report(first_epoch, figures)
    )
    travel_to(end_of(first_epoch) + GRACE_SECONDS + DAY_SECONDS)
    oracle.finalize(cluster_id, 1, sender=keeper)
    assert reporter_group.reading(cluster_id) == Reading().plus(figures, first_epoch)
