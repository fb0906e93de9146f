"""A client with too many rejected requests is rate-limited; other clients are not."""

import time
from collections.abc import Iterator

import httpx
import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.gateway.selling import MODEL, USD, GatewaySetup

FLOODING_IP, OTHER_IP, AUDITOR_IP = "127.0.0.2", "127.0.0.3", "127.0.0.4"


@pytest.fixture(scope="module")
def rate_limited_gateway(
    gateway_setup: GatewaySetup, postgres: EmbeddedPostgres
) -> Iterator[GatewaySetup]:
    """A gateway that allows one rejected request per second, and ten at once."""
    rate_limited_gateway = gateway_setup.beside(
        Account(118, "strict"), postgres.migrated_url("strict"), unpaid_per_second=1
    )
    yield rate_limited_gateway
    rate_limited_gateway.gateway.stop()


def ask(gateway_setup: GatewaySetup, address: str, headers: dict[str, str]) -> httpx.Response:
    body = {"model": MODEL, "prompt": "A rack", "max_tokens": 5}
    transport = httpx.HTTPTransport(local_address=address)
    with httpx.Client(
        transport=transport, base_url=gateway_setup.gateway.url, timeout=30
    ) as client:
        return client.post("/v1/completions", json=body, headers=headers)


def rate_limited_count(gateway_setup: GatewaySetup) -> int:
    """The number of rate-limited requests, from the metrics."""
    text = httpx.get(f"{gateway_setup.gateway.url}/metrics", timeout=60).text
    name = 'rackstream_gateway_refused_total{reason="rate-limited"}'
    return sum(int(float(line.split()[1])) for line in text.splitlines() if line.startswith(name))


def ask_until_rate_limited(gateway_setup: GatewaySetup) -> list[httpx.Response]:
    """Send unpaid requests until one is rate-limited."""
    answers = [ask(gateway_setup, FLOODING_IP, {})]
    while answers[-1].status_code != 429:
        assert len(answers) < 200
        answers.append(ask(gateway_setup, FLOODING_IP, {}))
    return answers


def test_requests__repeatedly_rejected__rate_limits_only_that_client(
    gateway_setup, rate_limited_gateway
):
    """The gateway allows each address a burst of ten rejected requests, then one per second."""
    customer = gateway_setup.customer(number=27, balance_usd6=USD).at(rate_limited_gateway)
    *rejected, rate_limited = ask_until_rate_limited(rate_limited_gateway)
    assert len(rejected) >= 10
    assert {answer.status_code for answer in rejected} == {402}
    assert rate_limited.json()["code"] == rate_limited.json()["error"]["code"] == "rate-limited"
    assert rate_limited_count(rate_limited_gateway) == 1
    assert ask(rate_limited_gateway, OTHER_IP, customer.pay()).status_code == 200

    # A paying client is served too, as soon as its IP has waited.
    *_, rate_limited = ask_until_rate_limited(rate_limited_gateway)
    time.sleep(int(rate_limited.headers["retry-after"]) + 0.1)
    assert ask(rate_limited_gateway, FLOODING_IP, customer.pay()).status_code == 200


def test_batches__downloaded_repeatedly__count_as_unpaid_requests(rate_limited_gateway):
    """The gateway allows each address a burst of ten unpaid requests, then one per second."""
    transport = httpx.HTTPTransport(local_address=AUDITOR_IP)
    with httpx.Client(
        transport=transport, base_url=rate_limited_gateway.gateway.url, timeout=30
    ) as client:
        statuses = []
        while 429 not in statuses and len(statuses) < 200:
            statuses.append(client.get("/v1/batches").status_code)

    assert set(statuses) == {200, 429}
