"""The gateway as a process, paid by the official clients: one payment per request."""

import asyncio
import json
import secrets
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx
from eth_account import Account
from openai import AsyncOpenAI
from x402 import x402Client, x402ClientSync
from x402.extensions.bazaar import validate_discovery_extension
from x402.http.clients import wrapHttpxWithPayment, wrapRequestsWithPayment
from x402.http.utils import decode_payment_required_header
from x402.mechanisms.evm import EthAccountSigner
from x402.mechanisms.evm.exact import register_exact_evm_client

from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.payments.published_batches import BatchKind, PublishedBatch
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.payments.receipts_token import ReceiptsToken
from rackstream.domain.payments.x402 import (
    PAYMENT_REQUIRED_HEADER,
    PAYMENT_RESPONSE_HEADER,
    PaymentResponse,
    encode_header,
)
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.signing.merkle import verify_proof
from rackstream.domain.types import Address, Digest
from tests.support.gateway.x402_chain import CHAIN_ID, PAYER, ROYALTY_BPS, Market
from tests.support.gateway.x402_gateway import (
    ODD_MODEL,
    PRICE,
    REQUEST_BODY,
    credit,
    fetch_offer,
    income,
    post_completion,
    receipt_of,
    settled_credit,
)

PAY = Path(__file__).with_name("pay.mjs")


def income_after(before: tuple[int, int], charge: int) -> tuple[int, int]:
    """The settled amounts for this usage, as a batch with one request and no fees."""
    royalty = charge * ROYALTY_BPS // 10_000
    return before[0] + charge - royalty, before[1] + royalty


def is_proved(market: Market, receipt_json: dict[str, Any]) -> bool:
    receipt = Receipt.from_json(receipt_json["receipt"])
    leaf = receipt.message(gateway_domain(CHAIN_ID, market.payments)).struct_hash
    behind = receipt_json["collection"]
    proof = [Digest(bytes.fromhex(node[2:])) for node in behind["proof"]]
    return verify_proof(Digest(bytes.fromhex(behind["root"][2:])), Digest(leaf), proof)


def official_client() -> x402Client:
    return register_exact_evm_client(x402Client(), EthAccountSigner(PAYER))


async def test_httpx_client__request__is_charged_usage_and_credited_the_rest(
    gateway, market, client
):
    """The charge shows in the balances, in the receipt and in a published batch."""
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
    assert offer.pay_to == market.pay_to
    credit_before = await settled_credit(client, market)
    income_before = await income(client, market)

    async with wrapHttpxWithPayment(official_client()) as http:
        answer = await http.post(f"{gateway.url}/v1/completions", json=REQUEST_BODY)

    assert answer.status_code == 200, answer.text
    usage = answer.json()["usage"]
    charge = PRICE.charge_up_usd6(usage["prompt_tokens"], usage["completion_tokens"])
    assert 0 < charge < offer.amount
    async with asyncio.timeout(60):
        while await income(client, market) == income_before:  # noqa: ASYNC110 - no event
            await asyncio.sleep(0.1)
    assert await credit(client, market) == credit_before + offer.amount - charge
    assert await income(client, market) == income_after(income_before, charge)

    # The answer names the payment's transaction and its receipt.
    response = PaymentResponse.from_header(answer.headers[PAYMENT_RESPONSE_HEADER])
    assert response.success
    assert str(response.payer) == PAYER.address
    assert await client.receipt(bytes.fromhex(response.transaction[2:])) is not None
    receipt_json = await receipt_of(gateway, answer.headers["Receipt-Id"])
    assert receipt_json["receipt"]["chargeUsd6"] == str(charge)
    assert is_proved(market, receipt_json)

    # The receipt is a leaf of a published batch.
    async with httpx.AsyncClient(base_url=gateway.url) as http:
        batch = await http.get(f"/v1/batches/{receipt_json['collection']['root']}")
    published = PublishedBatch.from_json(batch.json())
    published.require_root()
    assert receipt_json["leaf"] in batch.json()["leaves"]
    assert published.summary.kind is BatchKind.X402


async def test_payment__of_x402_version_1__is_refused_with_the_version(gateway):
    async with httpx.AsyncClient(base_url=gateway.url) as http:
        answer = await http.post(
            "/v1/completions", json=REQUEST_BODY, headers={"X-PAYMENT": "e30="}
        )

    assert answer.status_code == 402
    assert "accepts only version 2" in answer.text


async def test_offers__request_without_content__describe_the_endpoint_to_directories(gateway):
    """An empty request gets the offers. With an API key, it is simply a bad request."""
    async with httpx.AsyncClient(base_url=gateway.url) as http:
        answer = await http.post("/v1/chat/completions")
        with_key = await http.post("/v1/chat/completions", headers={"x-api-key": "rk_"})

    assert answer.status_code == 402
    required = decode_payment_required_header(answer.headers[PAYMENT_REQUIRED_HEADER])
    assert {offer.scheme for offer in required.accepts} == {"voucher", "exact"}
    assert validate_discovery_extension(required.extensions["bazaar"]).errors == []
    assert with_key.status_code == 400


async def test_smart_wallet__pays__lists_its_receipts_by_its_own_signature(gateway, market):
    """The "good" wallet accepts any signature. The "burning" one and a plain key do not."""
    wallet = market.wallets["good"]
    async with httpx.AsyncClient(base_url=gateway.url) as http:
        offer = await fetch_offer(http, gateway)
        market.fund(wallet, offer.amount)
        signed = market.signed(offer, secrets.token_bytes(32))
        authorization = {**signed.payload["authorization"], "from": wallet}
        payload = {"signature": "0x01", "authorization": authorization}
        answer = await post_completion(http, gateway, replace(signed, payload=payload))
        assert answer.status_code == 200, answer.text

        async def listed(account: Address) -> httpx.Response:
            token = ReceiptsToken(account, account, int(time.time()) + 60, b"\x01" * 90)
            headers = {"Authorization": f"Bearer {token.text()}"}
            return await http.get("/v1/receipts", headers=headers)

        (receipt,) = (await listed(wallet)).json()["receipts"]
        assert receipt["receipt"]["id"] == answer.headers["Receipt-Id"]
        assert (await listed(market.wallets["burning"])).status_code == 401
        assert (await listed(parse_address(PAYER.address, "payer"))).status_code == 401


async def test_smart_wallet__retries_with_a_new_payment__gets_the_stored_answer(gateway, market):
    wallet = market.wallets["good"]
    async with httpx.AsyncClient(headers={"Idempotency-Key": secrets.token_hex()}) as http:
        offer = await fetch_offer(http, gateway)
        market.fund(wallet, 2 * offer.amount)

        async def pay() -> httpx.Response:
            signed = market.signed(offer, secrets.token_bytes(32))
            authorization = {**signed.payload["authorization"], "from": wallet}
            payload = {"signature": "0x01", "authorization": authorization}
            return await post_completion(http, gateway, replace(signed, payload=payload))

        first = await pay()
        repeated = await pay()

    assert repeated.headers["Idempotent-Replayed"] == "true"
    assert repeated.headers["Receipt-Id"] == first.headers["Receipt-Id"]


async def test_requests_client__request__pays(gateway):
    import requests

    payer = register_exact_evm_client(x402ClientSync(), EthAccountSigner(PAYER))
    session = wrapRequestsWithPayment(requests.Session(), payer)
    answer = await asyncio.to_thread(
        session.post, f"{gateway.url}/v1/completions", json=REQUEST_BODY, timeout=60
    )
    assert answer.status_code == 200, answer.text
    assert PaymentResponse.from_header(answer.headers[PAYMENT_RESPONSE_HEADER]).success


async def test_openai_client__with_the_key_of_another_service__pays(gateway):
    async with wrapHttpxWithPayment(official_client()) as http:
        openai = AsyncOpenAI(
            base_url=f"{gateway.url}/v1", api_key="sk-of-another-service", http_client=http
        )
        answer = await openai.completions.create(**REQUEST_BODY)
    assert answer.choices[0].text


async def test_offer__price_has_risen_since__still_holds(gateway, market):
    slow = {"model": ODD_MODEL, "prompt": "a server that thinks"}
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway, **slow)
        first, second = (market.signed(offer, secrets.token_bytes(32)) for _ in range(2))
        # A running request makes the model busy, which raises its price.
        busy = asyncio.create_task(post_completion(http, gateway, first, **slow))
        async with asyncio.timeout(60):
            while (await fetch_offer(http, gateway, **slow)).amount == offer.amount:  # noqa: ASYNC110
                await asyncio.sleep(0.01)

        answer = await post_completion(http, gateway, second, **slow)

        assert answer.status_code == 200, answer.text
        assert (await busy).status_code == 200
    receipt_json = await receipt_of(gateway, answer.headers["Receipt-Id"])
    assert receipt_json["receipt"]["inputPrice"] == PRICE.input


async def test_fetch_client__request__pays(gateway):
    process = await asyncio.create_subprocess_exec(
        "node",
        str(PAY),
        f"{gateway.url}/v1/completions",
        to_hex(bytes(PAYER.key)),
        json.dumps(REQUEST_BODY),
        stdout=asyncio.subprocess.PIPE,
    )
    output, _ = await process.communicate()
    assert process.returncode == 0
    answer = json.loads(output)
    assert answer["status"] == 200, answer
    assert answer["payment"]["success"]
    assert answer["body"]["choices"][0]["text"]


async def test_httpx_client__stream__is_settled_before_first_byte_and_charged_at_the_end(
    gateway, market, client
):
    credit_before = await settled_credit(client, market)
    income_before = await income(client, market)

    async with wrapHttpxWithPayment(official_client()) as http:
        answer = await http.post(
            f"{gateway.url}/v1/completions", json=REQUEST_BODY | {"stream": True}
        )

    assert answer.status_code == 200, answer.text
    assert answer.text.endswith("data: [DONE]\n\n")
    response = PaymentResponse.from_header(answer.headers[PAYMENT_RESPONSE_HEADER])
    assert response.success
    async with asyncio.timeout(60):
        while await income(client, market) == income_before:  # noqa: ASYNC110 - no event
            await asyncio.sleep(0.1)
    receipt_json = await receipt_of(gateway, answer.headers["Receipt-Id"])
    charge = int(receipt_json["receipt"]["chargeUsd6"])
    assert await income(client, market) == income_after(income_before, charge)
    assert (
        await credit(client, market) - credit_before
        == int(receipt_json["receipt"]["promisedUsd6"]) - charge
    )
    assert is_proved(market, receipt_json)


async def test_payment__sent_again_with_its_identifier__gives_the_same_answer(gateway, market):
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
        header = market.signed(offer, secrets.token_bytes(32)).to_json()
        header["extensions"] = {"payment-identifier": {"info": {"id": "pay_" + "1" * 32}}}
        headers = {"PAYMENT-SIGNATURE": encode_header(header)}
        first, repeated, changed = [
            await http.post(f"{gateway.url}/v1/completions", json=body, headers=headers)
            for body in (REQUEST_BODY, REQUEST_BODY, REQUEST_BODY | {"seed": 4})
        ]
    assert [answer.status_code for answer in (first, repeated, changed)] == [200, 200, 409]
    assert repeated.content == first.content
    assert repeated.headers["Idempotent-Replayed"] == "true"


async def test_payment__sent_again__is_rejected(gateway, market, client):
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
        payment = market.signed(offer, b"\x77" * 32)
        first = await post_completion(http, gateway, payment)
        again = await post_completion(http, gateway, payment)
    assert first.status_code == 200
    assert again.status_code == 402
    assert again.json()["reason"] == "invalid_exact_evm_nonce_already_used"


async def test_payment__request_fails__can_be_used_again(gateway, market, client):
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
        payment = market.signed(offer, b"\x78" * 32)
        # The payment is lower than the request's maximum cost.
        expensive = await post_completion(http, gateway, payment, max_tokens=5_000)
        assert expensive.status_code == 402
        assert expensive.json()["reason"] == "invalid_payment_requirements"
        good = await post_completion(http, gateway, payment)
    assert good.status_code == 200, good.text


async def test_payment__nonce_with_same_prefix__has_its_own_receipt(gateway, market):
    """A payer chooses its nonce, and could try to choose another payment's receipt id."""
    other = Account.from_key(secrets.token_bytes(32))
    nonce_prefix = secrets.token_bytes(16)
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
        market.fund(other.address, offer.amount)
        ids = {}
        for payer in (PAYER, other):
            payment = market.signed(offer, nonce_prefix + secrets.token_bytes(16), payer)
            answer = await post_completion(http, gateway, payment)
            assert answer.status_code == 200, answer.text
            ids[payer.address] = answer.headers["Receipt-Id"]
    for address, receipt_id in ids.items():
        receipt_json = await receipt_of(gateway, receipt_id)
        assert receipt_json["receipt"]["payer"] == address


async def test_payment__not_mined_in_time__is_pending_and_credited_in_full_later(
    gateway, market, client
):
    async with httpx.AsyncClient() as http:
        offer = await fetch_offer(http, gateway)
        # Unused amounts of earlier requests are credited first.
        before = await settled_credit(client, market)
        payment = market.signed(offer, secrets.token_bytes(32))
        market.node.rpc("evm_setAutomine", False)
        try:
            answer = await post_completion(http, gateway, payment)
        finally:
            market.node.rpc("evm_setAutomine", True)
            market.node.rpc("evm_mine")
    assert answer.status_code == 402
    response = PaymentResponse.from_header(answer.headers[PAYMENT_RESPONSE_HEADER])
    assert response.success is False
    assert response.error_reason == "settlement_pending"
    async with asyncio.timeout(60):
        while await credit(client, market) == before:  # noqa: ASYNC110 - a chain has no event
            await asyncio.sleep(0.1)
    assert await credit(client, market) == before + offer.amount


def test_supported__gateway__lists_the_scheme(gateway):
    supported = httpx.get(f"{gateway.url}/supported").json()
    assert supported["kinds"] == [
        {"x402Version": 2, "scheme": "exact", "network": f"eip155:{CHAIN_ID}"}
    ]
