"""Disputes.rule, lapse and pay: what is counted in the end, and whose the bond is."""

from dataclasses import replace

import ape
import pytest
from ape import chain

from tests.support.contracts.disputes import (
    ARBITRATION_SECONDS,
    CHALLENGE_BOND,
    NONE,
    OPEN,
    SETTLED,
    WINDOW,
    DisputeContracts,
    changed,
)
from tests.support.contracts.oracle import GRACE_SECONDS, Figures, Reading, Report, end_of
from tests.support.contracts.scenario import travel_to


@pytest.fixture
def disputed_report(
    dispute_setup: DisputeContracts, clusters: list[int], first_epoch: int
) -> Report:
    """Challenged in its first cluster, with the window over."""
    report = dispute_setup.group.report(first_epoch, *clusters)
    final_at = dispute_setup.post(report)
    dispute_setup.challenge(report)
    travel_to(final_at)
    return report


@pytest.fixture
def treasury(dispute_setup: DisputeContracts) -> str:
    return str(dispute_setup.disputes.TREASURY())


def test_rule__figures_upheld__they_count_and_the_treasury_gets_the_bond(
    dispute_setup, disputed_report, treasury
):
    figures = disputed_report.figures[0]
    receipt = dispute_setup.rule(disputed_report, figures)

    (event,) = receipt.decode_logs(dispute_setup.disputes.DisputeSettled)
    assert event.figures == figures.word
    assert event.counted == figures.word
    assert not event.blamed
    assert event.byArbiter
    assert dispute_setup.state(disputed_report).state == SETTLED
    assert not dispute_setup.oracle.isDisputed(figures.cluster_id)
    assert dispute_setup.finalize(figures.cluster_id) == 1
    assert dispute_setup.group.reading(figures.cluster_id) == Reading().plus(
        figures, disputed_report.epoch
    )
    assert dispute_setup.disputes.owedUsd6(treasury) == CHALLENGE_BOND
    assert dispute_setup.disputes.owedUsd6(dispute_setup.challenger) == 0
    dispute_setup.assert_balance([dispute_setup.challenger, treasury], live_bonds=0)


@pytest.mark.parametrize("blamed", [False, True])
def test_rule__figures_corrected__correction_counts_and_the_bond_is_returned(
    dispute_setup, disputed_report, treasury, blamed
):
    corrected = changed(
        disputed_report, energy_wh=5_100, available=20_000, busy=15_000, billable=9_000
    )
    receipt = dispute_setup.rule(disputed_report, corrected, blamed)
    (settled,) = dispute_setup.group.events(receipt, "FiguresSettled")
    assert settled["figures"] == corrected.word
    assert dispute_setup.state(disputed_report).blamed == blamed
    dispute_setup.finalize(corrected.cluster_id)
    assert dispute_setup.group.reading(corrected.cluster_id) == Reading().plus(
        corrected, disputed_report.epoch
    )

    before = dispute_setup.stablecoin.balanceOf(dispute_setup.challenger)
    dispute_setup.disputes.pay(dispute_setup.challenger, sender=dispute_setup.arbiter)
    assert dispute_setup.stablecoin.balanceOf(dispute_setup.challenger) == before + CHALLENGE_BOND
    with ape.reverts(
        dispute_setup.disputes.Disputes_NothingOwed, account=dispute_setup.challenger.address
    ):
        dispute_setup.disputes.pay(dispute_setup.challenger, sender=dispute_setup.challenger)
    assert dispute_setup.disputes.owedUsd6(treasury) == 0
    dispute_setup.assert_balance([dispute_setup.challenger, treasury], live_bonds=0)


def test_rule__before_the_window_is_over__counted_only_after_it(
    dispute_setup, clusters, first_epoch
):
    report = dispute_setup.group.report(first_epoch, clusters[0])
    final_at = dispute_setup.post(report)
    dispute_setup.challenge(report)
    dispute_setup.rule(report, report.figures[0])
    travel_to(final_at - 2)  # Leaves a second for the block of `finalize`.
    assert dispute_setup.finalize(clusters[0]) == 0

    travel_to(final_at)
    assert dispute_setup.finalize(clusters[0]) == 1


def test_rule__report_posted_after_the_grace_period__energy_still_does_not_count(
    dispute_setup, cluster_id, first_epoch
):
    """The cost of that epoch was settled without it."""
    travel_to(end_of(first_epoch) + GRACE_SECONDS)
    report = dispute_setup.group.report(first_epoch, cluster_id)
    final_at = dispute_setup.post(report)
    dispute_setup.challenge(report)
    assert dispute_setup.state(report).figures == report.figures[0].without_energy().word

    receipt = dispute_setup.rule(report, changed(report, available=20_000, busy=0, billable=0))
    (settled,) = dispute_setup.group.events(receipt, "FiguresSettled")
    counted = changed(report, energy_wh=0, available=20_000, busy=0, billable=0)
    assert settled["figures"] == counted.word

    travel_to(final_at)
    dispute_setup.finalize(cluster_id)
    assert dispute_setup.group.reading(cluster_id) == Reading().plus(counted, first_epoch)


def test_rule__one_timely_and_one_late_report__only_the_timely_ones_energy_counts(
    dispute_setup, clusters, first_epoch
):
    late_cluster, timely_cluster, _ = clusters
    timely = dispute_setup.group.report(first_epoch, timely_cluster)
    dispute_setup.post(timely)
    dispute_setup.challenge(timely)
    travel_to(end_of(first_epoch) + GRACE_SECONDS)
    late = dispute_setup.group.report(first_epoch, late_cluster)
    final_at = dispute_setup.post(late)
    dispute_setup.challenge(late)
    assert not dispute_setup.state(timely).late
    assert dispute_setup.state(late).late

    for report in (timely, late):
        dispute_setup.rule(report, changed(report, energy_wh=5_000, billable=0))
    travel_to(final_at)
    for cluster_id, energy in ((late_cluster, 0), (timely_cluster, 5_000)):
        dispute_setup.finalize(cluster_id)
        assert dispute_setup.group.reading(cluster_id).energy_wh == energy


def test_rule__late_report_and_only_energy_corrected__counts_as_upheld(
    dispute_setup, cluster_id, first_epoch
):
    """A late report's energy does not count, so correcting it changes nothing."""
    travel_to(end_of(first_epoch) + GRACE_SECONDS)
    report = dispute_setup.group.report(first_epoch, cluster_id)
    dispute_setup.post(report)
    dispute_setup.challenge(report)
    posted = report.figures[0].without_energy()
    for energy in (0, 1):
        with ape.reverts(dispute_setup.disputes.Disputes_NothingToBlame, figures=posted.word):
            dispute_setup.rule(report, changed(report, energy_wh=energy), blamed=True)
    dispute_setup.rule(report, changed(report, energy_wh=1))
    assert dispute_setup.disputes.owedUsd6(dispute_setup.disputes.TREASURY()) == CHALLENGE_BOND


@pytest.mark.parametrize(
    ("field", "name", "limit"),
    [("energyWh", "energy_wh", 8 * 700), ("contractedGpuSeconds", "contracted", 8 * 3_600)],
)
def test_rule__more_than_the_hardware_can_do__refused(
    dispute_setup, disputed_report, field, name, limit
):
    """The cluster has eight GPUs of 700 W, and an epoch has 3,600 seconds."""
    with ape.reverts(
        dispute_setup.disputes.Disputes_BeyondHardware, field=field, value=limit + 1, limit=limit
    ):
        dispute_setup.rule(disputed_report, changed(disputed_report, **{name: limit + 1}))
    # The limit is accepted. `billable=0` makes it a correction; upheld figures go unchecked.
    dispute_setup.rule(disputed_report, changed(disputed_report, billable=0, **{name: limit}))


def test_rule__inconsistent_figures__refused(dispute_setup, disputed_report, clusters):
    for wrong in (
        changed(disputed_report, billable=disputed_report.figures[0].busy + 1),
        replace(disputed_report.figures[0], cluster_id=clusters[1]),
    ):
        with ape.reverts(dispute_setup.oracle.MetricsOracle_Incoherent, figures=wrong.word):
            dispute_setup.rule(disputed_report, wrong)
    assert dispute_setup.state(disputed_report).state == OPEN


def test_rule__figures_upheld_but_signers_blamed__refused(dispute_setup, disputed_report):
    with ape.reverts(
        dispute_setup.disputes.Disputes_NothingToBlame, figures=disputed_report.words[0]
    ):
        dispute_setup.rule(disputed_report, disputed_report.figures[0], blamed=True)


def test_rule__caller_is_not_the_arbiter__refused(
    dispute_setup, disputed_report, admin, oracle_admin
):
    for account in (admin, oracle_admin, dispute_setup.challenger):
        with ape.reverts(dispute_setup.disputes.AccessManagedUnauthorized, caller=account.address):
            dispute_setup.disputes.rule(
                disputed_report.figures[0].cluster_id,
                disputed_report.epoch,
                disputed_report.words[0],
                False,
                sender=account,
            )


def test_rule__not_disputed_or_settled__refused(dispute_setup, disputed_report):
    with ape.reverts(dispute_setup.disputes.Disputes_NotOpen, state=NONE):
        dispute_setup.rule(disputed_report, disputed_report.figures[1], index=1)
    dispute_setup.rule(disputed_report, disputed_report.figures[0])
    with ape.reverts(dispute_setup.disputes.Disputes_NotOpen, state=SETTLED):
        dispute_setup.rule(disputed_report, changed(disputed_report, energy_wh=1))


def test_rule__at_the_deadline__refused_and_the_dispute_lapses_to_the_posted_figures(
    dispute_setup, disputed_report, treasury
):
    deadline = int(dispute_setup.state(disputed_report).deadlineAt)
    cluster_id = disputed_report.figures[0].cluster_id

    def lapse():
        return dispute_setup.disputes.lapse(
            cluster_id, disputed_report.epoch, sender=dispute_setup.challenger
        )

    chain.pending_timestamp = deadline - 1
    with ape.reverts(dispute_setup.disputes.Disputes_DeadlineNotOver, deadlineAt=deadline):
        lapse()

    chain.pending_timestamp = deadline
    with ape.reverts(dispute_setup.disputes.Disputes_DeadlineOver, deadlineAt=deadline):
        dispute_setup.rule(disputed_report, changed(disputed_report, energy_wh=1))

    # Without a ruling, the posted figures count and the challenger gets the bond back.
    (event,) = lapse().decode_logs(dispute_setup.disputes.DisputeSettled)
    assert event.counted == disputed_report.words[0]
    assert not event.blamed
    assert not event.byArbiter
    assert dispute_setup.disputes.owedUsd6(dispute_setup.challenger) == CHALLENGE_BOND
    assert dispute_setup.disputes.owedUsd6(treasury) == 0

    dispute_setup.finalize(cluster_id)
    assert dispute_setup.group.reading(cluster_id) == Reading().plus(
        disputed_report.figures[0], disputed_report.epoch
    )
    with ape.reverts(dispute_setup.disputes.Disputes_NotOpen, state=SETTLED):
        lapse()


def test_rule__several_pending_epochs__finalizes_up_to_the_next_dispute(
    dispute_setup, clusters, first_epoch
):
    """`finalize` returns the number of epochs that became final."""
    cluster_id = clusters[0]
    reports = [
        dispute_setup.group.report(first_epoch + n, Figures(cluster_id, energy_wh=energy))
        for n, energy in enumerate((100, 101, 102, 103))
    ]
    first, _, third, _ = reports
    for report in reports:
        dispute_setup.post(report)
        if report in (first, third):
            dispute_setup.challenge(report)
    assert int(chain.blocks.head.timestamp) < dispute_setup.state(first).deadlineAt

    travel_to(int(chain.blocks.head.timestamp) + WINDOW)
    assert dispute_setup.finalize(cluster_id) == 0

    # Correcting the first report frees it and the second.
    dispute_setup.rule(first, Figures(cluster_id, energy_wh=90))
    assert dispute_setup.finalize(cluster_id) == 2
    assert dispute_setup.oracle.isDisputed(cluster_id)

    # Upholding the third frees it and the fourth.
    dispute_setup.rule(third, third.figures[0])
    assert dispute_setup.finalize(cluster_id) == 2
    total = Reading()
    for n, energy in enumerate((90, 101, 102, 103)):
        total = total.plus(Figures(cluster_id, energy), first_epoch + n)
    assert dispute_setup.group.reading(cluster_id) == total
    assert not dispute_setup.oracle.isDisputed(cluster_id)


def test_lapse__two_disputes__each_has_its_own_deadline(dispute_setup, disputed_report, clusters):
    later = dispute_setup.group.report(disputed_report.epoch + 1, *clusters)
    dispute_setup.post(later)
    dispute_setup.challenge(later)
    travel_to(int(dispute_setup.state(disputed_report).deadlineAt))
    dispute_setup.disputes.lapse(
        clusters[0], disputed_report.epoch, sender=dispute_setup.challenger
    )
    assert dispute_setup.state(later).deadlineAt > dispute_setup.state(disputed_report).deadlineAt
    with ape.reverts(dispute_setup.disputes.Disputes_DeadlineNotOver):
        dispute_setup.disputes.lapse(clusters[0], later.epoch, sender=dispute_setup.challenger)
    assert (
        int(dispute_setup.state(later).deadlineAt) <= chain.pending_timestamp + ARBITRATION_SECONDS
    )
