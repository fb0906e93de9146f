"""OpenAI's client with the paying transports, against the real gateway."""

import asyncio
from typing import Any

import httpx
import openai
import pytest

from rackstream.client import Client
from rackstream.client.transport import AsyncPayingTransport, PayingTransport
from rackstream.client.voucher_channel import Terms, VoucherChannel
from rackstream.domain.errors import BadApiKey, SpendLimitReached
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.types import LOCAL_CHAIN_ID
from tests.support.gateway.selling import MODEL, USD, Customer, until

QUESTION: list[Any] = [{"role": "user", "content": "What is a voucher?"}]


def voucher_channel(customer: Customer, limit_usd6: int, step_usd6: int = 100) -> VoucherChannel:
    gateway_setup = customer.shop
    terms = Terms(
        LOCAL_CHAIN_ID,
        gateway_setup.payments,
        gateway_setup.gateway.address,
        gateway_setup.stablecoin,
    )
    signer = customer.session.signer
    payer = customer.account.address
    return VoucherChannel(terms, signer, payer, limit_usd6=limit_usd6, step_usd6=step_usd6)


def test_client__paying_transport__is_served_and_charged(gateway_setup):
    customer = gateway_setup.customer(number=20, balance_usd6=5 * USD)
    url = gateway_setup.gateway.url
    with httpx.Client(
        transport=PayingTransport(url, voucher_channel(customer, limit_usd6=USD))
    ) as http:
        client = openai.OpenAI(base_url=f"{url}/v1", api_key="-", http_client=http)
        for seed in range(5):
            whole = client.chat.completions.create(
                model=MODEL, messages=QUESTION, max_tokens=60, seed=seed
            )
            events = client.chat.completions.create(
                model=MODEL, messages=QUESTION, max_tokens=60, seed=seed, stream=True
            )
            pieces = [e.choices[0].delta.content or "" for e in events if e.choices]
            assert "".join(pieces) == whole.choices[0].message.content
    channel = customer.channel()
    spent = int(channel["spentUsd6"])
    promised = int(channel["promisedUsd6"])
    # The client promises only what it needs, far below its limit of $1.
    assert 0 < spent <= promised < 1_000
    until(lambda: gateway_setup.collected(customer) == spent, "what was used collected")

    # Another process continues from what the gateway can prove.
    with httpx.Client(
        transport=PayingTransport(url, voucher_channel(customer, limit_usd6=USD))
    ) as http:
        body = {"model": MODEL, "messages": QUESTION, "max_tokens": 10}
        assert http.post(f"{url}/v1/chat/completions", json=body).status_code == 200


async def test_client__concurrent_requests__are_all_served(gateway_setup):
    customer = gateway_setup.customer(number=21, balance_usd6=5 * USD)
    url = gateway_setup.gateway.url
    transport = AsyncPayingTransport(url, voucher_channel(customer, limit_usd6=USD, step_usd6=0))
    async with httpx.AsyncClient(transport=transport, timeout=60) as http:
        client = openai.AsyncOpenAI(base_url=f"{url}/v1", api_key="-", http_client=http)
        answers = await asyncio.gather(
            *(
                client.chat.completions.create(
                    model=MODEL, messages=QUESTION, max_tokens=20 + number, seed=number
                )
                for number in range(40)
            )
        )
    assert all(answer.usage is not None for answer in answers)
    spent = int(customer.channel()["spentUsd6"])
    until(lambda: gateway_setup.collected(customer) == spent, "what was used collected")


def test_client__spend_limit_reached__stops_below_it(gateway_setup):
    customer = gateway_setup.customer(number=22, balance_usd6=5 * USD)
    url = gateway_setup.gateway.url
    limit = 300
    with httpx.Client(transport=PayingTransport(url, voucher_channel(customer, limit))) as http:
        client = openai.OpenAI(base_url=f"{url}/v1", api_key="-", http_client=http)
        with pytest.raises(SpendLimitReached):
            for seed in range(100):
                client.chat.completions.create(
                    model=MODEL, messages=QUESTION, max_tokens=60, seed=seed
                )
    channel = customer.channel()
    assert 0 < int(channel["spentUsd6"]) <= int(channel["promisedUsd6"]) <= limit


def test_client__url_and_key_alone__is_served_after_use_as_an_api_key(gateway_setup):
    customer = gateway_setup.customer(number=23, balance_usd6=5 * USD)
    url = gateway_setup.gateway.url
    with openai.OpenAI(base_url=f"{url}/v1", api_key=customer.api_key) as by_key:
        by_key.chat.completions.create(model=MODEL, messages=QUESTION, max_tokens=20)
    before = int(customer.channel()["spentUsd6"])
    assert before > 0

    with Client(url, customer.api_key, limit_usd="0.50") as client:
        answered = client.ask("What is a rack?", max_tokens=20)
        assert answered.text
        assert "".join(client.stream("What is a row?", max_tokens=20))
        balance = client.balance()
        # The gateway frees the stream's reservation after its last event.
        left = 5 * USD - before - balance.spent_usd6
        until(lambda: client.balance().available_usd6 == left, "the rest available")
        receipt = client.get(f"/v1/receipts/{answered.receipt_id}")
    # The client has found the terms itself, and counts only what it spent after the key's first
    # use.
    terms = Terms(
        LOCAL_CHAIN_ID,
        gateway_setup.payments,
        gateway_setup.gateway.address,
        gateway_setup.stablecoin,
    )
    assert client.channel.terms == terms
    assert receipt["receipt"]["chargeUsd6"] == str(answered.charge_usd6)
    spent = int(customer.channel()["spentUsd6"])
    assert answered.charge_usd6 is not None
    assert answered.charge_usd6 < balance.spent_usd6 == spent - before
    until(lambda: gateway_setup.collected(customer) == spent, "what was used collected")


def test_client__key_of_another_gateway__is_refused(gateway_setup):
    customer = gateway_setup.customer(number=24, balance_usd6=5 * USD)
    unauthorised_key = ApiKey(customer.account.address, b"\x07" * 32).text()
    with Client(gateway_setup.gateway.url, unauthorised_key, limit_usd=1) as client:
        with pytest.raises(BadApiKey, match=r"is not a session key .* for this gateway"):
            client.ask("What is a rack?")
        assert client.balance().spent_usd6 == 0
