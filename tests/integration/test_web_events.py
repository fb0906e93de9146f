"""Event streams of `rackstream web`, as a client of the running process sees them."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from typing import Any

import httpx
import pytest
from ape import chain
from ape.api import AccountAPI

from tests.support.contracts.scenario import USD, Scenario
from tests.support.website.server import Market, WebServer, open_market, serving

MAX_STREAMS = 3


@pytest.fixture(scope="module")
def market(
    scenario: Scenario,
    oracle_admin: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    customer: AccountAPI,
    relayer: AccountAPI,
) -> Market:
    return open_market(scenario, oracle_admin, (holder, other_holder), customer, relayer)


@pytest.fixture(scope="module")
def server(market: Market, tmp_path_factory: pytest.TempPathFactory) -> Iterator[WebServer]:
    folder = tmp_path_factory.mktemp("web")
    with serving(market.deployment, folder, MAX_STREAMS=str(MAX_STREAMS)) as server:
        yield server


class Events:
    """The events of an open stream."""

    def __init__(self, lines: AsyncIterator[str]) -> None:
        self._lines = lines
        self.last_id = ""

    async def next(self) -> dict[str, Any]:
        async for line in self._lines:
            name, _, value = line.partition(": ")
            if name == "id":
                self.last_id = value
            elif name == "data":
                return json.loads(value)
        raise EOFError


@asynccontextmanager
async def follow(server: WebServer, path: str, last_id: str = "") -> AsyncIterator[Events]:
    headers = {"Last-Event-ID": last_id} if last_id else {}
    async with (
        httpx.AsyncClient(base_url=server.url) as client,
        client.stream("GET", path, headers=headers) as answer,
    ):
        assert answer.status_code == 200
        assert answer.headers["content-type"].startswith("text/event-stream")
        yield Events(answer.aiter_lines())


async def test_portfolio_events__new_payment__sends_the_new_state(server, market, holder, customer):
    path = f"/v1/portfolio/{holder.address}"
    async with follow(server, f"{path}/events") as events:
        first = await events.next()
        # Income grows as announced: no event.
        chain.mine(timestamp=int(chain.pending_timestamp) + 60)
        market.pay(customer, 500 * USD)
        second = await events.next()

    assert first["owner"] == holder.address
    assert second["block"]["number"] >= first["block"]["number"] + 2
    old_rate, new_rate = [int(update["rates"][0]["usd18PerSecond"]) for update in (first, second)]
    assert new_rate > old_rate
    assert int(second["claimableUsd6"]) > int(first["claimableUsd6"])


async def test_cluster_events__come_back_with_the_last_id__gets_only_news(server, market, customer):
    async with follow(server, "/v1/clusters/1/events") as events:
        before = await events.next()
    # Nobody listens while this block comes.
    chain.mine(timestamp=int(chain.pending_timestamp) + 60)
    async with follow(server, "/v1/clusters/1/events", events.last_id) as events:
        market.pay(customer, 500 * USD)
        after = await events.next()
        while int(after["receivedUsd6"]) == int(before["receivedUsd6"]):
            after = await events.next()

    assert int(after["receivedUsd6"]) - int(before["receivedUsd6"]) == 500 * USD
    assert after["block"]["number"] > before["block"]["number"] + 1


async def test_events__too_many_streams__are_refused_until_one_ends(server):
    """The server allows three streams."""
    path = "/v1/clusters/2/events"

    async def status() -> tuple[int, str]:
        async with httpx.AsyncClient() as client, client.stream("GET", server.url + path) as answer:
            if answer.status_code == 200:
                return 200, ""
            return answer.status_code, json.loads(await answer.aread())["code"]

    async with follow(server, path), follow(server, path):
        async with follow(server, path):
            assert await status() == (503, "busy")
        # The server notices a moment later that one has ended.
        async with asyncio.timeout(60):
            while await status() != (200, ""):
                pass


async def test_events__server_stops__end_cleanly(market, tmp_path_factory):
    with serving(market.deployment, tmp_path_factory.mktemp("stopping")) as server:
        async with follow(server, "/v1/clusters/1/events") as events:
            await events.next()
            assert server.end() == 0
            # The answer is complete; otherwise httpx would raise RemoteProtocolError.
            with pytest.raises(EOFError):
                await events.next()
