"""Disputes.refuteBy…: figures that the chain itself can see are wrong, without a bond."""

from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any, NamedTuple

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
    DAY_SECONDS,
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

GPU_MAX_WATTS = 700
MJ_PER_WH = 3_600_000
IMPOSSIBLE_WH = 10**6


class Counter(NamedTuple):
    """A GPU's energy counter at a second of the epoch."""

    second: int
    energy_mj: int


# -- by the root -------------------------------------------------------------------------------


@dataclass(frozen=True)
class InconsistentReport(Report):
    """A report whose root binds another word to the first cluster than it carries."""

    committed: Figures = field(kw_only=True)

    @property
    def leaves(self) -> list[bytes]:
        others = super().leaves[1:]
        return [leaf_of(self.committed, self.epoch, self.sample_root(0)), *others]


def with_root_over(report: Report, committed: Figures) -> InconsistentReport:
    return InconsistentReport(
        report.chain_id,
        report.oracle,
        report.set_id,
        report.epoch,
        report.figures,
        committed=committed,
    )


def refute_by_root(dispute_setup: DisputeContracts, report: Report, committed: Figures) -> Any:
    return dispute_setup.disputes.refuteByRoot(
        report.root,
        report.figures[0].cluster_id,
        report.epoch,
        committed.word,
        report.sample_root(0),
        report.proof(0),
        sender=dispute_setup.challenger,
    )


def test_refute_by_root__root_commits_to_other_figures__held_without_a_bond(
    dispute_setup, clusters, first_epoch
):
    plain = dispute_setup.group.report(first_epoch, *clusters)
    committed = changed(plain, available=20_000, busy=1, billable=1)
    report = with_root_over(plain, committed)
    dispute_setup.post(report)
    receipt = refute_by_root(dispute_setup, report, committed)

    (event,) = receipt.decode_logs(dispute_setup.disputes.Refuted)
    assert event.challenger == dispute_setup.challenger.address
    assert event.root == report.root
    assert event.figures == report.words[0]
    dispute = dispute_setup.state(report)
    assert dispute.state == REFUTED
    assert dispute.bonded is False
    assert dispute_setup.oracle.isDisputed(clusters[0])
    dispute_setup.assert_balance([dispute_setup.challenger], live_bonds=0)


def test_refute_by_root__root_commits_to_the_posted_figures__refused(
    dispute_setup, clusters, first_epoch
):
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    with ape.reverts(dispute_setup.disputes.Disputes_SameFigures, figures=report.words[0]):
        refute_by_root(dispute_setup, report, report.figures[0])
    # The root also commits to the next cluster's figures, which is no contradiction.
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


def test_refute_by_root__energy_dropped_because_the_report_was_late__refused(
    dispute_setup, clusters, first_epoch
):
    travel_to(end_of(first_epoch) + GRACE_SECONDS)
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    with ape.reverts(dispute_setup.disputes.Disputes_SameFigures):
        refute_by_root(dispute_setup, report, report.figures[0])


def test_refute_by_root__zero_energy_posted_but_root_commits_to_more__refuted(
    dispute_setup, clusters, first_epoch
):
    plain = dispute_setup.group.report(first_epoch, Figures(clusters[0], energy_wh=0))
    report = with_root_over(plain, Figures(clusters[0], energy_wh=5_000))
    dispute_setup.post(report)
    refute_by_root(dispute_setup, report, Figures(clusters[0], energy_wh=5_000))
    assert dispute_setup.state(report).state == REFUTED


# -- by the hardware ---------------------------------------------------------------------------


@pytest.mark.parametrize("contracted", [28_800, 3_599, 1])
def test_refute_by_hardware__energy_above_the_gpus_maximum__refuted(
    dispute_setup, cluster_id, first_epoch, contracted
):
    """The limit allows for one more GPU-second, because reporters round the time down."""
    limit = (contracted + 1) * GPU_MAX_WATTS // 3_600
    figures = Figures(cluster_id, limit + 1, contracted, available=1, busy=1, billable=1)
    report = dispute_setup.group.report(first_epoch, figures)
    dispute_setup.post(report)
    dispute_setup.disputes.refuteByHardware(
        report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
    )
    assert dispute_setup.state(report).state == REFUTED


@pytest.mark.parametrize("contracted", [28_800, 3_599, 1])
def test_refute_by_hardware__energy_at_the_gpus_maximum__refused(
    dispute_setup, cluster_id, first_epoch, contracted
):
    """Reporters round the contracted time down, so it may be almost a second longer."""
    almost_a_second_more = Fraction(contracted * 1_000 + 999, 1_000)
    max_wh = int(almost_a_second_more * GPU_MAX_WATTS / 3_600)
    report = dispute_setup.group.report(
        first_epoch, Figures(cluster_id, max_wh, contracted, available=1, busy=1, billable=1)
    )
    dispute_setup.post(report)
    with ape.reverts(dispute_setup.disputes.Disputes_WithinHardware, energyWh=max_wh):
        dispute_setup.disputes.refuteByHardware(
            report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
        )
    assert dispute_setup.state(report).state == NONE


# -- by samples --------------------------------------------------------------------------------


@dataclass(frozen=True)
class MeteredCluster:
    """A cluster with two known GPUs, and what the first one's counter showed."""

    contracts: DisputeContracts
    cluster_id: int
    epoch: int
    tree: GpuTree

    def report(self, *readings: tuple[int, int], energy_wh: int, **fields: int) -> Sampled:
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
def metered_cluster(
    dispute_setup: DisputeContracts, scenario: Scenario, holder: AccountAPI, relayer: AccountAPI
) -> MeteredCluster:
    agent = str(relayer.address)
    tree = GpuTree((Gpu("GPU-a", agent), Gpu("GPU-b", agent)))
    cluster_id, _ = scenario.live_cluster([holder], [100 * SHARE], gpuSetRoot=tree.root)
    epoch = int(dispute_setup.operators.system.registry.epochRange(cluster_id).firstEpoch)
    return MeteredCluster(dispute_setup, cluster_id, epoch, tree)


def test_refute_by_energy__report_has_less_than_one_gpu_drew__refuted(metered_cluster):
    report = metered_cluster.report(
        Counter(second=60, energy_mj=7 * 10**9),
        Counter(second=3_500, energy_mj=7 * 10**9 + 500 * MJ_PER_WH),
        energy_wh=499,
    )
    metered_cluster.refute(report)
    assert metered_cluster.contracts.state(report).state == REFUTED


@pytest.mark.parametrize("extra_mj", [0, MJ_PER_WH - 1])
def test_refute_by_energy__at_least_what_one_gpu_drew__refused(metered_cluster, extra_mj):
    report = metered_cluster.report(
        Counter(second=60, energy_mj=0),
        Counter(second=3_500, energy_mj=500 * MJ_PER_WH + extra_mj),
        energy_wh=500,
    )
    with ape.reverts(
        metered_cluster.contracts.disputes.Disputes_EnergyAgrees, energyWh=500, shownWh=500
    ):
        metered_cluster.refute(report)


def test_refute_by_energy__counter_above_the_hardware_limit__is_capped_and_refused(metered_cluster):
    """Reporters cap the energy by the contracted time: a broken counter refutes nobody."""
    contracted = 7_200
    max_wh = contracted * GPU_MAX_WATTS // 3_600
    fields = {"contracted": contracted, "available": 1, "busy": 1, "billable": 1}
    report = metered_cluster.report(
        Counter(second=60, energy_mj=0),
        Counter(second=3_500, energy_mj=10**15),
        energy_wh=max_wh,
        **fields,
    )
    with ape.reverts(
        metered_cluster.contracts.disputes.Disputes_EnergyAgrees, energyWh=max_wh, shownWh=max_wh
    ):
        metered_cluster.refute(report)


def test_refute_by_energy__counter_was_reset__refused(metered_cluster):
    report = metered_cluster.report(
        Counter(second=60, energy_mj=900 * MJ_PER_WH),
        Counter(second=3_500, energy_mj=100 * MJ_PER_WH),
        energy_wh=0,
    )
    with ape.reverts(
        metered_cluster.contracts.disputes.Disputes_EnergyAgrees, energyWh=0, shownWh=0
    ):
        metered_cluster.refute(report)


def test_refute_by_energy__report_posted_after_the_grace_period__refused(metered_cluster):
    """A late report's energy counts as zero, so samples cannot contradict it."""
    travel_to(end_of(metered_cluster.epoch) + GRACE_SECONDS)
    report = metered_cluster.report(
        Counter(second=60, energy_mj=0),
        Counter(second=3_500, energy_mj=500 * MJ_PER_WH),
        energy_wh=1,
    )
    with ape.reverts(
        metered_cluster.contracts.disputes.Disputes_EnergyAgrees, energyWh=0, shownWh=0
    ):
        metered_cluster.refute(report)


@pytest.mark.parametrize(
    ("first", "second"),
    [(1, 0), (0, 0), (0, 2), (2, 1)],
    ids=["reversed", "same sample", "two GPUs", "two GPUs reversed"],
)
def test_refute_by_energy__samples_out_of_order_or_of_two_gpus__refused(
    metered_cluster, first, second
):
    """Samples 0 and 1 belong to the first GPU, and sample 2 to the second."""
    report = metered_cluster.report(
        Counter(second=60, energy_mj=0),
        Counter(second=3_500, energy_mj=500 * MJ_PER_WH),
        energy_wh=1,
    )
    with ape.reverts(metered_cluster.contracts.disputes.Disputes_SamplesMisfit):
        metered_cluster.refute(report, first, second)


@pytest.mark.parametrize(("start", "end"), [(-1, 1_800), (1_800, EPOCH_SECONDS)])
def test_refute_by_energy__a_sample_outside_the_epoch__refused(metered_cluster, start, end):
    """Part of the energy between the samples may belong to another epoch."""
    report = metered_cluster.report(
        Counter(second=start, energy_mj=0),
        Counter(second=end, energy_mj=500 * MJ_PER_WH),
        energy_wh=1,
    )
    with ape.reverts(metered_cluster.contracts.disputes.Disputes_SamplesMisfit):
        metered_cluster.refute(report)


def test_refute_by_energy__samples_before_the_gpus_service__refused(
    dispute_setup, scenario, holder, relayer
):
    agent = str(relayer.address)
    epoch = current_epoch() + 1
    middle_ms = (epoch * EPOCH_SECONDS + 1_800) * 1_000
    gpu = Gpu("GPU-a", agent, from_ms=middle_ms)
    tree = GpuTree((gpu, Gpu("GPU-b", agent)))
    cluster_id, _ = scenario.live_cluster([holder], [100 * SHARE], gpuSetRoot=tree.root)
    assert dispute_setup.operators.system.registry.epochRange(cluster_id).firstEpoch == epoch
    metered_cluster = MeteredCluster(dispute_setup, cluster_id, epoch, tree)
    report = metered_cluster.report(
        Counter(second=60, energy_mj=0),
        Counter(second=1_700, energy_mj=500 * MJ_PER_WH),
        energy_wh=1,
    )
    with ape.reverts(dispute_setup.disputes.Disputes_SamplesMisfit):
        metered_cluster.refute(report)


def test_refute_by_energy__samples_after_the_gpus_service__refused(
    dispute_setup, scenario, holder, relayer
):
    agent = str(relayer.address)
    epoch = current_epoch() + 1
    middle_ms = (epoch * EPOCH_SECONDS + 1_800) * 1_000
    gpu = Gpu("GPU-a", agent, until_ms=middle_ms)
    tree = GpuTree((gpu, Gpu("GPU-b", agent)))
    cluster_id, _ = scenario.live_cluster([holder], [100 * SHARE], gpuSetRoot=tree.root)
    assert dispute_setup.operators.system.registry.epochRange(cluster_id).firstEpoch == epoch
    metered_cluster = MeteredCluster(dispute_setup, cluster_id, epoch, tree)
    report = metered_cluster.report(
        Counter(second=1_900, energy_mj=0),
        Counter(second=3_500, energy_mj=500 * MJ_PER_WH),
        energy_wh=1,
    )
    with ape.reverts(dispute_setup.disputes.Disputes_SamplesMisfit):
        metered_cluster.refute(report)


def test_refute_by_energy__invalid_proof_of_gpu_sample_or_figures__refused(metered_cluster):
    disputes = metered_cluster.contracts.disputes
    report = metered_cluster.report(
        Counter(second=60, energy_mj=0),
        Counter(second=3_500, energy_mj=500 * MJ_PER_WH),
        energy_wh=1,
    )
    unregistered = Gpu("GPU-c", metered_cluster.tree.gpus[0].agent)
    with ape.reverts(disputes.Disputes_NotRegistered, gpuId=unregistered.gpu_id):
        metered_cluster.refute(report, gpu=unregistered.words)

    # A sample is altered, or comes with the other sample's proof.
    gpu_id, at_ms, busy, billable, energy_mj, xid = report.samples[1]
    with_more_energy = (gpu_id, at_ms, busy, billable, energy_mj + 1, xid)
    for changes in ({"later": with_more_energy}, {"later_proof": report.sample_proof(0)}):
        with ape.reverts(disputes.Disputes_NotASample, atMs=at_ms):
            metered_cluster.refute(report, **changes)

    # The samples are not under the given sample root.
    other_root, proofs = merkle([bytes(32), bytes([1]) * 32])
    with ape.reverts(disputes.Disputes_NotASample):
        metered_cluster.refute(report, sample_root=other_root, earlier_proof=proofs[0])

    # The figures' proof does not lead to the report's root.
    with ape.reverts(disputes.Disputes_NotBound, root=report.root):
        metered_cluster.refute(report, figures_proof=[bytes(32)])
    assert metered_cluster.contracts.state(report).state == NONE


# -- all of them -------------------------------------------------------------------------------


@pytest.fixture
def refuted_report(dispute_setup: DisputeContracts, cluster_id: int, first_epoch: int) -> Report:
    """More than the hardware can draw, challenged first and then refuted by somebody else."""
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, energy_wh=IMPOSSIBLE_WH))
    dispute_setup.post(report)
    dispute_setup.challenge(report)
    dispute_setup.disputes.refuteByHardware(
        report.root, cluster_id, first_epoch, sender=dispute_setup.operators.accounts[0]
    )
    return report


def test_refute__already_challenged__returns_the_bond_and_replaces_the_challenger(
    dispute_setup, refuted_report
):
    """`challenger` challenged the report with a bond. The first operator then refuted it."""
    dispute = dispute_setup.state(refuted_report)
    assert dispute.state == REFUTED
    assert dispute.bonded is False
    assert dispute.challenger == dispute_setup.operators.accounts[0].address
    assert dispute_setup.disputes.owedUsd6(dispute_setup.challenger) == CHALLENGE_BOND
    dispute_setup.assert_balance([dispute_setup.challenger], live_bonds=0)


def test_refute__refuted_or_settled__refused(dispute_setup, refuted_report, cluster_id):
    disputes = dispute_setup.disputes
    arguments = (refuted_report.root, cluster_id, refuted_report.epoch)
    with ape.reverts(disputes.Disputes_Disputed, state=REFUTED):
        disputes.refuteByHardware(*arguments, sender=dispute_setup.challenger)

    dispute_setup.rule(refuted_report, changed(refuted_report, energy_wh=5))
    with ape.reverts(disputes.Disputes_Disputed, state=SETTLED):
        disputes.refuteByHardware(*arguments, sender=dispute_setup.challenger)


def test_refute__challenge_of_another_report__refused(dispute_setup, cluster_id, first_epoch):
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, energy_wh=IMPOSSIBLE_WH))
    dispute_setup.post(report)
    dispute_setup.challenge(report)
    other = bytes(32)
    with ape.reverts(dispute_setup.disputes.Disputes_OtherReport, root=other, disputed=report.root):
        dispute_setup.disputes.refuteByHardware(
            other, cluster_id, first_epoch, sender=dispute_setup.challenger
        )


@pytest.mark.parametrize("seconds_left", [1, 2 * DAY_SECONDS, 2 * DAY_SECONDS + 1])
def test_refute__near_the_challenges_deadline__leaves_at_least_two_days_for_a_ruling(
    dispute_setup, cluster_id, first_epoch, seconds_left
):
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, energy_wh=IMPOSSIBLE_WH))
    dispute_setup.post(report)
    dispute_setup.challenge(report)
    deadline = int(dispute_setup.state(report).deadlineAt)
    refuted_at = deadline - seconds_left
    travel_to(refuted_at - 1)
    chain.pending_timestamp = refuted_at
    dispute_setup.disputes.refuteByHardware(
        report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
    )
    assert dispute_setup.state(report).deadlineAt == max(deadline, refuted_at + 2 * DAY_SECONDS)


def test_refute__deadline_of_the_challenge_over__refused(dispute_setup, cluster_id, first_epoch):
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, energy_wh=IMPOSSIBLE_WH))
    dispute_setup.post(report)
    dispute_setup.challenge(report)
    deadline = int(dispute_setup.state(report).deadlineAt)
    travel_to(deadline)
    with ape.reverts(dispute_setup.disputes.Disputes_DeadlineOver, deadlineAt=deadline):
        dispute_setup.disputes.refuteByHardware(
            report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
        )


def test_rule__refuted_figures__must_be_corrected_and_signers_are_blamed(
    dispute_setup, refuted_report
):
    with ape.reverts(dispute_setup.disputes.Disputes_Refuted, figures=refuted_report.words[0]):
        dispute_setup.rule(refuted_report, refuted_report.figures[0])
    corrected = changed(refuted_report, energy_wh=4_000)
    dispute_setup.rule(refuted_report, corrected)
    assert dispute_setup.state(refuted_report).blamed


def test_lapse__refuted_figures__counted_as_an_epoch_without_samples(
    dispute_setup, refuted_report, cluster_id
):
    travel_to(int(dispute_setup.state(refuted_report).deadlineAt))
    dispute_setup.disputes.lapse(cluster_id, refuted_report.epoch, sender=dispute_setup.challenger)
    dispute_setup.finalize(cluster_id)
    silence = Figures(
        cluster_id,
        energy_wh=0,
        contracted=refuted_report.figures[0].contracted,
        available=0,
        busy=0,
        billable=0,
    )
    assert dispute_setup.group.reading(cluster_id) == Reading().plus(silence, refuted_report.epoch)
    assert dispute_setup.state(refuted_report).blamed
