"""Requests that are paid, served, charged and collected: by voucher and by API key."""

import hashlib
import json
from typing import Any

import httpx
import pytest

from rackstream.chain.abi import contract_abi
from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.payments.x402 import PaymentRequired, PaymentResponse
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.merkle import verify_proof
from rackstream.domain.signing.signatures import recover
from rackstream.domain.types import LOCAL_CHAIN_ID, Digest
from rackstream.simulate.localnet.anvil import RpcRefused, rpc
from tests.support.gateway.selling import FLOOR, MODEL, USD, GatewaySetup, until

ASKED = {
    "model": MODEL,
    "messages": [{"role": "user", "content": "What is a rack?"}],
    "max_tokens": 40,
    "seed": 7,
}


@pytest.fixture(scope="module")
def gateway_setup(chain_state, postgres, tmp_path_factory):
    """A separate shop: charges of other test files, collected late, would add to the income."""
    gateway_setup = GatewaySetup.open(
        chain_state, tmp_path_factory.mktemp("paying"), postgres.migrated_url("paying")
    )
    yield gateway_setup
    gateway_setup.close()


def post_chat(
    gateway_setup: GatewaySetup, headers: dict[str, str], **changes: Any
) -> httpx.Response:
    return httpx.post(
        f"{gateway_setup.gateway.url}/v1/chat/completions",
        json=ASKED | changes,
        headers=headers,
        timeout=30,
    )


def receipt_of(gateway_setup: GatewaySetup, answer: httpx.Response) -> dict[str, Any]:
    found = httpx.get(f"{gateway_setup.gateway.url}/v1/receipts/{answer.headers['Receipt-Id']}")
    assert found.status_code == 200, found.text
    signed: dict[str, Any] = found.json()
    return signed


def hash_of(data: bytes) -> str:
    return "0x" + hashlib.sha256(data).hexdigest()


def test_post_chat__no_payment__gets_offers(gateway_setup):
    answer = post_chat(gateway_setup, headers={})

    assert answer.status_code == 402
    assert answer.headers["cache-control"] == "no-store"
    required = PaymentRequired.from_header(answer.headers["PAYMENT-REQUIRED"])
    (offer,) = [option for option in required.accepts if option.scheme == "voucher"]
    assert offer.pay_to == gateway_setup.payments
    assert offer.extra["gateway"] == gateway_setup.gateway.address
    assert offer.amount > 0
    assert answer.json()["error"]["code"] == "payment_required"


def test_post_chat__voucher__is_charged_by_tokens_and_collected(gateway_setup):
    customer = gateway_setup.customer(number=0, balance_usd6=5 * USD)
    before = gateway_setup.income()

    answer = post_chat(gateway_setup, customer.pay())

    assert answer.status_code == 200, answer.text
    usage = answer.json()["usage"]
    charge = FLOOR.charge_up_usd6(usage["prompt_tokens"], usage["completion_tokens"])
    response = PaymentResponse.from_header(answer.headers["PAYMENT-RESPONSE"])
    assert response.payer == customer.account.address
    assert response.amount == charge
    until(lambda: gateway_setup.collected(customer) == charge, "the charge collected")
    assert gateway_setup.income() - before == charge

    # The gateway has signed a receipt for exactly this request, answer and charge.
    signed = receipt_of(gateway_setup, answer)
    receipt = Receipt.from_json(signed["receipt"])
    message = receipt.message(gateway_domain(LOCAL_CHAIN_ID, gateway_setup.payments))
    assert (
        recover(message.digest, bytes.fromhex(signed["signature"][2:]))
        == gateway_setup.gateway.address
    )
    assert receipt.charge_usd6 == charge
    assert signed["receipt"]["answerHash"] == hash_of(answer.content)
    assert signed["receipt"]["requestHash"] == hash_of(answer.request.content)

    # The receipt is provably part of the collected batch.
    collection = signed["collection"]
    assert verify_proof(
        Digest(bytes.fromhex(collection["root"][2:])),
        Digest(message.struct_hash),
        [Digest(bytes.fromhex(node[2:])) for node in collection["proof"]],
    )


def test_post_chat__api_key__promises_exactly_the_charge(gateway_setup):
    customer = gateway_setup.customer(number=1, balance_usd6=5 * USD)

    answer = post_chat(gateway_setup, {"authorization": f"Bearer {customer.api_key}"})

    assert answer.status_code == 200, answer.text
    charge = int(receipt_of(gateway_setup, answer)["receipt"]["chargeUsd6"])
    until(lambda: gateway_setup.collected(customer) == charge, "the charge collected")
    path = f"/v1/channels/{customer.account.address}/{customer.session.address}"
    channel = httpx.get(gateway_setup.gateway.url + path).json()
    assert channel["promisedUsd6"] == channel["spentUsd6"] == str(charge)
    # The gateway signs with the key, and must never log it.
    assert customer.api_key not in gateway_setup.gateway.log()


def test_post_chat__streamed__costs_the_same_as_whole(gateway_setup):
    customer = gateway_setup.customer(number=2, balance_usd6=5 * USD)
    whole = post_chat(gateway_setup, customer.pay())

    streamed = post_chat(gateway_setup, customer.pay(), stream=True)

    assert streamed.status_code == 200, streamed.text
    events = [line[6:] for line in streamed.text.splitlines() if line.startswith("data: ")]
    assert events[-1] == "[DONE]"
    texts = [
        choice["delta"].get("content") or ""
        for event in events[:-1]
        for choice in json.loads(event)["choices"]
    ]
    assert "".join(texts) == whole.json()["choices"][0]["message"]["content"]
    first = receipt_of(gateway_setup, whole)["receipt"]
    second = receipt_of(gateway_setup, streamed)["receipt"]
    assert second["chargeUsd6"] == first["chargeUsd6"]
    assert second["answerHash"] == hash_of(streamed.content)


def test_post_chat__voucher_sent_twice__is_rejected(gateway_setup):
    customer = gateway_setup.customer(number=3, balance_usd6=5 * USD)
    headers = customer.pay(more_usd6=5_000)
    assert post_chat(gateway_setup, headers).status_code == 200

    again = post_chat(gateway_setup, headers)

    assert again.status_code == 402
    assert again.json()["reason"] == "voucher_used"
    required = PaymentRequired.from_header(again.headers["PAYMENT-REQUIRED"])
    # The offer names the lowest amount that a new voucher can have.
    assert required.accepts[0].extra["cumulativeUsd6"] == str(5_000 + 1)


def test_post_chat__voucher_already_collected__is_rejected(gateway_setup):
    customer = gateway_setup.customer(number=4, balance_usd6=5 * USD)
    answer = post_chat(gateway_setup, customer.pay(more_usd6=5_000))
    charge = int(receipt_of(gateway_setup, answer)["receipt"]["chargeUsd6"])
    until(lambda: gateway_setup.collected(customer) == charge, "the charge collected")

    again = post_chat(gateway_setup, customer.voucher(cumulative_usd6=4_000))

    assert again.status_code == 402
    assert again.json()["reason"] == "voucher_used"


def test_post_chat__no_balance__is_rejected(gateway_setup):
    customer = gateway_setup.customer(number=5, balance_usd6=3)

    answer = post_chat(gateway_setup, customer.pay())

    assert answer.status_code == 402
    assert answer.json()["reason"] == "insufficient_funds"
    gateway_setup.fund(customer, USD)
    until(
        lambda: post_chat(gateway_setup, customer.pay()).status_code == 200,
        "served once there is money",
    )


def test_post_chat__unknown_model__is_not_found_and_free(gateway_setup):
    answer = post_chat(
        gateway_setup, gateway_setup.customer(number=6, balance_usd6=USD).pay(), model="gpt-17"
    )

    assert answer.status_code == 404
    assert answer.json()["code"] == "unknown-model"


def test_post_chat__payer_blacklisted__can_spend_but_not_deposit(gateway_setup):
    customer = gateway_setup.customer(number=7, balance_usd6=5 * USD)
    other = gateway_setup.customer(number=11, balance_usd6=5 * USD)
    payer = customer.account.address
    gateway_setup.mint(payer, USD)
    gateway_setup.blacklist(payer)

    answers = [post_chat(gateway_setup, payer.pay()) for payer in (customer, other)]

    assert [answer.status_code for answer in answers] == [200, 200]
    charges = [
        int(receipt_of(gateway_setup, answer)["receipt"]["chargeUsd6"]) for answer in answers
    ]
    until(
        lambda: [gateway_setup.collected(payer) for payer in (customer, other)] == charges,
        "both charges collected from the earlier deposits",
    )
    deposit = contract_abi("InferencePayments").functions["deposit"].encode([USD])
    call = {"from": payer, "to": gateway_setup.payments, "data": to_hex(deposit)}
    with pytest.raises(RpcRefused, match="blacklisted"):
        rpc(gateway_setup.anvil.port, "eth_call", call, "latest")
    balance_usd6, *_ = gateway_setup.read(
        "InferencePayments", gateway_setup.payments, "account", payer
    )
    assert balance_usd6 == 5 * USD - charges[0]
