"""Confirms cache hits and failover with two real llama.cpp servers."""

import os
import signal
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import httpx
import pytest

from tests.bench.fleet import programs
from tests.support.deployments.chain_state import make_chain_state
from tests.support.gateway.selling import MODEL, USD, GatewaySetup, until
from tests.support.measuring.reporting import GPU_SETS
from tests.support.servers.ports import standing_ports

SLOTS = 2
PLACES = ("Oslo", "Lima", "Cairo", "Perth")


@pytest.fixture
def servers(tmp_path):
    found = {
        f"127.0.0.1:{port}": programs.llama(port, SLOTS, tmp_path) for port in standing_ports(2)
    }
    with ExitStack() as stack:
        for program in found.values():
            stack.callback(program.stop)
            program.start()
        yield found


@pytest.fixture
def gateway_setup(servers, postgres, tmp_path, tmp_path_factory):
    gateway_setup = GatewaySetup.open(
        make_chain_state(tmp_path_factory.mktemp("stage"), GPU_SETS),
        tmp_path,
        postgres.url("llama"),
        upstreams=[f"http://{host}" for host in servers],
        slots=SLOTS,
        has_model=False,
        tokenizer=None,
        when_full="reject",
    )
    with closing(gateway_setup):
        yield gateway_setup


def test_llama__two_servers__conversations_are_cached_and_survive(servers, gateway_setup):
    customer = gateway_setup.customer(0, 5 * USD)
    chats = {
        place: [{"role": "system", "content": f"{place} has racks. " * 30}] for place in PLACES
    }
    charges = []

    def ask(messages):
        body = {"model": MODEL, "messages": messages, "max_tokens": 8, "ignore_eos": True}
        headers = {"x-api-key": customer.api_key}
        return httpx.post(
            f"{gateway_setup.gateway.url}/v1/chat/completions",
            json=body,
            headers=headers,
            timeout=120,
        )

    def take_turns(title, places=PLACES):
        """Continue each conversation, and return the lowest share of cached tokens."""
        started = time.monotonic()
        shares = []
        for place in places:
            chats[place].append({"role": "user", "content": "Go on."})
            answer = ask(chats[place]).raise_for_status()
            chats[place].append(answer.json()["choices"][0]["message"])
            usage = answer.json()["usage"]
            shares.append(usage["prompt_tokens_details"]["cached_tokens"] / usage["prompt_tokens"])
            stored = httpx.get(
                f"{gateway_setup.gateway.url}/v1/receipts/{answer.headers['Receipt-Id']}"
            )
            charges.append(int(stored.json()["receipt"]["chargeUsd6"]))
        cached = ", ".join(f"{share:.0%}" for share in shares)
        print(f"{title}: {time.monotonic() - started:.1f} s, cached {cached}")
        return min(shares)

    (host, frozen), (_, killed) = servers.items()
    is_up = f'server_up{{host="{host}"}}'
    take_turns("first turns")
    # In this order, servers that only took turns would miss every time.
    assert take_turns("second turns", PLACES[::-1]) > 0.8
    os.kill(frozen.pid, signal.SIGSTOP)
    try:
        take_turns("one server frozen")
        assert not gateway_setup.gateway.figure(is_up)
    finally:
        os.kill(frozen.pid, signal.SIGCONT)
    until(lambda: gateway_setup.gateway.figure(is_up), "the server is back")
    os.kill(killed.pid, signal.SIGKILL)
    take_turns("the other killed")
    assert int(customer.channel()["spentUsd6"]) == sum(charges)

    # Eight requests at once are too many for the remaining server, so some are refused.
    with ThreadPoolExecutor(8) as threads:
        statuses = Counter(answer.status_code for answer in threads.map(ask, [chats["Oslo"]] * 8))
    assert statuses.keys() == {200, 429}
