"""The index beside the web pages: before it is open, and while it cannot go on."""

import asyncio
import re
from dataclasses import replace

import httpx
import pytest
from ape import chain

from rackstream.base.store.database_lock import DatabaseLock
from rackstream.chain.log_reader import LogReader
from rackstream.domain.errors import ChainUnavailable, NotStarted, StoreUnavailable
from rackstream.host.web.app import create_app
from rackstream.kit.index import chain_index
from rackstream.kit.index.chain_index import ChainIndex
from tests.support.chain.lagging import omitting
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import SHARE
from tests.support.website.pages import web_settings
from tests.unit.kit.index.conftest import address, earn


async def test_pages__database_has_no_tables_yet__say_that_history_is_missing(
    client, deployment, url, holder
):
    index = ChainIndex(url, client, lambda: deployment, depth=0, poll_seconds=0.1)
    app = create_app(client, deployment, ManualClock(), web_settings(), index=index)
    transport = httpx.ASGITransport(app=app)
    async with httpx.AsyncClient(transport=transport, base_url="http://pages") as browser:
        ready = await browser.get("/readyz")
        payments = f"/portfolio/{holder.address}/payments"
        answers = [await browser.get(path) for path in (payments, f"/v1{payments}")]

    assert ready.status_code == 200
    assert ready.json()["index"] == {
        "failures": ["the event index is not open yet: try again in a moment"]
    }
    assert [answer.status_code for answer in answers] == [503, 503]
    assert await index.held_clusters(address(holder), await client.block()) is None
    with pytest.raises(NotStarted):
        await index.queries.position()


def _metric(index: ChainIndex, name: str) -> float:
    found = re.search(rf"^{name} (\S+)$", index.metrics.text().decode(), re.MULTILINE)
    assert found is not None
    return float(found[1])


async def _wait_for_metric(index: ChainIndex, name: str, at_least: float) -> None:
    """Wait until a metric is at least this."""
    async with asyncio.timeout(60):
        while True:
            if _metric(index, name) >= at_least:
                return
            await asyncio.sleep(0.01)


@pytest.mark.parametrize(
    ("owner", "method", "error"),
    [
        (LogReader, "read", ChainUnavailable("http://node", "no events")),
        (DatabaseLock, "acquire", StoreUnavailable("connection refused")),
    ],
    ids=["node", "database"],
)
async def test_metrics__index_is_stuck__count_the_blocks_that_it_is_behind(
    client, deployment, database, monkeypatch, owner, method, error
):
    has_failed = asyncio.Event()

    async def fail(*_: object, **__: object) -> None:
        has_failed.set()
        raise error

    index = ChainIndex(database.url, client, lambda: deployment, depth=0, poll_seconds=0.01)
    async with index.running():
        await _wait_for_metric(index, "rackstream_index_block", chain.blocks.head.number)
        assert _metric(index, "rackstream_index_behind_blocks") == 0

        monkeypatch.setattr(owner, method, fail)
        # A poll that has already begun could still catch up, so wait until one fails.
        chain.mine(1)
        await asyncio.wait_for(has_failed.wait(), 60)
        stuck_at = _metric(index, "rackstream_index_block")
        chain.mine(150)
        await _wait_for_metric(
            index, "rackstream_index_behind_blocks", chain.blocks.head.number - stuck_at
        )

        assert _metric(index, "rackstream_index_block") == stuck_at


async def test_held_clusters__block_not_indexed_yet__waits_only_if_an_earlier_call_succeeded(
    client, deployment, database, monkeypatch, holder
):
    monkeypatch.setattr(chain_index, "_PATIENCE_SECONDS", 60)
    index = ChainIndex(database.url, client, lambda: deployment, depth=0, poll_seconds=0.01)
    owner = address(holder)
    newest = await client.block()
    later = replace(newest, number=newest.number + 10)

    async with index.running():
        await _wait_for_metric(index, "rackstream_index_block", newest.number)
        # None means unknown; an empty list is a real answer.
        assert await index.held_clusters(owner, later) is None
        assert await index.held_clusters(owner, newest) == []

        waiting = asyncio.ensure_future(index.held_clusters(owner, later))
        await asyncio.sleep(0)
        chain.mine(10)
        assert await waiting == []


async def test_running__the_node_omitted_an_event__rebuilds_the_index(
    client, deployment, database, indexer, scenario, holder, customer, monkeypatch
):
    """The index first differs from the chain, and agrees after the rebuild. Each wait fails on a
    timeout."""
    cluster_id, _ = scenario.live_cluster([holder], [SHARE])
    earn(scenario, customer, cluster_id)
    with omitting("Waterfall.IncomeDistributed"):
        await indexer.run_once()
    monkeypatch.setattr(chain_index, "ACCOUNTS_PER_MINUTE", 3_000)
    await database.close()
    index = ChainIndex(database.url, client, lambda: deployment, depth=0, poll_seconds=0.01)

    async with index.running():
        await _wait_for_metric(
            index, 'rackstream_index_compared_total{result="different"}', at_least=1
        )
        await _wait_for_metric(index, 'rackstream_index_compared_total{result="equal"}', at_least=1)
