"""The REST API of the web pages returns the contracts' figures, to the unit."""

from collections.abc import AsyncIterator

import httpx
import pytest
from ape import chain, networks
from ape.api import AccountAPI

from rackstream.chain.batches import BatchingClient
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.host.web.app import create_app
from tests.support.chain.own_node import Node
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import EPOCH_SECONDS, SHARE, USD, Scenario
from tests.support.website.pages import web_settings
from tests.support.website.server import EXAMPLES, HOSTILE_NAME, Market, open_market, shape_of

LOAN_USD6 = 150 * USD
ALLOWED_ORIGIN = "https://dashboard.example"


@pytest.fixture(scope="module")
def market(
    scenario: Scenario,
    oracle_admin: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    customer: AccountAPI,
    relayer: AccountAPI,
) -> Market:
    holders = (holder, other_holder)
    return open_market(scenario, oracle_admin, holders, customer, relayer, LOAN_USD6)


@pytest.fixture
async def api(market: Market) -> AsyncIterator[httpx.AsyncClient]:
    """Calls the API, without a socket."""
    node = str(networks.active_provider.http_uri)
    client = BatchingClient(node, chain_id=market.deployment.chain_id)
    app = create_app(
        client, market.deployment, ManualClock(), web_settings(cors_origins=[ALLOWED_ORIGIN])
    )
    transport = httpx.ASGITransport(app=app)
    async with httpx.AsyncClient(transport=transport, base_url="http://api") as api:
        yield api
    await client.close()


def _extrapolate(amount: str, rates: list[dict[str, str]], at: int, later: int) -> float:
    """A growing amount at a later second, as the documentation says."""
    ends = [int(rate["from"]) for rate in rates[1:]] + [later]
    assert int(rates[0]["from"]) == at
    return int(amount) + sum(
        int(one["usd18PerSecond"]) * max(0, min(end, later) - int(one["from"])) / 10**12
        for one, end in zip(rates, ends, strict=True)
    )


async def test_portfolio__while_income_streams__equals_the_contracts_answers(api, market, holder):
    """The holder has 300 of the 400 shares."""
    market.share.claim(sender=holder)
    chain.mine(timestamp=int(chain.pending_timestamp) + 1_000)
    answer = (await api.get(f"/v1/portfolio/{holder.address}")).json()
    block = chain.blocks.head
    (holding,) = answer["holdings"]

    assert answer["block"] == {
        "number": block.number,
        "hash": block.hash.to_0x_hex(),
        "time": block.timestamp,
    }
    assert int(holding["claimableUsd6"]) == market.share.claimableUsd6(holder) > 0
    assert int(holding["claimedUsd6"]) == market.share.claimedUsd6(holder) > 0
    assert int(holding["earnedUsd6"]) == market.share.earnedUsd6(holder)
    assert int(holding["units"]) == 300 * SHARE
    assert int(holding["supplyUnits"]) == 400 * SHARE
    for name in ("claimableUsd6", "claimedUsd6", "earnedUsd6", "heldUsd6", "rates"):
        assert answer[name] == holding[name]


@pytest.mark.parametrize("hours", [3, 21, 40])
async def test_portfolio__rates__give_the_amount_of_a_later_second(api, market, holder, hours):
    answer = (await api.get(f"/v1/portfolio/{holder.address}")).json()
    at = answer["block"]["time"]
    later = at + hours * EPOCH_SECONDS
    chain.mine(timestamp=later)

    assert answer["rates"][-1]["usd18PerSecond"] == "0"
    computed = _extrapolate(answer["claimableUsd6"], answer["rates"], at, later)
    # The answer drops the fraction of a unit that was earned at its block.
    assert computed == pytest.approx(market.share.claimableUsd6(holder), abs=1.001)


async def test_portfolio__frozen_by_an_order__income_is_held(api, market, holder):
    market.freeze(holder)

    totals = (await api.get(f"/v1/portfolio/{holder.address}")).json()
    (holding,) = totals["holdings"]

    assert totals["claimableUsd6"] == "0"
    assert {rate["usd18PerSecond"] for rate in totals["rates"]} == {"0"}

    # The holding still earns, but its income is held.
    assert int(holding["rates"][0]["usd18PerSecond"]) > 0
    assert holding["isFrozen"]
    assert holding["claimableUsd6"] == "0"
    assert int(holding["heldUsd6"]) == market.share.earnedUsd6(holder) > 0
    assert int(holding["frozenUnits"]) == 2**64 - 1  # stands for the whole wallet


async def test_portfolio__without_shares__is_empty(api):
    answer = await api.get(f"/v1/portfolio/0x{'00' * 19}01")

    assert answer.status_code == 200
    assert answer.json()["holdings"] == []
    assert answer.json()["earnedUsd6"] == "0"


async def test_waterfall__with_a_loan__is_the_contracts_split(api, market):
    """The cluster has received $2,000, of which a lender gets LOAN_USD6."""
    answer = (await api.get("/v1/clusters/1/waterfall")).json()
    waterfall = market.scenario.system.waterfall
    state = waterfall.state(1)
    lenders, assigned, _ = waterfall.tranches(1)
    levels = [answer["operator"], *answer["tranches"], answer["reserve"], answer["holders"]]

    assert [int(level["assignedUsd6"]) for level in levels] == [
        state.operatorAssigned, *assigned, state.reserveAssigned, state.holdersAssigned,
    ]  # fmt: skip
    assert [tranche["tranche"] for tranche in answer["tranches"]] == lenders
    assert int(answer["tranches"][0]["assignedUsd6"]) == LOAN_USD6
    total = sum(int(level["assignedUsd6"]) for level in levels) + int(answer["undistributedUsd6"])
    assert int(answer["receivedUsd6"]) == total == 2_000 * USD


async def test_cluster__live_one__has_income_and_measurements_as_on_chain(api, market):
    answer = (await api.get("/v1/clusters/1")).json()
    stream = market.share.streamState()

    # In each of two hours, 28,100 of 28,800 GPU-seconds were available, and 17,500 billable.
    assert answer["availabilityBps"] == 28_100 * 10_000 // 28_800
    assert answer["billableBps"] == 17_500 * 10_000 // 28_800
    assert answer["meters"]["availableGpuSeconds"] == str(2 * 28_100)

    # The contract keeps amounts with 72 fractional bits, and rates with 52.
    remaining = stream.unstreamed + stream.fundingRemainder
    assert int(answer["streamedUsd6"]) == ((stream.fundedUsd6 << 72) - remaining) >> 72
    assert int(answer["rates"][0]["usd18PerSecond"]) == stream.ratePerSecond * 10**12 // 2**52
    assert answer["specification"]["pricePaidUsd6"] == str(300_000 * USD)


async def test_clusters__page_by_page__lists_each_once(api, market):
    """Two clusters exist. A third, without a share or name, is registered after the first page."""
    found = []
    after = 0
    while after is not None:
        page = (await api.get("/v1/clusters", params={"after": after, "limit": 1})).json()
        # A cluster that is registered meanwhile comes last.
        if not found:
            market.scenario.register_cluster()
        found += page["clusters"]
        after = page["next"]

    assert [cluster["clusterId"] for cluster in found] == [1, 2, 3]
    assert [cluster["name"] for cluster in found] == ["Cluster 1", HOSTILE_NAME, None]
    assert found[2]["rates"] == []


async def test_answers__asked_again__are_304_until_something_changes(api, holder):
    path = f"/v1/portfolio/{holder.address}"
    first = await api.get(path)
    if_none_match = {"If-None-Match": f'"other", W/{first.headers["etag"]}'}
    again = await api.get(path, headers=if_none_match)
    head = await api.head(path)
    chain.mine()
    changed = await api.get(path, headers=if_none_match)

    assert again.status_code == 304
    assert again.content == b""
    assert again.headers["etag"] == head.headers["etag"] == first.headers["etag"]
    assert first.headers["cache-control"] == "no-cache"
    assert changed.status_code == 200
    assert changed.headers["etag"] != first.headers["etag"]


@pytest.mark.parametrize(
    ("path", "status", "code"),
    [
        ("/v1/clusters/99", 404, "unknown-cluster"),
        ("/v1/clusters/99/waterfall", 404, "unknown-cluster"),
        ("/v1/clusters/99/events", 404, "unknown-cluster"),
        ("/v1/clusters/0", 422, "invalid-input"),
        ("/v1/clusters/-1", 422, "invalid-input"),
        ("/v1/clusters/4294967296", 422, "invalid-input"),
        ("/v1/clusters/1%00", 422, "invalid-input"),
        ("/v1/clusters?limit=101", 422, "invalid-input"),
        ("/v1/clusters?after=-1", 422, "invalid-input"),
        ("/v1/portfolio/0x12", 422, "invalid-input"),
        ("/v1/portfolio/vitalik.eth/events", 422, "invalid-input"),
        ("/v1/portfolio/0x" + "Aa" * 20, 400, "malformed"),
        ("/v1/nothing", 404, "not-found"),
        ("/v1", 404, "not-found"),
    ],
)
async def test_api__wrong_request__gets_a_problem_document(api, path, status, code):
    answer = await api.get(path)

    assert answer.status_code == status
    assert answer.json()["code"] == code
    assert answer.headers["content-type"] == "application/problem+json"


async def test_api__allowed_web_page__may_read_answers(api):
    answer = await api.get("/v1/clusters", headers={"Origin": ALLOWED_ORIGIN})
    other = await api.get("/v1/clusters", headers={"Origin": "https://other.example"})

    assert answer.headers["access-control-allow-origin"] == ALLOWED_ORIGIN
    assert "ETag" in answer.headers["access-control-expose-headers"]
    assert "access-control-allow-origin" not in other.headers


async def test_api__node_is_down__is_a_problem_to_try_again(market):
    never_started = Node()
    client = BatchingClient(never_started.url, chain_id=LOCAL_CHAIN_ID)
    app = create_app(client, market.deployment, ManualClock(), web_settings())
    transport = httpx.ASGITransport(app=app)
    async with httpx.AsyncClient(transport=transport, base_url="http://api") as api:
        answer = await api.get("/v1/clusters/1/events")
    await client.close()

    assert answer.status_code == 503
    assert answer.json()["code"] == "chain-unavailable"
    assert answer.headers["retry-after"] == "1"


@pytest.mark.parametrize(
    "path",
    [
        "/v1/clusters",
        "/v1/clusters/{id}",
        "/v1/clusters/{id}/waterfall",
        "/v1/portfolio/{address}",
    ],
)
async def test_examples__in_the_documentation__look_like_answers(api, holder, path):
    page = {"limit": 1} if path == "/v1/clusters" else {}
    answer = await api.get(path.format(id=1, address=holder.address), params=page)

    assert shape_of(EXAMPLES[path]) == shape_of(answer.json())
