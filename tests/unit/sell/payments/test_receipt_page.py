"""The web page that follows one request's dollars, with what the model's owner has signed."""

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any

import httpx
import pytest
from ape import chain, networks

from rackstream.chain.client import ChainClient
from rackstream.domain.formatting import small_dollars
from rackstream.domain.revenue.payment_trace import PaymentTrace, Place, ProvenReceipt
from rackstream.domain.signing.codec import to_hex
from rackstream.host.web.app import create_app
from rackstream.sell.payments.gateway_reader import GatewayReader
from tests.support.clock import ManualClock
from tests.support.contracts.revenue import IncomeCluster
from tests.support.contracts.scenario import USD
from tests.support.deployments.record import Record
from tests.support.gateway.receipts import follow
from tests.support.website.pages import web_settings

HOUR = 3_600
WEIGHTS = b"\x0e" * 32
MODEL = "rackstream-ngram"
GATEWAY = "http://127.0.0.1:8201"


@pytest.fixture
async def browser(record: Record) -> AsyncIterator[httpx.AsyncClient]:
    client = ChainClient(str(networks.active_provider.http_uri), chain_id=record.chain_id)
    clock = ManualClock(int(chain.blocks.head.timestamp) * 1_000)
    app = create_app(client, record.deployment, clock, web_settings(gateway_url=GATEWAY))
    transport = httpx.ASGITransport(app=app)
    async with httpx.AsyncClient(transport=transport, base_url="http://pages") as browser:
        yield browser
    await client.close()


@pytest.fixture
def streaming_receipt(charged: Any, income_cluster: IncomeCluster) -> ProvenReceipt:
    """The receipt of a request whose income streams to the holders."""
    income_cluster.receive(1_000 * USD)
    (proven,) = charged(3 * USD)
    income_cluster.distribute()
    chain.mine(timestamp=int(chain.pending_timestamp) + 7 * HOUR)
    return proven


def gateway_json(proven: ProvenReceipt) -> str:
    """As the gateway returns it."""
    assert proven.root is not None
    collection = {"root": to_hex(proven.root), "proof": [to_hex(node) for node in proven.proof]}
    return json.dumps(
        {
            "receipt": proven.receipt.to_json(),
            "signature": to_hex(proven.signature),
            "collection": collection,
        }
    )


async def test_receipt__income_streams__shows_each_holders_dollars_and_the_model(
    browser, record, terminal, streaming_receipt, issuer, tmp_path
):
    """The page shows the trace and the model owner's statement, unless that was tampered with."""
    record.system().models.register(MODEL, issuer, 0, WEIGHTS, sender=issuer)
    facts = {"licence": "<b>mit</b>", "trainingData": "Public text"}
    (tmp_path / "facts.json").write_text(json.dumps(facts))
    line = f"model sign-statement {MODEL} {tmp_path / 'facts.json'} --yes"
    signed = json.loads(await asyncio.to_thread(terminal.ok, line, issuer))
    trace: PaymentTrace = await asyncio.to_thread(follow, record, streaming_receipt)

    form = {"receipt": gateway_json(streaming_receipt), "statement": json.dumps(signed)}
    answer = await browser.post("/receipt", data=form)

    assert answer.status_code == 200, answer.text
    holders = [part for part in trace.parts if part.place is Place.HOLDER]
    assert holders
    for part in trace.parts:
        assert small_dollars(part.amount) in answer.text
    for part in holders:
        assert f'<a href="/portfolio/{part.who}">' in answer.text
    assert to_hex(trace.steps[0].tx_hash) in answer.text
    assert "&lt;b&gt;mit&lt;/b&gt;" in answer.text
    assert to_hex(WEIGHTS) in answer.text

    tampered = json.dumps({**signed, "licence": "apache-2.0"})
    refused = await browser.post("/receipt", data={**form, "statement": tampered})
    assert refused.status_code == 422
    assert "This request could not be followed" in refused.text


async def test_receipt__by_id__shows_the_visitors_part(
    browser, record, streaming_receipt, holder, monkeypatch
):
    """An id is found despite capitals and spaces. An unknown or malformed one is refused."""
    receipt_id = streaming_receipt.receipt.id.hex()

    async def get(_, path):
        return (
            gateway_json(streaming_receipt).encode()
            if path == f"/v1/receipts/{receipt_id}"
            else None
        )

    monkeypatch.setattr(GatewayReader, "get", get)
    trace = await asyncio.to_thread(follow, record, streaming_receipt)
    (own,) = (part for part in trace.parts if part.who == holder.address)

    async def look_up(text):
        query = {"id": text, "for": holder.address}
        return await browser.get("/receipt", params=query, follow_redirects=True)

    page = await look_up(f" {receipt_id.upper()} ")
    assert f'<dd id="earned">{small_dollars(own.amount)}</dd>' in page.text
    assert page.text.count("<b>You</b>") == 1
    assert (await look_up("0" * 32)).status_code == 404
    refused = await look_up('"><b>/x')
    assert refused.status_code == 400
    assert '"><b>/x' not in refused.text


async def test_receipt__nothing_or_a_changed_one__says_what_is_wrong(browser, streaming_receipt):
    empty = await browser.get("/receipt")
    assert "Follow the dollars" in empty.text

    changed = json.loads(gateway_json(streaming_receipt))
    changed["receipt"]["chargeUsd6"] = "4000000"
    for text, status in (("", 400), ("{}", 400), (json.dumps(changed), 422), ("x" * 2**20, 413)):
        answer = await browser.post("/receipt", data={"receipt": text})
        assert answer.status_code == status, answer.text
        assert "This request could not be followed" in answer.text


async def test_receipt__its_collection_is_not_mined__is_on_its_way(
    browser, counter, income_cluster, customer, session_key
):
    """The request cost 94 millionths of a dollar, which must not be rounded to zero."""
    (proven,) = counter.proven(
        [counter.receipt(customer, session_key, income_cluster.cluster_id, charge_usd6=94)]
    )
    unmined = json.loads(gateway_json(proven))
    unmined["collection"]["block"] = None

    answer = await browser.post("/receipt", data={"receipt": json.dumps(unmined)})

    assert "On its way." in answer.text
    assert "$0.000094<" in answer.text
    assert "$0.00<" not in answer.text
