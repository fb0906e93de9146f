"""Disputes.penalise: who signed figures that were wrong by its fault pays from its bond."""

from __future__ import annotations

from dataclasses import replace

import ape
import pytest

from tests.support.contracts.disputes import PENALTY, DisputeContracts, changed
from tests.support.contracts.oracle import Figures, Report
from tests.support.contracts.reporters import BOND, key_of, signed
from tests.support.contracts.scenario import travel_to


@pytest.fixture
def report(dispute_setup: DisputeContracts, clusters: list[int], first_epoch: int) -> Report:
    """Challenged in its second cluster and corrected, with blame."""
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    dispute_setup.challenge(report, index=1)
    dispute_setup.rule(report, changed(report, index=1, energy_wh=1), blamed=True, index=1)
    return report


def test_penalise__each_of_four_signers__pays_once_half_to_challenger_and_half_to_treasury(
    dispute_setup, report
):
    registry = dispute_setup.operators.registry
    treasury = dispute_setup.disputes.TREASURY()
    for number in range(4):
        receipt = dispute_setup.penalise(report, dispute_setup.key(number), index=1)
        (event,) = receipt.decode_logs(dispute_setup.disputes.SignerPenalised)
        assert event.signer == dispute_setup.key(number).address
        assert event.amountUsd6 == PENALTY
        (event,) = receipt.decode_logs(registry.Penalised)
        assert event.operator == dispute_setup.operators.addresses[number]
        assert event.forfeitedUsd6 == PENALTY
        assert event.rewardUsd6 == PENALTY // 2
        assert (
            registry.reporter(dispute_setup.operators.addresses[number]).bondUsd6 == BOND - PENALTY
        )
        with ape.reverts(
            dispute_setup.disputes.Disputes_PenalisedBefore,
            signer=dispute_setup.key(number).address,
        ):
            dispute_setup.penalise(report, dispute_setup.key(number), index=1)
    assert registry.owedUsd6(dispute_setup.challenger) == 4 * PENALTY // 2
    assert registry.owedUsd6(treasury) == 4 * PENALTY // 2
    before = dispute_setup.stablecoin.balanceOf(dispute_setup.challenger)
    registry.pay(dispute_setup.challenger, sender=dispute_setup.arbiter)
    assert dispute_setup.stablecoin.balanceOf(dispute_setup.challenger) == before + 4 * PENALTY // 2
    bonds = 5 * BOND - 4 * PENALTY
    assert dispute_setup.stablecoin.balanceOf(registry) == bonds + 4 * PENALTY // 2


def test_penalise__same_report_in_another_round__cannot_be_penalised_twice(dispute_setup, report):
    dispute_setup.penalise(replace(report, round=3), dispute_setup.key(0), index=1)
    with ape.reverts(dispute_setup.disputes.Disputes_PenalisedBefore):
        dispute_setup.penalise(report, dispute_setup.key(0), index=1)


def test_penalise__eleven_faults__refused_once_the_bond_is_used_up(
    dispute_setup, clusters, first_epoch
):
    """A bond covers ten penalties."""
    registry = dispute_setup.operators.registry
    operator = dispute_setup.operators.addresses[0]
    for n in range(11):
        report = dispute_setup.group.report(first_epoch + n, clusters[0])
        dispute_setup.post(report)
        dispute_setup.challenge(report)
        dispute_setup.rule(report, changed(report, energy_wh=1), blamed=True)
        dispute_setup.disputes.pay(dispute_setup.challenger, sender=dispute_setup.challenger)
        if n < 10:
            dispute_setup.penalise(report, dispute_setup.key(0))
        assert registry.reporter(operator).bondUsd6 == max(BOND - PENALTY * (n + 1), 0)
    with ape.reverts(registry.ReporterRegistry_NoBond, operator=operator):
        dispute_setup.penalise(report, dispute_setup.key(0))


def test_penalise__did_not_sign_that_report__refused(dispute_setup, report):
    other = replace(report, salt=1)
    with ape.reverts(
        dispute_setup.disputes.Disputes_OtherFigures, index=1, disputed=report.words[1]
    ):
        dispute_setup.disputes.penalise(
            report.figures[1].cluster_id,
            report.epoch,
            signed(other, dispute_setup.key(4)),
            1,
            sender=dispute_setup.challenger,
        )


def test_penalise__index_of_another_cluster_or_out_of_range__refused(dispute_setup, report):
    cluster_id = report.figures[1].cluster_id
    one = signed(report, dispute_setup.key(0))
    with ape.reverts(dispute_setup.disputes.Disputes_OtherFigures, index=0):
        dispute_setup.disputes.penalise(
            cluster_id, report.epoch, one, 0, sender=dispute_setup.challenger
        )
    with ape.reverts(dispute_setup.disputes.Disputes_NoSuchFigures, index=3, count=3):
        dispute_setup.disputes.penalise(
            cluster_id, report.epoch, one, 3, sender=dispute_setup.challenger
        )


def test_penalise__unregistered_key__refused(dispute_setup, report):
    stranger = key_of("stranger")
    with ape.reverts(
        dispute_setup.operators.registry.ReporterRegistry_UnknownSigner, signer=stranger.address
    ):
        dispute_setup.penalise(report, stranger, index=1)


def test_penalise__signature_of_zeros__refused(dispute_setup, report):
    with ape.reverts(dispute_setup.disputes.Disputes_BadSignature):
        dispute_setup.disputes.penalise(
            report.figures[1].cluster_id,
            report.epoch,
            (report.header, report.words, bytes(65)),
            1,
            sender=dispute_setup.challenger,
        )


def test_penalise__nobody_blamed__refused(dispute_setup, clusters, first_epoch):
    """The first cluster is unchallenged, the second corrected without blame, the third upheld."""
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    for index in range(3):
        with ape.reverts(dispute_setup.disputes.Disputes_NotBlamed, clusterId=clusters[index]):
            dispute_setup.penalise(report, dispute_setup.key(0), index)
        if index == 0:
            dispute_setup.challenge(report, index=1)
            dispute_setup.rule(report, changed(report, index=1, energy_wh=1), index=1)
            dispute_setup.challenge(report, index=2)
            dispute_setup.rule(report, report.figures[2], index=2)


def test_penalise__refuted_but_not_settled__refused_until_it_is(
    dispute_setup, cluster_id, first_epoch
):
    report = dispute_setup.group.report(first_epoch, Figures(cluster_id, energy_wh=10**6))
    dispute_setup.post(report)
    dispute_setup.disputes.refuteByHardware(
        report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
    )
    with ape.reverts(dispute_setup.disputes.Disputes_NotBlamed):
        dispute_setup.penalise(report, dispute_setup.key(0))
    travel_to(int(dispute_setup.state(report).deadlineAt))
    dispute_setup.disputes.lapse(cluster_id, first_epoch, sender=dispute_setup.challenger)
    dispute_setup.penalise(report, dispute_setup.key(0))


def test_penalise__called_directly_on_the_registry__refused(dispute_setup, admin):
    for account in (dispute_setup.challenger, dispute_setup.arbiter, admin):
        with ape.reverts():
            dispute_setup.operators.registry.penalise(
                dispute_setup.key(0).address, PENALTY, account, sender=account
            )
