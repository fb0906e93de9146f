"""The cache of events, on a real node whose requests are counted."""

import random
import sqlite3
from dataclasses import replace
from typing import NamedTuple
from unittest.mock import AsyncMock

import pytest

from rackstream.chain import deployments, log_reader
from rackstream.chain.client import ChainClient
from rackstream.chain.connection.memory import ChainMemory
from rackstream.chain.deployments import ContractRecord
from rackstream.chain.node import LOGS_METHOD
from rackstream.chain.scanning import event_cache, event_tables, rescans
from rackstream.chain.views import DecodedEvent
from rackstream.domain.errors import ChainRateLimited, ChainUnavailable, NodeRefused
from tests.support.chain.lagging import misnumbering
from tests.support.chain.own_node import Node

CHAIN_ID, BLOCKS_PER_REQUEST = 84_532, 100
ORACLE, REGISTRY, VEHICLE, COIN = ("0x" + digit * 40 for digit in "1234")
TOPICS = [bytes([number]) * 32 for number in (1, 2)]
# Emits an event whose two topics are the words of the calldata.
EMITTER = "0x6020355f355f5fa200"


class Reading(NamedTuple):
    events: list
    requests: int


def emit(node, address, name, field):
    call = {"from": node.rpc("eth_accounts")[0], "to": address, "data": "0x" + (name + field).hex()}
    node.rpc("eth_sendTransactionSync", call)


def mine(node, blocks):
    # In small steps, so that a busy machine answers each in time.
    for first in range(0, blocks, 20):
        node.rpc("anvil_mine", hex(min(20, blocks - first)), hex(2))


@pytest.fixture(scope="module")
def node():
    """About 1,200 blocks, with 60 events of four contracts. The oracle's first is in block 1."""
    node = Node()
    draw = random.Random(1)
    node.start(CHAIN_ID, 1)
    for address in (ORACLE, REGISTRY, VEHICLE, COIN):
        node.rpc("anvil_setCode", address, EMITTER)
    emit(node, ORACLE, *TOPICS)
    for _ in range(60):
        emit(node, draw.choice([ORACLE, REGISTRY, VEHICLE, COIN]), *draw.choices(TOPICS, k=2))
        mine(node, draw.randrange(40))
    yield node
    node.kill()


@pytest.fixture
def deployment(node, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(log_reader, "WINDOW_BLOCKS", BLOCKS_PER_REQUEST)
    monkeypatch.setattr(log_reader, "MAX_WINDOW_BLOCKS", BLOCKS_PER_REQUEST)
    monkeypatch.setattr(event_tables, "PAGE_EVENTS", 3)
    addresses = {"MetricsOracle": ORACLE, "ClusterRegistry": REGISTRY, "TestUsd": COIN}
    contracts = {
        name: ContractRecord(address, 1, "0x" + "ab" * 32, {}, "0x", "0x")
        for name, address in addresses.items()
    }
    snapshot = node.rpc("evm_snapshot")
    yield replace(deployments.new(CHAIN_ID), contracts=contracts, stablecoin=COIN)
    node.rpc("evm_revert", snapshot)


@pytest.fixture
def read(node, deployment):
    """Reads as a new command does. Returns the events, and the number of requests for events."""
    messages = []

    async def read(*addresses, topics=(), first=1, last=None, is_newest_first=False, **options):
        cached = ChainClient.for_deployment(deployment, node.url, say=messages.append, **options)
        plain = ChainClient(node.url, chain_id=CHAIN_ID)
        found = []
        for client in (cached, plain):
            try:
                newest = (await client.block()).number
                logs = client.past_logs(
                    addresses=addresses,
                    topics=topics,
                    from_block=first,
                    to_block=last or newest,
                    is_newest_first=is_newest_first,
                )
                found.append([log async for log in logs])
            finally:
                await client.close()
        assert found[0] == found[1]
        return Reading(found[0], cached.node.requests[LOGS_METHOD])

    read.messages = messages
    return read


async def test_read__any_filters_and_ranges__gives_the_nodes_events(read):
    """`read` asserts that a client with the cache and one without it get the same events."""
    draw = random.Random(2)
    events = 0
    for _ in range(25):
        first, last = sorted(draw.sample(range(1, 1_150), 2))
        topics = draw.choice([(), (TOPICS[0],), (TOPICS, TOPICS[1]), (None, TOPICS[0])])
        addresses = draw.sample([ORACLE, REGISTRY, VEHICLE, COIN], draw.choice((1, 1, 2)))
        options = {"first": first, "last": last, "is_newest_first": draw.random() < 0.5}
        events += len((await read(*addresses, topics=topics, **options)).events)
    assert events > 40


@pytest.mark.parametrize("has_old_states", [True, False])
async def test_read__new_contract__skips_the_blocks_before_it(
    read, node, monkeypatch, has_old_states
):
    """Finding the contract's first block needs old states. One request covers 100 blocks."""
    monkeypatch.setattr(event_cache, "_SEARCH_BLOCKS", 500)
    if not has_old_states:
        monkeypatch.setattr(ChainClient, "code_at", AsyncMock(return_value=b""))
    new = "0x" + "5" * 40
    node.rpc("evm_mine")
    node.rpc("anvil_setCode", new, EMITTER)
    emit(node, new, *TOPICS)
    mine(node, blocks=400)
    await read(ORACLE)

    events, requests = await read(new)

    assert len(events) == 1
    assert (requests <= 8) == has_old_states


async def test_read__another_process_creates_the_file__keeps_using_it(
    read, deployment, monkeypatch
):
    locked = sqlite3.OperationalError("database is locked")
    locked.sqlite_errorcode, connect, failures = sqlite3.SQLITE_BUSY, sqlite3.connect, [locked]

    def connect_later(*arguments, **options):
        if failures:
            raise failures.pop()
        return connect(*arguments, **options)

    monkeypatch.setattr(sqlite3, "connect", connect_later)
    await read(ORACLE)

    assert not read.messages
    assert event_cache.path_of(deployment).exists()


async def test_read__after_a_first_reading__asks_only_for_recent_blocks(read, node):
    """The chain has about 1,200 blocks, and one request covers 100."""
    await read(ORACLE)

    for is_newest_first in (False, True):
        events, requests = await read(REGISTRY, topics=[TOPICS[0]], is_newest_first=is_newest_first)
        assert events
        # Fewer than 384 blocks are young; one request may check that the node has old events.
        assert requests <= 5


async def test_read__interrupted__shows_progress_and_continues(read, monkeypatch):
    """A request covers 100 blocks. Progress is first shown at the third, and the sixth fails."""
    monkeypatch.setattr(event_cache, "_QUIET_REQUESTS", 2)
    read_logs = ChainClient.read_logs
    first_blocks = []

    async def fail_sixth_request(client, wanted, first, *others):
        first_blocks.append(first)
        if len(first_blocks) == 6:
            raise ChainUnavailable(client.node.url, "it is down")
        return await read_logs(client, wanted, first, *others)

    monkeypatch.setattr(ChainClient, "read_logs", fail_sixth_request)
    with pytest.raises(ChainUnavailable):
        await read(ORACLE)
    await read(ORACLE)

    failed_at, resumed_at = first_blocks[5:7]
    assert failed_at == resumed_at == 5 * BLOCKS_PER_REQUEST + 1
    assert read.messages[0].startswith("Reading past events: 300 of at most")


@pytest.fixture
def read_from_two(node, deployment, monkeypatch):
    """Reads the cached blocks of the oracle. The two nodes' answers pass through two functions."""
    request = log_reader.LogReader._request

    async def read(first_answer, second_answer):
        client = ChainClient.for_deployment(deployment, node.url, node.url)
        answers = dict(zip(client.nodes, (first_answer, second_answer), strict=True))

        async def answer(reader, wanted, first, last):
            logs = await request(reader, wanted, first, last)
            return answers[reader.node](logs, range(first, last + 1))

        monkeypatch.setattr(log_reader.LogReader, "_request", answer)
        try:
            await client.block()
            return await client.logs(addresses=[ORACLE], topics=(), from_block=1, to_block=500)
        finally:
            monkeypatch.setattr(log_reader.LogReader, "_request", request)
            await client.close()

    return read


def whole(logs, blocks):
    return logs


def only_the_first_block(logs, blocks):
    return [log for log in logs if log.block_number == 1]


@pytest.mark.parametrize("answers", [(only_the_first_block, whole), (whole, only_the_first_block)])
async def test_read__one_of_two_nodes_omits_events__caches_them_all(read, read_from_two, answers):
    found = await read_from_two(*answers)

    assert len(found) > 1
    assert await read(ORACLE, last=500) == Reading(found, requests=0)


async def test_read__the_second_node_fails__asks_it_only_once(read, read_from_two):
    asked = []

    def fail(logs, blocks):
        asked.append(blocks)
        raise ChainRateLimited("second", "too many requests")

    found = await read_from_two(whole, fail)

    assert found == (await read(ORACLE, last=500)).events
    assert len(asked) == 1


async def test_read__the_second_node_allows_tiny_ranges__does_not_wait_for_it(read, read_from_two):
    served = []

    def refuse_ranges(logs, blocks):
        if len(blocks) > 2:
            raise NodeRefused(LOGS_METHOD, -32602, "the range is too large")
        served.append(blocks)
        return logs

    found = await read_from_two(whole, refuse_ranges)

    assert found == (await read(ORACLE, last=500)).events
    assert len(served) < 50


async def test_read__after_a_deep_reorganisation__forgets_the_old_events(read, node):
    fork = node.rpc("evm_snapshot")
    emit(node, REGISTRY, *TOPICS)
    mine(node, blocks=400)
    before, _ = await read(REGISTRY)
    node.rpc("evm_revert", fork)
    mine(node, blocks=410)

    after, _ = await read(REGISTRY)

    assert after == before[:-1]


@pytest.mark.parametrize("later_blocks", [0, 400], ids=["shallow", "deep"])
async def test_decoded_events__after_a_reorganisation__lack_the_removed_event(
    node, deployment, later_blocks
):
    memory = ChainMemory()

    async def decoded_logs():
        client = ChainClient.for_deployment(deployment, node.url, memory=memory)

        async def read(blocks):
            logs = await client.logs(
                addresses=[REGISTRY], topics=(), from_block=blocks.start, to_block=blocks[-1]
            )
            return [DecodedEvent("Emitted", {}, log) for log in logs]

        try:
            blocks = range(1, (await client.block()).number + 1)
            return [event.log for event in await client.decoded_events(REGISTRY, blocks, read)]
        finally:
            await client.close()

    fork = node.rpc("evm_snapshot")
    emit(node, REGISTRY, *TOPICS)
    mine(node, later_blocks)
    before = await decoded_logs()
    node.rpc("evm_revert", fork)
    mine(node, later_blocks + 10)

    assert await decoded_logs() == before[:-1]
    assert memory.events.tip is not None


async def test_read__by_a_service__keeps_the_cache_up_to_date(read, node):
    """One request covers 100 blocks."""
    await read(ORACLE)
    mine(node, blocks=512)
    newest = int(node.rpc("eth_blockNumber"), 16)
    for _ in range(6):
        await read(ORACLE, first=newest, is_following=True)

    assert (await read(REGISTRY)).requests <= 5


@pytest.mark.parametrize(("scans_per_day", "last_right_block"), [(1, None), (0, 1)])
async def test_receipt_of__the_cached_event_is_misnumbered__replaces_it(
    read, node, deployment, monkeypatch, scans_per_day, last_right_block
):
    """`read` asserts that the cache has each event once, with the node's number. Without a new
    scan, that holds only for the block of the receipt."""
    monkeypatch.setattr(rescans, "MAX_PER_DAY", scans_per_day)
    client = ChainClient.for_deployment(deployment, node.url, say=read.messages.append)
    with misnumbering():
        first, *_ = await client.logs(addresses=[ORACLE], topics=[], from_block=1)

    await client.receipt_of(first)
    await client.close()

    assert client.gaps == 1
    events, _ = await read(ORACLE, last=last_right_block)
    assert events[0] == replace(first, index=0)


@pytest.mark.parametrize("size", [50, 9_000])
async def test_read__damaged_file__warns_once_and_is_rebuilt(read, deployment, size):
    """Without a cache, a reading needs about 12 requests."""
    path = event_cache.path_of(deployment)
    await read(ORACLE)
    path.write_bytes(path.read_bytes()[:size])

    events, _ = await read(ORACLE)

    assert events
    assert (await read(ORACLE)).requests <= 6
    assert [text.partition(",")[0] for text in read.messages] == [
        "warning: all past events are read again"
    ]


@pytest.mark.parametrize("reason", ["too many addresses in the filter", "invalid request"])
async def test_read__the_node_limits_addresses__asks_for_fewer(read, monkeypatch, reason):
    expected, _ = await read(ORACLE, COIN)
    request = log_reader.LogReader._request

    async def limited(reader, wanted, first, last):
        if len(wanted.addresses) > 1:
            raise NodeRefused(LOGS_METHOD, -32602, reason)
        return await request(reader, wanted, first, last)

    monkeypatch.setattr(log_reader.LogReader, "_request", limited)

    assert (await read(ORACLE, COIN)).events == expected
    # One pass over the chain takes about 12 requests. The refusals must not add many more.
    assert (await read(REGISTRY)).requests < 40
