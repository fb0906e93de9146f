"""Royalties of a model's owner, from the operator's quote to the chain."""

import asyncio
import json
from collections.abc import Iterator
from contextlib import AsyncExitStack
from fractions import Fraction
from typing import Any

import httpx
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.domain.payments.model_statement import (
    ModelStatement,
    SignedModelStatement,
    model_domain,
)
from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.revenue.payment_trace import Place
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.oracle.audit.checks.finding import Outcome
from rackstream.oracle.audit.checks.models import ModelCheck
from rackstream.oracle.audit.checks.receipt_source import ReceiptSource
from rackstream.oracle.audit.system_audit import receipt_domain
from rackstream.sell.payments.receipts import fetch_receipt
from tests.integration.gateway.test_trace import buy_chat, trace_payment
from tests.support.gateway.receipts import amount_in
from tests.support.gateway.selling import (
    MODEL,
    MODEL_OWNER,
    OPERATOR,
    USD,
    GatewaySetup,
    quote,
    until,
)
from tests.support.measuring.reporting import CLUSTER, ChainState
from tests.unit.sell.gateway.test_weights import FILE, OTHER, REVISION, shown

ROYALTY_BPS = 733


@pytest.fixture(scope="module")
def gateway_setup(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[GatewaySetup]:
    """A shop that sells MODEL, which MODEL_OWNER has registered."""
    folder = tmp_path_factory.mktemp("royalties")
    gateway_setup = GatewaySetup.open(
        chain_state, folder, postgres.migrated_url("royalties"), royalty_bps=ROYALTY_BPS
    )
    yield gateway_setup
    gateway_setup.close()


def royalty_owed(gateway_setup: GatewaySetup) -> int:
    """The royalty owed to the model's owner."""
    owner = MODEL_OWNER.address
    return int(
        gateway_setup.read("InferencePayments", gateway_setup.payments, "royaltyOwedUsd6", owner)
    )


async def test_collect__model_with_owner__pays_exact_royalty(gateway_setup):
    before = royalty_owed(gateway_setup)
    income_before = gateway_setup.income()
    customer = gateway_setup.customer(number=3, balance_usd6=5 * USD)
    receipt_ids = [
        buy_chat(gateway_setup, customer, question)
        for question in ("What is a rack?", "And a stream?")
    ]
    receipts = [fetch_receipt(gateway_setup.gateway.url, receipt_id) for receipt_id in receipt_ids]
    charges = [signed.receipt.charge_usd6 for signed in receipts]
    until(lambda: gateway_setup.collected(customer) == sum(charges), "the charges collected")

    royalty = royalty_owed(gateway_setup) - before
    assert gateway_setup.income() - income_before == sum(charges) - royalty
    traces = [
        await trace_payment(gateway_setup, fetch_receipt(gateway_setup.gateway.url, receipt_id))
        for receipt_id in receipt_ids
    ]
    # The royalty is rounded down once per batch, and the number of batches varies.
    exact = Fraction(sum(charges) * ROYALTY_BPS, 10_000)
    assert exact - len(receipt_ids) < royalty <= exact
    assert sum(amount_in(trace, Place.ROYALTY) for trace in traces) == royalty
    for trace in traces:
        (part,) = [part for part in trace.parts if part.place is Place.ROYALTY]
        assert part.who == MODEL_OWNER.address
        assert sum(part.amount for part in trace.parts) == trace.receipt.charge_usd6


def test_models__with_owner__name_it_in_the_quote(gateway_setup):
    (model,) = httpx.get(f"{gateway_setup.gateway.url}/v1/models", timeout=60).json()["data"]
    assert model["clusters"][0]["quote"]["modelOwner"] == MODEL_OWNER.address


def test_start__model_not_registered_by_owner__fails(gateway_setup):
    gateway = gateway_setup.gateway
    fleet = gateway_setup.fleet.read_text()
    signed = quote(
        gateway_domain(LOCAL_CHAIN_ID, gateway_setup.payments),
        CLUSTER,
        MODEL,
        model_owner=OPERATOR.address,
    )
    content = json.loads(fleet) | {"quotes": [signed.to_json()]}
    gateway.stop()
    try:
        gateway_setup.fleet.write_text(json.dumps(content))
        gateway.launch()
        until(lambda: "ModelRegistry_Unknown" in gateway.log(), "the refusal")
        until(lambda: not gateway.is_alive, "the gateway exits")
    finally:
        gateway.stop()
        gateway_setup.fleet.write_text(fleet)
        gateway.start()


def signed_statement(gateway_setup: GatewaySetup, **changes: Any) -> dict[str, Any]:
    """A statement by MODEL_OWNER, who registered no hash of the weights."""
    statement = ModelStatement.from_json(
        {"name": MODEL, "owner": MODEL_OWNER.address, "licence": "mit", "statedAt": 1} | changes
    )
    domain = model_domain(LOCAL_CHAIN_ID, gateway_setup.deployment.address_of("ModelRegistry"))
    signature = MODEL_OWNER.signer.sign(statement.message(domain).digest)
    return SignedModelStatement(statement, signature).to_json()


def test_statement__of_the_registered_owner__is_served_and_a_false_one_prevents_the_start(
    gateway_setup,
):
    gateway = gateway_setup.gateway
    fleet = gateway_setup.fleet.read_text()
    url = f"{gateway.url}/v1/models/{MODEL}"
    assert httpx.get(url).json()["statement"] is None
    assert httpx.get(f"{url}/statement").status_code == 404
    gateway.stop()
    try:
        signed = signed_statement(gateway_setup)
        gateway_setup.fleet.write_text(json.dumps(json.loads(fleet) | {"statements": [signed]}))
        gateway.start()
        assert httpx.get(url).json()["statement"] == f"/v1/models/{MODEL}/statement"
        assert httpx.get(f"{url}/statement").json() == signed
        gateway.stop()

        other = signed_statement(gateway_setup, weightsHash="0x" + "0e" * 32)
        gateway_setup.fleet.write_text(json.dumps(json.loads(fleet) | {"statements": [other]}))
        gateway.launch()
        until(lambda: not gateway.is_alive, "the gateway exits")
        assert "registered hash is 0x0000" in gateway.log()
    finally:
        gateway.stop()
        gateway_setup.fleet.write_text(fleet)
        gateway.start()


def _server_with(answers: dict[str, object]) -> TestServer:
    async def answer(request: web.Request) -> web.Response:
        found = answers.get(request.path)
        return web.json_response(found, status=404 if found is None else 200)

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", answer)
    return TestServer(app)


async def _audit_outcomes(gateway_setup: GatewaySetup, url: str) -> list[Outcome]:
    client = ChainClient(gateway_setup.anvil.url, chain_id=LOCAL_CHAIN_ID)
    source = ReceiptSource(receipt_domain(gateway_setup.deployment), [url])
    try:
        check = ModelCheck(
            Platform(client, gateway_setup.deployment), [CLUSTER], await client.block(), source
        )
        return [finding.outcome async for finding in check.findings()]
    finally:
        await source.close()
        await client.close()


async def test_audit__weights_that_servers_report__are_compared_with_the_statement(gateway_setup):
    """The first server reports no weights. Of the three added here, only the last reports weights
    that differ from the statement."""
    gateway = gateway_setup.gateway
    before = gateway_setup.fleet.read_text()
    fleet = json.loads(before)
    fleet["statements"] = [signed_statement(gateway_setup, files=["0x" + FILE], revision=REVISION)]

    def has_all_weights() -> bool:
        servers = httpx.get(f"{gateway.url}/v1/models/{MODEL}").json()["clusters"]
        return all(server["reportedWeights"] for server in servers[1:])

    gateway.stop()
    try:
        async with AsyncExitStack() as servers:
            for answers in (shown(FILE), {"/info": {"model_sha": REVISION}}, shown(OTHER)):
                server = await servers.enter_async_context(_server_with(answers))
                fleet["upstreams"].append(fleet["upstreams"][0] | {"url": str(server.make_url(""))})
            gateway_setup.fleet.write_text(json.dumps(fleet))
            await asyncio.to_thread(gateway.start)
            await asyncio.to_thread(until, has_all_weights, "the servers' weights")

            statement, *weights = await _audit_outcomes(gateway_setup, gateway.url)
    finally:
        gateway.stop()
        gateway_setup.fleet.write_text(before)
        gateway.start()

    assert statement is Outcome.AGREES
    assert weights == [Outcome.UNCHECKED, Outcome.AGREES, Outcome.AGREES, Outcome.DIFFERS]


async def test_audit__false_or_missing_statement__does_not_agree(gateway_setup):
    async with httpx.AsyncClient() as http:
        model = (await http.get(f"{gateway_setup.gateway.url}/v1/models/{MODEL}")).json()
    path = f"/v1/models/{MODEL}/statement"
    listed = {"data": [model | {"statement": path}]}
    changed_after_signing = signed_statement(gateway_setup) | {"licence": "changed"}
    other_weights = signed_statement(gateway_setup, weightsHash="0x" + "0e" * 32)
    unregistered = signed_statement(gateway_setup, name="unregistered")

    for models, statement, outcome in (
        (listed, changed_after_signing, Outcome.DIFFERS),
        (listed, other_weights, Outcome.DIFFERS),
        (listed, unregistered, Outcome.DIFFERS),
        (listed, None, Outcome.UNCHECKED),
        ("no list", None, Outcome.UNCHECKED),
    ):
        async with _server_with({"/v1/models": models, path: statement}) as server:
            assert await _audit_outcomes(gateway_setup, str(server.make_url(""))) == [outcome]
