"""Failover between several nodes, some of them down, behind or on another chain."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator

import pytest

from rackstream.chain.block_time import MAX_LAG
from rackstream.chain.client import ChainClient
from rackstream.chain.node import Node as AskedNode
from rackstream.chain.transactions import Transaction, sign_transaction
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.errors import (
    ChainBehind,
    ChainUnavailable,
    ContractReverted,
    NodeRefused,
    WrongChain,
)
from rackstream.types import LOCAL_CHAIN_ID, Address
from tests.support.chain.own_node import REFUSE_CODE, Node
from tests.support.servers.ports import standing_ports
from tests.support.servers.relay import Behaviour, Forward, Message, Relay

FIRST_NODES_BLOCK = 0
SECOND_NODES_BLOCK = 3
REFUSE = Address("0x00000000000000000000000000000000000000F0")
# The first account of anvil's public mnemonic.
PAYER = Signer.from_hex("0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80")


@pytest.fixture
def second() -> Iterator[Node]:
    """A second node, three blocks ahead, so that its responses can be distinguished."""
    node = Node()
    node.start()
    node.rpc("anvil_mine", hex(SECOND_NODES_BLOCK))
    yield node
    node.kill()


class Pair:
    """A client of two nodes, and the switches that it reported."""

    def __init__(self, *urls: str) -> None:
        self.switches: list[tuple[str, str]] = []
        self.client = ChainClient(
            *urls, chain_id=LOCAL_CHAIN_ID, timeout_seconds=30, on_switch=self._note
        )

    def _note(self, before: AskedNode, now: AskedNode) -> None:
        self.switches.append((before.url, now.url))

    async def newest_block(self) -> int:
        """Its number shows which node responded."""
        return (await self.client.block()).number


@pytest.fixture
async def pair(node: Node, second: Node) -> AsyncIterator[Pair]:
    pair = Pair(node.url, second.url)
    await pair.client.connect()
    yield pair
    await pair.client.close()


async def test_request__both_nodes_up__uses_the_first(pair):
    assert await pair.newest_block() == FIRST_NODES_BLOCK
    assert pair.switches == []


async def test_request__first_node_down__switches_to_the_second(pair, node, second):
    node.kill()
    assert [await pair.newest_block(), await pair.newest_block()] == [SECOND_NODES_BLOCK] * 2
    assert pair.switches == [(node.url, second.url)]
    assert isinstance(pair.client.nodes[0].failure, ChainUnavailable)


async def test_request__first_node_hangs__uses_the_second(pair, node):
    pair.client.nodes[0]._timeout_seconds = 0.5
    node.pause()
    assert await pair.newest_block() == SECOND_NODES_BLOCK
    node.go_on()


async def test_check__first_node_recovered__is_used_again(pair, node, second):
    node.kill()
    assert await pair.newest_block() == SECOND_NODES_BLOCK
    node.start()
    assert await pair.newest_block() == SECOND_NODES_BLOCK
    await pair.client.check()
    assert await pair.newest_block() == FIRST_NODES_BLOCK
    assert pair.switches == [(node.url, second.url), (second.url, node.url)]


async def test_request__both_nodes_down__unavailable_until_one_recovers(pair, node, second):
    """The restarted second node has an empty chain."""
    node.kill()
    second.kill()
    with pytest.raises(ChainUnavailable):
        await pair.newest_block()
    second.start()
    assert await pair.newest_block() == 0


async def test_request__error_response__is_not_repeated_with_the_second_node(pair, node, second):
    node.rpc("anvil_setCode", REFUSE, REFUSE_CODE)
    with pytest.raises(ContractReverted):
        await pair.client.call(REFUSE, keccak256(b"MetricsOracle_ZeroRoot()")[:4])
    # The second has this block.
    with pytest.raises(NodeRefused):
        await pair.client.block(2)
    assert pair.switches == []


async def test_request__first_node_never_up__uses_the_second(second):
    dead = f"http://127.0.0.1:{standing_ports(1)[0]}"
    pair = Pair(dead, second.url)
    assert await pair.newest_block() == SECOND_NODES_BLOCK
    await pair.client.close()


async def test_check__first_node_on_another_chain__is_not_used(node, second):
    node.kill()
    node.start(chain_id=5)
    pair = Pair(node.url, second.url)
    await pair.client.connect()
    assert await pair.newest_block() == SECOND_NODES_BLOCK
    assert isinstance(pair.client.nodes[0].failure, WrongChain)
    second.kill()
    # The error is the temporary one, because the other node may recover.
    with pytest.raises(ChainUnavailable):
        await pair.newest_block()
    with pytest.raises(ChainUnavailable):
        await pair.client.connect()
    await pair.client.close()


@pytest.mark.parametrize(("blocks", "is_left_out"), [(0, False), (1, True)])
async def test_check__first_node_behind__is_excluded_above_the_limit(
    pair, second, blocks, is_left_out
):
    second.rpc("anvil_mine", hex(MAX_LAG.min_blocks - SECOND_NODES_BLOCK + blocks))
    await pair.client.check()
    assert isinstance(pair.client.nodes[0].failure, ChainBehind) == is_left_out
    assert (await pair.newest_block() != FIRST_NODES_BLOCK) == is_left_out


async def test_check__first_node_caught_up__is_used_again(pair, node, second):
    """The second node is at block 103, and the first then reaches 99."""
    second.rpc("anvil_mine", hex(100))
    await pair.client.check()
    assert await pair.newest_block() == 103
    node.rpc("anvil_mine", hex(99))
    await pair.client.check()
    assert await pair.newest_block() == 99


NONSENSE = (
    b"",
    b"<html>502 Bad Gateway</html>",
    b"null",
    b"[]",
    b"{}",
    b'{"jsonrpc":"2.0","id":1}',
    b'{"jsonrpc":"2.0","id":1,"result":{}}',
    b'{"jsonrpc":"2.0","id":1,"result":"no block"}',
    b'{"jsonrpc":"2.0","id":1,"result":{"number":null}}',
    b'{"jsonrpc":"2.0","id":1,"error":"out of order"}',
)


@pytest.fixture
async def relay(node: Node) -> AsyncIterator[Relay]:
    relay = Relay(node.port)
    await relay.start()
    yield relay
    await relay.close()


def _saying(body: bytes) -> Behaviour:
    async def say(request: Message, forward: Forward) -> Message:
        return (await forward(request)).with_body(body)

    return say


@pytest.mark.parametrize("body", NONSENSE)
async def test_request__invalid_response_of_the_first_node__uses_the_second(relay, second, body):
    pair = Pair(relay.url, second.url)
    await pair.client.connect()
    relay.behaviour = _saying(body)
    assert await pair.newest_block() == SECOND_NODES_BLOCK
    assert isinstance(pair.client.nodes[0].failure, ChainUnavailable)
    await pair.client.close()


@pytest.mark.parametrize("body", NONSENSE)
async def test_connect__only_invalid_responses__is_unavailable(relay, body):
    relay.behaviour = _saying(body)
    client = ChainClient(relay.url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=30)
    with pytest.raises(ChainUnavailable):
        await client.connect()
    await client.close()


@pytest.mark.parametrize("is_waiting", [True, False])
async def test_send_raw__unknown_error_message__accepted_if_pending(relay, node, is_waiting):
    """The node answers with an unknown error, whether or not it took the transaction."""
    node.rpc("evm_setAutomine", False)
    client = ChainClient(relay.url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=5)
    transaction = Transaction(LOCAL_CHAIN_ID, 0, REFUSE, b"", 100_000, await client.fees())
    signed = sign_transaction(PAYER, transaction)

    async def refuse(request: Message, forward: Forward) -> Message:
        if b"eth_sendRawTransaction" not in request.body:
            return await forward(request)
        if not is_waiting:
            request = request.with_body(request.body.replace(b"sendRaw", b"noRaw"))
        answer = await forward(request)
        return answer.with_body(b'{"jsonrpc":"2.0","id":1,"error":{"code":-1,"message":"no"}}')

    relay.behaviour = refuse
    if is_waiting:
        assert await client.send_raw(signed.raw) == signed.hash
    else:
        with pytest.raises(NodeRefused):
            await client.send_raw(signed.raw)
    await client.close()


async def test_check__a_request_succeeds_meanwhile__raises_its_own_error(node, monkeypatch):
    client = ChainClient(node.url, chain_id=LOCAL_CHAIN_ID)

    async def fail(asked: AskedNode) -> int:
        # A successful request clears the node's failure.
        asyncio.get_running_loop().call_soon(setattr, asked, "failure", None)
        raise ChainUnavailable(asked.url, "restarting")

    monkeypatch.setattr(AskedNode, "newest_block", fail)
    with pytest.raises(ChainUnavailable, match="restarting"):
        await client.check()
