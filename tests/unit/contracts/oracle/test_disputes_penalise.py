"""Disputes.penalise: who signed figures that were wrong by its fault pays from its bond."""

from dataclasses import replace

import ape
import pytest

from tests.support.contracts.disputes import PENALTY, DisputeContracts, changed
from tests.support.contracts.oracle import Figures, Report
from tests.support.contracts.reporters import BOND, key_of, signed
from tests.support.contracts.scenario import travel_to


@pytest.fixture
def blamed_report(dispute_setup: DisputeContracts, clusters: list[int], first_epoch: int) -> Report:
    """Challenged in its second cluster and corrected, with blame."""
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    dispute_setup.challenge(report, index=1)
    dispute_setup.rule(report, changed(report, index=1, energy_wh=1), blamed=True, index=1)
    return report


def test_penalise__each_of_four_signers__pays_once_half_to_challenger_and_half_to_treasury(
    dispute_setup, blamed_report
):
    """The arbiter has blamed the signers for the report's figures at index 1."""
    registry = dispute_setup.operators.registry
    treasury = dispute_setup.disputes.TREASURY()
    for number in range(4):
        signer = dispute_setup.key(number)
        operator = dispute_setup.operators.addresses[number]
        receipt = dispute_setup.penalise(blamed_report, signer, index=1)
        (event,) = receipt.decode_logs(dispute_setup.disputes.SignerPenalised)
        assert event.signer == signer.address
        assert event.amountUsd6 == PENALTY
        (event,) = receipt.decode_logs(registry.Penalised)
        assert event.operator == operator
        assert event.forfeitedUsd6 == PENALTY
        assert event.rewardUsd6 == PENALTY // 2
        assert registry.reporter(operator).bondUsd6 == BOND - PENALTY
        with ape.reverts(
            dispute_setup.disputes.Disputes_PenalisedBefore,
            signer=signer.address,
        ):
            dispute_setup.penalise(blamed_report, signer, index=1)

    half_of_penalties = 4 * PENALTY // 2
    assert registry.owedUsd6(dispute_setup.challenger) == half_of_penalties
    assert registry.owedUsd6(treasury) == half_of_penalties

    # Once the challenger is paid, the registry holds the bonds and the treasury's half.
    balance_of = dispute_setup.stablecoin.balanceOf
    before = balance_of(dispute_setup.challenger)
    registry.pay(dispute_setup.challenger, sender=dispute_setup.arbiter)
    assert balance_of(dispute_setup.challenger) == before + half_of_penalties
    bonds = len(dispute_setup.operators.addresses) * BOND - 4 * PENALTY
    assert balance_of(registry) == bonds + half_of_penalties


def test_penalise__same_report_in_another_round__cannot_be_penalised_twice(
    dispute_setup, blamed_report
):
    dispute_setup.penalise(replace(blamed_report, round=3), dispute_setup.key(0), index=1)
    with ape.reverts(dispute_setup.disputes.Disputes_PenalisedBefore):
        dispute_setup.penalise(blamed_report, dispute_setup.key(0), index=1)


def test_penalise__eleven_faults__refused_once_the_bond_is_used_up(
    dispute_setup, clusters, first_epoch
):
    """A bond covers ten penalties."""
    registry = dispute_setup.operators.registry
    operator = dispute_setup.operators.addresses[0]

    def blame_signers(epoch: int) -> Report:
        report = dispute_setup.group.report(epoch, clusters[0])
        dispute_setup.post(report)
        dispute_setup.challenge(report)
        dispute_setup.rule(report, changed(report, energy_wh=1), blamed=True)
        # The challenger can afford only ten challenges unless it takes its own bond back.
        dispute_setup.disputes.pay(dispute_setup.challenger, sender=dispute_setup.challenger)
        return report

    for n in range(10):
        dispute_setup.penalise(blame_signers(first_epoch + n), dispute_setup.key(0))
        assert registry.reporter(operator).bondUsd6 == BOND - PENALTY * (n + 1)

    report = blame_signers(first_epoch + 10)
    assert registry.reporter(operator).bondUsd6 == 0
    with ape.reverts(registry.ReporterRegistry_NoBond, operator=operator):
        dispute_setup.penalise(report, dispute_setup.key(0))


def test_penalise__did_not_sign_that_report__refused(dispute_setup, blamed_report):
    undisputed_report = replace(blamed_report, salt=1)
    with ape.reverts(
        dispute_setup.disputes.Disputes_OtherFigures, index=1, disputed=blamed_report.words[1]
    ):
        dispute_setup.penalise(undisputed_report, dispute_setup.key(4), index=1)


def test_penalise__index_of_another_cluster_or_out_of_range__refused(dispute_setup, blamed_report):
    """The report has three clusters. The disputed one is at index 1."""
    cluster_id = blamed_report.figures[1].cluster_id
    signed_report = signed(blamed_report, dispute_setup.key(0))
    with ape.reverts(dispute_setup.disputes.Disputes_OtherFigures, index=0):
        dispute_setup.disputes.penalise(
            cluster_id, blamed_report.epoch, signed_report, 0, sender=dispute_setup.challenger
        )
    with ape.reverts(dispute_setup.disputes.Disputes_NoSuchFigures, index=3, count=3):
        dispute_setup.disputes.penalise(
            cluster_id, blamed_report.epoch, signed_report, 3, sender=dispute_setup.challenger
        )


def test_penalise__unregistered_key__refused(dispute_setup, blamed_report):
    stranger = key_of("stranger")
    with ape.reverts(
        dispute_setup.operators.registry.ReporterRegistry_UnknownSigner, signer=stranger.address
    ):
        dispute_setup.penalise(blamed_report, stranger, index=1)


def test_penalise__signature_of_zeros__refused(dispute_setup, blamed_report):
    with ape.reverts(dispute_setup.disputes.Disputes_BadSignature):
        dispute_setup.disputes.penalise(
            blamed_report.figures[1].cluster_id,
            blamed_report.epoch,
            (blamed_report.header, blamed_report.words, bytes(65)),
            1,
            sender=dispute_setup.challenger,
        )


def test_penalise__nobody_blamed__refused(dispute_setup, clusters, first_epoch):
    report = dispute_setup.group.report(first_epoch, *clusters)
    dispute_setup.post(report)
    unchallenged, corrected, upheld = range(3)
    dispute_setup.challenge(report, index=corrected)
    correction = changed(report, index=corrected, energy_wh=1)
    dispute_setup.rule(report, correction, blamed=False, index=corrected)
    dispute_setup.challenge(report, index=upheld)
    dispute_setup.rule(report, report.figures[upheld], index=upheld)

    for index in (unchallenged, corrected, upheld):
        with ape.reverts(dispute_setup.disputes.Disputes_NotBlamed, clusterId=clusters[index]):
            dispute_setup.penalise(report, dispute_setup.key(0), index)


def test_penalise__refuted_but_not_settled__refused_until_it_is(
    dispute_setup, cluster_id, first_epoch
):
    impossible = Figures(cluster_id, energy_wh=10**6)
    report = dispute_setup.group.report(first_epoch, impossible)
    dispute_setup.post(report)
    dispute_setup.disputes.refuteByHardware(
        report.root, cluster_id, first_epoch, sender=dispute_setup.challenger
    )
    with ape.reverts(dispute_setup.disputes.Disputes_NotBlamed):
        dispute_setup.penalise(report, dispute_setup.key(0))

    travel_to(int(dispute_setup.state(report).deadlineAt))
    dispute_setup.disputes.lapse(cluster_id, first_epoch, sender=dispute_setup.challenger)
    # No longer reverts.
    dispute_setup.penalise(report, dispute_setup.key(0))


def test_penalise__called_directly_on_the_registry__refused(dispute_setup, admin):
    registry = dispute_setup.operators.registry
    for account in (dispute_setup.challenger, dispute_setup.arbiter, admin):
        with ape.reverts(registry.AccessManagedUnauthorized, caller=account.address):
            registry.penalise(dispute_setup.key(0).address, PENALTY, account, sender=account)
