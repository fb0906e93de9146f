"""Payments settled before it is known what will be used of them; and what came without a call."""

from dataclasses import replace

import pytest
from ape import chain, reverts
from ape.api import AccountAPI, ReceiptAPI

from rackstream.domain.payments.work import NO_MODEL
from tests.support.contracts.payments import DAY, ROOT, events
from tests.support.contracts.scenario import USD
from tests.support.contracts.x402 import SettlingGateway
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE
from tests.unit.contracts.payments.test_settle import send_to_stablecoin

BATCH_TOTAL = 3 * USD + USD


@pytest.fixture
def batch(x402_gateway: SettlingGateway, customer: AccountAPI, attacker: AccountAPI) -> ReceiptAPI:
    """Three and one dollars, of which nobody has said what was used."""
    return x402_gateway.settle_ahead(
        x402_gateway.payment(customer, 3 * USD, nonce_seed=1),
        x402_gateway.payment(attacker, USD, nonce_seed=2),
    )


@pytest.fixture
def batch_id(x402_gateway: SettlingGateway, batch: ReceiptAPI) -> bytes:
    (settled,) = events(batch, x402_gateway.settler, "SettledAhead")
    return bytes(settled.batchId)


@pytest.fixture
def entries(x402_gateway: SettlingGateway, customer: AccountAPI, attacker: AccountAPI) -> list[int]:
    return [
        *x402_gateway.authorization(customer, 3 * USD, nonce_seed=1).entry,
        *x402_gateway.authorization(attacker, USD, nonce_seed=2).entry,
    ]


def test_settle_ahead__good_payments__are_held_as_a_pending_batch(
    x402_gateway, batch, batch_id, entries, system
):
    assert events(batch, x402_gateway.settler, "SettledAhead") == [
        x402_gateway.settler.SettledAhead(
            x402_gateway.gateway, x402_gateway.cluster, batch_id, NO_MODEL, BATCH_TOTAL, entries
        )
    ]
    pending = x402_gateway.settler.pending(batch_id)
    assert pending.amountUsd6 == BATCH_TOTAL
    assert pending.settledAt == batch.timestamp
    assert not events(batch, system.waterfall, "IncomeReceived")
    assert x402_gateway.usd.balanceOf(x402_gateway.settler) == BATCH_TOTAL


def test_settle_ahead__no_payments__creates_no_batch(x402_gateway):
    receipt = x402_gateway.settle_ahead()
    batch_id, amount = receipt.return_value
    assert batch_id == bytes(32)
    assert amount == 0
    assert not events(receipt, x402_gateway.settler, "SettledAhead")


@pytest.mark.usefixtures("batch")
def test_allocate__by_its_gateway__credits_payers_and_pays_the_cluster(
    x402_gateway, collector, customer, batch_id, entries, system
):
    """The payment at position 0 of the batch is the customer's $3."""
    receipt = x402_gateway.allocate(entries, credits={0: 2 * USD})

    assert events(receipt, x402_gateway.settler, "Allocated") == [
        x402_gateway.settler.Allocated(batch_id, x402_gateway.gateway, ROOT)
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == BATCH_TOTAL - 2 * USD
    assert income.ref == ROOT
    assert collector.balance(customer) == INITIAL_BALANCE + 2 * USD
    assert x402_gateway.settler.pending(batch_id).amountUsd6 == 0
    with reverts(x402_gateway.settler.X402Settler_NotPending, batchId=batch_id):
        x402_gateway.allocate(entries)


@pytest.mark.usefixtures("batch")
def test_allocate__other_gateway_work_or_entries__is_refused(
    x402_gateway, collector, attacker, entries
):
    """An entry has two words. The first packs the payer and the amount."""
    with_other_payer = [int(str(attacker.address), 16) << 96 | 3 * USD, *entries[1:]]
    only_first_payment = entries[:2]
    for seller, words in (
        (x402_gateway.at(attacker), entries),
        (x402_gateway.serving(collector.clusters[1]), entries),
        (replace(x402_gateway, model=b"\x01" * 32), entries),
        (x402_gateway, with_other_payer),
        (x402_gateway, only_first_payment),
        (x402_gateway, []),
    ):
        with reverts(x402_gateway.settler.X402Settler_NotPending):
            seller.allocate(words, {0: USD} if words else {})


@pytest.mark.usefixtures("batch")
def test_allocate__credit_above_a_payment__is_refused(x402_gateway, entries, batch_id):
    """The payment at position 1 of the batch is $1."""
    with reverts(x402_gateway.settler.X402Settler_OverLimit, amountUsd6=USD + 1, limit=USD):
        x402_gateway.allocate(entries, credits={1: USD + 1})
    assert x402_gateway.settler.pending(batch_id).amountUsd6 == BATCH_TOTAL


def test_allocate__with_a_failed_payment__ignores_its_credit(x402_gateway, collector, customer):
    """The payment at position 1 is a duplicate, so it fails."""
    payment = x402_gateway.payment(customer, USD, nonce_seed=1)
    receipt = x402_gateway.settle_ahead(payment, payment)

    (settled,) = events(receipt, x402_gateway.settler, "SettledAhead")
    x402_gateway.allocate(list(settled.entries), credits={0: 1, 1: USD})
    assert collector.balance(customer) == INITIAL_BALANCE + 1


def test_settle_ahead__model_that_nobody_registered__is_refused_before_anything_moves(
    x402_gateway, system
):
    unknown = b"\x0d" * 32
    with reverts(system.models.ModelRegistry_Unknown, modelId=unknown):
        x402_gateway.settler.settleAhead(
            (x402_gateway.cluster, unknown), b"", sender=x402_gateway.gateway
        )


def test_pass_on__gateway_silent_for_a_day__cluster_gets_the_whole_batch(
    x402_gateway, batch, batch_id, entries, attacker, system
):
    open_at = batch.timestamp + DAY
    batch_arguments = (x402_gateway.gateway, x402_gateway.work, entries)
    chain.pending_timestamp = open_at - 1
    with reverts(x402_gateway.settler.X402Settler_TooEarly, batchId=batch_id, openAt=open_at):
        x402_gateway.settler.passOn(*batch_arguments, sender=attacker)

    chain.pending_timestamp = open_at
    receipt = x402_gateway.settler.passOn(*batch_arguments, sender=attacker)
    assert events(receipt, x402_gateway.settler, "PassedOn") == [
        x402_gateway.settler.PassedOn(batch_id, x402_gateway.cluster, BATCH_TOTAL)
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == BATCH_TOTAL
    assert income.ref == batch_id
    with reverts(x402_gateway.settler.X402Settler_NotPending):
        x402_gateway.allocate(entries)
    with reverts(x402_gateway.settler.X402Settler_NotPending):
        x402_gateway.settler.passOn(*batch_arguments, sender=attacker)


@pytest.mark.parametrize("resumed_after", [None, 2 * DAY], ids=["pause runs out", "resumed early"])
def test_pass_on__deposits_paused_meanwhile__waits_a_day_from_the_end_of_the_pause(
    x402_gateway, collector, batch, batch_id, entries, attacker, guardian, resumed_after
):
    collector.payments.pauseInflow(3 * DAY, sender=guardian)
    if resumed_after is not None:
        chain.pending_timestamp = batch.timestamp + resumed_after
        collector.payments.resumeInflow(sender=guardian)
    end = collector.payments.inflowPausedUntil()
    batch_arguments = (x402_gateway.gateway, x402_gateway.work, entries)
    for at in (end - 1, end, end + DAY - 1):
        if at > chain.blocks.head.timestamp:  # After an early resumption, `end` has been reached.
            chain.pending_timestamp = at
        with reverts(x402_gateway.settler.X402Settler_TooEarly, batchId=batch_id, openAt=end + DAY):
            x402_gateway.settler.passOn(*batch_arguments, sender=attacker)
    # Until then, the gateway can still allocate the batch.
    with chain.isolate():
        x402_gateway.allocate(entries)
    chain.pending_timestamp = end + DAY
    # No longer reverts.
    x402_gateway.settler.passOn(*batch_arguments, sender=attacker)


@pytest.mark.usefixtures("batch")
def test_allocate__after_a_day_and_before_it_is_passed_on__is_still_accepted(
    x402_gateway, collector, customer, entries
):
    """The payment at position 0 of the batch is the customer's $3."""
    chain.pending_timestamp += 2 * DAY
    x402_gateway.allocate(entries, credits={0: 3 * USD})
    assert collector.balance(customer) == INITIAL_BALANCE + 3 * USD


def test_settle_ahead__deposits_paused__allocation_waits_until_they_resume(
    x402_gateway, collector, customer, guardian
):
    collector.payments.pauseInflow(DAY, sender=guardian)
    x402_gateway.settle_ahead(x402_gateway.payment(customer, USD, nonce_seed=1))
    entries = x402_gateway.authorization(customer, USD, nonce_seed=1).entry
    with reverts(collector.payments.InflowPausable_Paused):
        x402_gateway.allocate(entries)

    collector.payments.resumeInflow(sender=guardian)
    x402_gateway.allocate(entries)
    assert x402_gateway.usd.balanceOf(x402_gateway.settler) == 0


@pytest.mark.usefixtures("batch")
def test_sweep__direct_transfers_and_front_run_payments__go_to_the_cluster(
    x402_gateway, customer, attacker, batch_id, system
):
    send_to_stablecoin(x402_gateway, customer, 5 * USD, nonce_seed=9)
    x402_gateway.usd.transfer(x402_gateway.pay_to, USD, sender=customer)
    receipt = x402_gateway.settler.sweep(
        x402_gateway.cluster, x402_gateway.gateway, sender=attacker
    )

    assert events(receipt, x402_gateway.settler, "Swept") == [
        x402_gateway.settler.Swept(
            x402_gateway.cluster, x402_gateway.gateway, x402_gateway.pay_to, (5 + 1) * USD
        )
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == (5 + 1) * USD
    assert int.from_bytes(income.ref) == int(x402_gateway.pay_to, 16)

    # A batch that was already pending is not swept.
    assert x402_gateway.settler.pending(batch_id).amountUsd6 == BATCH_TOTAL
    assert x402_gateway.usd.balanceOf(x402_gateway.settler) == BATCH_TOTAL
    with reverts(x402_gateway.settler.X402Settler_NothingToSweep, payTo=x402_gateway.pay_to):
        x402_gateway.settler.sweep(x402_gateway.cluster, x402_gateway.gateway, sender=attacker)


def test_sweep__before_the_address_has_code__deploys_it(x402_gateway, customer):
    x402_gateway.usd.transfer(x402_gateway.pay_to, USD, sender=customer)
    assert not chain.provider.get_code(x402_gateway.pay_to)
    receipt = x402_gateway.settler.sweep(
        x402_gateway.cluster, x402_gateway.gateway, sender=customer
    )
    assert receipt.return_value == USD
    assert chain.provider.get_code(x402_gateway.pay_to)


def test_settle__address_holds_a_direct_transfer__leaves_it_there(x402_gateway, customer, system):
    x402_gateway.usd.transfer(x402_gateway.pay_to, 7 * USD, sender=customer)
    receipt = x402_gateway.settle(x402_gateway.payment(customer, USD, nonce_seed=1))
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == USD
    assert x402_gateway.usd.balanceOf(x402_gateway.pay_to) == 7 * USD
