"""Payments that somebody else has settled: each is served once, and its unused part is refunded
once from the gateway's own balance.
"""

import asyncio
import secrets
from dataclasses import replace

import pytest
from eth_account import Account
from sqlalchemy import text

from rackstream.base.store.journal import JournalEntry, StoredReceipt
from rackstream.base.store.x402_payments import PaymentState
from rackstream.domain.errors import PaymentRefused
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.payments.work import Work
from rackstream.domain.payments.x402 import Payment
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.signing.eip712 import address_word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Signature
from rackstream.sell.gateway.x402 import exact_scheme
from tests.integration.x402.payments import (
    cancel,
    new_payment,
    settle_externally,
    spend_elsewhere,
    wait_until_settler_is_empty,
)
from tests.support.gateway.selling import until
from tests.support.gateway.x402_chain import GATEWAY, MAX_COST_USD6, PAYER, Cashier, Market
from tests.support.gateway.x402_gateway import spend

NONCE_USED = "invalid_exact_evm_nonce_already_used"


@pytest.fixture
def payment(market: Market, cashier: Cashier) -> Payment:
    return market.signed(cashier.offer, secrets.token_bytes(32))


@pytest.fixture(autouse=True)
async def _rich(market: Market, cashier: Cashier) -> None:
    """Give the gateway a stablecoin balance."""
    market.fund(GATEWAY.address, 10 * MAX_COST_USD6)


async def record_charge(cashier: Cashier, authorization: Authorization, charge: int) -> None:
    """Record output for the payment, with a unique receipt."""
    stored = StoredReceipt(
        authorization.receipt_id,
        authorization.payer,
        NOBODY,
        Work(cashier.market.cluster),
        charge,
        1,
        b"{}",
        keccak256(authorization.nonce),
        Signature(bytes(65)),
        True,
    )
    await cashier.journal.write([JournalEntry(0, None, 0, stored)])


async def serve_request(cashier: Cashier, authorization: Authorization, charge: int) -> None:
    """Serve a request for an accepted payment."""
    await cashier.exact.settle_ahead(authorization)
    await record_charge(cashier, authorization, charge)
    cashier.exact.release(authorization, has_output=True)
    await cashier.reservations.flush()


async def refunds(cashier: Cashier) -> list[int]:
    """The gateway's refunds to the payer, from the chain's events."""
    payments = cashier.payments
    payer = address_word(parse_address(PAYER.address, "payer"))
    logs = await cashier.client.logs(
        addresses=[payments.address],
        topics=[payments.abi.events["Refunded"].topic, address_word(GATEWAY.address), payer],
        from_block=0,
    )
    return [event.fields["amountUsd6"] for event in payments.decode_logs(logs)]


async def wait_for_refunds(cashier: Cashier) -> None:
    """Wait until no refund is owed."""
    async with asyncio.timeout(60):
        while await cashier.refunds.owed_usd6():  # noqa: ASYNC110 - the store has no event
            await asyncio.sleep(0.1)


async def test_accept__settled_externally__is_served_once_and_refunded_once(
    market, cashier, payment
):
    before = await cashier.credit()
    earlier_refunds = await refunds(cashier)
    settle_externally(market, cashier, payment)
    taken = await cashier.exact.accept(payment, cashier.offer)
    assert taken.state is PaymentState.EXTERNAL
    assert cashier.exact.response_for(taken).success
    with pytest.raises(PaymentRefused, match="used before"):
        await cashier.exact.accept(payment, cashier.offer)
    await serve_request(cashier, taken.authorization, charge=150)
    async with cashier.working():
        await wait_for_refunds(cashier)
    assert await cashier.credit() == before + MAX_COST_USD6 - 150
    assert await refunds(cashier) == [*earlier_refunds, MAX_COST_USD6 - 150]
    with pytest.raises(PaymentRefused, match="used before"):
        await cashier.exact.accept(payment, cashier.offer)


async def test_accept__expired_after_external_settlement__is_still_valid(
    market, cashier, monkeypatch
):
    late = new_payment(market, cashier)
    settle_externally(market, cashier, late)
    # A busy machine may need most of the minute to submit it, and the remaining validity must be
    # too short.
    monkeypatch.setattr(exact_scheme, "MIN_VALID_SECONDS", 120)
    with pytest.raises(PaymentRefused, match="too soon"):
        await cashier.exact.verify(late, cashier.offer)
    taken = await cashier.exact.accept(late, cashier.offer)
    assert taken.state is PaymentState.EXTERNAL


async def test_settle_ahead__settled_externally_after_accept__refunds_unused_part(
    market, cashier, payment
):
    before = await cashier.credit()
    async with cashier.working():
        taken = await cashier.exact.accept(payment, cashier.offer)
        settle_externally(market, cashier, payment)
        await serve_request(cashier, taken.authorization, charge=400)
        await wait_until_final(cashier, taken.authorization)
        await wait_for_refunds(cashier)
    assert await cashier.credit() == before + MAX_COST_USD6 - 400


async def wait_until_final(cashier: Cashier, authorization: Authorization) -> None:
    async with asyncio.timeout(60):
        known = await cashier.store.find(authorization.payer, authorization.nonce)
        while known is None or not known.state.is_final:
            await asyncio.sleep(0.1)
            known = await cashier.store.find(authorization.payer, authorization.nonce)


async def test_accept__external_settlement_unconfirmed__is_pending_and_can_be_sent_again(
    market, database
):
    cashier = Cashier(market, database, confirmations=5)
    payment = new_payment(market, cashier)
    settle_externally(market, cashier, payment)
    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.accept(payment, cashier.offer)
    assert refused.value.reason == "settlement_pending"
    market.node.rpc("anvil_mine", hex(5))
    taken = await cashier.exact.accept(payment, cashier.offer)
    assert taken.state is PaymentState.EXTERNAL
    await cashier.close()


async def test_accept__nonce_used_by_cancellation__is_rejected(market, cashier, payment):
    cancel(market, cashier, ExactPayment.from_payload(payment.payload).authorization.nonce)
    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.accept(payment, cashier.offer)
    assert refused.value.reason == NONCE_USED


async def test_accept__settled_by_this_gateway_before_database_loss__is_rejected(
    market, cashier, database, payment
):
    async with cashier.working():
        taken = await cashier.exact.accept(payment, cashier.offer)
        await serve_request(cashier, taken.authorization, charge=150)
        await wait_until_final(cashier, taken.authorization)
        await wait_until_settler_is_empty(cashier)
    async with database.writing() as connection:
        await connection.execute(text("delete from exact_payments"))
    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.accept(payment, cashier.offer)
    assert refused.value.reason == NONCE_USED


async def test_accept__settled_externally_without_valid_signature__is_rejected(
    market, cashier, payment
):
    settle_externally(market, cashier, payment)
    forged = {**payment.payload, "signature": "0x" + "11" * 65}
    with pytest.raises(PaymentRefused):
        await cashier.exact.accept(replace(payment, payload=forged), cashier.offer)


async def test_release__settled_externally_and_not_served__can_be_used_again(
    market, cashier, payment
):
    settle_externally(market, cashier, payment)
    taken = await cashier.exact.accept(payment, cashier.offer)
    cashier.exact.release(taken.authorization, has_output=False)
    await cashier.reservations.flush()
    assert await cashier.refunds.owed_usd6() == 0
    again = await cashier.exact.accept(payment, cashier.offer)
    assert again.state is PaymentState.EXTERNAL


async def test_accept__failed_then_settled_externally__is_served_and_refunded_once(market, cashier):
    """The payer had no balance for a moment, but anybody who saw the authorisation can still use
    it.
    """
    poor = Account.from_key(secrets.token_bytes(32))
    market.fund(poor.address, MAX_COST_USD6)
    payment = new_payment(market, cashier, poor)
    async with cashier.working():
        authorization = (await cashier.exact.accept(payment, cashier.offer)).authorization
        spend_elsewhere(market, cashier, poor)
        assert (await cashier.exact.settle_ahead(authorization)).state is PaymentState.FAILED
        cashier.exact.release(authorization, has_output=False)
        await wait_until_settler_is_empty(cashier)
    market.fund(poor.address, MAX_COST_USD6)
    with pytest.raises(PaymentRefused, match="failed on chain"):
        await cashier.exact.accept(payment, cashier.offer)

    # Once somebody else has settled it, it buys one request.
    settle_externally(market, cashier, payment)
    assert (await cashier.exact.accept(payment, cashier.offer)).state is PaymentState.EXTERNAL
    with pytest.raises(PaymentRefused, match="used before"):
        await cashier.exact.accept(payment, cashier.offer)
    await serve_request(cashier, authorization, charge=150)
    async with cashier.working():
        await wait_for_refunds(cashier)
    assert await cashier.credit(poor) == MAX_COST_USD6 - 150


async def test_recover__settled_externally_and_interrupted__refunds_by_recorded_charge(
    market, cashier, database, payment
):
    before = await cashier.credit()
    settle_externally(market, cashier, payment)
    authorization = (await cashier.exact.accept(payment, cashier.offer)).authorization
    await cashier.exact.settle_ahead(authorization)
    await record_charge(cashier, authorization, charge=30)
    restarted = Cashier(market, database)
    await restarted.reservations.recover()
    async with restarted.working():
        await wait_for_refunds(restarted)
    assert await restarted.credit() == before + MAX_COST_USD6 - 30
    await restarted.close()


async def test_facilitate__settled_externally__is_rejected(market, cashier, payment):
    """The payee may have served it already, so the payment must not be reported as a new one."""
    settle_externally(market, cashier, payment)
    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.facilitate(payment, cashier.offer)
    assert refused.value.reason == NONCE_USED


async def test_refund__balance_too_low__is_owed_and_paid_later(market, cashier, payment):
    """The payment is 1,000 and the charge 150. The gateway is one unit short of the refund of
    850."""
    refund = MAX_COST_USD6 - 150
    before = await cashier.credit()
    spend(market, GATEWAY.address, await cashier.balance(GATEWAY.address) - (refund - 1))
    settle_externally(market, cashier, payment)
    taken = await cashier.exact.accept(payment, cashier.offer)
    await serve_request(cashier, taken.authorization, charge=150)
    for _ in range(3):
        assert await cashier.refund_sender.step()
    assert b"rackstream_gateway_refunds_owed_usd6 850.0" in cashier.metrics.text()
    assert await cashier.credit() == before
    market.fund(GATEWAY.address, 1)
    async with cashier.working():
        await wait_for_refunds(cashier)
        nothing_owed = b"rackstream_gateway_refunds_owed_usd6 0.0"
        await asyncio.to_thread(until, lambda: nothing_owed in cashier.metrics.text(), "no debt")
    assert await cashier.credit() == before + refund
    assert b"rackstream_gateway_refunded_usd6_total 850.0" in cashier.metrics.text()


async def test_refund__above_daily_limit__waits_without_delaying_smaller_ones(
    market, database, cashier
):
    """Each payment is 1,000, so the refunds are 950, 700 and 200."""
    limited = Cashier(market, database, refund_day_usd6=900)
    before = await limited.credit()
    for charge in (50, 300, 800):
        payment = new_payment(market, limited)
        settle_externally(market, limited, payment)
        taken = await limited.exact.accept(payment, limited.offer)
        await serve_request(limited, taken.authorization, charge)
    async with limited.working():
        async with asyncio.timeout(60):
            while await limited.refunds.owed_usd6() > 950:  # noqa: ASYNC110 - no event
                await asyncio.sleep(0.1)
        await asyncio.sleep(1)
    # 200 and 700 are within the limit; 950 is not.
    assert await limited.credit() == before + 200 + 700
    assert await limited.refunds.owed_usd6() == 950
    await limited.close()


async def test_refund__killed_at_any_step__is_paid_once(market, cashier, database, payment):
    """Each step runs in a new process without the state of the previous one."""
    before = await cashier.credit()
    earlier_refunds = await refunds(cashier)
    settle_externally(market, cashier, payment)
    taken = await cashier.exact.accept(payment, cashier.offer)
    await serve_request(cashier, taken.authorization, charge=150)
    for _ in range(6):
        other = Cashier(market, database)
        await other.refund_sender.step()
        await other.close()
    assert await cashier.refunds.owed_usd6() == 0
    assert await cashier.credit() == before + MAX_COST_USD6 - 150
    assert await refunds(cashier) == [*earlier_refunds, MAX_COST_USD6 - 150]


async def test_refund__paid_before_database_loss__is_recorded_and_not_paid_again(
    market, cashier, database, payment
):
    """As with a database that was restored from a backup."""
    before = await cashier.credit()
    earlier_refunds = await refunds(cashier)
    settle_externally(market, cashier, payment)
    taken = await cashier.exact.accept(payment, cashier.offer)
    await serve_request(cashier, taken.authorization, charge=150)
    async with cashier.working():
        await wait_for_refunds(cashier)
        async with database.writing() as connection:
            await connection.execute(text("delete from exact_refunds"))
            await connection.execute(text("delete from transactions"))
        assert await cashier.refunds.owed_usd6() == MAX_COST_USD6 - 150
        await wait_for_refunds(cashier)
    assert await cashier.credit() == before + MAX_COST_USD6 - 150
    assert await refunds(cashier) == [*earlier_refunds, MAX_COST_USD6 - 150]


async def test_refund__process_killed_before_mining__is_paid_once(
    market, cashier, database, payment
):
    before = await cashier.credit()
    settle_externally(market, cashier, payment)
    taken = await cashier.exact.accept(payment, cashier.offer)
    await serve_request(cashier, taken.authorization, charge=150)
    market.node.rpc("evm_setAutomine", False)
    try:
        await cashier.refund_sender.step()
        restarted = Cashier(market, database)
        await restarted.refund_sender.step()
    finally:
        market.node.rpc("evm_setAutomine", True)
        market.node.rpc("evm_mine")
    async with restarted.working():
        await wait_for_refunds(restarted)
    assert await restarted.credit() == before + MAX_COST_USD6 - 150
    await restarted.close()


async def test_refund__submitted_by_a_stranger__is_paid_and_not_sent(market, cashier, payment):
    before = await cashier.credit()
    earlier_refunds = await refunds(cashier)
    settle_externally(market, cashier, payment)
    taken = await cashier.exact.accept(payment, cashier.offer)
    await serve_request(cashier, taken.authorization, charge=150)
    market.node.rpc("evm_setAutomine", False)
    try:
        # Signed and in the pool, so its calldata is public.
        await cashier.refund_sender.step()
        refund = await cashier.refunds.open()
        assert refund is not None
        market.node.rpc("anvil_dropAllTransactions")
    finally:
        market.node.rpc("evm_setAutomine", True)
    # The gateway's transaction is dropped. The node's account 3 sends the same call instead.
    market.send(market.payments, refund.calldata, sender=3)
    async with cashier.working():
        await wait_for_refunds(cashier)
    closed = await cashier.refunds.of(taken.authorization.payer, taken.authorization.nonce)
    assert closed is not None
    assert closed.tx_hash is not None
    assert await cashier.credit() == before + MAX_COST_USD6 - 150
    assert await refunds(cashier) == [*earlier_refunds, MAX_COST_USD6 - 150]


async def test_refund__block_removed_by_reorganisation__is_sent_again(market, database, cashier):
    confirming = Cashier(market, database, confirmations=2)
    before = await confirming.credit()
    payment = new_payment(market, confirming)
    settle_externally(market, confirming, payment)
    market.node.rpc("anvil_mine", hex(2))
    taken = await confirming.exact.accept(payment, confirming.offer)
    await serve_request(confirming, taken.authorization, charge=150)
    snapshot = market.node.rpc("evm_snapshot")
    await confirming.refund_sender.step()
    # The node may need a moment to mine it by itself.
    market.node.rpc("evm_mine")
    assert await confirming.credit() == before + MAX_COST_USD6 - 150
    market.node.rpc("evm_revert", snapshot)
    # The fork that wins is longer. A shorter chain looks like a node that lags.
    market.node.rpc("anvil_mine", hex(3))
    assert await confirming.credit() == before
    async with asyncio.timeout(60):
        while await confirming.refunds.owed_usd6():
            await confirming.refund_sender.step()
            market.node.rpc("evm_mine")
            await asyncio.sleep(0.2)
    assert await confirming.credit() == before + MAX_COST_USD6 - 150
    await confirming.close()
