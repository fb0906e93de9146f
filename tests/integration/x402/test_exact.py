"""Payments of the scheme `exact` on a real chain, with failures at every step."""

import asyncio
import secrets
from dataclasses import replace
from unittest.mock import patch

import pytest
from eth_abi.abi import encode
from eth_account import Account
from sqlalchemy import text
from x402.mechanisms.evm.constants import ERC6492_MAGIC_VALUE, ERR_UNDEPLOYED_SMART_WALLET

from rackstream.base.store.journal import JournalEntry, StoredReceipt
from rackstream.base.store.x402_payments import PaymentState
from rackstream.domain.errors import ChainUnavailable, PaymentRefused
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.payments.work import Work
from rackstream.domain.payments.x402 import Offer, Payment
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Signature
from tests.integration.x402.payments import (
    cancel,
    new_payment,
    settle_externally,
    spend_elsewhere,
    wait_until_settler_is_empty,
)
from tests.support.chain.lagging import forgetting, relayed
from tests.support.gateway.selling import until
from tests.support.gateway.x402_chain import GATEWAY, MAX_COST_USD6, PAYER, USDC, Cashier, Market

RECEIPT = keccak256(b"receipt")
ERC6492_SIGNATURE = to_hex(
    encode(["address", "bytes", "bytes"], [USDC, b"deploy", b"\x01"]) + ERC6492_MAGIC_VALUE
)


@pytest.fixture
def payment(market: Market, cashier: Cashier) -> Payment:
    return new_payment(market, cashier)


async def test_settle__partly_used__pays_the_cluster_and_credits_the_rest(cashier, payment):
    before = await cashier.credit()
    async with cashier.working():
        taken = await cashier.exact.accept(payment, cashier.offer)
        settled = await cashier.exact.settle(taken.authorization, 400, RECEIPT)
    assert settled.state is PaymentState.SETTLED
    assert await cashier.credit() == before + MAX_COST_USD6 - 400
    response = await cashier.exact.response(settled)
    assert response.success
    assert response.transaction == to_hex(settled.tx_hash or b"")
    assert str(response.payer) == str(PAYER.address)


async def test_settle__concurrent_payments__share_transactions(market, cashier):
    payments = [new_payment(market, cashier) for _ in range(12)]
    taken = [await cashier.exact.accept(payment, cashier.offer) for payment in payments]
    orders = [(payment.authorization, MAX_COST_USD6, RECEIPT) for payment in taken]
    # With no time to wait, this only stores the orders.
    await asyncio.gather(*(cashier.exact.settle(*order, seconds=0) for order in orders))
    async with cashier.working():
        settled = await asyncio.gather(*(cashier.exact.settle(*order) for order in orders))
    assert {payment.state for payment in settled} == {PaymentState.SETTLED}
    assert len({payment.tx_hash for payment in settled}) == 1


async def test_settle_ahead__partly_used_later__credits_the_rest(cashier, payment):
    before = await cashier.credit()
    async with cashier.working():
        taken = await cashier.exact.accept(payment, cashier.offer)
        settled = await cashier.exact.settle_ahead(taken.authorization)
        assert settled.state is PaymentState.SETTLED
        held = await cashier.balance(cashier.settler.address)
        assert held == MAX_COST_USD6
        await record_charge(cashier, taken.authorization, charge=150)
        cashier.exact.release(taken.authorization, has_output=True)
        await wait_until_settler_is_empty(cashier)
    assert await cashier.credit() == before + MAX_COST_USD6 - 150


async def test_accept__deposits_paused__is_rejected_and_pending_usage_is_reported_later(
    market, cashier, payment
):
    before = await cashier.credit()
    other = new_payment(market, cashier)
    async with cashier.working():
        taken = await cashier.exact.accept(payment, cashier.offer)
        assert (await cashier.exact.settle_ahead(taken.authorization)).state.is_paid
        with market.inflow_paused():
            await record_charge(cashier, taken.authorization, charge=150)
            cashier.exact.release(taken.authorization, has_output=True)
            # Unused amounts could not be returned for days.
            for submit in (cashier.exact.accept, cashier.exact.facilitate):
                with pytest.raises(PaymentRefused, match="paused until") as refused:
                    await submit(other, cashier.offer)
                assert refused.value.reason == "invalid_transaction_state"
            assert await cashier.balance(cashier.settler.address) == MAX_COST_USD6
        await wait_until_settler_is_empty(cashier)
        assert await cashier.credit() == before + MAX_COST_USD6 - 150
        taken = await cashier.exact.accept(other, cashier.offer)
        assert (
            await cashier.exact.settle(taken.authorization, MAX_COST_USD6, RECEIPT)
        ).state.is_paid


async def record_charge(cashier: Cashier, authorization: Authorization, charge: int) -> None:
    """Record output for the payment."""
    stored = StoredReceipt(
        authorization.receipt_id,
        authorization.payer,
        NOBODY,
        Work(cashier.market.cluster),
        charge,
        1,
        b"{}",
        RECEIPT,
        Signature(bytes(65)),
        True,
    )
    await cashier.journal.write([JournalEntry(0, None, 0, stored)])


@pytest.mark.parametrize(
    ("charge", "used"),
    [
        pytest.param(None, 0, id="no charge recorded"),
        pytest.param(30, 30, id="partly used"),
        pytest.param(MAX_COST_USD6 + 1, MAX_COST_USD6, id="capped at the payment"),
    ],
)
async def test_recover__settled_ahead_and_interrupted__uses_the_recorded_charge(
    market, database, payment, charge, used
):
    crashed = Cashier(market, database)
    async with crashed.working():
        authorization = (await crashed.exact.accept(payment, crashed.offer)).authorization
        await crashed.exact.settle_ahead(authorization)
        if charge is not None:
            await record_charge(crashed, authorization, charge)
    await crashed.close()
    restarted = Cashier(market, database)
    await restarted.reservations.recover()
    recorded = await restarted.store.find(authorization.payer, authorization.nonce)
    assert recorded is not None
    assert recorded.used_usd6 == used
    async with restarted.working():
        await wait_until_settler_is_empty(restarted)
    await restarted.close()


async def test_release__pending_and_settled_later__credits_everything(market, cashier, payment):
    before = await cashier.credit()
    taken = await cashier.exact.accept(payment, cashier.offer)
    market.node.rpc("evm_setAutomine", False)
    try:
        async with cashier.working():
            cashier.exact.settle_ahead_seconds = 1.0
            waiting = await cashier.exact.settle_ahead(taken.authorization)
            assert not waiting.state.is_final
            cashier.exact.release(taken.authorization, has_output=False)
            market.node.rpc("evm_setAutomine", True)
            market.node.rpc("evm_mine")
            async with asyncio.timeout(60):
                while await cashier.credit() == before:  # noqa: ASYNC110 - a chain has no event
                    await asyncio.sleep(0.1)
    finally:
        market.node.rpc("evm_setAutomine", True)
    assert await cashier.credit() == before + MAX_COST_USD6


async def test_accept__concurrent_payments_above_balance__are_rejected(market, cashier):
    poor = Account.from_key(secrets.token_bytes(32))
    market.fund(poor.address, 2 * MAX_COST_USD6 - 1)
    first, second = (new_payment(market, cashier, poor) for _ in range(2))
    taken = await cashier.exact.accept(first, cashier.offer)
    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.accept(second, cashier.offer)
    assert refused.value.reason == "invalid_exact_evm_insufficient_balance"
    assert "the wallet has $" in refused.value.message
    cashier.exact.release(taken.authorization, has_output=False)
    await cashier.reservations.flush()
    await cashier.exact.accept(second, cashier.offer)  # No longer raises.


async def test_accept__same_payment_again__is_rejected_until_released(cashier, payment):
    taken = await cashier.exact.accept(payment, cashier.offer)
    with pytest.raises(PaymentRefused, match="used before"):
        await cashier.exact.accept(payment, cashier.offer)
    cashier.exact.release(taken.authorization, has_output=False)
    await cashier.exact.accept(payment, cashier.offer)  # No longer raises.


async def test_settle__killed_at_any_step__charges_once(market, database, payment):
    """Each step runs in a new process without the state of the previous one."""
    cashier = Cashier(market, database)
    payer = ExactPayment.from_payload(payment.payload).authorization.payer
    before = await cashier.balance(payer)
    taken = await cashier.exact.accept(payment, cashier.offer)
    await cashier.exact.settle(taken.authorization, MAX_COST_USD6, RECEIPT, seconds=0)
    for _ in range(6):
        await cashier.close()
        cashier = Cashier(market, database)
        await cashier.reservations.recover()
        await cashier.batch_settler.step()
    recorded = await cashier.store.find(payer, taken.authorization.nonce)
    assert recorded is not None
    assert recorded.state is PaymentState.SETTLED
    assert await cashier.balance(payer) == before - MAX_COST_USD6
    await cashier.close()


async def test_settle__sent_again_after_settling__counts_as_settled_by_this_gateway(
    market, database, payment
):
    """Two transactions were mined for one batch, and the first one found had no effect."""
    cashier = Cashier(market, database, confirmations=5)
    taken = await cashier.exact.accept(payment, cashier.offer)
    async with cashier.working():
        paid = await cashier.exact.settle(taken.authorization, MAX_COST_USD6, RECEIPT)
    (batch,) = await cashier.store.open_batches()

    # Send the batch again, and record that copy with id 0, before the original.
    again = {"from": GATEWAY.address, "to": batch.target, "data": to_hex(batch.calldata)}
    market.node.rpc("anvil_impersonateAccount", GATEWAY.address)
    hash_ = market.node.rpc("eth_sendTransaction", again | {"gas": hex(10**6)})
    market.node.rpc("anvil_stopImpersonatingAccount", GATEWAY.address)
    async with database.writing() as connection:
        await connection.execute(
            text(
                "insert into transactions (id, purpose, sender, nonce, hash, raw, max_fee,"
                " max_priority_fee, created_at_ms, state) overriding system value"
                " select 0, purpose, sender, nonce + 1, decode(:hash, 'hex'), raw, max_fee,"
                " max_priority_fee, created_at_ms, state from transactions"
            ),
            {"hash": str(hash_)[2:]},
        )
    market.node.rpc("anvil_mine", hex(6))  # more than the 5 confirmations
    assert await cashier.batch_settler.step()
    recorded = await cashier.store.find(taken.authorization.payer, taken.authorization.nonce)
    assert recorded is not None
    assert recorded.state == PaymentState.SETTLED
    assert recorded.tx_hash == paid.tx_hash
    await cashier.close()


async def test_settle__gas_above_the_limit__is_never_pending_without_a_hash(cashier, payment):
    taken = await cashier.exact.accept(payment, cashier.offer)
    cashier.exact.batch_settler.sender.max_fee_per_gas = -1

    with pytest.raises(PaymentRefused, match="gas price is above"):
        await cashier.exact.verify(payment, cashier.offer)
    async with cashier.working():
        waiting = await cashier.exact.settle(
            taken.authorization, MAX_COST_USD6, RECEIPT, seconds=0.2
        )
    response = await cashier.exact.response(waiting)

    assert response.error_reason == "unexpected_settle_error"
    assert response.transaction == ""


async def test_settle__chain_too_slow__is_pending_and_settles_later(market, cashier, payment):
    taken = await cashier.exact.accept(payment, cashier.offer)
    market.node.rpc("evm_setAutomine", False)
    try:
        async with cashier.working():
            waiting = await cashier.exact.settle(
                taken.authorization, MAX_COST_USD6, RECEIPT, seconds=1.0
            )
            await asyncio.to_thread(
                until, lambda: market.node.rpc("txpool_status")["pending"] != "0x0", "sent"
            )
            response = await cashier.exact.response(waiting)
            assert not response.success
            assert response.error_reason == "settlement_pending"
            assert response.transaction
            market.node.rpc("evm_mine")
            settled = await cashier.exact.settle(taken.authorization, MAX_COST_USD6, RECEIPT)
    finally:
        market.node.rpc("evm_setAutomine", True)
    assert settled.state is PaymentState.SETTLED
    assert to_hex(settled.tx_hash or b"") == response.transaction


@pytest.mark.parametrize("is_ahead", [False, True])
async def test_settle__settled_externally_after_accept__is_paid_and_marked(
    market, cashier, payment, is_ahead
):
    taken = await cashier.exact.accept(payment, cashier.offer)
    settle_externally(market, cashier, payment)
    async with cashier.working():
        if is_ahead:
            recorded = await cashier.exact.settle_ahead(taken.authorization)
        else:
            recorded = await cashier.exact.settle(taken.authorization, 1, RECEIPT)
    assert recorded.state is PaymentState.EXTERNAL
    assert (await cashier.exact.response(recorded)).success


async def test_settle__cancelled_after_accept__is_not_paid(market, cashier, payment):
    taken = await cashier.exact.accept(payment, cashier.offer)
    authorization = taken.authorization
    cancel(market, cashier, authorization.nonce)
    async with cashier.working():
        recorded = await cashier.exact.settle(authorization, MAX_COST_USD6, RECEIPT)
    assert recorded.state == PaymentState.FAILED
    assert recorded.reason == "authorization_cancelled"
    assert not (await cashier.exact.response(recorded)).success


async def test_settle__balance_spent_after_accept__fails_alone(market, cashier, payment):
    poor = Account.from_key(secrets.token_bytes(32))
    market.fund(poor.address, MAX_COST_USD6)
    bad = new_payment(market, cashier, poor)
    taken = [await cashier.exact.accept(offered, cashier.offer) for offered in (bad, payment)]
    spend_elsewhere(market, cashier, poor)
    futures = [
        asyncio.ensure_future(cashier.exact.settle(payment.authorization, MAX_COST_USD6, RECEIPT))
        for payment in taken
    ]
    async with cashier.working():
        failed, settled = await asyncio.gather(*futures)
    assert failed.state == PaymentState.FAILED
    assert failed.reason == "transaction_failed"
    assert settled.state is PaymentState.SETTLED


async def test_accept__payment_of_payer_failed_recently__is_rejected_for_an_hour(
    market, cashier, database
):
    poor = Account.from_key(secrets.token_bytes(32))
    market.fund(poor.address, MAX_COST_USD6)
    async with cashier.working():
        payment = new_payment(market, cashier, poor)
        authorization = (await cashier.exact.accept(payment, cashier.offer)).authorization
        spend_elsewhere(market, cashier, poor)
        failed = await cashier.exact.settle(authorization, MAX_COST_USD6, RECEIPT)
    assert failed.state is PaymentState.FAILED
    market.fund(poor.address, MAX_COST_USD6)
    again = new_payment(market, cashier, poor)
    with pytest.raises(PaymentRefused, match="failed on chain") as refused:
        await cashier.exact.accept(again, cashier.offer)
    assert refused.value.limit == failed.taken_at_ms // 1_000 + 3_600 + 1

    # Make the failure older than an hour.
    async with database.writing() as connection:
        await connection.execute(text("update exact_payments set taken_at_ms = 0"))
    assert (await cashier.exact.accept(again, cashier.offer)).state is PaymentState.TAKEN


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"scheme": "voucher"}, "unsupported_scheme"),
        ({"network": "eip155:1"}, "network_mismatch"),
        ({"amount": MAX_COST_USD6 + 1}, "invalid_payment_requirements"),
        ({"extra": {}}, "invalid_payment_requirements"),
    ],
)
async def test_verify__accepted_terms_differ_from_offer__is_rejected(
    cashier, payment, change, reason
):
    other = replace(payment, accepted=replace(payment.accepted, **change))
    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.verify(other, cashier.offer)
    assert refused.value.reason == reason


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"asset": GATEWAY.address}, "unsupported_asset"),
        ({"extra": {"name": "USDC"}}, "missing_eip712_domain"),
        (
            {"extra": {"name": "USD Coin", "version": "2"}},
            "invalid_exact_evm_token_name_mismatch",
        ),
        ({"pay_to": GATEWAY.address}, "invalid_exact_evm_payload_recipient_mismatch"),
        ({"amount": MAX_COST_USD6 + 1}, "invalid_exact_evm_payload_authorization_value_mismatch"),
    ],
)
async def test_verify__signature_for_another_offer__is_rejected(cashier, payment, change, reason):
    offer: Offer = replace(cashier.offer, **change)
    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.verify(replace(payment, accepted=offer), offer)
    assert refused.value.reason == reason


async def test_verify__expires_soon__is_rejected(market, cashier):
    late = market.signed(cashier.offer, secrets.token_bytes(32), lasts_seconds=4)
    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.verify(late, cashier.offer)
    assert refused.value.reason == "invalid_exact_evm_payload_authorization_valid_before"


async def test_verify__forged_used_or_not_covered__is_rejected_with_the_reason(
    market, cashier, payment
):
    forged = {**payment.payload, "signature": "0x" + "11" * 65}
    poor = Account.from_key(secrets.token_bytes(32))
    uncovered = new_payment(market, cashier, poor)
    used = new_payment(market, cashier)
    settle_externally(market, cashier, used)
    for submitted, reason in (
        (replace(payment, payload=forged), "invalid_exact_evm_payload_signature"),
        (replace(payment, payload={}), "invalid_payload"),
        (uncovered, "invalid_exact_evm_insufficient_balance"),
        (used, "invalid_exact_evm_nonce_already_used"),
    ):
        with pytest.raises(PaymentRefused) as refused:
            await cashier.exact.verify(submitted, cashier.offer)
        assert refused.value.reason == reason


async def test_settle__too_few_confirmations__is_reported_and_recorded_later(market, database):
    cashier = Cashier(market, database, confirmations=20)
    async with cashier.working():
        for _ in range(2):
            payment = new_payment(market, cashier)
            authorization = (await cashier.exact.accept(payment, cashier.offer)).authorization
            reported = await cashier.exact.settle_ahead(authorization)
            assert reported.state is PaymentState.SETTLED
            assert (await cashier.exact.response(reported)).success
            recorded = await cashier.store.find(authorization.payer, authorization.nonce)
            assert recorded is not None
            assert recorded.state is PaymentState.SETTLING
            cashier.exact.release(authorization, has_output=False)
        market.node.rpc("anvil_mine", hex(20))
        async with asyncio.timeout(60):
            while recorded is not None and not recorded.state.is_final:
                await asyncio.sleep(0.1)
                recorded = await cashier.store.find(authorization.payer, authorization.nonce)
        await wait_until_settler_is_empty(cashier)
    assert recorded is not None
    assert recorded.state is PaymentState.SETTLED
    assert recorded.tx_hash == reported.tx_hash
    await cashier.close()


async def test_settle__expired_before_sending__fails_without_a_transaction(
    market, cashier, payment
):
    taken = await cashier.exact.accept(payment, cashier.offer)
    nonce = await cashier.client.nonce_of(GATEWAY.address)
    snapshot = market.node.rpc("evm_snapshot")
    try:
        market.node.rpc("evm_setNextBlockTimestamp", taken.authorization.valid_before + 1)
        market.node.rpc("evm_mine")
        await cashier.exact.settle(taken.authorization, MAX_COST_USD6, RECEIPT, seconds=0)
        while not await cashier.batch_settler.step():
            pass
        recorded = await cashier.exact.settle(
            taken.authorization, MAX_COST_USD6, RECEIPT, seconds=0
        )
        assert await cashier.client.nonce_of(GATEWAY.address) == nonce
    finally:
        market.node.rpc("evm_revert", snapshot)
    assert recorded.state == PaymentState.FAILED
    assert recorded.reason == "invalid_exact_evm_payload_authorization_valid_before"


def wallet_payment(market: Market, offer: Offer, wallet: str, signature: str) -> Payment:
    """Fund a smart wallet, and return its payment with this signature."""
    market.fund(wallet, MAX_COST_USD6)
    signed = market.signed(offer, secrets.token_bytes(32))
    authorization = {**signed.payload["authorization"], "from": wallet}
    return replace(signed, payload={"signature": signature, "authorization": authorization})


@pytest.mark.parametrize("signature", ["0x01", ERC6492_SIGNATURE], ids=["plain", "with deployment"])
async def test_settle__smart_wallet_accepts_the_signature__is_paid(market, cashier, signature):
    payment = wallet_payment(market, cashier.offer, market.wallets["good"], signature)

    async with cashier.working():
        taken = await cashier.exact.accept(payment, cashier.offer)
        settled = await cashier.exact.settle(taken.authorization, MAX_COST_USD6, RECEIPT)

    assert settled.state is PaymentState.SETTLED


async def test_verify__smart_wallet_burns_gas__signature_is_rejected(market, cashier):
    payment = wallet_payment(market, cashier.offer, market.wallets["burning"], signature="0x01")

    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.verify(payment, cashier.offer)

    assert refused.value.reason == "invalid_exact_evm_payload_signature"


async def test_accept__smart_wallet_not_deployed_yet__is_rejected(market, cashier):
    payment = wallet_payment(market, cashier.offer, Account.create().address, ERC6492_SIGNATURE)

    with pytest.raises(PaymentRefused, match="not deployed yet") as refused:
        await cashier.exact.accept(payment, cashier.offer)

    assert refused.value.reason == ERR_UNDEPLOYED_SMART_WALLET


async def test_facilitate__payment_of_a_request_in_progress__orders_nothing(cashier, payment):
    before = await cashier.credit()
    taken = await cashier.exact.accept(payment, cashier.offer)
    async with cashier.working():
        waiting = await cashier.exact.facilitate(payment, cashier.offer, seconds=0.5)
        assert waiting.state is PaymentState.TAKEN
        await cashier.exact.settle(taken.authorization, 1, RECEIPT)
    assert await cashier.credit() == before + MAX_COST_USD6 - 1


async def test_facilitate__payment_of_a_request_that_fails__is_rejected(cashier, payment):
    taken = await cashier.exact.accept(payment, cashier.offer)
    settler = cashier.exact.batch_settler
    with patch.object(settler, "outcome", wraps=settler.outcome) as outcome:
        facilitating = asyncio.ensure_future(
            cashier.exact.facilitate(payment, cashier.offer, seconds=60)
        )
        await asyncio.to_thread(until, lambda: outcome.called, "it waits for the request")
    cashier.exact.release(taken.authorization, has_output=False)
    await cashier.reservations.flush()
    with pytest.raises(PaymentRefused, match="was not served"):
        await facilitating


async def test_facilitate__other_offer_than_settled__is_rejected(cashier, payment):
    async with cashier.working():
        await cashier.exact.facilitate(payment, cashier.offer)
    other = replace(cashier.offer, amount=MAX_COST_USD6 + 1)
    with pytest.raises(PaymentRefused) as refused:
        await cashier.exact.facilitate(replace(payment, accepted=other), other)
    assert refused.value.reason == "invalid_payment_requirements"


async def test_accept__payers_delegate_refuses_its_key__names_the_delegation(
    market, cashier, payment
):
    market.node.rpc("anvil_setCode", PAYER.address, "0xef0100" + market.settler[2:])
    try:
        with pytest.raises(PaymentRefused, match=r"delegated to .*EIP-7702") as refused:
            await cashier.exact.accept(payment, cashier.offer)
    finally:
        market.node.rpc("anvil_setCode", PAYER.address, "0x")
    assert refused.value.reason == "invalid_exact_evm_payload_signature"


async def test_accept__settled_by_another_and_node_lacks_the_receipt__is_not_refused(
    market, cashier, payment
):
    settle_externally(market, cashier, payment)
    async with relayed(market.node.port, forgetting) as relay:
        cashier.client.nodes[0].url = relay.url
        with pytest.raises(ChainUnavailable, match="does not have transaction"):
            await cashier.exact.accept(payment, cashier.offer)


async def test_settle__block_removed_by_reorganisation__is_sent_again(market, database, payment):
    cashier = Cashier(market, database, confirmations=10)
    settler = cashier.batch_settler
    authorization = (await cashier.exact.accept(payment, cashier.offer)).authorization
    before = await cashier.balance(authorization.payer)

    async def until_mined():
        async with asyncio.timeout(60):
            while authorization not in settler.paid():
                await settler.step()
                await asyncio.sleep(0.05)

    snapshot = market.node.rpc("evm_snapshot")
    await cashier.exact.settle(authorization, MAX_COST_USD6, RECEIPT, seconds=0)
    await until_mined()

    # A longer fork without the payment replaces the chain.
    market.node.rpc("evm_revert", snapshot)
    market.node.rpc("anvil_mine", hex(5))
    assert await cashier.balance(authorization.payer) == before
    await settler.step()
    assert authorization not in settler.paid()

    await until_mined()
    market.node.rpc("anvil_mine", hex(10))  # the confirmations
    assert await settler.step()
    assert (
        await cashier.store.find(authorization.payer, authorization.nonce)
    ).state is PaymentState.SETTLED
    assert await cashier.balance(authorization.payer) == before - MAX_COST_USD6
    await cashier.close()
