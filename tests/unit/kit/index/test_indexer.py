"""The index of past events, compared with the contracts that emitted them."""

import asyncio
import json
import random
from contextlib import suppress
from dataclasses import replace
from urllib.parse import urlsplit

import pytest
from ape import chain
from ape.api import AccountAPI
from ape.exceptions import ContractLogicError
from sqlalchemy import text

from rackstream.base.store.chain_index import ChainIndexStore, IndexBatch
from rackstream.base.store.database import Database
from rackstream.chain.client import ChainClient
from rackstream.domain.revenue.stream.stream_attribution import Earner
from rackstream.kit.index.indexer import ChainIndexer
from rackstream.kit.index.queries import IndexQueries
from tests.support.chain.isolation import restored_chain
from tests.support.contracts.enforcement import (
    ALL,
    attest_replacement,
    let_take,
    open_registered_share,
)
from tests.support.contracts.income import OpenShare
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.servers.relay import Forward, Message, Relay
from tests.unit.kit.index.conftest import address, earn

SEED = 20261224


@pytest.fixture
def held_share(scenario: Scenario, deployer: AccountAPI) -> OpenShare:
    return open_registered_share(scenario, deployer)


async def assert_index_matches_chain(
    held_share: OpenShare, database: Database, owners: list[AccountAPI]
) -> None:
    """Every account and every interest is in the index as on chain, to the fraction of a unit."""
    store = ChainIndexStore(database)
    position = await store.position()
    head = chain.blocks.head
    assert position is not None
    assert position.number == head.number
    assert position.time == head.timestamp
    cluster = held_share.cluster_id
    stream = (await store.streams([cluster]))[cluster]
    found = (await store.accounts([(cluster, address(owner)) for owner in owners]))[cluster]
    index = stream.at(position.time)
    share = held_share.share
    for owner in owners:
        state = share.accountState(owner, block_identifier=head.number)
        own = found.pop(Earner(address(owner)))
        assert own.balance == state.balance
        assert own.balance - own.income.units == state.assigned
        assert own.claimed_usd6 == state.claimedUsd6
        assert own.earned(index) == state.earned
        paid, _ = await store.paid(cluster, Earner(address(owner)))
        assert own.successor or paid == state.claimedUsd6
    for key, interest in found.items():
        assert await store.paid(cluster, key) == (interest.claimed_usd6, 0)
        state = share.interestState(key.owner, key.payee, block_identifier=head.number)
        assert (interest.income.units, interest.earned(index), interest.claimed_usd6) == tuple(
            state
        )


@pytest.mark.parametrize("seed", range(SEED, SEED + 3))
async def test_run_once__random_transfers_claims_assignments_and_pledges__agrees_with_the_share(
    held_share, indexer, database, accounts, admin, deployer, seed
):
    rng = random.Random(seed)
    share = held_share.share
    scenario = held_share.scenario
    everybody = [accounts[number] for number in (8, 11, 12, 13, 14, 17, 18)]
    owners = everybody[:5]
    replacements = everybody[5:]
    takers = accounts[15:17]
    scenario.issue(share, owners, [1_000 * SHARE] * len(owners))
    for lost, replacement in zip(owners, replacements, strict=False):
        attest_replacement(scenario, lost, replacement)
    let_take(scenario, admin, *takers)

    def step(owner: AccountAPI, other: AccountAPI, taker: AccountAPI) -> None:
        amount = rng.randrange(1, 300 * SHARE)
        kind = rng.randrange(11)
        if kind == 0:
            share.transfer(other, amount, sender=owner)
        elif kind == 1:
            share.claim(sender=owner)
        elif kind == 2:
            share.encumber(taker, amount, sender=owner)
        elif kind in (3, 4):
            share.assignIncome(taker, amount, other, sender=owner)
        elif kind == 5:
            share.release(owner, amount, sender=taker)
        elif kind == 6:
            share.claimAssigned(owner, other, sender=taker)
        elif kind == 7:
            share.burn(amount // 10, sender=owner)
        elif kind == 8:
            share.transferFrom(owner, other, amount, sender=taker)
        elif kind == 9:
            share.transfer(owner, amount, sender=owner)
        else:
            share.fund(rng.randrange(1, 100 * USD), 1, sender=deployer)

    lost_owner_by_step = {40: 0, 70: 1}
    for number in range(100):
        owner = rng.choice(owners)
        with suppress(ContractLogicError):
            step(owner, rng.choice(everybody), rng.choice(takers))
        if not rng.randrange(3):
            chain.mine(timestamp=int(chain.pending_timestamp) + rng.randrange(30_000))
        if (place := lost_owner_by_step.get(number)) is not None:
            # The replacement may be the payee of the lost wallet's income.
            lost = owners[place]
            replacement = owners[place] = replacements[place]
            share.setFrozenTokens(lost, ALL, sender=deployer)
            share.recover(lost, replacement, sender=deployer)
            share.setFrozenTokens(replacement, 0, sender=deployer)
        if not rng.randrange(15):
            await indexer.run_once()
    await indexer.run_once()
    await assert_index_matches_chain(held_share, database, everybody)


async def stored_events(database, cluster_id):
    query = text("select block_number, log_index from chain_events where cluster_id = :id")
    async with database.writing() as connection:
        return set(await connection.execute(query, {"id": cluster_id}))


async def test_run_once__blocks_replaced__removes_them_and_reads_the_new_ones(
    held_share, indexer, database, holder, other_holder, deployer
):
    """A claim, a transfer of 200 shares and a second cluster are indexed, and then undone."""
    share = held_share.share
    scenario = held_share.scenario
    scenario.issue(share, [holder, other_holder], [500 * SHARE, 500 * SHARE])
    share.fund(100 * USD, 1, sender=deployer)
    await indexer.run_once()
    with restored_chain():
        chain.mine(timestamp=int(chain.pending_timestamp) + 50_000)
        share.claim(sender=holder)
        share.transfer(other_holder, 200 * SHARE, sender=holder)
        undone_cluster_id, _ = scenario.live_cluster([holder], [1 * SHARE])
        await indexer.run_once()
    # The new blocks are as many, with other events.
    chain.mine(30)
    share.transfer(other_holder, 7 * SHARE, sender=holder)

    await indexer.run_once()

    await assert_index_matches_chain(held_share, database, [holder, other_holder])
    queries = IndexQueries(database)
    assert await queries.payments(address(holder)) == []
    assert await queries.clusters_of(address(holder)) == [held_share.cluster_id]
    assert await stored_events(database, undone_cluster_id) == set()
    holders = (await queries.holders(held_share.cluster_id)).holders
    assert [holder.balance for holder in holders] == [(500 + 7) * SHARE, (500 - 7) * SHARE]

    # An empty block replaces the last one, which undoes the transfer of 7 shares.
    chain.provider.make_request("anvil_reorg", [1, []])
    await indexer.run_once()
    assert (await queries.holders(held_share.cluster_id)).holders[0].balance == 500 * SHARE


async def test_run_once__chain_replaced_from_its_first_block__is_read_anew(
    held_share, indexer, database, holder
):
    held_share.scenario.issue(held_share.share, [holder], [500 * SHARE])
    await indexer.run_once()
    async with database.writing() as connection:
        await connection.execute(text("update chain_blocks set hash = 'another chain'"))
        await connection.execute(text("update income_accounts set balance = 1"))

    await indexer.run_once()

    await assert_index_matches_chain(held_share, database, [holder])


async def test_run_once__contract_added_to_the_record_later__is_read_from_its_first_block(
    client, deployment, database, scenario, holder, customer
):
    records = dict(deployment.contracts)
    waterfall = records.pop("Waterfall")
    indexer = ChainIndexer(
        client,
        lambda: replace(deployment, contracts=dict(records)),
        ChainIndexStore(database),
        depth=0,
    )
    cluster_id, _ = scenario.live_cluster([holder], [10 * SHARE])
    earn(scenario, customer, cluster_id)
    await indexer.run_once()
    store = ChainIndexStore(database)
    before = await stored_events(database, cluster_id)
    assert await store.splits([cluster_id]) == {}

    records["Waterfall"] = waterfall
    await indexer.run_once()

    assert before < await stored_events(database, cluster_id)
    assigned = scenario.system.waterfall.state(cluster_id).holdersAssigned
    assert (await store.splits([cluster_id]))[cluster_id].holders_usd6 == assigned > 0


async def test_run_once__node_limits_ranges_and_sends_no_times__everything_is_read(
    held_share, deployment, database, holder
):
    held_share.scenario.issue(held_share.share, [holder], [500 * SHARE])
    range_sizes = list[int]()

    async def limit(request: Message, forward: Forward) -> Message:
        call = json.loads(request.body)
        if call["method"] != "eth_getLogs":
            return await forward(request)
        wanted = call["params"][0]
        range_sizes.append(int(wanted["toBlock"], 16) - int(wanted["fromBlock"], 16) + 1)
        answer = await forward(request)
        if range_sizes[-1] > 25:
            error = {"code": -32602, "message": "query exceeds max block range 25"}
            return answer.with_body(
                json.dumps({"jsonrpc": "2.0", "id": 1, "error": error}).encode()
            )
        content = json.loads(answer.body)
        for log in content["result"]:
            log.pop("blockTimestamp", None)
        return answer.with_body(json.dumps(content).encode())

    relay = Relay(urlsplit(chain.provider.http_uri).port)
    relay.behaviour = limit
    await relay.start()
    client = ChainClient(relay.url, chain_id=deployment.chain_id)
    indexer = ChainIndexer(client, lambda: deployment, ChainIndexStore(database), depth=0)
    await indexer.run_once()
    await client.close()
    await relay.close()

    assert max(range_sizes) > 25
    await assert_index_matches_chain(held_share, database, [holder])


async def test_run_once__interrupted_again_and_again__continues_where_it_was(
    held_share, client, deployment, database, holder, other_holder, deployer, monkeypatch
):
    monkeypatch.setattr("rackstream.kit.index.indexer.FIRST_RANGE", 8)
    monkeypatch.setattr("rackstream.kit.index.indexer.RANGE_EVENTS", 1)
    held_share.scenario.issue(held_share.share, [holder, other_holder], [500 * SHARE, 300 * SHARE])
    for number in range(10):
        held_share.share.fund(100 * USD + number, 1, sender=deployer)
        held_share.share.transfer(other_holder, 7 * SHARE, sender=holder)
    store = ChainIndexStore(database)
    interruptions = 0
    while True:
        work = asyncio.ensure_future(
            ChainIndexer(client, lambda: deployment, store, depth=0).run_once()
        )
        # At any moment, also within a transaction.
        await asyncio.wait([work], timeout=0.01 * 1.2**interruptions)
        if work.done():
            break
        interruptions += 1
        work.cancel()
        await asyncio.wait([work])
    await work

    assert interruptions > 3
    await assert_index_matches_chain(held_share, database, [holder, other_holder])


async def test_run_once__range_with_too_many_events__is_stored_in_small_batches(
    held_share, client, deployment, database, holder, other_holder, monkeypatch
):
    monkeypatch.setattr("rackstream.kit.index.indexer.RANGE_EVENTS", 2)
    monkeypatch.setattr("rackstream.kit.index.indexer.MAX_ADDRESSES", 2)
    held_share.scenario.issue(held_share.share, [holder, other_holder], [SHARE, SHARE])
    for units in range(1, 13):
        held_share.share.transfer(other_holder, units, sender=holder)
    batches = list[IndexBatch]()
    store = ChainIndexStore(database)

    await ChainIndexer(
        client, lambda: deployment, store, depth=0, on_batch=batches.append
    ).run_once()

    sizes = [
        sum(event.contract == held_share.share.address for event in batch.events)
        for batch in batches
    ]
    # A batch ends at the first block boundary after more than 2 × RANGE_EVENTS = 4 events.
    assert max(sizes) <= 6 < sum(sizes)
    await assert_index_matches_chain(held_share, database, [holder, other_holder])
