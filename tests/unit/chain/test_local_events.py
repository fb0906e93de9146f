"""Clients that share a `ChainMemory` read a local chain's events once, and never stale ones."""

from types import SimpleNamespace

import pytest

from rackstream.chain.client import ChainClient
from rackstream.chain.connection.memory import ChainMemory
from rackstream.chain.log_reader import LogReader
from rackstream.chain.views import DecodedEvent
from rackstream.domain.types import LOCAL_CHAIN_ID, Address

EMITTER = Address("0x" + "33" * 20)
EMIT_CODE = "0x6000356001600080a2"  # LOG2 with the topics 1 and the calldata's first word
KIND = (1).to_bytes(32)


@pytest.fixture
def emit(node):
    """Mines a block with one event for each number."""
    node.rpc("anvil_setCode", EMITTER, EMIT_CODE)
    (sender, *_) = node.rpc("eth_accounts")

    def emit(*numbers):
        for number in numbers:
            call = {"from": sender, "to": EMITTER, "data": f"0x{number:064x}"}
            node.rpc("eth_sendTransactionSync", call)

    return emit


@pytest.fixture
def downloaded(monkeypatch):
    """The numbers of all events that the node has sent."""
    numbers = []
    read = LogReader.read

    async def recorded(*values, **named):
        logs, blocks = await read(*values, **named)
        numbers.extend(map(number_of, logs))
        return logs, blocks

    monkeypatch.setattr(LogReader, "read", recorded)
    return numbers


@pytest.fixture
async def connect(node):
    memory = ChainMemory()
    deployment = SimpleNamespace(
        origin=SimpleNamespace(address=EMITTER, tx_hash="0x" + "00" * 32),
        contracts={"emitter": SimpleNamespace(block=0)},
        released={},
        stablecoin=None,
        chain_id=LOCAL_CHAIN_ID,
    )
    clients = []

    def connect():
        client = ChainClient(node.url, chain_id=LOCAL_CHAIN_ID)
        client._keep_local_events(deployment, memory)
        client.memory = memory
        clients.append(client)
        return client

    yield connect
    for client in clients:
        await client.close()


def number_of(log):
    return int.from_bytes(log.topics[1])


async def numbers(client, *only, first=0):
    topics = [KIND, [number.to_bytes(32) for number in only]] if only else [KIND]
    logs = await client.logs(addresses=[EMITTER], topics=topics, from_block=first)
    return list(map(number_of, logs))


class Decoder:
    """Reads decoded events, and lists the numbers of all that it had to decode."""

    def __init__(self):
        self.decoded = []

    async def numbers(self, client, first=0):
        async def read(blocks):
            logs = await client.logs(
                addresses=[EMITTER], topics=[KIND], from_block=blocks.start, to_block=blocks[-1]
            )
            self.decoded += map(number_of, logs)
            return [DecodedEvent("Emitted", {}, log) for log in logs]

        blocks = range(first, (await client.block()).number + 1)
        return [number_of(event.log) for event in await client.decoded_events(KIND, blocks, read)]


async def test_decoded_events__read_by_later_clients__are_decoded_once(connect, emit):
    decoder = Decoder()
    emit(1, 2)
    await decoder.numbers(connect())
    emit(3)

    assert await decoder.numbers(connect()) == [1, 2, 3]
    assert await decoder.numbers(connect(), first=2) == [2, 3]
    assert decoder.decoded == [1, 2, 3]


@pytest.mark.parametrize("later", [[], [7], [7, 8], [7, 8, 9, 10]])
async def test_decoded_events__after_a_revert__are_those_of_the_new_branch(
    node, connect, emit, later
):
    emit(1)
    snapshot = node.rpc("evm_snapshot")
    emit(2, 3)
    await Decoder().numbers(connect())

    node.rpc("evm_revert", snapshot)
    emit(*later)

    assert await Decoder().numbers(connect()) == [1, *later]


async def test_decoded_events__reorganisation_under_an_open_client__are_read_again(
    node, connect, emit
):
    client = connect()
    emit(1, 2, 3)
    await Decoder().numbers(client)

    node.rpc("anvil_reorg", 2, [])

    assert await Decoder().numbers(client) == [1]


async def test_decoded_events__cache_in_doubt__are_read_again(connect, emit):
    decoder = Decoder()
    client = connect()
    emit(1)
    await decoder.numbers(client)

    client.doubt_cache()

    await decoder.numbers(client)
    assert decoder.decoded == [1, 1]


async def test_logs__read_by_a_second_client__download_only_new_events(connect, emit, downloaded):
    emit(1, 2, 3)
    assert await numbers(connect(), first=2) == [2, 3]
    emit(4)

    assert await numbers(connect()) == [1, 2, 3, 4]
    assert await numbers(connect()) == [1, 2, 3, 4]
    assert downloaded == [2, 3, 1, 4]


async def test_logs__two_filters__each_get_their_own_events(connect, emit):
    emit(1, 2, 1)

    for _ in range(2):
        assert await numbers(connect(), 1) == [1, 1]
        assert await numbers(connect()) == [1, 2, 1]
        assert await numbers(connect(), 2) == [2]


@pytest.mark.parametrize("later", [[], [7], [7, 8], [7, 8, 9], [7, 8, 9, 10]])
async def test_logs__after_a_revert__are_those_of_the_new_branch(
    node, connect, emit, downloaded, later
):
    emit(1, 2)
    await numbers(connect())
    snapshot = node.rpc("evm_snapshot")
    for number in (3, 4):
        emit(number)
        await numbers(connect())

    node.rpc("evm_revert", snapshot)
    emit(*later)

    assert await numbers(connect()) == [1, 2, *later]
    assert await numbers(connect()) == [1, 2, *later]
    assert downloaded == [1, 2, 3, 4, *later]


async def test_logs__reorganisation_under_an_open_client__are_read_again(node, connect, emit):
    client = connect()
    emit(1, 2, 3)
    await numbers(client)

    node.rpc("anvil_reorg", 2, [])

    assert await numbers(client) == [1]


async def test_logs__of_a_client_with_a_reverted_head__mislead_no_other(node, connect, emit):
    emit(1)
    await numbers(connect())
    snapshot = node.rpc("evm_snapshot")
    emit(2, 3)
    paused = connect()
    head = await paused.block()
    node.rpc("evm_revert", snapshot)
    snapshot = node.rpc("evm_snapshot")
    emit(4, 5)
    await paused.logs(addresses=[EMITTER], topics=[KIND], from_block=0, to_block=head.number)

    node.rpc("evm_revert", snapshot)
    emit(6, 7)

    assert await numbers(connect()) == [1, 6, 7]
