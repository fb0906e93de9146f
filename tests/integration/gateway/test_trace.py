"""Traces a request that was really served and paid to its last shareholder."""

import asyncio
from fractions import Fraction

import httpx

from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.payment_trace import Event, PaymentTrace, Place, ProvenReceipt
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.oracle.audit.payment_tracer import PaymentTracer
from rackstream.sell.payments.receipts import fetch_receipt
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import rpc
from tests.support.gateway.receipts import amount_in
from tests.support.gateway.selling import MODEL, USD, Customer, GatewaySetup, until
from tests.support.measuring.reporting import CLUSTER

HOUR = 3_600


def buy_chat(gateway_setup: GatewaySetup, customer: Customer, question: str) -> str:
    """Send a paid request. Returns its receipt's id."""
    answer = httpx.post(
        f"{gateway_setup.gateway.url}/v1/chat/completions",
        json={
            "model": MODEL,
            "messages": [{"role": "user", "content": question}],
            "max_tokens": 40,
        },
        headers=customer.pay(),
        timeout=30,
    )
    assert answer.status_code == 200, answer.text
    return answer.headers["Receipt-Id"]


async def trace_payment(gateway_setup: GatewaySetup, proven: ProvenReceipt) -> PaymentTrace:
    client = ChainClient(gateway_setup.anvil.url, chain_id=LOCAL_CHAIN_ID)
    try:
        return await PaymentTracer(Platform(client, gateway_setup.deployment)).trace(proven)
    finally:
        await client.close()


async def test_trace__collected_distributed_and_streaming__matches_the_contracts(gateway_setup):
    deployment = gateway_setup.deployment
    waterfall = deployment.address_of("Waterfall")
    registry = deployment.address_of("ClusterRegistry")
    *_, share = gateway_setup.read("ClusterRegistry", registry, "cluster", CLUSTER)
    share = Address(share)
    customer = gateway_setup.customer(number=8, balance_usd6=5 * USD)
    # $1,000 of rent covers the running costs, so that income is left for shareholders.
    backer = customer.account.address
    lease_kind = 1
    gateway_setup.mint(backer, 1_000 * USD)
    gateway_setup.transact(
        backer, "Stablecoin", gateway_setup.stablecoin, "approve", waterfall, 2**255
    )
    gateway_setup.transact(
        backer, "Waterfall", waterfall, "receiveIncome", CLUSTER, 1_000 * USD, lease_kind, bytes(32)
    )
    receipt_ids = [
        buy_chat(gateway_setup, customer, question)
        for question in ("What is a rack?", "And a stream?")
    ]
    charged = sum(
        fetch_receipt(gateway_setup.gateway.url, receipt_id).receipt.charge_usd6
        for receipt_id in receipt_ids
    )
    until(lambda: gateway_setup.collected(customer) == charged, "the charges collected")
    gateway_setup.transact(backer, "Waterfall", waterfall, "distribute", CLUSTER)
    # After seven hours, only a part of the distribution has streamed.
    rpc(gateway_setup.anvil.port, "evm_increaseTime", 7 * HOUR)
    rpc(gateway_setup.anvil.port, "evm_mine")

    traces = [
        await trace_payment(gateway_setup, fetch_receipt(gateway_setup.gateway.url, receipt_id))
        for receipt_id in receipt_ids
    ]

    url = f"{gateway_setup.gateway.url}/v1/receipts/{receipt_ids[0]}/trace"
    response = await asyncio.to_thread(httpx.get, url, timeout=30)
    assert response.json() == traces[0].to_json(), response.text
    assert [step.event for step in traces[0].steps] == [
        Event.COLLECTED, Event.RECEIVED, Event.DISTRIBUTED, Event.STREAMED,
    ]  # fmt: skip
    holder = dev_accounts.Account(10, "holder").address
    for trace in traces:
        # The stage has one shareholder, who owns everything; the cluster has no lender.
        earned = amount_in(trace, Place.HOLDER)
        streaming = amount_in(trace, Place.STREAMING)
        assert [part.who for part in trace.parts if part.place is Place.HOLDER] == [holder]
        assert earned > 0
        assert streaming > 0
        (streamed,) = [step.amount for step in trace.steps if step.event is Event.STREAMED]
        assert earned + streaming == streamed
    # All streamed income came from one distribution, so the claimable part of it is also the
    # claimable part of each request.
    (step,) = [step for step in traces[0].steps if step.event is Event.STREAMED]
    part = amount_in(traces[0], Place.HOLDER) / step.amount
    claimable = gateway_setup.read("ClusterShare", share, "claimableUsd6", holder)
    assert 0 <= part * step.of_usd6 - claimable < 1
    assert Fraction(0) < part < 1
