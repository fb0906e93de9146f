"""Traces an x402 payment to a real gateway from its authorisation to the last shareholder."""

import asyncio
import secrets
from collections.abc import Iterator
from fractions import Fraction
from typing import Any

import httpx
import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain.contracts import Waterfall
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.payment_trace import ProvenReceipt
from rackstream.oracle.audit.payment_tracer import PaymentTracer
from rackstream.sell.payments.receipts import fetch_receipt
from tests.support.gateway.selling import GatewayProcess
from tests.support.gateway.x402_chain import PAYER, USDC, Market
from tests.support.gateway.x402_gateway import (
    PRICE,
    deployment_of,
    fetch_offer,
    mine_until,
    post_completion,
    selling,
)

CONFIRMATIONS = 3
"""With confirmations, a payment that was settled ahead waits until the test mines blocks."""

USD = 10**6


@pytest.fixture(scope="module")
def gateway(
    market: Market, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[GatewayProcess]:
    folder = tmp_path_factory.mktemp("tracing")
    url = postgres.migrated_url("x402tracing")
    with selling(market, folder, url, confirmations=CONFIRMATIONS) as process:
        yield process


async def buy(gateway: GatewayProcess, market: Market, **changes: object) -> tuple[int, str]:
    """Pay for a request. Returns the payment's amount and the receipt's id."""
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway, **changes)
        payment = market.signed(offer, secrets.token_bytes(32))
        answer = await post_completion(http, gateway, payment, **changes)
    assert answer.status_code == 200, answer.text
    return offer.amount, answer.headers["Receipt-Id"]


def trace(gateway: GatewayProcess, receipt_id: str) -> dict[str, Any]:
    answer = httpx.get(f"{gateway.url}/v1/receipts/{receipt_id}/trace")
    assert answer.status_code == 200, answer.text
    document: dict[str, Any] = answer.json()
    return document


def amounts_by_place(document: dict[str, Any]) -> dict[str, Fraction]:
    found: dict[str, Fraction] = {}
    for part in document["parts"]:
        amount = Fraction(part["amountUsd6"])
        found[part["place"]] = found.get(part["place"], Fraction(0)) + amount
    return found


async def test_trace__paid_by_x402__ends_at_every_shareholder_exactly(gateway, market, client):
    waterfall = Waterfall(client, market.contracts["Waterfall"])
    # The maximum cost of the machines, so that some income is left for shareholders.
    market.transact(USDC, "approve(address,uint256)", waterfall.address, 2**256 - 1)
    income = waterfall.encode("receiveIncome", market.cluster, 500 * USD, 1, bytes(32))
    market.send(waterfall.address, income)

    paid, receipt_id = await buy(gateway, market)
    waiting = await asyncio.to_thread(trace, gateway, receipt_id)

    assert amounts_by_place(waiting) == {"pending": paid}
    assert [step["event"] for step in waiting["steps"]] == ["settledAhead"]
    assert waiting["transfer"]["payTo"] == market.pay_to

    def is_allocated() -> bool:
        return "pending" not in amounts_by_place(trace(gateway, receipt_id))

    await asyncio.to_thread(mine_until, market, is_allocated)
    market.send(waterfall.address, waterfall.encode("distribute", market.cluster))
    # After a second, part of the income has reached the holders, and the rest is still streaming.
    await asyncio.sleep(1.1)
    market.node.rpc("evm_mine")
    served_trace = await asyncio.to_thread(trace, gateway, receipt_id)

    charge = int(served_trace["receipt"]["chargeUsd6"])
    found = amounts_by_place(served_trace)
    assert 0 < charge < paid
    assert charge == PRICE.charge_up_usd6(
        served_trace["receipt"]["inputTokens"], served_trace["receipt"]["outputTokens"]
    )
    assert found["credit"] == paid - charge
    assert sum(found.values()) == paid == int(served_trace["paidUsd6"])
    assert [step["event"] for step in served_trace["steps"]] == [
        "settledAhead", "allocated", "credited", "received", "distributed", "streamed",
    ]  # fmt: skip
    (credit,) = [part for part in served_trace["parts"] if part["place"] == "credit"]
    assert credit["who"] == PAYER.address
    assert found["holder"] > 0
    assert found["streaming"] > 0
    # A trace from the chain and the receipt alone gives the same result.
    proven: ProvenReceipt = await asyncio.to_thread(fetch_receipt, gateway.url, receipt_id)
    assert proven.root is not None
    local_trace = await PaymentTracer(Platform(client, deployment_of(market))).trace(proven)
    assert local_trace.paid_usd6 == paid
    assert {part.place.value for part in local_trace.parts} == set(found)
    assert [step.to_json() for step in local_trace.steps] == served_trace["steps"]


async def test_trace__settled_in_a_batch__each_payment_has_its_own_trace(gateway, market, client):
    bought = await asyncio.gather(
        *(
            buy(gateway, market, max_tokens=tokens, stream=is_stream)
            for tokens, is_stream in ((5, True), (20, False), (40, True))
        )
    )

    def are_allocated() -> bool:
        return all(
            "pending" not in amounts_by_place(trace(gateway, bought_id)) for _, bought_id in bought
        )

    await asyncio.to_thread(mine_until, market, are_allocated)
    for paid, receipt_id in bought:
        served_trace = await asyncio.to_thread(trace, gateway, receipt_id)
        charge = int(served_trace["receipt"]["chargeUsd6"])
        amounts = amounts_by_place(served_trace)
        assert amounts.get("credit", 0) == paid - charge
        assert amounts["undistributed"] + amounts.get("royalty", 0) == charge
