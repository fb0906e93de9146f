"""Failover between several nodes, some of them down, behind or on another chain."""

import asyncio
from collections.abc import AsyncIterator, Iterator

import pytest

from rackstream.chain.block_time import MAX_LAG
from rackstream.chain.client import ChainClient
from rackstream.chain.node import Node as AskedNode
from rackstream.chain.transactions import Transaction, sign_transaction
from rackstream.domain.errors import (
    ChainBehind,
    ChainUnavailable,
    ContractReverted,
    NodeRefused,
    WrongChain,
)
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from tests.support.chain.own_node import REFUSE_CODE, Node
from tests.support.servers.ports import standing_ports
from tests.support.servers.relay import Behaviour, Forward, Message, Relay

FIRST_NODES_BLOCK = 0
SECOND_NODES_BLOCK = 3
REFUSE = Address("0x00000000000000000000000000000000000000F0")
# The first account of anvil's public mnemonic.
PAYER = Signer.from_hex("0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80")


@pytest.fixture
def second_node() -> Iterator[Node]:
    """A second node, three blocks ahead, so that its responses can be distinguished."""
    node = Node()
    node.start()
    node.rpc("anvil_mine", hex(SECOND_NODES_BLOCK))
    yield node
    node.kill()


class FailoverClient:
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
async def failover(node: Node, second_node: Node) -> AsyncIterator[FailoverClient]:
    failover = FailoverClient(node.url, second_node.url)
    await failover.client.connect()
    yield failover
    await failover.client.close()


async def test_request__both_nodes_up__uses_the_first(failover):
    assert await failover.newest_block() == FIRST_NODES_BLOCK
    assert failover.switches == []


async def test_request__first_node_down__switches_to_the_second(failover, node, second_node):
    node.kill()
    assert [await failover.newest_block(), await failover.newest_block()] == [
        SECOND_NODES_BLOCK
    ] * 2
    assert failover.switches == [(node.url, second_node.url)]
    assert isinstance(failover.client.nodes[0].failure, ChainUnavailable)


async def test_request__first_node_hangs__uses_the_second(failover, node):
    failover.client.nodes[0]._timeout_seconds = 0.5
    node.pause()
    assert await failover.newest_block() == SECOND_NODES_BLOCK
    node.go_on()


async def test_check__first_node_recovered__is_used_again(failover, node, second_node):
    node.kill()
    assert await failover.newest_block() == SECOND_NODES_BLOCK

    node.start()
    assert await failover.newest_block() == SECOND_NODES_BLOCK

    await failover.client.check()
    assert await failover.newest_block() == FIRST_NODES_BLOCK
    assert failover.switches == [(node.url, second_node.url), (second_node.url, node.url)]


async def test_request__both_nodes_down__unavailable_until_one_recovers(
    failover, node, second_node
):
    """The restarted second node has an empty chain."""
    node.kill()
    second_node.kill()
    with pytest.raises(ChainUnavailable):
        await failover.newest_block()
    second_node.start()
    assert await failover.newest_block() == 0


async def test_request__error_response__is_not_repeated_with_the_second_node(
    failover, node, second_node
):
    node.rpc("anvil_setCode", REFUSE, REFUSE_CODE)
    with pytest.raises(ContractReverted):
        await failover.client.call(REFUSE, keccak256(b"MetricsOracle_ZeroRoot()")[:4])
    # The second has this block.
    with pytest.raises(NodeRefused):
        await failover.client.block(2)
    assert failover.switches == []


async def test_request__first_node_never_up__uses_the_second(second_node):
    dead = f"http://127.0.0.1:{standing_ports(1)[0]}"
    failover = FailoverClient(dead, second_node.url)
    assert await failover.newest_block() == SECOND_NODES_BLOCK
    await failover.client.close()


async def test_check__first_node_on_another_chain__is_not_used_even_if_the_second_fails(
    node, second_node
):
    node.kill()
    node.start(chain_id=5)
    failover = FailoverClient(node.url, second_node.url)
    await failover.client.connect()
    assert await failover.newest_block() == SECOND_NODES_BLOCK
    assert isinstance(failover.client.nodes[0].failure, WrongChain)

    second_node.kill()
    # The error is the temporary one, because the other node may recover.
    with pytest.raises(ChainUnavailable):
        await failover.newest_block()
    with pytest.raises(ChainUnavailable):
        await failover.client.connect()
    await failover.client.close()


@pytest.mark.parametrize(("blocks_over_limit", "is_left_out"), [(0, False), (1, True)])
async def test_check__first_node_behind__is_excluded_above_the_limit(
    failover, second_node, blocks_over_limit, is_left_out
):
    second_node.rpc("anvil_mine", hex(MAX_LAG.min_blocks - SECOND_NODES_BLOCK + blocks_over_limit))
    await failover.client.check()
    assert isinstance(failover.client.nodes[0].failure, ChainBehind) == is_left_out
    assert (await failover.newest_block() != FIRST_NODES_BLOCK) == is_left_out


async def test_check__first_node_caught_up__is_used_again(failover, node, second_node):
    """A lag of a few blocks is allowed."""
    second_node.rpc("anvil_mine", hex(100))
    await failover.client.check()
    assert await failover.newest_block() == SECOND_NODES_BLOCK + 100

    node.rpc("anvil_mine", hex(99))
    await failover.client.check()
    assert await failover.newest_block() == 99


INVALID_RESPONSES = (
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


def _answering_with(body: bytes) -> Behaviour:
    async def say(request: Message, forward: Forward) -> Message:
        return (await forward(request)).with_body(body)

    return say


@pytest.mark.parametrize("body", INVALID_RESPONSES)
async def test_request__invalid_response_of_the_first_node__uses_the_second(
    relay, second_node, body
):
    failover = FailoverClient(relay.url, second_node.url)
    await failover.client.connect()
    relay.behaviour = _answering_with(body)

    assert await failover.newest_block() == SECOND_NODES_BLOCK
    assert isinstance(failover.client.nodes[0].failure, ChainUnavailable)
    await failover.client.close()


@pytest.mark.parametrize("body", INVALID_RESPONSES)
async def test_connect__only_invalid_responses__is_unavailable(relay, body):
    relay.behaviour = _answering_with(body)
    client = ChainClient(relay.url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=30)
    with pytest.raises(ChainUnavailable):
        await client.connect()
    await client.close()


def _unknown_error_on_send(*, node_takes_it: bool) -> Behaviour:
    async def refuse(request: Message, forward: Forward) -> Message:
        if b"eth_sendRawTransaction" not in request.body:
            return await forward(request)
        if not node_takes_it:
            request = request.with_body(request.body.replace(b"sendRaw", b"noRaw"))
        answer = await forward(request)
        return answer.with_body(b'{"jsonrpc":"2.0","id":1,"error":{"code":-1,"message":"no"}}')

    return refuse


async def test_send_raw__unknown_error_message__accepted_only_if_pending(relay, node):
    node.rpc("evm_setAutomine", False)
    client = ChainClient(relay.url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=30)
    transaction = Transaction(
        LOCAL_CHAIN_ID, nonce=0, to=REFUSE, data=b"", gas_limit=100_000, fees=await client.fees()
    )
    signed = sign_transaction(PAYER, transaction)

    relay.behaviour = _unknown_error_on_send(node_takes_it=False)
    with pytest.raises(NodeRefused):
        await client.send_raw(signed.raw)

    relay.behaviour = _unknown_error_on_send(node_takes_it=True)
    assert await client.send_raw(signed.raw) == signed.hash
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
