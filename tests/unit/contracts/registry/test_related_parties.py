"""RelatedParties: declared easily and backwards, ended by the registrar alone and forwards."""

import pytest
from ape import chain, reverts
from ape.contracts import ContractInstance

from tests.support.contracts.access import MISSING_POWER, UNAUTHORIZED, error_arguments, revert_data
from tests.support.contracts.scenario import EPOCH_SECONDS, Scenario, current_epoch
from tests.support.contracts.system import System

DOCUMENT_HASH = b"\x44" * 32


@pytest.fixture
def related(system: System) -> ContractInstance:
    return system.related


@pytest.fixture
def cluster_id(scenario: Scenario) -> int:
    return scenario.register_cluster()


def test_declare__by_account_issuer_or_registrar__is_stored_and_logged(
    related, cluster_id, issuer, registrar, customer
):
    """Each declaration moves the start one epoch earlier, because a repeat must do so."""
    epoch = current_epoch()
    for number, sender in enumerate((customer, issuer, registrar)):
        receipt = related.declare(
            cluster_id, customer, epoch - number, DOCUMENT_HASH, sender=sender
        )
        event = related.RelationDeclared(
            clusterId=cluster_id,
            account=customer,
            declarer=sender,
            fromEpoch=epoch - number,
            documentHash=DOCUMENT_HASH,
        )
        assert receipt.events == [event]
    declared, from_epoch, to_epoch = related.relationOf(cluster_id, customer)
    assert declared
    assert from_epoch == epoch - 2
    assert to_epoch == 0


def test_declare__by_anybody_else__refused(
    related, cluster_id, customer, other_issuer, operator, scenario
):
    scenario.register_cluster(other_issuer)
    for sender in (other_issuer, operator):
        with reverts(
            related.RelatedParties_NotADeclarer,
            caller=sender.address,
            clusterId=cluster_id,
            account=customer.address,
        ):
            related.declare(cluster_id, customer, 0, DOCUMENT_HASH, sender=sender)


def test_declare__zero_address__refused(related, cluster_id, registrar):
    with reverts(related.RelatedParties_ZeroAddress):
        related.declare(cluster_id, "0x" + "00" * 20, 0, DOCUMENT_HASH, sender=registrar)


def test_declare__unknown_cluster__refused(related, cluster_id, registrar):
    with reverts(related.RelatedParties_UnknownCluster, clusterId=cluster_id + 1):
        related.declare(cluster_id + 1, registrar, 0, DOCUMENT_HASH, sender=registrar)


def test_declare__future_epoch__refused(related, cluster_id, issuer, customer):
    epoch = current_epoch()
    with reverts(related.RelatedParties_InTheFuture, fromEpoch=epoch + 1, limit=epoch):
        related.declare(cluster_id, customer, epoch + 1, DOCUMENT_HASH, sender=issuer)
    related.declare(cluster_id, customer, epoch, DOCUMENT_HASH, sender=issuer)
    assert related.isRelatedIn(cluster_id, customer, epoch)


def test_declare__existing_relation__start_can_only_move_earlier(
    related, cluster_id, issuer, customer
):
    epoch = current_epoch()
    related.declare(cluster_id, customer, epoch - 5, DOCUMENT_HASH, sender=issuer)
    for later in (epoch - 5, epoch):
        with reverts(related.RelatedParties_NotEarlier, fromEpoch=later, limit=epoch - 5):
            related.declare(cluster_id, customer, later, DOCUMENT_HASH, sender=issuer)
    related.declare(cluster_id, customer, 0, DOCUMENT_HASH, sender=issuer)
    assert related.isRelatedIn(cluster_id, customer, 0)


def test_end__by_the_registrar__applies_from_the_next_epoch_on(
    related, cluster_id, issuer, registrar, customer
):
    epoch = current_epoch()
    related.declare(cluster_id, customer, epoch - 2, DOCUMENT_HASH, sender=issuer)

    receipt = related.end(cluster_id, customer, DOCUMENT_HASH, sender=registrar)

    assert receipt.events == [
        related.RelationEnded(
            clusterId=cluster_id, account=customer, toEpoch=epoch, documentHash=DOCUMENT_HASH
        )
    ]
    assert not related.isRelatedIn(cluster_id, customer, epoch - 3)
    assert related.isRelatedIn(cluster_id, customer, epoch - 2)
    assert related.isRelatedIn(cluster_id, customer, epoch)
    assert not related.isRelatedIn(cluster_id, customer, epoch + 1)
    with reverts(related.RelatedParties_NotRelated, clusterId=cluster_id, account=customer.address):
        related.end(cluster_id, customer, DOCUMENT_HASH, sender=registrar)


def test_end__by_issuer_or_account__refused(related, cluster_id, issuer, customer):
    related.declare(cluster_id, customer, 0, DOCUMENT_HASH, sender=issuer)
    [abi] = [method for method in related.contract_type.mutable_methods if method.name == "end"]
    named = {"clusterId": cluster_id, "account": customer.address}
    for caller in (issuer.address, customer.address):
        data = revert_data(related, abi, caller, **named)
        assert error_arguments(data, UNAUTHORIZED) == (caller.lower(),)
        assert error_arguments(data, MISSING_POWER) is None


def test_end__nobody_declared__refused(related, cluster_id, registrar, customer):
    with reverts(related.RelatedParties_NotRelated):
        related.end(cluster_id, customer, DOCUMENT_HASH, sender=registrar)


def test_declare__again_after_the_end__must_not_overlap_the_ended_relation(
    related, cluster_id, issuer, registrar, customer
):
    epoch = current_epoch()
    related.declare(cluster_id, customer, epoch, DOCUMENT_HASH, sender=issuer)
    related.end(cluster_id, customer, DOCUMENT_HASH, sender=registrar)
    chain.pending_timestamp = (epoch + 1) * EPOCH_SECONDS
    with reverts(related.RelatedParties_Overlap, fromEpoch=epoch, limit=epoch + 1):
        related.declare(cluster_id, customer, epoch, DOCUMENT_HASH, sender=issuer)

    related.declare(cluster_id, customer, epoch + 1, DOCUMENT_HASH, sender=customer)
    declared, from_epoch, to_epoch = related.relationOf(cluster_id, customer)
    assert declared
    assert from_epoch == epoch + 1
    assert to_epoch == 0
