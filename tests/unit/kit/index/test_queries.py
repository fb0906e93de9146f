"""Answers from the index, compared with the contracts."""

from datetime import UTC, datetime

import pytest
from ape import chain
from sqlalchemy import text

from rackstream.base.store.database import Database
from rackstream.domain.errors import Malformed, NotStarted, OutOfRange
from rackstream.kit.index.queries import EventPosition, HolderPlace, IndexQueries
from tests.support.contracts.scenario import SHARE
from tests.unit.kit.index.conftest import address, earn

DAY = 86_400


@pytest.fixture
def queries(database: Database) -> IndexQueries:
    return IndexQueries(database)


async def test_queries__three_days_of_income__are_the_contracts_figures(
    scenario, indexer, queries, holder, other_holder, customer
):
    cluster_id, share = scenario.live_cluster([holder, other_holder], [300 * SHARE, 100 * SHARE])
    first_day = int(chain.pending_timestamp) // DAY + 1
    earned = []
    for number in range(3):
        chain.mine(timestamp=(first_day + number) * DAY + 3_600)
        earn(scenario, customer, cluster_id)
        if number == 1:
            claimed = share.claim(sender=holder)
        chain.mine(timestamp=(first_day + number + 1) * DAY)
        block = chain.blocks.head.number
        earned.append(share.earnedUsd6(holder, block_identifier=block))
    await indexer.run_once()

    # The holder's daily income is the growth of the share's running total.
    days = await queries.account_days(address(holder), days=30)
    assert [day.shares_usd6 for day in days] == [
        earned[0], earned[1] - earned[0], earned[2] - earned[1]
    ]  # fmt: skip
    assert all(day.cluster_id == cluster_id and not day.assigned_usd6 for day in days)
    assert days[0].day == datetime.fromtimestamp(first_day * DAY, UTC).date()

    # The second day's claim is the only payment.
    claimed_usd6 = earned[2] - share.claimableUsd6(holder, block_identifier=block)
    (payment,) = await queries.payments(address(holder))
    assert payment.tx_hash == bytes.fromhex(claimed.txn_hash.removeprefix("0x"))
    assert (payment.kind, payment.amount_usd6, payment.time) == (
        "income", claimed_usd6, claimed.timestamp
    )  # fmt: skip
    assert await queries.payments(address(holder), before=payment.position) == []


async def test_holders__shares_traded_between_two_pages__lists_everybody_once(
    scenario, indexer, queries, accounts
):
    owners = [accounts[number] for number in (8, 11, 12, 13, 14)]
    amounts = [50 * SHARE, 10 * SHARE, 40 * SHARE, 10 * SHARE, 20 * SHARE]
    cluster_id, share = scenario.live_cluster(owners, amounts)
    await indexer.run_once()
    expected = sorted(
        ((-amount, address(owner).lower()) for owner, amount in zip(owners, amounts, strict=True))
    )

    page = await queries.holders(cluster_id, limit=2)
    found = list(page.holders)
    assert page.count == 5
    assert page.supply == sum(amounts)
    # The largest holder sells to the smallest ones.
    share.transfer(owners[1], 45 * SHARE, sender=owners[0])
    share.transfer(owners[3], 4 * SHARE, sender=owners[2])
    await indexer.run_once()
    while page.next is not None:
        page = await queries.holders(cluster_id, after=HolderPlace.parse(str(page.next)), limit=2)
        found += page.holders

    assert [(-holder.balance, holder.account.lower()) for holder in found] == expected
    now = (await queries.holders(cluster_id)).holders
    assert {holder.account: holder.balance for holder in now} == {
        address(owner): share.balanceOf(owner) for owner in owners
    }


async def test_clusters_of__shares_sold__are_still_listed(
    scenario, indexer, queries, holder, other_holder, customer
):
    sold, share = scenario.live_cluster([holder, other_holder], [10 * SHARE, 10 * SHARE])
    scenario.live_cluster([other_holder], [10 * SHARE])
    share.transfer(other_holder, 10 * SHARE, sender=holder)
    await indexer.run_once()
    head = chain.blocks.head.number

    assert await queries.clusters_of(address(holder), head) == [sold]
    assert await queries.clusters_of(address(other_holder), head) == [sold, sold + 1]
    assert await queries.clusters_of(address(customer), head) == []


async def test_clusters_of__block_not_indexed_yet__is_not_answered(indexer, queries, holder):
    await indexer.run_once()
    head = chain.blocks.head.number

    with pytest.raises(NotStarted, match="is not in the event index yet"):
        await queries.clusters_of(address(holder), head + 1)


@pytest.mark.parametrize("contract", ["ClusterShare", "ClusterRegistry"])
async def test_clusters_of__contract_catches_up__is_not_answered(
    scenario, indexer, queries, database, holder, contract
):
    cluster_id, _ = scenario.live_cluster([holder], [10 * SHARE])
    await indexer.run_once()
    head = int(chain.blocks.head.number)
    # A contract has a `next_block` only while its older events are still being read.
    behind = "update chain_contracts set next_block = :next where name = :name"
    async with database.writing() as connection:
        await connection.execute(text(behind), {"next": head + 1, "name": contract})

    with pytest.raises(NotStarted, match="events of new contracts"):
        await queries.clusters_of(address(holder), head)
    await indexer.run_once()
    assert await queries.clusters_of(address(holder), head) == [cluster_id]


async def test_queries__empty_index_or_limit_of_zero__are_refused(queries, holder):
    with pytest.raises(NotStarted):
        await queries.position()
    with pytest.raises(OutOfRange, match="limit is 0, but must be between 1 and 1000"):
        await queries.payments(address(holder), limit=0)


def test_parse__malformed_page_cursor__is_refused():
    for place in ("", "1", "1-2-3", "x-1", "1--1", f"{2**70}-1"):
        with pytest.raises(Malformed):
            EventPosition.parse(place)
    for place in ("1-2", "1-2-0x12", "1-2-" + "0x" + "g" * 40):
        with pytest.raises(Malformed):
            HolderPlace.parse(place)
