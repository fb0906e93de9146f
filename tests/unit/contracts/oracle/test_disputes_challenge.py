"""Disputes.challenge and MetricsOracle.hold: disputed figures wait, everything else goes on."""

from dataclasses import replace

import ape
import pytest
from ape import chain

from rackstream.chain import roles
from tests.support.chain import built
from tests.support.contracts.disputes import (
    ARBITRATION_SECONDS,
    CHALLENGE_BOND,
    NONE,
    OPEN,
    SETTLED,
    WINDOW,
    DisputeContracts,
)
from tests.support.contracts.hostile import Vice
from tests.support.contracts.oracle import GRACE_SECONDS, Figures, Reading, Report, end_of
from tests.support.contracts.scenario import travel_to
from tests.support.contracts.system import force_role


@pytest.fixture
def posted_report(dispute_setup: DisputeContracts, clusters: list[int], first_epoch: int) -> Report:
    """Posted, with three clusters in it."""
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    return report


def test_challenge__posted_figures__holds_them_and_takes_the_bond(dispute_setup, posted_report):
    receipt = dispute_setup.challenge(
        posted_report, index=1, statement="Rack 7 was dark from 10:00 to 10:40"
    )

    figures = posted_report.figures[1]
    (event,) = receipt.decode_logs(dispute_setup.disputes.Challenged)
    assert event.clusterId == figures.cluster_id
    assert event.epoch == posted_report.epoch
    assert event.challenger == dispute_setup.challenger.address
    assert event.root == posted_report.root
    assert event.figures == figures.word
    assert event.statement == "Rack 7 was dark from 10:00 to 10:40"
    assert event.deadlineAt == receipt.timestamp + ARBITRATION_SECONDS
    (held,) = dispute_setup.group.events(receipt, "FiguresHeld")
    assert held == {
        "clusterId": figures.cluster_id,
        "epoch": posted_report.epoch,
        "root": posted_report.root,
        "figures": figures.word,
    }
    dispute = dispute_setup.state(posted_report, index=1)
    assert dispute.state == OPEN
    assert dispute.bonded is True
    assert dispute.blamed is False
    assert dispute.root == posted_report.root
    assert dispute.figures == figures.word
    assert dispute_setup.oracle.isDisputed(figures.cluster_id)
    assert not dispute_setup.oracle.isStale(figures.cluster_id)
    assert dispute_setup.oracle.postedFigures(figures.cluster_id, posted_report.epoch).held
    dispute_setup.assert_balance([dispute_setup.challenger], live_bonds=1)


def test_challenge__still_open_after_the_window__blocks_only_that_clusters_epochs(
    dispute_setup, posted_report, clusters
):
    """`finalize` returns the number of epochs that became final."""
    later = dispute_setup.group.report(posted_report.epoch + 1, *clusters)
    dispute_setup.challenge(posted_report, index=0)
    final_at = dispute_setup.post(later)
    travel_to(final_at + WINDOW)
    disputed, other, _ = clusters
    assert dispute_setup.finalize(disputed) == 0
    assert dispute_setup.group.reading(disputed) == Reading()
    assert dispute_setup.oracle.nextEpoch(disputed) == posted_report.epoch + 2
    assert dispute_setup.finalize(other) == 2
    assert not dispute_setup.oracle.isStale(other)


def test_challenge__a_later_epoch__earlier_ones_are_counted(dispute_setup, posted_report):
    cluster_id = posted_report.figures[0].cluster_id
    later = dispute_setup.group.report(posted_report.epoch + 1, cluster_id)
    final_at = dispute_setup.post(later)
    dispute_setup.challenge(later)
    travel_to(final_at)
    assert dispute_setup.finalize(cluster_id) == 1
    assert dispute_setup.group.reading(cluster_id).epoch == posted_report.epoch


def test_challenge__open_beyond_the_grace_period__epoch_stays_unresolved(
    dispute_setup, posted_report
):
    """The epoch's cost may still change, so it is not settled before the ruling."""
    cluster_id = posted_report.figures[0].cluster_id
    dispute_setup.challenge(posted_report)
    travel_to(end_of(posted_report.epoch) + GRACE_SECONDS + 3_600)
    assert dispute_setup.oracle.resolvedEpoch(cluster_id) == posted_report.epoch - 1

    dispute_setup.rule(posted_report, posted_report.figures[0])
    assert dispute_setup.finalize(cluster_id) == 1
    assert dispute_setup.oracle.resolvedEpoch(cluster_id) >= posted_report.epoch


def test_challenge__around_the_end_of_the_window__accepted_only_before(
    dispute_setup, clusters, first_epoch
):
    report = dispute_setup.group.report(first_epoch, *clusters)
    final_at = dispute_setup.post(report)
    travel_to(final_at - 2)
    chain.pending_timestamp = final_at - 1
    assert dispute_setup.challenge(report, index=0).timestamp == final_at - 1

    chain.pending_timestamp = final_at
    with ape.reverts(
        dispute_setup.oracle.MetricsOracle_WindowOver,
        clusterId=clusters[1],
        epoch=first_epoch,
        finalAt=final_at,
    ):
        dispute_setup.challenge(report, index=1)


def test_challenge__without_a_window__refused(dispute_setup, oracle_admin, cluster_id, first_epoch):
    dispute_setup.oracle.setDisputeWindow(0, sender=oracle_admin)
    report = dispute_setup.group.report(first_epoch, cluster_id)
    dispute_setup.post(report)
    with ape.reverts(
        dispute_setup.oracle.MetricsOracle_NotPosted, clusterId=cluster_id, epoch=first_epoch
    ):
        dispute_setup.challenge(report)


def test_challenge__figures_already_final__refused(dispute_setup, posted_report):
    cluster_id = posted_report.figures[0].cluster_id
    travel_to(int(chain.blocks.head.timestamp) + WINDOW)
    assert dispute_setup.finalize(cluster_id) == 1
    with ape.reverts(dispute_setup.oracle.MetricsOracle_NotPosted):
        dispute_setup.challenge(posted_report)


def test_challenge__twice__refused_also_once_it_is_settled(dispute_setup, posted_report):
    dispute_setup.challenge(posted_report)
    with ape.reverts(dispute_setup.disputes.Disputes_Disputed, state=OPEN):
        dispute_setup.challenge(posted_report)
    dispute_setup.rule(posted_report, posted_report.figures[0])
    with ape.reverts(dispute_setup.disputes.Disputes_Disputed, state=SETTLED):
        dispute_setup.challenge(posted_report)


def test_challenge__root_of_another_report__refused(dispute_setup, clusters, first_epoch):
    """The roots belong to the next epoch's report, and to two that were never posted."""
    report = dispute_setup.group.report(first_epoch, *clusters)
    next_report = dispute_setup.group.report(first_epoch + 1, *clusters)
    travel_to(end_of(next_report.epoch))
    dispute_setup.post(report)
    dispute_setup.post(next_report)
    resampled = dispute_setup.group.report(report.epoch, *clusters, salt=1)
    unknown = replace(report, salt=2)
    for wrong_report in (next_report, resampled, unknown):
        with ape.reverts(dispute_setup.oracle.MetricsOracle_OtherReport, root=wrong_report.root):
            dispute_setup.disputes.challenge(
                wrong_report.root, clusters[0], report.epoch, "?", sender=dispute_setup.challenger
            )
    assert dispute_setup.state(report).state == NONE


def test_challenge__cluster_in_two_reports_of_an_epoch__only_the_first_can_be_challenged(
    dispute_setup, clusters, first_epoch
):
    first = dispute_setup.group.report(first_epoch, clusters[0])
    second = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(first)
    dispute_setup.post(second)
    with ape.reverts(dispute_setup.oracle.MetricsOracle_OtherReport, root=second.root):
        dispute_setup.challenge(second, index=0)

    # Each cluster can be challenged in the report that first included it.
    dispute_setup.challenge(second, index=1)
    dispute_setup.challenge(first, index=0)


@pytest.mark.parametrize("statement", ["", "x" * 1_001])
def test_challenge__statement_empty_or_too_long__refused(dispute_setup, posted_report, statement):
    with ape.reverts(
        dispute_setup.disputes.Disputes_StatementLength,
        length=len(statement),
        minimum=1,
        maximum=1_000,
    ):
        dispute_setup.challenge(posted_report, index=0, statement=statement)


def test_challenge__challenger_cannot_pay_the_bond__refused(dispute_setup, posted_report, deployer):
    cluster_id = posted_report.figures[0].cluster_id
    with ape.reverts("ERC20: transfer amount exceeds allowance"):
        dispute_setup.disputes.challenge(
            posted_report.root, cluster_id, posted_report.epoch, "?", sender=deployer
        )
    assert not dispute_setup.oracle.isDisputed(cluster_id)


@pytest.mark.parametrize(
    ("vice", "received"),
    [
        (Vice.FEE, CHALLENGE_BOND - CHALLENGE_BOND // 100),
        (Vice.FEE_OF_ALL, 0),
        (Vice.MOVES_NOTHING, 0),
    ],
)
def test_challenge__bond_arrives_in_part__nothing_is_held(
    dispute_setup, posted_report, deployer, admin, vice, received
):
    """`Vice.FEE` makes the stablecoin keep 1 % of each transfer."""
    system = dispute_setup.operators.system
    usd = deployer.deploy(built.HostileUsd, 6)
    disputes = deployer.deploy(
        built.Disputes, admin, system.authority, system.registry, system.oracle,
        system.reporter_registry, usd,
    )  # fmt: skip
    force_role(system, roles.DISPUTES_ROLE, disputes)
    usd.rebase(dispute_setup.challenger, CHALLENGE_BOND, sender=deployer)
    usd.approve(disputes, CHALLENGE_BOND, sender=dispute_setup.challenger)
    usd.setVice(vice, sender=deployer)
    with ape.reverts(disputes.Disputes_Short, amountUsd6=CHALLENGE_BOND, receivedUsd6=received):
        replace(dispute_setup, disputes=disputes).challenge(posted_report)
    assert not dispute_setup.oracle.isDisputed(posted_report.figures[0].cluster_id)


def test_constructor__stablecoin_of_other_decimals__refused(dispute_setup, deployer):
    system = dispute_setup.operators.system
    usd = deployer.deploy(built.HostileUsd, 18)
    built_on = (system.authority, system.registry, system.oracle, system.reporter_registry)
    with ape.reverts(built.Disputes.Disputes_UnsupportedStablecoin, decimals=18, supported=6):
        deployer.deploy(built.Disputes, deployer, *built_on, usd)


def test_constructor__no_treasury__refused(dispute_setup, deployer):
    system = dispute_setup.operators.system
    built_on = (system.authority, system.registry, system.oracle, system.reporter_registry)
    with ape.reverts(built.Disputes.Disputes_ZeroAddress):
        deployer.deploy(built.Disputes, "0x" + "00" * 20, *built_on, dispute_setup.stablecoin)


def test_hold__anybody_but_the_disputes_contract__refused(dispute_setup, posted_report, oracle):
    cluster_id = posted_report.figures[0].cluster_id
    for account in (dispute_setup.challenger, dispute_setup.arbiter):
        with ape.reverts(oracle.AccessManagedUnauthorized, caller=account.address):
            oracle.hold(posted_report.root, cluster_id, posted_report.epoch, sender=account)
        with ape.reverts(oracle.AccessManagedUnauthorized, caller=account.address):
            oracle.settle(cluster_id, posted_report.epoch, posted_report.words[0], sender=account)


def test_posted_figures__posted_challenged_or_final__returns_each_state(
    dispute_setup, clusters, first_epoch
):
    report = dispute_setup.group.report(first_epoch, *clusters)
    final_at = dispute_setup.post(report)
    challenged, finalized, _ = clusters
    posted_figures = dispute_setup.oracle.postedFigures
    held, not_held = True, False
    for cluster_id, word in zip(clusters, report.words, strict=True):
        assert posted_figures(cluster_id, first_epoch) == (word, final_at, not_held)

    dispute_setup.challenge(report, index=0)
    assert posted_figures(challenged, first_epoch) == (report.words[0], final_at, held)

    # Final figures leave the queue, and are added to the reading.
    travel_to(final_at)
    dispute_setup.finalize(finalized)
    assert posted_figures(finalized, first_epoch) == (0, 0, not_held)
    assert dispute_setup.group.reading(finalized) == Reading().plus(Figures(finalized), first_epoch)


def test_challenge__two_clusters__takes_two_bonds_that_cannot_be_withdrawn(
    dispute_setup, posted_report
):
    before = dispute_setup.stablecoin.balanceOf(dispute_setup.challenger)
    dispute_setup.challenge(posted_report, index=0)
    dispute_setup.challenge(posted_report, index=1)
    assert (
        dispute_setup.stablecoin.balanceOf(dispute_setup.challenger) == before - 2 * CHALLENGE_BOND
    )
    dispute_setup.assert_balance(
        [dispute_setup.challenger, dispute_setup.disputes.TREASURY()], live_bonds=2
    )
    with ape.reverts(
        dispute_setup.disputes.Disputes_NothingOwed, account=dispute_setup.challenger.address
    ):
        dispute_setup.disputes.pay(dispute_setup.challenger, sender=dispute_setup.arbiter)
