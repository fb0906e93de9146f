"""`BatchingClient`: simultaneous calls are one request, and each caller gets its own result."""

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import replace
from typing import Any

import pytest

from rackstream.chain.batches import BatchingClient, RecentBlocks
from rackstream.chain.call_program import MAX_CALLS
from rackstream.chain.log_reader import LogFilter
from rackstream.chain.views import Block, Log
from rackstream.domain.errors import ChainError, ChainUnavailable, ContractReverted
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from tests.support.chain.own_node import ECHO_CODE, REFUSE_CODE, Node
from tests.support.chain.provider import Provider, serving

ECHO = Address("0x" + "11" * 20)
REFUSING = Address("0x" + "22" * 20)
EMITTER = Address("0x" + "33" * 20)
EMIT_CODE = "0x600035600080a1"  # LOG1 with the calldata's first word


class Counting(BatchingClient):
    """Counts its requests."""

    batches_sent = 0

    async def _send(self, calls: Sequence[Any], block: int | str) -> None:
        self.batches_sent += 1
        await super()._send(calls, block)


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    node = Node()
    node.start()
    node.rpc("anvil_setCode", ECHO, ECHO_CODE)
    node.rpc("anvil_setCode", REFUSING, REFUSE_CODE)
    node.rpc("anvil_setCode", EMITTER, EMIT_CODE)
    yield node
    node.kill()


@pytest.fixture
async def client(node: Node) -> AsyncIterator[Counting]:
    client = Counting(node.url, chain_id=LOCAL_CHAIN_ID)
    yield client
    await client.close()


async def test_call__many_at_once__are_few_requests(client):
    # Results of any length, up to what nodes allow.
    sent = [bytes([number]) * (number * 9) for number in range(2 * MAX_CALLS)]

    assert await asyncio.gather(*(client.call(ECHO, data) for data in sent)) == sent
    assert client.batches_sent == 2


async def test_call__equal_ones_at_once__are_made_once(client):
    calls = (client.call(ECHO, b"same") for _ in range(2 * MAX_CALLS))

    assert await asyncio.gather(*calls) == [b"same"] * 2 * MAX_CALLS
    assert client.batches_sent == 1


async def test_call__one_that_reverts__fails_alone(client):
    calls = (client.call(ECHO, b"one"), client.call(REFUSING, b""), client.call(ECHO, b"two"))
    first, reverted, last = await asyncio.gather(*calls, return_exceptions=True)

    assert first == b"one"
    assert last == b"two"
    assert isinstance(reverted, ContractReverted)
    assert client.batches_sent == 1


@pytest.mark.parametrize(
    ("code", "count"),
    [
        pytest.param("0xfe", 1, id="leaves little gas"),
        pytest.param("0xfe", 4, id="leaves no gas"),
        pytest.param("0x61ffff6000f3", 1, id="returns too much"),
    ],
)
async def test_call__contract_that_spoils_the_batch__fails_alone(node, client, code, count):
    """The healthy contract is made to need much gas. `count` broken calls lie between two of its
    calls."""
    node.rpc("anvil_setCode", REFUSING, code)
    # Reading memory at one megabyte costs two million gas.
    node.rpc("anvil_setCode", ECHO, "0x621000005150" + ECHO_CODE.removeprefix("0x"))
    calls = [client.call(to, b"data") for to in (ECHO, *[REFUSING] * count, ECHO)]
    first, *broken, last = await asyncio.gather(*calls, return_exceptions=True)

    assert first == b"data"
    assert last == b"data"
    assert all(isinstance(result, ChainError) for result in broken)


async def test_call__with_a_sender__is_sent_by_itself(client):
    assert await client.call(ECHO, b"one", sender=ECHO) == b"one"
    assert client.batches_sent == 0


@pytest.fixture(autouse=True)
def _restored(node):
    snapshot = node.rpc("evm_snapshot")
    yield
    node.rpc("evm_revert", snapshot)


def _mine_event(node, topic):
    """Mine a block with an event that has only this topic."""
    sender = node.rpc("eth_accounts")[0]
    node.rpc("eth_sendTransactionSync", {"from": sender, "to": EMITTER, "data": f"0x{topic:064x}"})


async def _event_blocks(client, topics):
    """The blocks of each topic's events, as readers get them at the newest block."""
    head = await client.block()
    words = [topic.to_bytes(32) for topic in topics]
    client.follow(EMITTER, words)
    found = [
        await client.logs(addresses=[EMITTER], topics=[word], from_block=0, to_block=head.number)
        for word in words
    ]
    return [[log.block_number for log in logs] for logs in found]


async def test_logs__followed_kinds__share_one_request_for_a_head(node, client):
    """`_event_blocks` follows the topics, and lists the blocks of each. Each event has a block."""
    first = (await client.block()).number + 1
    for topic in (1, 2, 3):
        _mine_event(node, topic)
    assert await _event_blocks(client, topics=[1, 2]) == [[first], [first + 1]]
    assert await _event_blocks(client, topics=[3]) == [[first + 2]]
    _mine_event(node, topic=2)
    node.rpc("evm_mine")
    before = client.node.requests["eth_getLogs"]

    assert await _event_blocks(client, topics=[1, 2, 3]) == [
        [first],
        [first + 1, first + 3],
        [first + 2],
    ]
    assert client.node.requests["eth_getLogs"] == before + 1


@pytest.mark.parametrize("extra_blocks", [-1, 0, 1, 6])
async def test_block__chain_was_replaced__kept_headers_and_events_are_dropped(
    node, client, extra_blocks
):
    """The new chain is shorter than the old, as long, or longer. It has event 5 instead of 4."""
    depth = 69  # an older header is cached only once it is 64 blocks deep
    snapshot = node.rpc("evm_snapshot")
    first = (await client.block()).number + 1
    _mine_event(node, topic=4)
    node.rpc("anvil_mine", depth)
    assert await _event_blocks(client, topics=[4]) == [[first]]
    old = await client.block(first)
    assert await client.block(first) is old

    node.rpc("evm_revert", snapshot)
    _mine_event(node, topic=5)
    node.rpc("anvil_mine", depth + extra_blocks)

    assert await _event_blocks(client, topics=[4, 5]) == [[], [first]]
    assert await client.block(first) != old


async def test_continues__heads_that_were_seen__needs_no_request_until_replaced(node, client):
    snapshot = node.rpc("evm_snapshot")
    _mine_event(node, topic=6)
    heads = [await client.block()]
    for _ in range(3):
        node.rpc("evm_mine")
        heads.append(await client.block())
    before = client.node.requests.total()

    assert await client.continues(heads[1], heads[3])
    assert not await client.continues(heads[3], heads[1])
    assert client.node.requests.total() == before

    node.rpc("evm_revert", snapshot)
    node.rpc("anvil_mine", 5)
    assert not await client.continues(heads[1], await client.block())


async def test_logs__a_lagging_node_omitted_the_newest__are_read_again():
    """The node first returns no event for block 9, and then the one that it had omitted."""
    event = Log(
        EMITTER,
        (bytes(32),),
        b"",
        block_number=9,
        block_hash=b"",
        tx_hash=b"",
        index=0,
        removed=False,
    )
    answers = [[], [event]]
    wanted = LogFilter([EMITTER], [bytes(32)])

    async def read(_, first, last, __):
        return [log for log in answers.pop(0) if log.block_number >= first], last - first + 1

    recent = RecentBlocks(Block(number=9, time=0, hash=b"", parent_hash=b"", base_fee=0), read)
    recent.follow(EMITTER, [bytes(32)])
    assert await recent.logs(wanted, blocks=range(10), kept_blocks=128, lag_blocks=2) == []
    recent.head = replace(recent.head, number=10)

    assert await recent.logs(wanted, blocks=range(11), kept_blocks=128, lag_blocks=2) == [event]


async def test_call__node_is_down__fails_for_all(node):
    gone = Node()
    client = BatchingClient(gone.url, chain_id=LOCAL_CHAIN_ID)
    calls = (client.call(ECHO, b"one"), client.call(ECHO, b"two", block=0))

    for result in await asyncio.gather(*calls, return_exceptions=True):
        assert isinstance(result, ChainUnavailable)
    await client.close()


async def test_call__node_returns_null__fails_for_all():
    async with serving(Provider(call_result=None)) as (url,):
        client = BatchingClient(url, chain_id=LOCAL_CHAIN_ID)
        calls = (client.call(ECHO, b"one"), client.call(ECHO, b"two"))

        async with asyncio.timeout(60):
            for result in await asyncio.gather(*calls, return_exceptions=True):
                assert isinstance(result, ChainUnavailable)
        await client.close()


async def test_call__too_long_for_a_program__fails(client):
    async with asyncio.timeout(60):
        with pytest.raises(OverflowError):
            await client.call(ECHO, bytes(2**16))
