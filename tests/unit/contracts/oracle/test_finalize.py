"""MetricsOracle.finalize: Posted figures are counted after their window, oldest first."""

from typing import NamedTuple

import pytest
from ape import chain
from ape.api import AccountAPI, ReceiptAPI
from ape.contracts import ContractInstance

from tests.support.contracts.oracle import UINT32_MAX, Figures, Reading, ReporterGroup, end_of
from tests.support.contracts.scenario import travel_to, travel_to_epoch

WINDOW = 3_600
PENDING_EPOCHS = 5


class Finalized(NamedTuple):
    epochs: int
    receipt: ReceiptAPI


@pytest.fixture
def figures(cluster_id: int) -> list[Figures]:
    """A different word for every epoch."""
    return [
        Figures(cluster_id, 100 + n, 40 + n, 30 + n, 20 + n, 10 + n) for n in range(PENDING_EPOCHS)
    ]


@pytest.fixture
def posting_times(
    oracle: ContractInstance,
    oracle_admin: AccountAPI,
    reporter_group: ReporterGroup,
    figures: list[Figures],
    first_epoch: int,
) -> list[int]:
    """Five epochs are queued a minute apart; these are the times."""
    oracle.setDisputeWindow(WINDOW, sender=oracle_admin)
    start = end_of(first_epoch + PENDING_EPOCHS)
    for n, word in enumerate(figures):
        reporter_group.post_at(start + 60 * n, reporter_group.report(first_epoch + n, word))
    return [start + 60 * n for n in range(PENDING_EPOCHS)]


def reading_after(figures: list[Figures], first_epoch: int, count: int) -> Reading:
    reading = Reading()
    for n in range(count):
        reading = reading.plus(figures[n], first_epoch + n)
    return reading


def finalize(
    oracle: ContractInstance, keeper: AccountAPI, cluster_id: int, limit: int = UINT32_MAX
) -> Finalized:
    count = int(oracle.finalize.call(cluster_id, limit))
    return Finalized(count, oracle.finalize(cluster_id, limit, sender=keeper))


def test_finalize__second_before_the_window_ends__does_nothing(
    reporter_group, oracle, keeper, cluster_id, posting_times
):
    travel_to(posting_times[0] + WINDOW - 2)
    chain.pending_timestamp = posting_times[0] + WINDOW - 1
    receipt = oracle.finalize(cluster_id, 10, sender=keeper)

    assert receipt.timestamp == posting_times[0] + WINDOW - 1
    assert receipt.events == []
    assert reporter_group.reading(cluster_id) == Reading()


@pytest.mark.parametrize("ended_windows", range(1, PENDING_EPOCHS + 1))
def test_finalize__some_windows_over__those_are_counted_in_order(
    reporter_group, oracle, keeper, cluster_id, first_epoch, figures, posting_times, ended_windows
):
    travel_to(posting_times[ended_windows - 1] + WINDOW)
    count, receipt = finalize(oracle, keeper, cluster_id)
    assert count == ended_windows
    assert reporter_group.reading(cluster_id) == reading_after(figures, first_epoch, ended_windows)
    assert reporter_group.events(receipt, "FiguresFinal") == [
        {
            "clusterId": cluster_id,
            "epoch": first_epoch + n,
            "figures": figures[n].word,
            "reading": reading_after(figures, first_epoch, n + 1).word,
        }
        for n in range(ended_windows)
    ]
    assert oracle.nextEpoch(cluster_id) == first_epoch + PENDING_EPOCHS


@pytest.mark.parametrize("limit", [1, 2, PENDING_EPOCHS, PENDING_EPOCHS + 1, 2**256 - 1])
def test_finalize__with_a_limit__counts_at_most_that_many_epochs_per_call(
    reporter_group, oracle, keeper, cluster_id, first_epoch, figures, posting_times, limit
):
    travel_to(posting_times[-1] + WINDOW)
    done = 0
    while done < PENDING_EPOCHS:
        count, _ = finalize(oracle, keeper, cluster_id, limit)
        assert count == min(limit, PENDING_EPOCHS - done)
        done += count
        assert reporter_group.reading(cluster_id) == reading_after(figures, first_epoch, done)
    assert finalize(oracle, keeper, cluster_id, limit).epochs == 0
    assert reporter_group.reading(cluster_id) == reading_after(figures, first_epoch, PENDING_EPOCHS)


@pytest.mark.usefixtures("posting_times")
def test_finalize__limit_zero__does_nothing(
    reporter_group, oracle, keeper, cluster_id, first_epoch
):
    travel_to_epoch(first_epoch + 100)
    count, receipt = finalize(oracle, keeper, cluster_id, limit=0)
    assert count == 0
    assert receipt.events == []
    assert reporter_group.reading(cluster_id) == Reading()


def test_finalize__nothing_posted__does_nothing(reporter_group, oracle, keeper, cluster_id):
    count, receipt = finalize(oracle, keeper, cluster_id)
    assert count == 0
    assert receipt.events == []
    assert reporter_group.reading(cluster_id) == Reading()


def test_finalize__figures_already_final__does_nothing(
    reporter_group, oracle, keeper, cluster_id, first_epoch
):
    reporter_group.post_at(end_of(first_epoch), reporter_group.report(first_epoch, cluster_id))
    before = reporter_group.reading(cluster_id)
    assert finalize(oracle, keeper, cluster_id).epochs == 0
    assert reporter_group.reading(cluster_id) == before


def test_finalize__one_cluster__leaves_the_others_pending(
    reporter_group, oracle, oracle_admin, keeper, clusters, first_epoch
):
    oracle.setDisputeWindow(WINDOW, sender=oracle_admin)
    report = reporter_group.report(first_epoch, *clusters)
    reporter_group.post_at(end_of(first_epoch), report)
    travel_to(end_of(first_epoch) + WINDOW)
    finalize(oracle, keeper, clusters[1])
    assert [reporter_group.reading(id_) for id_ in clusters] == [
        Reading(),
        Reading().plus(report.figures[1], first_epoch),
        Reading(),
    ]


def test_finalize__window_changed_in_between__each_keeps_the_window_of_its_posting(
    reporter_group, oracle, oracle_admin, keeper, cluster_id, first_epoch
):
    start = end_of(first_epoch + 2)
    oracle.setDisputeWindow(600, sender=oracle_admin)
    reporter_group.post_at(start, reporter_group.report(first_epoch, cluster_id))
    oracle.setDisputeWindow(6_000, sender=oracle_admin)
    reporter_group.post_at(start + 10, reporter_group.report(first_epoch + 1, cluster_id))
    oracle.setDisputeWindow(0, sender=oracle_admin)
    reporter_group.post_at(start + 20, reporter_group.report(first_epoch + 2, cluster_id))

    travel_to(start + 600)
    assert finalize(oracle, keeper, cluster_id).epochs == 1

    # The third report has no window, but waits for the second.
    travel_to(start + 10 + 6_000 - 2)  # Leaves a second for the block of `finalize`.
    assert finalize(oracle, keeper, cluster_id).epochs == 0
    travel_to(start + 10 + 6_000)
    assert finalize(oracle, keeper, cluster_id).epochs == 2
    assert reporter_group.reading(cluster_id).epoch == first_epoch + 2


def test_finalize__queue_emptied__reports_cost_as_little_gas_as_before(
    reporter_group, oracle, oracle_admin, keeper, clusters, first_epoch
):
    travel_to_epoch(first_epoch + 5)
    reporter_group.post(reporter_group.report(first_epoch, *clusters))
    before = reporter_group.post(reporter_group.report(first_epoch + 1, *clusters)).gas_used

    # One report is queued and then finalized, which empties each cluster's queue.
    oracle.setDisputeWindow(WINDOW, sender=oracle_admin)
    reporter_group.post(reporter_group.report(first_epoch + 2, *clusters))
    oracle.setDisputeWindow(0, sender=oracle_admin)
    travel_to(int(chain.blocks.head.timestamp) + WINDOW)
    for cluster_id in clusters:
        oracle.finalize(cluster_id, 1, sender=keeper)

    after = reporter_group.post(reporter_group.report(first_epoch + 3, *clusters)).gas_used
    assert abs(after - before) < 1_000, "looking for a queue costs 2,100 a cluster"
