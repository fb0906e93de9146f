"""The REST routes that need the index of past events, compared with the contracts."""

import asyncio
import re
from collections.abc import AsyncIterator
from datetime import UTC, datetime

import httpx
import pytest
from ape import chain, networks
from ape.api import AccountAPI

from rackstream.base.store.database import Database
from rackstream.chain.batches import BatchingClient
from rackstream.host.web.app import create_app
from rackstream.kit.index.chain_index import ChainIndex
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import SHARE, Scenario
from tests.support.website.pages import web_settings
from tests.support.website.server import EXAMPLES, Market, open_market, shape_of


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


@pytest.fixture
async def api(
    market: Market, database: Database, migrated: str
) -> AsyncIterator[httpx.AsyncClient]:
    """Calls the API, without a socket. The index follows the chain."""
    node = str(networks.active_provider.http_uri)
    client = BatchingClient(node, chain_id=market.deployment.chain_id)
    index = ChainIndex(migrated, client, lambda: market.deployment, depth=0, poll_seconds=0.02)
    app = create_app(client, market.deployment, ManualClock(), web_settings(), index=index)
    transport = httpx.ASGITransport(app=app)
    async with index.running(), httpx.AsyncClient(transport=transport, base_url="http://a") as api:
        yield api
    await client.close()


async def _get_once_indexed(api: httpx.AsyncClient, path: str, **parameters: object) -> dict:
    """The answer as of the newest block, which the index reads a moment later."""
    async with asyncio.timeout(120):
        while True:
            answer = await api.get(path, params=parameters)
            if answer.is_success and answer.json()["block"]["number"] == chain.blocks.head.number:
                return answer.json()
            await asyncio.sleep(0.01)


async def test_holders__shares_move_between_pages__lists_each_once(
    api, market, holder, other_holder
):
    """The holder starts with 300 shares, and the other holder with 100."""
    path = "/v1/clusters/1/holders"
    first = await _get_once_indexed(api, path, limit=1)
    market.share.transfer(other_holder, 250 * SHARE, sender=holder)
    await _get_once_indexed(api, path)
    second = (await api.get(path, params={"limit": 1, "after": first["next"]})).json()

    assert shape_of(first) == shape_of(EXAMPLES["/v1/clusters/{id}/holders"])
    assert second["next"] is None
    assert second["block"] == first["block"]

    # The second page is of the first page's block, before the transfer.
    assert first["holders"] + second["holders"] == [
        {"account": holder.address, "units": str(300 * SHARE)},
        {"account": other_holder.address, "units": str(100 * SHARE)},
    ]
    now = await _get_once_indexed(api, path)
    assert [holder["units"] for holder in now["holders"]] == [
        str((100 + 250) * SHARE),
        str((300 - 250) * SHARE),
    ]


async def test_payments__several_claims__are_listed_by_page_newest_first(
    api, market, holder, monkeypatch
):
    path = f"/v1/portfolio/{holder.address}/payments"
    claims = []
    paid = []
    for _ in range(3):
        before = market.share.claimedUsd6(holder)
        chain.mine(timestamp=int(chain.pending_timestamp) + 600)
        claims.append(market.share.claim(sender=holder).txn_hash)
        paid.append(str(market.share.claimedUsd6(holder) - before))
    page = await _get_once_indexed(api, path, limit=2)
    rest = (await api.get(path, params={"limit": 2, "after": page["next"]})).json()
    found = page["payments"] + rest["payments"]

    assert rest["next"] is None
    assert [entry["transaction"] for entry in found] == claims[::-1]
    assert [entry["amountUsd6"] for entry in found] == paid[::-1]
    assert {(entry["kind"], entry["paidTo"]) for entry in found} == {("income", holder.address)}
    assert shape_of(page) == shape_of(EXAMPLES["/v1/portfolio/{address}/payments"])

    # The web page shows the oldest claim if it fits, and otherwise links to earlier payments.
    for size, has_more in ((2, True), (3, False)):
        monkeypatch.setattr("rackstream.own.income.routes.PAYMENTS_A_PAGE", size)
        shown = (await api.get(f"/portfolio/{holder.address}/payments")).text
        assert ("Earlier payments" in shown) == has_more
        assert [claim in shown for claim in claims[::-1]] == [True, True, not has_more]


async def test_income__by_day__adds_up_to_the_contracts_total(api, market, holder):
    chain.mine(timestamp=int(chain.pending_timestamp) + 30 * 3_600)
    answer = await _get_once_indexed(api, f"/v1/portfolio/{holder.address}/income", days=10)
    days = answer["days"]

    assert shape_of(answer) == shape_of(EXAMPLES["/v1/portfolio/{address}/income"])
    assert len(days) >= 2
    assert sum(int(day["sharesUsd6"]) for day in days) == market.share.earnedUsd6(holder)
    present = datetime.fromtimestamp(answer["block"]["time"], UTC).date()
    assert days[-1]["day"] <= str(present)


STATUS_AND_CODE_BY_BAD_PATH = {
    "/v1/clusters/99/holders": (404, "unknown-cluster"),
    "/v1/clusters/1/holders?after=x": (400, "malformed"),
    f"/v1/clusters/1/holders?after=99999999-1-0x{'00' * 20}": (422, "out-of-range"),
    "/v1/portfolio/OWNER/payments?after=1-2-3": (400, "malformed"),
    "/v1/portfolio/OWNER/payments?limit=0": (422, "invalid-input"),
    "/v1/portfolio/OWNER/income?days=401": (422, "invalid-input"),
    "/v1/portfolio/OWNER/income?last=9999-12-31": (422, "invalid-input"),
    "/v1/portfolio/OWNER/income?last=0001-01-01": (422, "invalid-input"),
}


async def test_history__wrong_requests__get_problem_documents(api, holder):
    await _get_once_indexed(api, "/v1/clusters/1/holders")
    answers = {
        path: await api.get(path.replace("OWNER", holder.address))
        for path in STATUS_AND_CODE_BY_BAD_PATH
    }

    assert {
        path: (answer.status_code, answer.json()["code"]) for path, answer in answers.items()
    } == STATUS_AND_CODE_BY_BAD_PATH


async def test_history__without_a_database__is_not_found(market, holder):
    node = str(networks.active_provider.http_uri)
    client = BatchingClient(node, chain_id=market.deployment.chain_id)
    app = create_app(client, market.deployment, ManualClock(), web_settings())
    transport = httpx.ASGITransport(app=app)
    async with httpx.AsyncClient(transport=transport, base_url="http://api") as api:
        answer = await api.get(f"/v1/portfolio/{holder.address}/payments")
    await client.close()

    assert answer.status_code == 404
    assert answer.json()["code"] == "no-history"


async def test_cluster__final_hours__add_up_to_the_oracles_meter(api, market):
    await _get_once_indexed(api, "/v1/clusters/1/holders")  # waits for the index

    answer = await api.get("/cluster/1")

    table = answer.text.partition("The machine by hour")[2].partition("</table>")[0]
    # Each row ends with kWh to three decimals. Without the point, that is Wh.
    energy = [int(cell.replace(".", "")) for cell in re.findall(r"([\d.]+)</td>\s*</tr>", table)]
    assert sum(energy) == market.scenario.system.oracle.reading(1).energyWh > 0
    assert answer.headers["content-encoding"] == "gzip"


async def test_cluster__zoom__marks_its_period_and_ignores_others(api):
    await _get_once_indexed(api, "/v1/clusters/1/holders")

    for hours, name in (("6", "6 hours"), ("168", "A week"), ("-1", "A day")):
        answer = await api.get("/cluster/1", params={"hours": hours})
        assert f'aria-current="true">{name}<' in answer.text
