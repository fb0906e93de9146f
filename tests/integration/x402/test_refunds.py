"""A real gateway whose customer's payment was settled externally, killed before it refunds."""

import asyncio
import secrets
from collections.abc import Iterator
from functools import partial
from operator import contains
from typing import Any

import httpx
import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments, Stablecoin, Waterfall, X402Settler
from rackstream.domain.payments.eip3009 import ExactPayment
from rackstream.domain.payments.x402 import PAYMENT_RESPONSE_HEADER, Payment, PaymentResponse
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.signing.eip712 import address_word
from tests.support.gateway.selling import GatewayProcess, until
from tests.support.gateway.x402_chain import GATEWAY, PAYER, USDC, Market
from tests.support.gateway.x402_gateway import (
    PRICE,
    REQUEST_BODY,
    fetch_offer,
    receipt_of,
    selling,
    spend,
)

KILLS = 3


@pytest.fixture(scope="module")
def gateway(
    market: Market, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[GatewayProcess]:
    folder = tmp_path_factory.mktemp("refunding")
    url = postgres.migrated_url("x402refunding")
    with selling(market, folder, url) as process:
        yield process


async def refunded(client: ChainClient, market: Market) -> list[int]:
    """The gateway's refunds to the payer, from the chain's events."""
    payments = InferencePayments(client, market.payments)
    payer = address_word(parse_address(PAYER.address, "payer"))
    logs = await client.logs(
        addresses=[payments.address],
        topics=[payments.abi.events["Refunded"].topic, address_word(GATEWAY.address), payer],
        from_block=0,
    )
    return [event.fields["amountUsd6"] for event in payments.decode_logs(logs)]


def amounts_by_place(trace: dict[str, Any]) -> dict[str, str]:
    return {part["place"]: part["amountUsd6"] for part in trace["parts"]}


async def test_request__settled_externally_and_gateway_killed__is_served_and_refunded_once(
    gateway, market, client
):
    coin = Stablecoin(client, market.domain.verifying_contract)
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
    payment = market.signed(offer, secrets.token_bytes(32))
    submitted = ExactPayment.from_payload(payment.payload)
    market.send(USDC, coin.encode_transfer_with_authorization(submitted))
    earlier_refunds = await refunded(client, market)
    # At first the gateway has no stablecoin of its own.
    spend(market, GATEWAY.address, await coin.balance_of(GATEWAY.address))

    headers = {"PAYMENT-SIGNATURE": payment.to_header()}
    async with httpx.AsyncClient() as http:
        url = f"{gateway.url}/v1/completions"
        answer = await http.post(url, json=REQUEST_BODY, headers=headers)
        again = await http.post(url, json=REQUEST_BODY, headers=headers)

    assert answer.status_code == 200, answer.text
    assert again.status_code == 402
    assert again.json()["reason"] == "invalid_exact_evm_nonce_already_used"
    response = PaymentResponse.from_header(answer.headers[PAYMENT_RESPONSE_HEADER])
    assert response.success
    usage = answer.json()["usage"]
    receipt_id = answer.headers["Receipt-Id"]
    charge = PRICE.charge_up_usd6(usage["prompt_tokens"], usage["completion_tokens"])
    unused = offer.amount - charge

    # The unpaid refund survives a restart.
    gateway.kill()
    gateway.start()
    receipt_json = await receipt_of(gateway, receipt_id)
    assert "collection" not in receipt_json
    assert receipt_json["refund"] == {
        "paidIn": response.transaction,
        "amountUsd6": str(unused),
        "transaction": None,
    }

    def owes(usd6):
        line = f"rackstream_gateway_refunds_owed_usd6 {float(usd6)}"
        return line in httpx.get(f"{gateway.url}/metrics").text

    await asyncio.to_thread(until, partial(owes, unused), "the debt is metered")

    # With funds, the gateway pays it once, although it is killed at various moments.
    market.fund(GATEWAY.address, offer.amount)
    for number in range(KILLS):
        await asyncio.sleep(0.7 * number)
        gateway.kill()
        gateway.start()
    async with asyncio.timeout(60):
        while await refunded(client, market) == earlier_refunds:  # noqa: ASYNC110 - a chain has no event
            await asyncio.sleep(0.2)
    async with asyncio.timeout(60):
        while not (receipt_json := await receipt_of(gateway, receipt_id))["refund"]["transaction"]:  # noqa: ASYNC110
            await asyncio.sleep(0.2)
    await asyncio.to_thread(until, partial(owes, 0), "its next step finds no debt")

    assert await refunded(client, market) == [*earlier_refunds, unused]
    waiting = await receipt_of(gateway, f"{receipt_id}/trace")
    assert [step["event"] for step in waiting["steps"]] == ["fronted", "refunded"]
    assert waiting["steps"][1]["transaction"] == receipt_json["refund"]["transaction"]
    assert amounts_by_place(waiting) == {"unswept": str(offer.amount)}

    # Anybody can sweep the payment into the cluster's income.
    settler = X402Settler(client, market.settler)
    waterfall = Waterfall(client, market.contracts["Waterfall"])
    before = (await waterfall.state(market.cluster)).received
    market.send(market.settler, settler.encode("sweep", market.cluster, GATEWAY.address))
    assert (await waterfall.state(market.cluster)).received >= before + offer.amount
    swept = await receipt_of(gateway, f"{receipt_id}/trace")
    assert amounts_by_place(swept) == {"undistributed": str(offer.amount)}
    assert "swept" in [step["event"] for step in swept["steps"]]


async def test_request__settled_externally_within_a_batch__receipt_has_refund(
    gateway, market, client
):
    """The batch's root does not cover this receipt."""
    coin = Stablecoin(client, market.domain.verifying_contract)
    node = market.node
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
    first, other, fronted = (market.signed(offer, secrets.token_bytes(32)) for _ in range(3))

    async def buy(http: httpx.AsyncClient, payment: Payment) -> httpx.Response:
        headers = {"PAYMENT-SIGNATURE": payment.to_header()}
        return await http.post(f"{gateway.url}/v1/completions", json=REQUEST_BODY, headers=headers)

    async def waiting_in_pool() -> None:
        def is_there() -> bool:
            pool: Any = node.rpc("txpool_status")
            return bool(pool["pending"] != "0x0")

        await asyncio.to_thread(until, is_there, "a transaction in the pool")

    node.rpc("evm_setAutomine", False)
    try:
        async with httpx.AsyncClient() as http:
            # The others wait together while the first batch is in progress.
            answers = [asyncio.ensure_future(buy(http, first))]
            await waiting_in_pool()
            answers += [asyncio.ensure_future(buy(http, payment)) for payment in (other, fronted)]
            await asyncio.sleep(4)
            node.rpc("evm_mine")
            await waiting_in_pool()
            # A stranger outbids the second batch's fee, and settles `fronted` before it.
            submitted = ExactPayment.from_payload(fronted.payload)
            sender = node.rpc("eth_accounts")[3]
            data = to_hex(coin.encode_transfer_with_authorization(submitted))
            fees = {"maxFeePerGas": hex(10**12), "maxPriorityFeePerGas": hex(10**12)}
            node.rpc("eth_sendTransaction", {"from": sender, "to": USDC, "data": data} | fees)
            node.rpc("evm_mine")
            node.rpc("evm_setAutomine", True)
            served = await asyncio.gather(*answers)
    finally:
        node.rpc("evm_setAutomine", True)

    assert [answer.status_code for answer in served] == [200, 200, 200]
    ids = [answer.headers["Receipt-Id"] for answer in served]
    node.rpc("evm_mine")

    async with asyncio.timeout(60):
        receipts = [await receipt_of(gateway, receipt_id) for receipt_id in ids]
        while not all(
            map(contains, receipts, ("collection", "collection", "refund"), strict=False)
        ):
            await asyncio.sleep(0.2)
            receipts = [await receipt_of(gateway, receipt_id) for receipt_id in ids]
    assert ["collection" in receipt_json for receipt_json in receipts] == [True, True, False]
    assert ["refund" in receipt_json for receipt_json in receipts] == [False, False, True]
    traced = await receipt_of(gateway, f"{ids[2]}/trace")
    assert traced["steps"][0]["event"] == "fronted"
