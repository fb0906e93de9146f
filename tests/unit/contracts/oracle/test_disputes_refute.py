"""Disputes.refuteBy…: figures that the chain itself can see are wrong, without a bond."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any

import ape
import pytest
from ape import chain
from ape.api import AccountAPI

from tests.support.contracts.disputes import (
    CHALLENGE_BOND,
    NONE,
    REFUTED,
    SETTLED,
    DisputeContracts,
    Gpu,
    GpuTree,
    changed,
    evidence_of,
    samples_between,
    with_samples,
)
from tests.support.contracts.oracle import (
    GRACE_SECONDS,
    Figures,
    Reading,
    Report,
    Sampled,
    end_of,
    leaf_of,
    merkle,
)
from tests.support.contracts.scenario import (
    EPOCH_SECONDS,
    SHARE,
    Scenario,
    current_epoch,
    travel_to,
)

WATTS = 700
MJ_PER_WH = 3_600_000


# -- by the root -------------------------------------------------------------------------------


@dataclass(frozen=True)
class TwoFaced(Report):
    """A report whose root binds another word to the first cluster than it carries."""

    bound: Figures = field(kw_only=True)

    @property
    def leaves(self) -> list[bytes]:
        others = super().leaves[1:]
        return [leaf_of(self.bound, self.epoch, self.sample_root(0)), *others]


def two_faced(report: Report, bound: Figures) -> TwoFaced:
    return TwoFaced(
        report.chain_id, report.oracle, report.set_id, report.epoch, report.figures, bound=bound
    )


def refute_by_root(dispute_setup: DisputeContracts, report: Report, bound: Figures) -> Any:
    return dispute_setup.disputes.refuteByRoot(
        report.root,
        report.figures[0].cluster_id,
        report.epoch,
        bound.word,
        report.sample_root(0),
        report.proof(0),
        sender=dispute_setup.challenger,
    )


def test_refute_by_root__other_figures_bound__held_without_a_bond(
    dispute_setup, clusters, first_epoch
):
    plain = dispute_setup.group.report(first_epoch, *clusters)
    bound = changed(plain, available=20_000, busy=1, billable=1)
    report = two_faced(plain, bound)
    dispute_setup.post(report)
    receipt = refute_by_root(dispute_setup, report, bound)
    (event,) = receipt.decode_logs(dispute_setup.disputes.Refuted)
    assert event.challenger == dispute_setup.challenger.address
    assert event.root == report.root
    assert event.figures == report.words[0]
    found = dispute_setup.state(report)
    assert found.state == REFUTED
    assert found.bonded is False
    assert dispute_setup.oracle.isDisputed(clusters[0])
    dispute_setup.holds_exactly([dispute_setup.challenger], 0)


def test_refute_by_root__the_figures_posted__refused(dispute_setup, clusters, first_epoch):
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    with ape.reverts(dispute_setup.disputes.Disputes_SameFigures, figures=report.words[0]):
        refute_by_root(dispute_setup, report, report.figures[0])
    # Those of its neighbour are bound too, and are no contradiction.
    with ape.reverts(dispute_setup.disputes.Disputes_SameFigures, figures=report.words[1]):
        dispute_setup.disputes.refuteByRoot(
            report.root,
            clusters[0],
            first_epoch,
            report.words[1],
            report.sample_root(1),
            report.proof(1),
            sender=dispute_setup.challenger,
        )
    assert dispute_setup.state(report).state == NONE


def test_refute_by_root__not_under_the_root__refused(dispute_setup, clusters, first_epoch):
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    wrong = changed(report, energy_wh=1)
    with ape.reverts(
        dispute_setup.disputes.Disputes_NotBound, root=report.root, figures=wrong.word
    ):
        refute_by_root(dispute_setup, report, wrong)


def test_refute_by_root__energy_that_came_late__is_no_contradiction(
    dispute_setup, clusters, first_epoch
):
    travel_to(end_of(first_epoch) + GRACE_SECONDS)
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    with ape.reverts(dispute_setup.disputes.Disputes_SameFigures):
        refute_by_root(dispute_setup, report, report.figures[0])


def test_refute_by_root__no_energy_posted_in_time__is_one(dispute_setup, clusters, first_epoch):
    plain = dispute_setup.group.report(first_epoch, Figures(clusters[0], 0))
    report = two_faced(plain, Figures(clusters[0], 5_000))
    dispute_setup.post(report)
    refute_by_root(dispute_setup, report, Figures(clusters[0], 5_000))
    assert dispute_setup.state(report).state == REFUTED


# -- by the hardware ---------------------------------------------------------------------------


@pytest.mark.parametrize("contracted", [28_800, 3_599, 1])
def test_refute_by_hardware__more_than_it_can_draw__refuted(
    dispute_setup, cluster_id, first_epoch, contracted
):
    limit = (contracted + 1) * WATTS // 3_600
    figures = Figures(cluster_id, limit + 1, contracted, 1, 1, 1)
    report = dispute_setup.group.report(first_epoch, figures)
    dispute_setup.post(report)
    dispute_setup.disputes.refuteByHardware(
        report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
    )
    assert dispute_setup.state(report).state == REFUTED


@pytest.mark.parametrize("contracted", [28_800, 3_599, 1])
def test_refute_by_hardware__what_it_can_draw__refused(
    dispute_setup, cluster_id, first_epoch, contracted
):
    """The most that reporters count of a time that they round down to the second."""
    almost_a_second_more = Fraction(contracted * 1_000 + 999, 1_000)
    most = int(almost_a_second_more * WATTS / 3_600)
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, most, contracted, 1, 1, 1))
    dispute_setup.post(report)
    with ape.reverts(dispute_setup.disputes.Disputes_WithinHardware, energyWh=most):
        dispute_setup.disputes.refuteByHardware(
            report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
        )
    assert dispute_setup.state(report).state == NONE


# -- by samples --------------------------------------------------------------------------------


@dataclass(frozen=True)
class Measured:
    """A cluster with two known GPUs, and what the first one's counter showed."""

    contracts: DisputeContracts
    cluster_id: int
    epoch: int
    tree: GpuTree

    def report(self, energy_wh: int, *readings: tuple[int, int], **fields: int) -> Sampled:
        """Posted, with these samples of the first GPU and one of the second."""
        figures = replace(Figures(self.cluster_id, energy_wh), **fields)
        samples = samples_between(self.tree.gpus[0], self.epoch, readings)
        samples += samples_between(self.tree.gpus[1], self.epoch, [(5, 10**9)])
        report = with_samples(self.contracts.group.report(self.epoch, figures), samples)
        self.contracts.post(report)
        return report

    def refute(self, report: Sampled, first: int = 0, second: int = 1, **changes: Any) -> Any:
        """Hand in two samples of the first GPU, by their numbers; with parts changed by name."""
        evidence = evidence_of(report, self.tree, 0, (first, second), **changes)
        return self.contracts.disputes.refuteByEnergy(
            report.root, self.cluster_id, self.epoch, evidence, sender=self.contracts.challenger
        )


@pytest.fixture
def measured(
    dispute_setup: DisputeContracts, scenario: Scenario, holder: AccountAPI, relayer: AccountAPI
) -> Measured:
    agent = str(relayer.address)
    tree = GpuTree((Gpu("GPU-a", agent), Gpu("GPU-b", agent)))
    cluster_id, _ = scenario.live_cluster([holder], [100 * SHARE], gpuSetRoot=tree.root)
    epoch = int(dispute_setup.operators.system.registry.epochRange(cluster_id).firstEpoch)
    return Measured(dispute_setup, cluster_id, epoch, tree)


def test_refute_by_energy__less_than_one_gpu_drew__refuted(measured):
    report = measured.report(499, (60, 7 * 10**9), (3_500, 7 * 10**9 + 500 * MJ_PER_WH))
    measured.refute(report)
    assert measured.contracts.state(report).state == REFUTED


@pytest.mark.parametrize("extra_mj", [0, MJ_PER_WH - 1])
def test_refute_by_energy__at_least_what_one_gpu_drew__refused(measured, extra_mj):
    report = measured.report(500, (60, 0), (3_500, 500 * MJ_PER_WH + extra_mj))
    with ape.reverts(measured.contracts.disputes.Disputes_EnergyAgrees, energyWh=500, shownWh=500):
        measured.refute(report)


def test_refute_by_energy__counter_beyond_the_hardware__no_more_than_that_is_shown(measured):
    """Reporters cap the energy by the contracted time: a broken counter refutes nobody."""
    contracted = 7_200
    most = contracted * WATTS // 3_600
    fields = {"contracted": contracted, "available": 1, "busy": 1, "billable": 1}
    report = measured.report(most, (60, 0), (3_500, 10**15), **fields)
    with ape.reverts(
        measured.contracts.disputes.Disputes_EnergyAgrees, energyWh=most, shownWh=most
    ):
        measured.refute(report)


def test_refute_by_energy__counter_was_reset__shows_nothing(measured):
    report = measured.report(0, (60, 900 * MJ_PER_WH), (3_500, 100 * MJ_PER_WH))
    with ape.reverts(measured.contracts.disputes.Disputes_EnergyAgrees, energyWh=0, shownWh=0):
        measured.refute(report)


def test_refute_by_energy__posted_after_its_grace__energy_does_not_count(measured):
    travel_to(end_of(measured.epoch) + GRACE_SECONDS)
    report = measured.report(1, (60, 0), (3_500, 500 * MJ_PER_WH))
    with ape.reverts(measured.contracts.disputes.Disputes_EnergyAgrees, energyWh=0, shownWh=0):
        measured.refute(report)


@pytest.mark.parametrize(
    ("first", "second"), [(1, 0), (0, 0), (0, 2), (2, 1)], ids=["turned", "one", "two GPUs", "b, a"]
)
def test_refute_by_energy__not_two_of_one_gpu_in_order__refused(measured, first, second):
    report = measured.report(1, (60, 0), (3_500, 500 * MJ_PER_WH))
    with ape.reverts(measured.contracts.disputes.Disputes_SamplesMisfit):
        measured.refute(report, first, second)


@pytest.mark.parametrize("seconds", [(-1, 1_800), (1_800, EPOCH_SECONDS)])
def test_refute_by_energy__a_sample_outside_the_epoch__refused(measured, seconds):
    """Energy between it and the first one inside may be the other epoch's."""
    report = measured.report(1, (seconds[0], 0), (seconds[1], 500 * MJ_PER_WH))
    with ape.reverts(measured.contracts.disputes.Disputes_SamplesMisfit):
        measured.refute(report)


@pytest.mark.parametrize("field", ["from_ms", "until_ms"])
def test_refute_by_energy__gpu_out_of_service__refused(
    dispute_setup, scenario, holder, relayer, field
):
    agent = str(relayer.address)
    epoch = current_epoch() + 1
    middle_ms = (epoch * EPOCH_SECONDS + 1_800) * 1_000
    service = {"from_ms": 0, "until_ms": 2**64 - 1} | {field: middle_ms}
    tree = GpuTree((Gpu("GPU-a", agent, **service), Gpu("GPU-b", agent)))
    cluster_id, _ = scenario.live_cluster([holder], [100 * SHARE], gpuSetRoot=tree.root)
    assert dispute_setup.operators.system.registry.epochRange(cluster_id).firstEpoch == epoch
    measured = Measured(dispute_setup, cluster_id, epoch, tree)
    at = (60, 1_700) if field == "from_ms" else (1_900, 3_500)
    report = measured.report(1, (at[0], 0), (at[1], 500 * MJ_PER_WH))
    with ape.reverts(dispute_setup.disputes.Disputes_SamplesMisfit):
        measured.refute(report)


def test_refute_by_energy__anything_not_proved__refused(measured):
    disputes = measured.contracts.disputes
    report = measured.report(1, (60, 0), (3_500, 500 * MJ_PER_WH))
    stranger = Gpu("GPU-c", measured.tree.gpus[0].agent)
    with ape.reverts(disputes.Disputes_NotRegistered, gpuId=stranger.gpu_id):
        measured.refute(report, gpu=stranger.words)
    gpu, *numbers = report.samples[1]
    swollen = (gpu, *numbers[:3], numbers[3] + 1, numbers[4])
    for changes in ({"later": swollen}, {"later_proof": report.sample_proof(0)}):
        with ape.reverts(disputes.Disputes_NotASample, atMs=report.samples[1][1]):
            measured.refute(report, **changes)
    other_root, proofs = merkle([bytes(32), bytes([1]) * 32])
    with ape.reverts(disputes.Disputes_NotASample):
        measured.refute(report, sample_root=other_root, earlier_proof=proofs[0])
    with ape.reverts(disputes.Disputes_NotBound, root=report.root):
        measured.refute(report, figures_proof=[bytes(32)])
    assert measured.contracts.state(report).state == NONE


# -- all of them -------------------------------------------------------------------------------


@pytest.fixture
def refuted(dispute_setup: DisputeContracts, cluster_id: int, first_epoch: int) -> Report:
    """More than the hardware can draw, challenged first and then refuted by somebody else."""
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, 10**6))
    dispute_setup.post(report)
    dispute_setup.challenge(report)
    dispute_setup.disputes.refuteByHardware(
        report.root, cluster_id, first_epoch, sender=dispute_setup.operators.accounts[0]
    )
    return report


def test_refute__challenged_before__bond_comes_back_and_the_reward_is_for_the_proof(
    dispute_setup, refuted
):
    found = dispute_setup.state(refuted)
    assert found.state == REFUTED
    assert found.bonded is False
    assert found.challenger == dispute_setup.operators.accounts[0].address
    assert dispute_setup.disputes.owedUsd6(dispute_setup.challenger) == CHALLENGE_BOND
    dispute_setup.holds_exactly([dispute_setup.challenger], 0)


def test_refute__refuted_or_settled__refused(dispute_setup, refuted, cluster_id):
    for state in (REFUTED, SETTLED):
        with ape.reverts(dispute_setup.disputes.Disputes_Disputed, state=state):
            dispute_setup.disputes.refuteByHardware(
                refuted.root, cluster_id, refuted.epoch, sender=dispute_setup.challenger
            )
        if state == REFUTED:
            dispute_setup.rule(refuted, changed(refuted, energy_wh=5))


def test_refute__challenge_of_another_report__refused(dispute_setup, cluster_id, first_epoch):
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, 10**6))
    dispute_setup.post(report)
    dispute_setup.challenge(report)
    other = bytes(32)
    with ape.reverts(dispute_setup.disputes.Disputes_OtherReport, root=other, disputed=report.root):
        dispute_setup.disputes.refuteByHardware(
            other, cluster_id, first_epoch, sender=dispute_setup.challenger
        )


@pytest.mark.parametrize("left", [1, 2 * 86_400, 2 * 86_400 + 1])
def test_refute__challenged_long_ago__two_days_are_left_for_a_ruling(
    dispute_setup, cluster_id, first_epoch, left
):
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, 10**6))
    dispute_setup.post(report)
    dispute_setup.challenge(report)
    deadline = int(dispute_setup.state(report).deadlineAt)
    travel_to(deadline - left - 1)
    chain.pending_timestamp = deadline - left
    dispute_setup.disputes.refuteByHardware(
        report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
    )
    assert dispute_setup.state(report).deadlineAt == max(deadline, deadline - left + 2 * 86_400)


def test_refute__deadline_of_the_challenge_over__refused(dispute_setup, cluster_id, first_epoch):
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, 10**6))
    dispute_setup.post(report)
    dispute_setup.challenge(report)
    deadline = int(dispute_setup.state(report).deadlineAt)
    travel_to(deadline)
    with ape.reverts(dispute_setup.disputes.Disputes_DeadlineOver, deadlineAt=deadline):
        dispute_setup.disputes.refuteByHardware(
            report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
        )


def test_rule__refuted_figures__cannot_stand(dispute_setup, refuted):
    with ape.reverts(dispute_setup.disputes.Disputes_Refuted, figures=refuted.words[0]):
        dispute_setup.rule(refuted, refuted.figures[0])
    true = changed(refuted, energy_wh=4_000)
    dispute_setup.rule(refuted, true)
    assert dispute_setup.state(refuted).blamed


def test_lapse__refuted_figures__counted_as_an_epoch_without_samples(
    dispute_setup, refuted, cluster_id
):
    travel_to(int(dispute_setup.state(refuted).deadlineAt))
    dispute_setup.disputes.lapse(cluster_id, refuted.epoch, sender=dispute_setup.challenger)
    dispute_setup.finalize(cluster_id)
    silence = Figures(cluster_id, 0, refuted.figures[0].contracted, 0, 0, 0)
    assert dispute_setup.group.reading(cluster_id) == Reading().plus(silence, refuted.epoch)
    assert dispute_setup.state(refuted).blamed
