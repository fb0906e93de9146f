"""Requests that come again with their idempotency key: answered alike, charged once."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx
import pytest

from tests.support.gateway.selling import MODEL, USD, Customer

IDEMPOTENCY_HEADER = {"Idempotency-Key": "order-1"}


def ask(customer: Customer, headers: dict[str, str], **fields: Any) -> httpx.Response:
    body = {"model": MODEL, "prompt": "What is a rack?", "max_tokens": 30} | fields
    return httpx.post(
        f"{customer.shop.gateway.url}/v1/completions",
        json=body,
        headers={"Authorization": f"Bearer {customer.api_key}"} | headers,
        timeout=30,
    )


@pytest.mark.parametrize("is_stream", [False, True])
def test_answer__request_sent_again__is_the_same_and_charged_once(gateway_setup, is_stream):
    customer = gateway_setup.customer(number=41 + is_stream, balance_usd6=USD)
    with ThreadPoolExecutor(3) as pool:
        answers = list(
            pool.map(lambda _: ask(customer, IDEMPOTENCY_HEADER, stream=is_stream), range(3))
        )

    assert [answer.status_code for answer in answers] == [200] * 3
    assert len({answer.text for answer in answers}) == 1
    assert len({answer.headers["Receipt-Id"] for answer in answers}) == 1
    assert sum("Idempotent-Replayed" in answer.headers for answer in answers) == 2
    receipt = httpx.get(
        f"{gateway_setup.gateway.url}/v1/receipts/{answers[0].headers['Receipt-Id']}"
    ).json()
    assert customer.channel()["spentUsd6"] == receipt["receipt"]["chargeUsd6"] != "0"

    # The same key with another prompt is no repeat, and is refused.
    other = ask(customer, IDEMPOTENCY_HEADER, prompt="Something else")
    assert other.status_code == 409
    assert other.json()["code"] == "request-key-reused"


@pytest.mark.parametrize(
    ("customer_number", "is_stream"), [(43, False), (77, True)], ids=["whole", "stream"]
)
def test_answer__charged_when_the_gateway_was_killed__is_given_without_another_charge(
    gateway_setup, customer_number, is_stream
):
    customer = gateway_setup.customer(number=customer_number, balance_usd6=USD)
    first = ask(customer, IDEMPOTENCY_HEADER, stream=is_stream)
    spent = customer.channel()["spentUsd6"]

    gateway_setup.gateway.kill()
    gateway_setup.gateway.start()
    second = ask(customer, IDEMPOTENCY_HEADER, stream=is_stream)

    assert second.status_code == 200, second.text
    assert second.headers["Receipt-Id"] == first.headers["Receipt-Id"]
    assert customer.channel()["spentUsd6"] == spent
    # With another key, the same request is a new one.
    assert ask(customer, {"Idempotency-Key": "order-2"}).status_code == 200
    assert int(customer.channel()["spentUsd6"]) > int(spent)
