"""Faulty model servers: false usage, hangs, interruptions; the customer's answer and charge."""

import json
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

import httpx
import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.payments.tokenizer import count_tokens
from tests.support.gateway.odd_upstream import TEXT, OddUpstream
from tests.support.gateway.selling import FLOOR, MODEL, USD, Customer, GatewaySetup, until
from tests.support.measuring.reporting import ChainState


@pytest.fixture(scope="module")
def gateway_with_two_servers(
    chain_state: ChainState,
    postgres: EmbeddedPostgres,
    odd_upstream: OddUpstream,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[GatewaySetup]:
    """A gateway with an odd server and a good one."""
    gateway_setup = GatewaySetup.open(
        chain_state,
        tmp_path_factory.mktemp("mixed"),
        postgres.migrated_url("mixed"),
        upstreams=[odd_upstream.url],
    )
    yield gateway_setup
    gateway_setup.close()


def ask_server_that(
    gateway_setup: GatewaySetup, customer: Customer, behaviour: str, **fields: Any
) -> httpx.Response:
    body = {"model": MODEL, "prompt": f"a server that {behaviour}", "max_tokens": 50} | fields
    return httpx.post(
        f"{gateway_setup.gateway.url}/v1/completions",
        json=body,
        headers=customer.pay(more_usd6=2_000),
    )


def receipt_of(gateway_setup: GatewaySetup, answer: httpx.Response) -> dict[str, Any]:
    found = httpx.get(
        f"{gateway_setup.gateway.url}/v1/receipts/{answer.headers['Receipt-Id']}"
    ).json()
    receipt: dict[str, Any] = found["receipt"]
    assert not found["isOpen"]
    return receipt


def spent_and_held(gateway_setup: GatewaySetup, customer: Customer) -> tuple[str, str]:
    path = f"/v1/channels/{customer.account.address}/{customer.session.address}"
    channel = httpx.get(gateway_setup.gateway.url + path).json()
    return channel["spentUsd6"], channel["heldUsd6"]


def test_answer__overstated_usage__is_capped(lenient_gateway):
    """The server answers TEXT, but claims a million input and a million output tokens."""
    customer = lenient_gateway.customer(number=0, balance_usd6=5 * USD)

    answer = ask_server_that(lenient_gateway, customer, "lies")

    assert answer.status_code == 200, answer.text
    receipt = receipt_of(lenient_gateway, answer)
    assert receipt["outputTokens"] == count_tokens(TEXT)
    assert receipt["inputTokens"] < 100
    metrics = httpx.get(f"{lenient_gateway.gateway.url}/metrics").text
    assert 'rackstream_gateway_overclaimed_total{cluster="1"} 1.0' in metrics


@pytest.mark.parametrize(
    ("customer_number", "behaviour", "status"),
    [(1, "errs", 503), (2, "leaks", 503), (3, "junk", 502), (4, "dies", 503)],
)
def test_answer__invalid__costs_nothing_and_reveals_nothing(
    lenient_gateway, customer_number, behaviour, status
):
    """The server returns 500 (errs), 401 (leaks) or invalid JSON (junk), or disconnects (dies)."""
    customer = lenient_gateway.customer(customer_number, balance_usd6=5 * USD)

    answer = ask_server_that(lenient_gateway, customer, behaviour)

    assert answer.status_code == status
    assert "secret" not in answer.text
    assert "127.0.0.1" not in answer.text
    assert spent_and_held(lenient_gateway, customer) == ("0", "0")


def test_answer__not_streamed_and_slower_than_the_idle_limit__arrives(impatient_gateway):
    """The server answers after two seconds. The gateway's idle limit is one second."""
    answer = ask_server_that(
        impatient_gateway, impatient_gateway.customer(number=13, balance_usd6=5 * USD), "thinks"
    )

    assert answer.status_code == 200, answer.text
    assert receipt_of(impatient_gateway, answer)["outputTokens"] == count_tokens(TEXT)


@pytest.mark.parametrize("is_stream", [False, True])
def test_answer__client_gives_up__costs_nothing_and_stops_the_work(
    lenient_gateway, odd_upstream, is_stream
):
    customer = lenient_gateway.customer(number=14 + is_stream, balance_usd6=5 * USD)
    waiting = odd_upstream.waiting
    abandoned = odd_upstream.abandoned
    body = {"model": MODEL, "prompt": "a server that waits", "max_tokens": 50, "stream": is_stream}

    with closing(HTTPConnection("127.0.0.1", lenient_gateway.gateway.port)) as connection:
        connection.request("POST", "/v1/completions", json.dumps(body), customer.pay())
        until(lambda: odd_upstream.waiting > waiting, "the server asked")

    until(lambda: odd_upstream.abandoned == abandoned + 1, "the work stopped")
    until(
        lambda: spent_and_held(lenient_gateway, customer) == ("0", "0"), "nothing charged or held"
    )


@pytest.mark.parametrize(("customer_number", "behaviour"), [(10, "breaks"), (11, "hangs")])
def test_stream__interrupted_by_server__is_charged_up_to_there(
    impatient_gateway, customer_number, behaviour
):
    """The server sends two tokens, and then disconnects or hangs."""
    customer = impatient_gateway.customer(customer_number, balance_usd6=5 * USD)

    answer = ask_server_that(impatient_gateway, customer, behaviour, stream=True)

    assert answer.status_code == 200
    assert '"error"' in answer.text
    assert "[DONE]" not in answer.text
    receipt = receipt_of(impatient_gateway, answer)
    prompt = count_tokens(f"a server that {behaviour}")
    assert receipt["inputTokens"] == prompt
    assert receipt["outputTokens"] == 2
    charge = FLOOR.charge_up_usd6(prompt, 2)
    assert spent_and_held(impatient_gateway, customer) == (str(charge), "0")


def test_stream__client_disconnects__is_charged_once_up_to_there(lenient_gateway):
    customer = lenient_gateway.customer(number=12, balance_usd6=5 * USD)
    body = {"model": MODEL, "prompt": "a server that hangs", "max_tokens": 50, "stream": True}
    with httpx.stream(
        "POST",
        f"{lenient_gateway.gateway.url}/v1/completions",
        json=body,
        headers=customer.pay(more_usd6=2_000),
    ) as answer:
        receipt_id = answer.headers["Receipt-Id"]
        next(answer.iter_bytes())

    def is_closed() -> bool:
        found = httpx.get(f"{lenient_gateway.gateway.url}/v1/receipts/{receipt_id}").json()
        return not found.get("isOpen", True)

    until(is_closed, "the receipt closed")
    receipt = httpx.get(f"{lenient_gateway.gateway.url}/v1/receipts/{receipt_id}").json()["receipt"]
    assert int(receipt["chargeUsd6"]) > 0
    until(
        lambda: spent_and_held(lenient_gateway, customer) == (receipt["chargeUsd6"], "0"),
        "nothing held",
    )
    until(
        lambda: lenient_gateway.collected(customer) == int(receipt["chargeUsd6"]), "collected once"
    )


@pytest.mark.parametrize(("customer_number", "behaviour"), [(0, "errs"), (1, "dies")])
def test_answer__first_server_fails__comes_from_the_next_and_is_charged_once(
    gateway_with_two_servers, odd_upstream, customer_number, behaviour
):
    customer = gateway_with_two_servers.customer(customer_number, balance_usd6=5 * USD)
    before = odd_upstream.asked
    answers = []

    def reaches_the_failing_server() -> bool:
        # A repeated prompt could stay with the server that has cached it.
        prompt = f"{len(answers)}: a server that {behaviour}"
        answers.append(
            ask_server_that(gateway_with_two_servers, customer, behaviour, prompt=prompt, seed=1)
        )
        return odd_upstream.asked > before

    until(reaches_the_failing_server, "a request for the failing server")

    assert {answer.status_code for answer in answers} == {200}
    answer = answers[-1]
    usage = answer.json()["usage"]
    assert (
        receipt_of(gateway_with_two_servers, answer)["outputTokens"] == usage["completion_tokens"]
    )
    _, held = spent_and_held(gateway_with_two_servers, customer)
    assert held == "0"
