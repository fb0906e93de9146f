"""Durations on chains with fast, slow and irregular blocks."""

import json

import pytest

from rackstream.base.settings.common import FinalitySettings
from rackstream.chain.block_time import CONFIRMED, MAX_LAG, SETTLED, BlockTime
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.views import Block
from rackstream.domain.errors import ChainBehind
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.kit.service.preflight import chain as checks
from rackstream.kit.service.preflight.findings import Verdict
from tests.support.chain.lagging import Lagging, relayed
from tests.support.chain.own_node import Node

CHAIN_ID = 84532


@pytest.fixture(scope="module")
def fast_node():
    """A node with five blocks a second."""
    node = Node()
    node.start(CHAIN_ID)
    start = int(node.rpc("eth_getBlockByNumber", "latest", False)["timestamp"], 16) + 1_000
    node.rpc("anvil_setBlockTimestampInterval", 0)
    for seconds, blocks in (0, 200), (40, 1):
        node.rpc("evm_setNextBlockTimestamp", start + seconds)
        node.rpc("anvil_mine", hex(blocks))
    yield node
    node.kill()


@pytest.fixture
async def fast_client(fast_node):
    client = ChainClient(fast_node.url, chain_id=CHAIN_ID)
    yield client
    await client.close()


@pytest.mark.parametrize(
    ("seconds", "blocks"),
    [
        pytest.param(200, [120, 100, 640], id="0.2 s per block"),
        pytest.param(700, [35, 29, 183], id="0.7 s per block, rounded up"),
        pytest.param(2_000, [12, 10, 64], id="2 s per block"),
        pytest.param(12_000, [12, 10, 64], id="12 s per block: the minimums"),
        pytest.param(0, [240, 200, 1_280], id="no time counts as 0.1 s per block"),
    ],
)
def test_blocks_in__seconds_of_1000_blocks__last_the_span_and_its_minimum(seconds, blocks):
    """The three spans are 24, 20 and 128 seconds, and at least 12, 10 and 64 blocks."""
    first = Block(number=1, time=5, hash=b"", parent_hash=b"", base_fee=0)
    last = Block(number=1_001, time=5 + seconds, hash=b"", parent_hash=b"", base_fee=0)

    block_time = BlockTime.between(first, last)

    assert [block_time.blocks_in(span) for span in (CONFIRMED, MAX_LAG, SETTLED)] == blocks


@pytest.mark.parametrize(("setting", "depth"), [(None, 24 * 5), (12, 12), (0, 0)])
async def test_depth_of__fast_chain__is_24_seconds_unless_set(fast_client, setting, depth):
    """The chain has five blocks a second."""
    settings = FinalitySettings(chain_id=CHAIN_ID, rpc_urls=("http://node",), confirmations=setting)

    assert await depth_of(fast_client, settings.depth) == depth


@pytest.mark.parametrize(
    ("chain_id", "blocks"),
    [pytest.param(LOCAL_CHAIN_ID, 250, id="local"), pytest.param(CHAIN_ID, 50, id="young")],
)
async def test_block_time__local_or_young_chain__uses_the_default_of_64_blocks(
    node, chain_id, blocks
):
    """Block time is measured only on a public chain, and over at least 200 blocks."""
    node.kill()
    node.start(chain_id)
    node.rpc("anvil_mine", hex(blocks))
    client = ChainClient(node.url, chain_id=chain_id)

    assert await client.blocks_in(SETTLED) == 64
    await client.close()


@pytest.mark.parametrize(("lag", "is_left_out"), [(100, False), (101, True)])
async def test_check__fast_chain__allows_20_seconds_of_lag(fast_node, lag, is_left_out):
    """The chain has five blocks a second, so 20 seconds are 100 blocks."""
    # The second node is `lag` blocks behind for its next nine requests.
    async with relayed(fast_node.port, Lagging([lag] * 9)) as relay:
        client = ChainClient(fast_node.url, relay.url, chain_id=CHAIN_ID)
        await client.check()
        assert isinstance(client.nodes[1].failure, ChainBehind) == is_left_out
        await client.close()


async def test_blocks__fast_chain__shows_the_conversion(fast_client):
    finding = await checks.blocks(fast_client, confirmations=None, prefix="X_")

    assert finding.verdict == Verdict.GOOD
    assert (
        finding.text
        == "one every 0.2 s (measured); a transaction counts after 120 (24 s), events are settled"
        " after 640, a node may lag by 100"
    )


async def test_blocks__setting_for_a_slower_chain__is_noted(fast_client):
    """The chain has five blocks a second, so the default of 24 seconds is 120 blocks."""
    finding = await checks.blocks(fast_client, confirmations=12, prefix="X_")

    assert finding.verdict is Verdict.NOTED
    assert "after 12 (2 s)" in finding.text
    assert "Unset X_CONFIRMATIONS to wait for 120" in finding.text


async def test_blocks__node_without_the_confirmed_state__is_bad(fast_client, fast_node):
    """The chain has five blocks a second, so confirmation takes 120 blocks."""

    async def pruned(request, forward):
        response = await forward(request)
        error = json.dumps({"id": 1, "error": {"code": -32000, "message": "missing trie node"}})
        return response.with_body(error.encode()) if b"eth_call" in request.body else response

    async with relayed(fast_node.port, pruned) as relay:
        fast_client.nodes[0].url = relay.url
        finding = await checks.blocks(fast_client, confirmations=None, prefix="X_")

    assert finding.verdict is Verdict.BAD
    assert "state of 120 blocks ago" in finding.text
