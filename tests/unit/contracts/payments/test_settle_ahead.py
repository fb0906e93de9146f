"""Payments settled before it is known what will be used of them; and what came without a call."""

from __future__ import annotations

from dataclasses import replace

import pytest
from ape import chain, reverts
from ape.api import AccountAPI, ReceiptAPI

from rackstream.domain.payments.work import NO_MODEL
from tests.support.contracts.payments import DAY, ROOT, events
from tests.support.contracts.scenario import USD
from tests.support.contracts.x402 import SettlingGateway
from tests.unit.contracts.payments.conftest import BALANCE
from tests.unit.contracts.payments.test_settle import bring


@pytest.fixture
def batch(settling: SettlingGateway, customer: AccountAPI, attacker: AccountAPI) -> ReceiptAPI:
    """Three and one dollars, of which nobody has said what was used."""
    return settling.settle_ahead(
        settling.payment(customer, 3 * USD, 1), settling.payment(attacker, USD, 2)
    )


@pytest.fixture
def batch_id(settling: SettlingGateway, batch: ReceiptAPI) -> bytes:
    (settled,) = events(batch, settling.settler, "SettledAhead")
    return bytes(settled.batchId)


@pytest.fixture
def entries(settling: SettlingGateway, customer: AccountAPI, attacker: AccountAPI) -> list[int]:
    return [
        *settling.authorization(customer, 3 * USD, 1).entry,
        *settling.authorization(attacker, USD, 2).entry,
    ]


def test_settle_ahead__good_payments__wait_under_their_hash(
    settling, batch, batch_id, entries, system
):
    assert events(batch, settling.settler, "SettledAhead") == [
        settling.settler.SettledAhead(
            settling.gateway, settling.cluster, batch_id, NO_MODEL, 4 * USD, entries
        )
    ]
    waits = settling.settler.pending(batch_id)
    assert waits.amountUsd6 == 4 * USD
    assert waits.settledAt == batch.timestamp
    assert not events(batch, system.waterfall, "IncomeReceived")
    assert settling.usd.balanceOf(settling.settler) == 4 * USD


def test_settle_ahead__nothing_good__is_no_batch(settling):
    receipt = settling.settle_ahead()
    assert tuple(receipt.return_value) == (b"\0" * 32, 0)
    assert not events(receipt, settling.settler, "SettledAhead")


@pytest.mark.usefixtures("batch")
def test_allocate__by_its_gateway__credits_payers_and_pays_the_cluster(
    settling, collector, customer, batch_id, entries, system
):
    receipt = settling.allocate(entries, {0: 2 * USD})
    assert events(receipt, settling.settler, "Allocated") == [
        settling.settler.Allocated(batch_id, settling.gateway, ROOT)
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == 2 * USD
    assert income.ref == ROOT
    assert collector.balance(customer) == BALANCE + 2 * USD
    assert settling.settler.pending(batch_id).amountUsd6 == 0
    with reverts(settling.settler.X402Settler_NotPending, batchId=batch_id):
        settling.allocate(entries)


@pytest.mark.usefixtures("batch")
def test_allocate__other_gateway_work_or_entries__are_no_batch(
    settling, collector, attacker, entries
):
    thief = int(str(attacker.address), 16) << 96 | 3 * USD
    for here, words in (
        (settling.at(attacker), entries),
        (settling.serving(collector.clusters[1]), entries),
        (replace(settling, model=b"\x01" * 32), entries),
        (settling, [thief, *entries[1:]]),
        (settling, entries[:2]),
        (settling, []),
    ):
        with reverts(settling.settler.X402Settler_NotPending):
            here.allocate(words, {0: USD} if words else {})


@pytest.mark.usefixtures("batch")
def test_allocate__credit_above_a_payment__is_refused(settling, entries, batch_id):
    with reverts(settling.settler.X402Settler_OverLimit, amountUsd6=USD + 1, limit=USD):
        settling.allocate(entries, {1: USD + 1})
    assert settling.settler.pending(batch_id).amountUsd6 == 4 * USD


def test_allocate__with_a_failed_payment__passes_its_credit_over(settling, collector, customer):
    payment = settling.payment(customer, USD, 1)
    receipt = settling.settle_ahead(payment, payment)
    (settled,) = events(receipt, settling.settler, "SettledAhead")
    settling.allocate(list(settled.entries), {0: 1, 1: USD})
    assert collector.balance(customer) == BALANCE + 1


def test_settle_ahead__model_that_nobody_registered__is_refused_before_anything_moves(
    settling, system
):
    unknown = b"\x0d" * 32
    with reverts(system.models.ModelRegistry_Unknown, modelId=unknown):
        settling.settler.settleAhead((settling.cluster, unknown), b"", sender=settling.gateway)


def test_pass_on__gateway_silent_for_a_day__is_all_the_clusters(
    settling, batch, batch_id, entries, attacker, system
):
    open_at = batch.timestamp + DAY
    waiting = (settling.gateway, settling.work, entries)
    chain.pending_timestamp = open_at - 1
    with reverts(settling.settler.X402Settler_TooEarly, batchId=batch_id, openAt=open_at):
        settling.settler.passOn(*waiting, sender=attacker)
    chain.pending_timestamp = open_at
    receipt = settling.settler.passOn(*waiting, sender=attacker)
    assert events(receipt, settling.settler, "PassedOn") == [
        settling.settler.PassedOn(batch_id, settling.cluster, 4 * USD)
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == 4 * USD
    assert income.ref == batch_id
    with reverts(settling.settler.X402Settler_NotPending):
        settling.allocate(entries)
    with reverts(settling.settler.X402Settler_NotPending):
        settling.settler.passOn(*waiting, sender=attacker)


@pytest.mark.parametrize("resumed_after", [None, 2 * DAY])
def test_pass_on__deposits_paused_meanwhile__its_gateway_has_a_day_from_their_end(
    settling, collector, batch, batch_id, entries, attacker, guardian, resumed_after
):
    collector.payments.pauseInflow(3 * DAY, sender=guardian)
    if resumed_after is not None:
        chain.pending_timestamp = batch.timestamp + resumed_after
        collector.payments.resumeInflow(sender=guardian)
    end = collector.payments.inflowPausedUntil()
    waiting = (settling.gateway, settling.work, entries)
    for at in (end - 1, end, end + DAY - 1):
        if at > chain.blocks.head.timestamp:
            chain.pending_timestamp = at
        with reverts(settling.settler.X402Settler_TooEarly, batchId=batch_id, openAt=end + DAY):
            settling.settler.passOn(*waiting, sender=attacker)
    # What was not used is still its payers'.
    with chain.isolate():
        settling.allocate(entries)
    chain.pending_timestamp = end + DAY
    settling.settler.passOn(*waiting, sender=attacker)


@pytest.mark.usefixtures("batch")
def test_allocate__after_a_day_and_before_it_is_passed_on__is_still_the_gateways(
    settling, collector, customer, entries
):
    chain.pending_timestamp += 2 * DAY
    settling.allocate(entries, {0: 3 * USD})
    assert collector.balance(customer) == BALANCE + 3 * USD


def test_settle_ahead__deposits_paused__waits_for_their_end(
    settling, collector, customer, guardian
):
    collector.payments.pauseInflow(DAY, sender=guardian)
    settling.settle_ahead(settling.payment(customer, USD, 1))
    entries = settling.authorization(customer, USD, 1).entry
    with reverts(collector.payments.InflowPausable_Paused):
        settling.allocate(entries)
    collector.payments.resumeInflow(sender=guardian)
    settling.allocate(entries)


@pytest.mark.usefixtures("batch")
def test_sweep__bare_transfers_and_fronted_payments__are_the_clusters_and_no_others(
    settling, customer, attacker, batch_id, system
):
    bring(settling, customer, 5 * USD, 9)
    settling.usd.transfer(settling.pay_to, USD, sender=customer)
    receipt = settling.settler.sweep(settling.cluster, settling.gateway, sender=attacker)
    assert events(receipt, settling.settler, "Swept") == [
        settling.settler.Swept(settling.cluster, settling.gateway, settling.pay_to, 6 * USD)
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == 6 * USD
    assert bytes(income.ref) == bytes(12) + bytes.fromhex(settling.pay_to[2:])
    assert settling.settler.pending(batch_id).amountUsd6 == 4 * USD
    assert settling.usd.balanceOf(settling.settler) == 4 * USD
    with reverts(settling.settler.X402Settler_NothingToSweep, payTo=settling.pay_to):
        settling.settler.sweep(settling.cluster, settling.gateway, sender=attacker)


def test_sweep__before_the_address_has_code__makes_it(settling, customer):
    settling.usd.transfer(settling.pay_to, USD, sender=customer)
    assert not chain.provider.get_code(settling.pay_to)
    receipt = settling.settler.sweep(settling.cluster, settling.gateway, sender=customer)
    assert receipt.return_value == USD
    assert chain.provider.get_code(settling.pay_to)


def test_settle__where_bare_transfers_lie__leaves_them(settling, customer, system):
    settling.usd.transfer(settling.pay_to, 7 * USD, sender=customer)
    receipt = settling.settle(settling.payment(customer, USD, 1))
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == USD
    assert settling.usd.balanceOf(settling.pay_to) == 7 * USD
