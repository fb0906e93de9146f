"""A stablecoin that blacklists a payer or a payment address: only their payments fail."""

import asyncio
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import httpx
import pytest
from eth_account import Account

from rackstream.base.store.x402_payments import PaymentState
from rackstream.domain.errors import PaymentRefused
from rackstream.domain.payments.vouchers import Voucher, payments_domain
from rackstream.domain.payments.x402 import Offer, Payment, network_of
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from tests.support.gateway.selling import GatewayProcess
from tests.support.gateway.x402_chain import (
    CHAIN_ID,
    GATEWAY,
    MAX_COST_USD6,
    MERCHANT,
    PAYER,
    USDC,
    Market,
)
from tests.support.gateway.x402_gateway import fetch_offer, income, post_completion, settled_credit

RECEIPT = keccak256(b"receipt")


@contextmanager
def blacklisted(market: Market, account: str) -> Iterator[None]:
    market.blacklist(account)
    try:
        yield
    finally:
        market.blacklist(account, is_listed=False)


async def test_accept__payer_blacklisted__is_rejected_with_the_stablecoins_reason(market, cashier):
    payment = market.signed(cashier.offer, secrets.token_bytes(32))
    with blacklisted(market, PAYER.address), pytest.raises(PaymentRefused, match="blacklisted"):
        await cashier.exact.accept(payment, cashier.offer)

    # Off the blacklist, the same payment does not raise.
    await cashier.exact.accept(payment, cashier.offer)


async def test_settle__payer_blacklisted_after_accept__fails_alone(market, cashier):
    listed = Account.from_key(secrets.token_bytes(32))
    market.fund(listed.address, MAX_COST_USD6)
    payments = [
        market.signed(cashier.offer, secrets.token_bytes(32), payer)
        for payer in (PAYER, listed, PAYER)
    ]
    taken = [
        (await cashier.exact.accept(payment, cashier.offer)).authorization for payment in payments
    ]
    for payment in taken:
        # Ordered without waiting, so that they share a batch.
        await cashier.exact.settle(payment, MAX_COST_USD6, RECEIPT, seconds=0)
    with blacklisted(market, listed.address):
        async with cashier.working():
            settled = [
                await cashier.batch_settler.outcome(payment, seconds=60) for payment in taken
            ]
    states = [payment.state for payment in settled]
    assert states == [PaymentState.SETTLED, PaymentState.FAILED, PaymentState.SETTLED]
    assert len({payment.batch_id for payment in settled}) == 1
    assert await cashier.balance(parse_address(listed.address, "payer")) == MAX_COST_USD6


@pytest.mark.parametrize("is_ahead", [False, True])
async def test_settle__pay_to_blacklisted_after_accept__fails_and_other_payees_are_paid(
    market, cashier, is_ahead
):
    balance = await cashier.balance(parse_address(PAYER.address, "payer"))
    other = replace(cashier.offer, pay_to=MERCHANT)
    taken = await cashier.exact.accept(
        market.signed(cashier.offer, secrets.token_bytes(32)), cashier.offer
    )
    authorization = taken.authorization
    with blacklisted(market, market.pay_to):
        async with cashier.working():
            work = (
                cashier.exact.settle_ahead(authorization)
                if is_ahead
                else cashier.exact.settle(authorization, MAX_COST_USD6, RECEIPT)
            )
            failed = asyncio.ensure_future(work)
            paid = await cashier.exact.facilitate(
                market.signed(other, secrets.token_bytes(32)), other
            )
            assert (await failed).state is PaymentState.FAILED
    assert paid.state is PaymentState.SETTLED
    # Of the two payments, only the merchant's has left the wallet.
    assert await cashier.balance(parse_address(PAYER.address, "payer")) == balance - MAX_COST_USD6
    assert await cashier.balance(cashier.settler.address) == 0


async def test_gateway__pay_to_blacklisted__reports_it_and_still_accepts_vouchers(
    gateway, market, client
):
    before = await income(client, market)
    failed_before = failed_simulations(gateway)
    market.transact(USDC, "approve(address,uint256)", market.payments, 10**6)
    market.transact(market.payments, "depositFor(address,uint256)", PAYER.address, 10**6)
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
        payment = market.signed(offer, secrets.token_bytes(32))
        with blacklisted(market, market.pay_to):
            by_x402 = await post_completion(http, gateway, payment)
            by_voucher = await post_completion(http, gateway, await voucher(http, gateway, market))
            assert (by_x402.status_code, by_voucher.status_code) == (402, 200), by_voucher.text
            assert "blacklisted" in by_x402.json()["detail"]
            assert failed_simulations(gateway) == failed_before + 1
            async with asyncio.timeout(60):
                while await income(client, market) == before:  # noqa: ASYNC110 - no event
                    await asyncio.sleep(0.1)
        # The same payment is valid again as soon as the address is.
        assert (await post_completion(http, gateway, payment)).status_code == 200
    # Unused amounts are credited before another test sends for this gateway.
    assert await settled_credit(client, market) > 0


def failed_simulations(gateway: GatewayProcess) -> float:
    """The number of payments whose simulation failed."""
    reason = "invalid_exact_evm_transaction_simulation_failed"
    name = f'rackstream_gateway_refused_total{{reason="{reason}"}} '
    text = httpx.get(f"{gateway.url}/metrics").text
    return sum(float(line[len(name) :]) for line in text.splitlines() if line.startswith(name))


async def voucher(http: httpx.AsyncClient, gateway: GatewayProcess, market: Market) -> Payment:
    """A voucher signed with the payer's own key, for a request that costs at most 10⁻³ dollars."""
    signer = Signer(bytes(PAYER.key))
    found = await http.get(f"{gateway.url}/v1/channels/{signer.address}/{signer.address}")
    promised = int(found.json()["promisedUsd6"]) + 1_000
    domain = payments_domain(CHAIN_ID, market.payments)
    signed = Voucher.signed(domain, signer, signer.address, GATEWAY.address, promised)
    coin = market.domain.verifying_contract
    offer = Offer("voucher", network_of(CHAIN_ID), 0, coin, market.payments, 60, {})
    return Payment(offer, signed.payload())
