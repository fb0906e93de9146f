"""Differences between the index and the contracts are found, counted and reported."""

import re

import pytest
from ape import chain
from sqlalchemy import text

from rackstream.base.store.chain_index import ChainIndexStore, IndexBatch
from rackstream.base.store.database import Database
from rackstream.chain.client import ChainClient
from rackstream.domain.revenue.stream.stream_attribution import Earner
from rackstream.kit.index.comparison import ComparedAccount, IndexComparison
from rackstream.kit.index.indexer import ChainIndexer
from rackstream.kit.index.metrics import IndexMetrics
from tests.support.chain.isolation import restored_chain
from tests.support.contracts.scenario import SHARE
from tests.unit.kit.index.conftest import address, earn


@pytest.fixture
def metrics() -> IndexMetrics:
    return IndexMetrics()


@pytest.fixture
def comparison(client: ChainClient, database: Database, metrics: IndexMetrics) -> IndexComparison:
    return IndexComparison(client, ChainIndexStore(database), metrics)


def metric(metrics: IndexMetrics, name: str) -> float:
    found = re.search(rf"^{re.escape(name)} (\S+)$", metrics.text().decode(), re.MULTILINE)
    assert found is not None
    return float(found[1])


async def test_compare_next__row_was_tampered_with__finds_it_until_it_is_repaired(
    scenario, indexer, comparison, metrics, database, holder, other_holder, customer
):
    cluster_id, _ = scenario.live_cluster([holder, other_holder], [30 * SHARE, 10 * SHARE])
    earn(scenario, customer, cluster_id)
    chain.mine(timestamp=int(chain.pending_timestamp) + 50_000)
    await indexer.run_once()
    # Each call compares one account. Before the tampering, none differs.
    for _ in range(8):
        await comparison.compare_next()
    assert not comparison.different

    change = f"update income_accounts set earned = earned + 1 where balance = {30 * SHARE}"
    async with database.writing() as connection:
        await connection.execute(text(change))
    # The account did not change on chain, so only a random pick finds it. Allow plenty of picks.
    for _ in range(40):
        await comparison.compare_next()

    changed = ComparedAccount(cluster_id, Earner(address(holder)))
    assert list(comparison.different) == [changed]
    assert metric(metrics, "rackstream_index_different_accounts") == 1
    assert metric(metrics, 'rackstream_index_compared_total{result="different"}') >= 1

    async with database.writing() as connection:
        await connection.execute(text(change.replace("+ 1", "- 1")))
    assert await comparison.compare(changed)
    assert not comparison.different


async def test_compare_next__several_differ__retries_each_until_its_share_is_gone(
    scenario, indexer, comparison, metrics, database, holder, other_holder
):
    with restored_chain():
        cluster_id, _ = scenario.live_cluster([holder, other_holder], [30 * SHARE, 10 * SHARE])
        await indexer.run_once()
        async with database.writing() as connection:
            await connection.execute(text("update income_accounts set balance = balance + 1"))
        owners = (holder, other_holder)
        wrong = [ComparedAccount(cluster_id, Earner(address(owner))) for owner in owners]
        for one in wrong:
            assert not await comparison.compare(one)
        assert [comparison._next_different() for _ in range(3)] == [*wrong, wrong[0]]

    # Leaving `restored_chain` undid the cluster and its share. A longer chain replaces it.
    chain.mine(100)
    await indexer.run_once()

    # At least every fourth comparison retries an account that differed, so eight reach both.
    for _ in range(8):
        await comparison.compare_next()

    assert not comparison.different
    assert metric(metrics, "rackstream_index_different_accounts") == 0


async def test_compare_next__accounts_that_changed__come_first(
    scenario, client, database, deployment, comparison, accounts
):
    owners = [accounts[number] for number in (8, 11, 12, 13, 14)]
    _, share = scenario.live_cluster(owners, [10 * SHARE] * 5)
    batches = list[IndexBatch]()
    indexer = ChainIndexer(
        client, lambda: deployment, ChainIndexStore(database), depth=0, on_batch=batches.append
    )
    await indexer.run_once()
    seller, buyer, *_ = owners
    share.transfer(buyer, 1, sender=seller)
    batches.clear()
    await indexer.run_once()
    # All five rows become wrong, so whichever account is compared first shows as different.
    async with database.writing() as connection:
        await connection.execute(text("update income_accounts set balance = 1"))
    for batch in batches:
        comparison.note(batch)

    await comparison.compare_next()

    (found,) = comparison.different
    assert found.key.owner in {address(seller), address(buyer)}


async def test_compare__payment_or_split_was_tampered_with__finds_each(
    scenario, indexer, comparison, database, holder, customer
):
    cluster_id, share = scenario.live_cluster([holder], [30 * SHARE])
    earn(scenario, customer, cluster_id)
    chain.mine(timestamp=int(chain.pending_timestamp) + 50_000)
    share.claim(sender=holder)
    await indexer.run_once()
    account = ComparedAccount(cluster_id, Earner(address(holder)))
    parts = ("operator", "lenders", "reserve", "holders")
    changes = [
        "update income_payments set amount_usd6 = amount_usd6 + {0}",
        "insert into income_payments select block_number, 100 + {0}, cluster_id, 'capital',"
        " account, paid_to, {0} from income_payments where kind = 'income'",
        *(f"update income_splits set {part}_usd6 = {part}_usd6 + {{0}}" for part in parts),
    ]

    async def agrees_after(change, units):
        async with database.writing() as connection:
            await connection.execute(text(change.format(units)))
        return await comparison.compare(account)

    for change in changes:
        assert await agrees_after(change, units=1) is False, change
        assert await agrees_after(change, units=-1) is True, f"undoing {change}"
