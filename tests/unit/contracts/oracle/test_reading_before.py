"""MetricsOracle.readingBefore: what the meters showed where a specification begins."""

from dataclasses import dataclass

import ape
import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.contracts.oracle import GRACE_SECONDS, Figures, Reading, ReporterGroup, end_of
from tests.support.contracts.scenario import default_spec, travel_to, travel_to_epoch

WINDOW = 3_600


@dataclass(frozen=True)
class History:
    """Schedules specifications and reports the epochs around them, each with figures of its own."""

    registry: ContractInstance
    issuer: AccountAPI
    group: ReporterGroup
    first_epoch: int

    def schedule_spec(self, cluster_id: int, epoch_offset: int) -> int:
        """A specification that acts so many epochs after the first one; two at least."""
        epoch = self.first_epoch + epoch_offset
        spec = default_spec(contractedRateUsd6PerGpuHour=1_000 - epoch_offset)
        self.registry.scheduleSpec(cluster_id, epoch, spec, sender=self.issuer)
        return epoch

    def post(self, *cluster_ids: int, epoch_offset: int) -> None:
        epoch = self.first_epoch + epoch_offset
        figures = [self.figures(cluster_id, epoch) for cluster_id in cluster_ids]
        self.group.post(self.group.report(epoch, *figures))

    def figures(self, cluster_id: int, epoch: int) -> Figures:
        number = 10 * cluster_id + epoch - self.first_epoch
        return Figures(cluster_id, 100 + number, 40 + number, 30 + number, 20 + number, 10 + number)

    def reported_total_before(self, cluster_id: int, epoch: int) -> Reading:
        """The sum of all epochs before `epoch`, as reported."""
        reading = Reading()
        for each in range(self.first_epoch, epoch):
            reading = reading.plus(self.figures(cluster_id, each), each)
        return reading

    def stored_reading(self, cluster_id: int, epoch: int) -> Reading:
        return Reading.of(self.group.oracle.readingBefore(cluster_id, epoch))


@pytest.fixture
def history(
    registry: ContractInstance, issuer: AccountAPI, reporter_group: ReporterGroup, first_epoch: int
) -> History:
    travel_to_epoch(first_epoch)
    return History(registry, issuer, reporter_group, first_epoch)


def test_reading_before__reports_pass_a_spec_change__stops_at_the_epoch_before_it(
    history, cluster_id
):
    """The reading follows the first two reports, and ignores the three from the change on."""
    epoch = history.schedule_spec(cluster_id, epoch_offset=2)
    travel_to(end_of(epoch + 2))
    for n in range(5):
        history.post(cluster_id, epoch_offset=n)
        first_unreported = history.first_epoch + n + 1
        expected = history.reported_total_before(cluster_id, min(first_unreported, epoch))
        assert history.stored_reading(cluster_id, epoch) == expected
    assert history.reported_total_before(cluster_id, epoch).epoch == epoch - 1


def test_reading_before__clusters_with_and_without_a_change__is_stored_only_for_a_change(
    history, oracle, clusters
):
    first, second, third = clusters
    epoch = history.schedule_spec(first, epoch_offset=2)
    assert history.schedule_spec(third, epoch_offset=2) == epoch

    travel_to(end_of(epoch))
    for n in range(3):
        history.post(*clusters, epoch_offset=n)
    for cluster_id in (first, third):
        expected = history.reported_total_before(cluster_id, epoch)
        assert history.stored_reading(cluster_id, epoch) == expected
    with ape.reverts(oracle.MetricsOracle_NoReadingBefore, clusterId=second, specEpoch=epoch):
        oracle.readingBefore(second, epoch)


def test_reading_before__cluster_behind_the_others__is_stored_when_it_catches_up(history, clusters):
    behind, ahead, _ = clusters
    epoch = history.schedule_spec(behind, epoch_offset=2)
    history.schedule_spec(ahead, epoch_offset=2)
    travel_to(end_of(epoch))
    history.post(behind, ahead, epoch_offset=0)
    history.post(ahead, epoch_offset=1)
    history.post(behind, ahead, epoch_offset=2)  # Skips `behind`, which lacks epoch 1.
    assert history.stored_reading(behind, epoch) == history.reported_total_before(behind, epoch - 1)

    history.post(behind, epoch_offset=1)
    history.post(behind, epoch_offset=2)
    assert history.stored_reading(behind, epoch) == history.reported_total_before(behind, epoch)
    assert history.stored_reading(ahead, epoch) == history.reported_total_before(ahead, epoch)


def test_reading_before__several_changes_become_final_at_once__is_stored_for_each(
    history, oracle, oracle_admin, keeper, cluster_id
):
    oracle.setDisputeWindow(WINDOW, sender=oracle_admin)
    change_epochs = []
    for epoch_offset in (2, 4, 7):
        change_epochs.append(history.schedule_spec(cluster_id, epoch_offset))
        travel_to_epoch(change_epochs[-1])

    # Epochs 0 to 8 are posted, but none is final yet.
    travel_to(end_of(change_epochs[-1] + 1))
    for n in range(9):
        history.post(cluster_id, epoch_offset=n)
    for epoch in change_epochs:
        assert history.stored_reading(cluster_id, epoch) == Reading()

    # The first call passes one change, and the second passes the other two.
    travel_to(end_of(change_epochs[-1] + 1) + WINDOW + 60)
    oracle.finalize(cluster_id, 3, sender=keeper)
    oracle.finalize(cluster_id, 48, sender=keeper)
    assert oracle.resolvedEpoch(cluster_id) == change_epochs[-1] + 1
    for epoch in change_epochs:
        expected = history.reported_total_before(cluster_id, epoch)
        assert history.stored_reading(cluster_id, epoch) == expected


def test_reading_before__another_cluster_has_pending_figures__is_still_stored(
    history, oracle, oracle_admin, clusters
):
    cluster_id, waiting, _ = clusters
    epoch = history.schedule_spec(cluster_id, epoch_offset=2)
    travel_to(end_of(epoch))
    oracle.setDisputeWindow(WINDOW, sender=oracle_admin)
    history.post(waiting, epoch_offset=0)
    oracle.setDisputeWindow(0, sender=oracle_admin)
    for n in range(3):
        history.post(cluster_id, epoch_offset=n)
    expected = history.reported_total_before(cluster_id, epoch)
    assert history.stored_reading(cluster_id, epoch) == expected


def test_reading_before__late_reports_around_the_change__includes_only_timely_energy(
    history, oracle, cluster_id
):
    epoch = history.schedule_spec(cluster_id, epoch_offset=2)
    travel_to_epoch(history.first_epoch + 1)
    history.post(cluster_id, epoch_offset=0)

    # Only epoch 0 was reported in time. The grace period of epochs 1 and 2 runs out.
    travel_to(end_of(epoch) + GRACE_SECONDS)
    assert oracle.resolvedEpoch(cluster_id) == epoch
    timely_energy = history.stored_reading(cluster_id, epoch).energy_wh
    assert timely_energy == history.figures(cluster_id, history.first_epoch).energy_wh

    history.post(cluster_id, epoch_offset=1)
    history.post(cluster_id, epoch_offset=2)
    assert history.stored_reading(cluster_id, epoch).epoch == epoch - 1
    assert history.stored_reading(cluster_id, epoch).energy_wh == timely_energy


def test_reading_before__change_withdrawn__refused(history, oracle, cluster_id):
    epoch = history.schedule_spec(cluster_id, epoch_offset=2)
    history.registry.withdrawSpec(cluster_id, sender=history.issuer)
    travel_to(end_of(epoch))
    for n in range(3):
        history.post(cluster_id, epoch_offset=n)
    with ape.reverts(oracle.MetricsOracle_NoReadingBefore, specEpoch=epoch):
        oracle.readingBefore(cluster_id, epoch)


def test_reading_before__epoch_without_a_spec_change__refused_once_it_is_reported(
    history, oracle, cluster_id
):
    assert history.stored_reading(cluster_id, history.first_epoch) == Reading()
    travel_to(end_of(history.first_epoch))
    history.post(cluster_id, epoch_offset=0)
    with ape.reverts(oracle.MetricsOracle_NoReadingBefore, clusterId=cluster_id):
        oracle.readingBefore(cluster_id, history.first_epoch)
