"""A page or answer reads what it shows, whatever the number of clusters."""

import asyncio
import math
import re
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from typing import Any

import httpx
import pytest
from ape import chain, networks
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain.batches import BatchingClient
from rackstream.chain.call_program import MAX_CALLS
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.deployments import Deployment
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import Busy, ChainTimeout, UnknownCluster
from rackstream.domain.types import Address, ClusterId
from rackstream.host.web.app import create_app
from rackstream.kit.caches import KeyedCache
from rackstream.own.clusters.reader import blocks
from rackstream.own.clusters.reader.blocks import ChainReader
from tests.support.chain.isolation import restored_chain
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import SHARE, Scenario
from tests.support.website.pages import web_settings
from tests.support.website.server import deployment_of

CLUSTER_COUNT = 50
HELD_CLUSTERS = (7, 41)


class Counting(BatchingClient):
    """Counts its requests by method."""

    def __init__(self, chain_id: int) -> None:
        super().__init__(str(networks.active_provider.http_uri), chain_id=chain_id)
        self.requests = 0

    async def _read(self, method: str, parameters: Any, read: Callable[[Any], Any]) -> Any:
        self.requests += 1
        return await super()._read(method, parameters, read)


@dataclass(frozen=True)
class Fleet:
    """CLUSTER_COUNT clusters with a share; `holder` has some of two of them."""

    deployment: Deployment
    shares: dict[int, ContractInstance]


@pytest.fixture(scope="module")
def fleet(scenario: Scenario, holder: AccountAPI, other_holder: AccountAPI) -> Fleet:
    shares = {}
    for _ in range(CLUSTER_COUNT):
        cluster_id = scenario.register_cluster()
        shares[cluster_id] = scenario.open_funding(cluster_id)
    for cluster_id in HELD_CLUSTERS:
        scenario.issue(shares[cluster_id], [holder, other_holder], [cluster_id * SHARE, SHARE])
    return Fleet(deployment_of(scenario.system), shares)


@pytest.fixture
async def client(fleet: Fleet) -> AsyncIterator[Counting]:
    client = Counting(fleet.deployment.chain_id)
    yield client
    await client.close()


def _reader(fleet: Fleet, client: Counting, **options: Any) -> ChainReader:
    return ChainReader(Platform(client, fleet.deployment), depth=0, cache_seconds=60, **options)


async def test_cluster__among_many__is_read_alone(fleet, client):
    reading = await _reader(fleet, client).latest()
    before = client.requests
    cluster = await reading.cluster(30)

    assert cluster.share is not None
    assert cluster.share.address == fleet.shares[30].address
    # Its calls, and those to the share, whose address has to be known first.
    assert client.requests - before == 2


async def test_clusters__a_page__takes_few_requests(fleet, client):
    reading = await _reader(fleet, client).latest()
    before = client.requests
    first = await reading.clusters(after=0, limit=30)
    second = await reading.clusters(after=30, limit=30)

    assert [cluster.id for cluster in first + second] == list(range(1, CLUSTER_COUNT + 1))
    assert await reading.clusters(after=CLUSTER_COUNT, limit=30) == []
    # 13 calls for each cluster. How full a request is depends on when earlier answers arrive.
    assert client.requests - before <= 2 * math.ceil(13 * CLUSTER_COUNT / MAX_CALLS)


async def test_holdings__in_two_of_many__reads_those_clusters(fleet, client, holder):
    """The holder has 7 shares of cluster 7 and 41 of cluster 41, among 50 clusters."""
    owner = Address(holder.address)
    reader = _reader(fleet, client)
    reading = await reader.latest()
    before = client.requests
    found = await reading.holdings(owner)

    assert [(holding.cluster.id, holding.account.balance) for holding in found] == [
        (cluster_id, cluster_id * SHARE) for cluster_id in HELD_CLUSTERS
    ]
    # Shares and accounts of all clusters, 32 calls in a request, and the two clusters.
    assert client.requests - before <= 8


async def test_holdings__with_an_index__asks_only_its_shares(fleet, client, holder):
    """The holder has shares of clusters 7 and 41, but the index names 41 and 3."""
    asked = []

    async def held(owner: Address, block: Block) -> list[ClusterId]:
        asked.append((owner, block.number))
        return [ClusterId(41), ClusterId(3)]

    reading = await _reader(fleet, client, held=held).latest()
    before = client.requests
    found = await reading.holdings(Address(holder.address))

    assert asked == [(holder.address, reading.block.number)]
    assert [holding.cluster.id for holding in found] == [41]
    assert client.requests - before <= 4


async def test_holdings__bought_after_the_final_block__asks_only_its_shares(
    fleet, client, scenario, holder
):
    """The holder has shares of clusters 7 and 41, but the index names only 41."""

    async def held(owner: Address, block: Block) -> list[ClusterId]:
        return [ClusterId(41)]

    reader = _reader(fleet, client, held=held)
    final = await reader.latest()
    scenario.issue(fleet.shares[12], [holder], [SHARE])
    found = await (await reader.since(final.block.number + 1)).holdings(Address(holder.address))

    # Cluster 7 would be found if all shares were asked.
    assert [holding.cluster.id for holding in found] == [12, 41]


async def test_followed_events__new_blocks__take_few_requests_and_notice_a_reorganisation(
    fleet, client, scenario, holder
):
    share = fleet.shares[12]
    followed = FollowedEvents(ClusterShare(client, share.address), ["Transfer"], 0)

    async def transfers_after(blocks: int) -> list[int]:
        networks.active_provider.make_request("anvil_mine", [hex(blocks)])
        events = await followed.until((await client.block()).number)
        return [event.fields["value"] for event in events]

    with restored_chain():
        scenario.issue(share, [holder], [SHARE])
        assert await transfers_after(blocks=70) == [SHARE]
        before = client.requests
        assert await transfers_after(blocks=1) == [SHARE]
        assert client.requests - before == 1, "the head, besides the one for events"
    # Leaving `restored_chain` undoes the transfer. The new chain is shorter than the old one.
    assert await transfers_after(blocks=1) == []
    with restored_chain():
        scenario.issue(share, [holder], [2 * SHARE])
        assert await transfers_after(blocks=100) == [2 * SHARE]
    # This time the new chain is longer.
    assert await transfers_after(blocks=110) == []


async def test_readings__many_visitors__are_read_once(fleet, client, holder):
    reader = _reader(fleet, client)

    async def visit() -> object:
        reading = await reader.latest()
        return await asyncio.gather(reading.cluster(7), reading.holdings(Address(holder.address)))

    first = await visit()
    after_one = client.requests
    others = await asyncio.gather(*(visit() for _ in range(100)))

    assert all(reading == first for reading in others)
    assert client.requests == after_one


async def test_latest__after_a_new_block__reads_its_state(fleet, client, holder, other_holder):
    """The holder starts with 7 shares. At depth 1, a transfer shows only after one more block."""
    reader = ChainReader(Platform(client, fleet.deployment), depth=1, cache_seconds=0)
    owner = Address(holder.address)
    fleet.shares[7].transfer(other_holder, 2 * SHARE, sender=holder)
    before = await reader.latest()
    assert (await before.holdings(owner))[0].account.balance == 7 * SHARE
    chain.mine()
    after = await reader.latest()

    assert after.block.number == before.block.number + 1
    assert (await after.holdings(owner))[0].account.balance == (7 - 2) * SHARE
    # The earlier reading stays at its own block.
    assert (await before.holdings(owner))[0].account.balance == 7 * SHARE


@pytest.mark.parametrize("cluster_id", [0, CLUSTER_COUNT + 1, 2**40])
async def test_cluster__unknown_id__is_refused_without_a_request(fleet, client, cluster_id):
    reading = await _reader(fleet, client).latest()
    before = client.requests

    with pytest.raises(UnknownCluster):
        await reading.cluster(cluster_id)
    assert client.requests == before


async def test_holdings__too_many_accounts_at_once__refuses_the_rest(fleet, client):
    reading = await _reader(fleet, client).latest()
    owners = [Address(f"0x{number:040x}") for number in range(1, 101)]
    results = await asyncio.gather(*map(reading.holdings, owners), return_exceptions=True)

    assert {type(result) for result in results} == {tuple, Busy}
    assert results[0] == ()


async def test_cluster__node_hangs__ends_in_time(fleet, client, monkeypatch):
    reading = await _reader(fleet, client).latest()
    monkeypatch.setattr(blocks, "MAX_SECONDS", 0.05)
    monkeypatch.setattr(client, "call", lambda *_, **__: asyncio.sleep(60))

    with pytest.raises(ChainTimeout):
        await reading.cluster(1)


async def test_shared_by_key__more_keys_than_kept__forgets_the_oldest():
    asked = []

    async def read(key: int) -> int:
        asked.append(key)
        return -key

    results = KeyedCache(read, size=2)
    assert [await results.get(key) for key in (1, 2, 2, 3, 2, 1)] == [-1, -2, -2, -3, -2, -1]
    assert asked == [1, 2, 3, 1]


async def test_clusters_page__more_than_fit__leads_to_the_others(fleet, client):
    """The 50 clusters fill three pages of up to 20, so the last page links back to the second."""
    app = create_app(client, fleet.deployment, ManualClock(), web_settings(cache_ms=60_000))
    transport = httpx.ASGITransport(app=app)
    async with httpx.AsyncClient(transport=transport, base_url="http://pages") as browser:
        shown = list[int]()
        path = "/"
        while path:
            page = (await browser.get(path)).text
            shown += map(int, re.findall(r'<h2><a href="/cluster/(\d+)"', page))
            later = re.search(r'href="([^"]+)">Later clusters<', page)
            path = later[1] if later else ""
        assert shown == list(range(1, CLUSTER_COUNT + 1))
        earlier = re.search(r'href="([^"]+)">Earlier clusters<', page)
        assert earlier is not None
        assert earlier[1] == "/?after=20"
        assert (await browser.get(f"/?after={CLUSTER_COUNT}")).status_code == 404
