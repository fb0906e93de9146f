"""Customers list their own receipts, and anybody can check the root that they are under."""

import json
import os
import sys
from typing import Any

import httpx
import pytest

from rackstream.chain.abi import contract_abi
from rackstream.client import Client
from rackstream.client.__main__ import main
from rackstream.client.receipts import receipts
from rackstream.client.voucher_channel import Terms
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.payments.published_batches import BatchSummary, PublishedBatch
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.host.machine.keystores import ensure_key
from rackstream.kit.cli import profiles
from rackstream.simulate.localnet.anvil import rpc
from tests.support.gateway.examples import BATCHES, run_example
from tests.support.gateway.selling import FOREVER, MODEL, USD, Customer, until
from tests.support.servers.forked import run_forked


def buy_completion(customer: Customer) -> str:
    """Send a paid request. Returns its receipt's id."""
    answer = httpx.post(
        f"{customer.shop.gateway.url}/v1/completions",
        json={"model": MODEL, "prompt": "What is a rack?", "max_tokens": 30},
        headers={"Authorization": f"Bearer {customer.api_key}"},
        timeout=30,
    )
    assert answer.status_code == 200, answer.text
    return str(answer.headers["Receipt-Id"])


def list_receipts(
    customer: Customer, api_key: str | None = None, **parameters: Any
) -> httpx.Response:
    headers = {"Authorization": f"Bearer {api_key or customer.api_key}"}
    url = f"{customer.shop.gateway.url}/v1/receipts"
    return httpx.get(url, params=parameters, headers=headers, timeout=60)


def test_batches__collected_receipts__have_the_root_on_chain(gateway_setup, tmp_path):
    customer = gateway_setup.customer(number=70, balance_usd6=USD)
    receipt_ids = [buy_completion(customer) for _ in range(3)]
    until(
        lambda: all(signed["batch"] for signed in list_receipts(customer).json()["receipts"]),
        "all in batches",
    )
    first = next(
        signed
        for signed in list_receipts(customer).json()["receipts"]
        if signed["receipt"]["id"] == receipt_ids[0]
    )
    url = f"{gateway_setup.gateway.url}/v1/batches"
    until(lambda: httpx.get(f"{url}/{first['batch']}").json()["isFinal"], "the batch is final")

    answer = httpx.get(f"{url}/{first['batch']}")
    published = PublishedBatch.from_json(answer.json())

    published.require_root()
    batch = published.summary
    assert first["leaf"] in answer.json()["leaves"]
    # The collecting transaction's event has the same root.
    assert batch.tx_hash is not None
    mined = rpc(gateway_setup.anvil.port, "eth_getTransactionReceipt", "0x" + batch.tx_hash.hex())
    collected = contract_abi("InferencePayments").events["VouchersCollected"]
    (root,) = [
        log["topics"][2]
        for log in mined["logs"]
        if log["topics"][0] == "0x" + collected.topic.hex()
    ]
    assert root == "0x" + batch.root.hex()
    # The batch is also found by its root, in the list, and by the documented example.
    assert httpx.get(f"{url}/{root}").content == answer.content
    listed = httpx.get(url, params={"limit": 100}).json()["batches"]
    assert batch in map(BatchSummary.from_json, listed)
    assert f"{batch.id} {batch.leaf_count} receipts" in run_example(
        BATCHES, tmp_path, {"http://127.0.0.1:8201": gateway_setup.gateway.url}, {}
    )
    # It says nothing about the customer.
    receipt = first["receipt"]
    for secret in (receipt["id"], receipt["payer"], receipt["key"], receipt["requestHash"]):
        assert secret.lower().removeprefix("0x") not in answer.text.lower()


def test_batch__final_and_known_to_the_client__is_not_sent_again(gateway_setup):
    customer = gateway_setup.customer(number=71, balance_usd6=USD)
    buy_completion(customer)
    until(
        lambda: list_receipts(customer).json()["receipts"][0]["batch"], "the receipt is in a batch"
    )
    batch_id = list_receipts(customer).json()["receipts"][0]["batch"]
    url = f"{gateway_setup.gateway.url}/v1/batches/{batch_id}"
    until(lambda: httpx.get(url).json()["isFinal"], "the batch is final")
    first = httpx.get(url)
    assert "immutable" in first.headers["Cache-Control"]
    for etag, status in (
        (first.headers["ETag"], 304),
        (f'"other", W/{first.headers["ETag"]}', 304),
        ('"other"', 200),
    ):
        again = httpx.get(url, headers={"If-None-Match": etag})
        assert again.status_code == status
        assert again.headers["ETag"] == first.headers["ETag"]


@pytest.mark.parametrize("batch_id", ["999999", "x402-999999", "0x" + "ab" * 32])
def test_batch__unknown__is_not_found(gateway_setup, batch_id):
    assert httpx.get(f"{gateway_setup.gateway.url}/v1/batches/{batch_id}").status_code == 404


def test_receipts__key_payer_and_strangers__each_get_their_own(gateway_setup):
    customer = gateway_setup.customer(number=72, balance_usd6=USD)
    other = gateway_setup.customer(number=73, balance_usd6=USD)
    receipt_ids = [buy_completion(customer) for _ in range(3)]
    buy_completion(other)
    newest_first = receipt_ids[::-1]
    pages = [list_receipts(customer, limit=2).json()]
    pages.append(list_receipts(customer, limit=2, before=pages[0]["next"]).json())
    assert [
        receipt["receipt"]["id"] for page in pages for receipt in page["receipts"]
    ] == newest_first
    assert pages[1]["next"] is None
    with Client(gateway_setup.gateway.url, customer.api_key, limit_usd=1) as client:
        assert [receipt.receipt.id.hex() for receipt in client.receipts()] == newest_first

    # A key of one's own does not open the receipts of another payer.
    forged = ApiKey(customer.account.address, other.session.key).text()
    assert list_receipts(other, forged).json() == {"receipts": [], "next": None}
    assert list_receipts(other, before=receipt_ids[0]).status_code == 404
    assert httpx.get(f"{gateway_setup.gateway.url}/v1/receipts").status_code == 401

    # The payer's own signature opens its receipts. A stranger's does not.
    terms = Terms(
        LOCAL_CHAIN_ID,
        gateway_setup.payments,
        gateway_setup.gateway.address,
        gateway_setup.stablecoin,
    )
    with httpx.Client(base_url=gateway_setup.gateway.url) as http:
        payer = customer.account
        found = [
            signed.receipt.id.hex() for signed in receipts(http, terms, payer.signer, payer.address)
        ]
        assert found == newest_first
        assert list(receipts(http, terms, other.session.signer, payer.address)) == []


def test_client_command__receipts__lists_them(gateway_setup):
    customer = gateway_setup.customer(number=74, balance_usd6=USD)
    receipt_ids = [buy_completion(customer) for _ in range(2)]
    environment = {
        **gateway_setup.gateway.environment,
        "RACKSTREAM_CLIENT_CHAIN_ID": str(LOCAL_CHAIN_ID),
        "RACKSTREAM_CLIENT_GATEWAY": gateway_setup.gateway.address,
        "RACKSTREAM_CLIENT_DEPLOYMENTS_DIR": str(gateway_setup.folder),
        "RACKSTREAM_CLIENT_API_KEY": customer.api_key,
    }
    done = run_forked(
        "rackstream.client", "receipts", "--gateway", gateway_setup.gateway.url, env=environment
    )
    assert done.returncode == 0, done.stderr
    lines = done.stdout.splitlines()
    assert [line.split()[0] for line in lines] == receipt_ids[::-1]
    assert all(MODEL in line for line in lines), json.dumps(lines)


def test_client_command__only_a_profile__shows_its_accounts_spending(
    gateway_setup, tmp_path, monkeypatch
):
    customer = gateway_setup.customer(number=76, balance_usd6=USD)
    buy_completion(customer)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    ensure_key(tmp_path, "payer", customer.account.key)
    keystore = str(tmp_path / "payer.json")
    profiles.add(
        "mine",
        profiles.Profile(
            gateway_setup.anvil.url, LOCAL_CHAIN_ID, str(gateway_setup.folder), keystore
        ),
    )

    done = run_forked(
        "rackstream",
        "client",
        "spending",
        "--gateway",
        gateway_setup.gateway.url,
        env=dict(os.environ),
    )

    assert "1 request" in done.stdout, done.stderr


def test_api_key__without_other_settings__shows_spending_before_and_after_revocation(
    gateway_setup, monkeypatch, capsys
):
    customer = gateway_setup.customer(number=75, balance_usd6=USD, limit_usd6=USD // 2)
    headers = {"authorization": f"Bearer {customer.api_key}", "x-api-key": "sk-ant-placeholder"}
    question = {"model": MODEL, "input": "What is a rack?", "tools": [{"type": "web_search"}]}
    for name in [name for name in os.environ if name.startswith("RACKSTREAM")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("RACKSTREAM_CLIENT_API_KEY", customer.api_key)

    def client_output(*words):
        monkeypatch.setattr(sys, "argv", ["client", *words, "--gateway", gateway_setup.gateway.url])
        assert main() == 0
        return capsys.readouterr().out

    with httpx.Client(base_url=gateway_setup.gateway.url, headers=headers, timeout=30) as http:
        # One answer is bought, despite the placeholder key and an unsupported tool. Counting tokens
        # is free, so there is one receipt.
        answer = http.post("/v1/responses", json=question | {"max_output_tokens": 5})
        assert answer.headers["Rackstream-Ignored-Tools"] == "web_search"
        assert http.post("/v1/responses/input_tokens", json=question).json()["input_tokens"] > 0
        receipt = list_receipts(customer).json()["receipts"][0]["receipt"]
        charge = int(receipt["chargeUsd6"])
        assert len(list_receipts(customer, since=receipt["servedAt"]).json()["receipts"]) == 1
        assert list_receipts(customer, since=receipt["servedAt"] + 1).json()["receipts"] == []

        # Usage, spending, statement and balance all show that one charge.
        (usage,) = http.get("/v1/usage").json()["usage"]
        shared = ("model", "key", "inputTokens", "outputTokens", "chargeUsd6")
        assert [usage[name] for name in shared] == [receipt[name] for name in shared]
        assert f"{usage['day']}  $0.{charge:06}  1 request" in client_output("spending")
        tokens = f"{usage['inputTokens']},{usage['outputTokens']}"
        rows = client_output("statement", "--month", usage["day"][:7]).splitlines()
        assert rows[1:] == [f"{usage['day']},{MODEL},1,{tokens},0.{charge:06}"]
        assert client_output("statement", "--month", "2001-01").splitlines() == rows[:1]
        key = http.get("/v1/key").json()
        assert int(key["roomUsd6"]) == USD // 2 - charge
        assert key["expiresAt"] == FOREVER
        assert f"has spent $0.{charge:06} of its limit of $0.500000" in client_output("balance")

        # After its revocation, the key still shows its balance, but buys nothing.
        until(lambda: gateway_setup.collected(customer) == charge, "the charge collected")
        revoked = customer.session.address, gateway_setup.gateway.address
        gateway_setup.transact(
            key["payer"], "InferencePayments", gateway_setup.payments, "revoke", *revoked
        )
        until(lambda: http.get("/v1/key").json()["refusal"], "the gateway knows")
        assert int(http.get("/v1/key").json()["balanceUsd6"]) == USD - charge
        assert "was revoked" in client_output("balance")
        for refused in (http.post("/v1/responses", json=question), http.get("/v1/models")):
            assert refused.status_code == 401
            assert "was revoked" in refused.text

        # Voucher and x402 clients act on 402, and OpenAI's SDK makes them send some key.
        assert http.post("/v1/responses", json=question, headers=customer.pay()).status_code == 402
        foreign = http.post("/v1/responses", json=question, headers={"authorization": ""})
        assert foreign.status_code == 402
        assert "does not recognise the API key" in foreign.text
