"""Submitting, copying or imitating somebody else's payment gains nothing and changes nothing."""

import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import httpx
import pytest
from eth_account import Account
from eth_account.signers.local import LocalAccount

from rackstream.domain.payments.eip3009 import ExactPayment
from rackstream.domain.payments.x402 import Payment
from tests.support.gateway.odd_upstream import OddUpstream
from tests.support.gateway.selling import GatewayProcess
from tests.support.gateway.x402_chain import Market
from tests.support.gateway.x402_gateway import (
    ODD_MODEL,
    REQUEST_BODY,
    fetch_offer,
    income,
    post_completion,
    receipt_of,
    settled_credit,
)

STREAM: dict[str, Any] = {
    "model": ODD_MODEL,
    "prompt": "a server that drips",
    "max_tokens": 200,
    "stream": True,
}


def funded_account(market: Market, amount_usd6: int) -> LocalAccount:
    """An account with this balance."""
    account: LocalAccount = Account.from_key(secrets.token_bytes(32))
    market.fund(account.address, amount_usd6)
    return account


class OpenStream:
    """A customer's stream that continues until `finish`, and the payment for it."""

    def __init__(self, payment: Payment, receipt_id: str, pieces: AsyncIterator[str]) -> None:
        self.payment = payment
        self.nonce = bytes(ExactPayment.from_payload(payment.payload).authorization.nonce)
        self.receipt_id = receipt_id
        self._pieces = pieces

    async def finish(self, odd_upstream: OddUpstream) -> None:
        odd_upstream.enough.set()
        assert "".join([piece async for piece in self._pieces]).endswith("[DONE]\n\n")


@asynccontextmanager
async def streaming(
    http: httpx.AsyncClient,
    gateway: GatewayProcess,
    market: Market,
    odd_upstream: OddUpstream,
    payer: LocalAccount,
) -> AsyncIterator[OpenStream]:
    """Keep a stream open in this context, paid by the payer."""
    odd_upstream.enough.clear()
    offer = await fetch_offer(http, gateway, **STREAM)
    payment = market.signed(offer, secrets.token_bytes(32), payer)
    headers = {"PAYMENT-SIGNATURE": payment.to_header()}
    try:
        async with http.stream(
            "POST", f"{gateway.url}/v1/completions", json=REQUEST_BODY | STREAM, headers=headers
        ) as answer:
            assert answer.status_code == 200
            pieces = answer.aiter_text()
            assert "one" in await anext(pieces)
            yield OpenStream(payment, answer.headers["Receipt-Id"], pieces)
    finally:
        odd_upstream.enough.set()


async def test_payment__copied_from_open_stream__is_rejected_without_effect_on_it(
    gateway, market, odd_upstream, client
):
    before = await income(client, market)
    async with httpx.AsyncClient() as http:
        victim = funded_account(market, (await fetch_offer(http, gateway, **STREAM)).amount)
        async with streaming(http, gateway, market, odd_upstream, victim) as stream:
            again = await post_completion(http, gateway, stream.payment, **STREAM)
            assert again.status_code == 402
            assert again.json()["reason"] == "invalid_exact_evm_nonce_already_used"
            # The facilitator rejects it too, and neither settles nor uses any of it.
            body = {
                "x402Version": 2,
                "paymentPayload": {
                    "x402Version": 2,
                    "accepted": stream.payment.accepted.to_json(),
                    "payload": stream.payment.payload,
                },
                "paymentRequirements": stream.payment.accepted.to_json(),
            }
            response = await http.post(f"{gateway.url}/settle", json=body)
            assert response.json()["errorReason"] == "invalid_exact_evm_nonce_already_used"
            assert (await receipt_of(gateway, stream.receipt_id))["isOpen"]
            await stream.finish(odd_upstream)
    receipt_json = await receipt_of(gateway, stream.receipt_id)
    charge = int(receipt_json["receipt"]["chargeUsd6"])
    assert receipt_json["receipt"]["payer"] == victim.address
    assert charge > 0
    # The victim got its stream's unused amount and the cluster the rest, once each.
    paid = stream.payment.accepted.amount
    assert await settled_credit(client, market, victim.address) == paid - charge
    assert sum(await income(client, market)) == sum(before) + charge


@pytest.mark.parametrize("chosen", ["nonce", "receipt id"])
async def test_payment__nonce_similar_to_open_streams__has_its_own_receipt_and_price(
    gateway, market, odd_upstream, client, chosen
):
    before = await income(client, market)
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
        victim = funded_account(market, (await fetch_offer(http, gateway, **STREAM)).amount)
        attacker = funded_account(market, offer.amount)
        async with streaming(http, gateway, market, odd_upstream, victim) as stream:
            nonce = stream.nonce
            if chosen == "receipt id":
                nonce = bytes.fromhex(stream.receipt_id).ljust(32, b"\0")
            answer = await post_completion(http, gateway, market.signed(offer, nonce, attacker))
            assert answer.status_code == 200, answer.text
            # The attacker's end did not close it.
            assert (await receipt_of(gateway, stream.receipt_id))["isOpen"]
            await stream.finish(odd_upstream)
    charges = {}
    for account, receipt_id in (
        (victim, stream.receipt_id),
        (attacker, answer.headers["Receipt-Id"]),
    ):
        receipt_json = await receipt_of(gateway, receipt_id)
        assert receipt_json["receipt"]["payer"] == account.address
        charges[account] = int(receipt_json["receipt"]["chargeUsd6"])
    paid = {victim: stream.payment.accepted.amount, attacker: offer.amount}
    for account, charge in charges.items():
        left = await settled_credit(client, market, account.address)
        assert left == paid[account] - charge
    assert sum(await income(client, market)) == sum(before) + sum(charges.values())
