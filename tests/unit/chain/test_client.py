"""The client with a node that responds, reverts, hangs, stops or is replaced."""

import asyncio
import json
import time
from functools import partial
from unittest.mock import AsyncMock

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.node import Node
from rackstream.chain.platform import Platform
from rackstream.chain.transactions import Transaction, sign_transaction
from rackstream.chain.views import Fees, TransactionReceipt
from rackstream.domain.errors import (
    ChainTimeout,
    ChainUnavailable,
    ContractReverted,
    NodeRefused,
    WrongChain,
)
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from tests.support.chain.own_node import ECHO_CODE, REFUSE_CODE

ECHO = Address("0x00000000000000000000000000000000000000E0")
REVERTER = Address("0x00000000000000000000000000000000000000F0")
EMIT_CALLDATA_AS_TOPIC = "0x5f355f5fa1"
# The first account of anvil's public mnemonic.
PAYER = Signer.from_hex("0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80")


async def test_connect__expected_chain__passes(client):
    await client.connect()

    assert (await client.block()).number == 0


async def test_connect__another_chain__is_refused(node):
    client = ChainClient(node.url, chain_id=1)

    with pytest.raises(WrongChain, match="serves chain 31337, expected chain 1"):
        await client.connect()

    await client.close()


async def test_request__node_down__is_unavailable_after_retries(node, client):
    await client.connect()
    node.kill()
    started = time.monotonic()

    with pytest.raises(ChainUnavailable) as caught:
        await client.block()

    assert f"127.0.0.1:{node.port}" in str(caught.value)
    # Two pauses lie between three attempts: 0.2 s and 0.4 s.
    assert time.monotonic() - started > 0.5


async def test_request__node_back_during_retries__succeeds(node, client, monkeypatch):
    await client.connect()
    node.kill()

    async def restart(_: float) -> None:
        node.start()

    monkeypatch.setattr("rackstream.chain.providers.asyncio.sleep", restart)

    assert (await client.block()).number == 0


async def test_request__restarted_with_another_chain__is_refused(node, client):
    await client.connect()
    node.kill()
    with pytest.raises(ChainUnavailable):
        await client.block()
    node.start(chain_id=5)

    with pytest.raises(WrongChain, match="serves chain 5, expected chain 31337"):
        await client.block()


async def test_request__node_hangs__times_out_after_one_repeat(monkeypatch):
    methods = []

    async def exchange(_, body):
        methods.append(json.loads(body)["method"])
        if methods[-1] != "eth_chainId":
            await asyncio.Event().wait()
        return 200, json.dumps({"result": hex(LOCAL_CHAIN_ID)}).encode()

    monkeypatch.setattr("rackstream.chain.node.Node._exchange", exchange)
    client = ChainClient("http://127.0.0.1:1", chain_id=LOCAL_CHAIN_ID, timeout_seconds=0.05)

    with pytest.raises(ChainTimeout, match=r"within 0\.05 seconds"):
        await client.send_raw(b"\x02")

    assert methods == ["eth_chainId", "eth_sendRawTransaction"] * 2


@pytest.mark.parametrize(("status", "requests"), [(500, 6), (502, 6), (504, 6), (401, 1)])
async def test_request__lasting_http_error__is_repeated_only_if_it_may_pass(
    monkeypatch, status, requests
):
    exchange = AsyncMock(return_value=(status, b""))
    monkeypatch.setattr(Node, "_exchange", exchange)
    monkeypatch.setattr(asyncio, "sleep", AsyncMock())

    with pytest.raises(ChainUnavailable, match=f"HTTP {status}"):
        await ChainClient("http://127.0.0.1:1", chain_id=LOCAL_CHAIN_ID).block()

    assert exchange.await_count == requests


async def test_request__one_node_down_and_the_other_fails_once__succeeds(monkeypatch):
    answers = iter([(502, b""), (200, b'{"result":"0x7a69"}'), (200, b'{"result":"0x7"}')])

    async def exchange(node, _):
        if node.url.endswith(":1"):
            raise ConnectionRefusedError
        return next(answers)

    monkeypatch.setattr(Node, "_exchange", exchange)
    client = ChainClient("http://127.0.0.1:1", "http://127.0.0.1:2", chain_id=LOCAL_CHAIN_ID)

    assert await client.balance_of(ECHO) == 7


async def test_block__unknown_number__is_refused(client):
    with pytest.raises(NodeRefused, match="no block 99"):
        await client.block(99)


async def test_call__view_function__returns_its_result(node, client):
    node.rpc("anvil_setCode", ECHO, ECHO_CODE)

    assert await client.call(ECHO, b"hello") == b"hello"
    assert await client.code_at(ECHO) == bytes.fromhex(ECHO_CODE[2:])
    assert await client.code_at(REVERTER) == b""


@pytest.mark.parametrize(
    "method",
    [ChainClient.call, partial(ChainClient.estimate_gas, sender=PAYER.address)],
    ids=["call", "estimate"],
)
async def test_call__contract_reverts__raises_its_error(node, client, method):
    node.rpc("anvil_setCode", REVERTER, REFUSE_CODE)
    data = keccak256(b"MetricsOracle_ZeroRoot()")[:4]

    with pytest.raises(ContractReverted) as caught:
        await method(client, REVERTER, data)

    assert caught.value.name == "MetricsOracle_ZeroRoot"


async def _signed_call_to_echo(
    client: ChainClient, data: bytes, fees: Fees | None = None
) -> tuple[bytes, bytes]:
    transaction = Transaction(
        LOCAL_CHAIN_ID,
        await client.nonce_of(PAYER.address),
        ECHO,
        data,
        100_000,
        fees or await client.fees(),
    )
    signed = sign_transaction(PAYER, transaction)
    return signed.raw, signed.hash


async def _mined(client: ChainClient, tx_hash: bytes) -> TransactionReceipt:
    # Anvil answers before it mines.
    for _ in range(1_000):
        receipt = await client.receipt(tx_hash)
        if receipt is not None:
            return receipt
        await asyncio.sleep(0.01)
    raise AssertionError(f"{tx_hash.hex()} was not mined")


async def test_send_raw__signed_transaction__is_mined_under_its_hash(client):
    before = await client.nonce_of(PAYER.address)
    raw, tx_hash = await _signed_call_to_echo(client, data=b"xyz")

    assert await client.send_raw(raw) == tx_hash

    receipt = await _mined(client, tx_hash)
    assert receipt.succeeded
    assert receipt.block_number == 1
    assert receipt.block_hash == (await client.block(1)).hash
    assert await client.nonce_of(PAYER.address) == before + 1
    assert await client.is_known(tx_hash)


async def test_calldata__mined_call__is_returned_only_for_its_recipient(client):
    raw, tx_hash = await _signed_call_to_echo(client, data=b"xyz")
    await client.send_raw(raw)
    await _mined(client, tx_hash)

    assert await client.calldata(tx_hash, 1, ECHO) == b"xyz"
    assert await client.calldata(tx_hash, 1, REVERTER) == b""


async def test_calldata__without_a_block__gives_none_for_another_recipient_or_no_transaction(
    client,
):
    raw, tx_hash = await _signed_call_to_echo(client, data=b"xyz")
    await client.send_raw(raw)
    await _mined(client, tx_hash)

    assert await client.calldata(tx_hash) == b"xyz"
    assert await client.calldata(tx_hash, ECHO) == b"xyz"
    assert await client.calldata(tx_hash, REVERTER) is None
    assert await client.calldata(tx_hash, to=REVERTER) is None
    assert await client.calldata(bytes(32)) is None


async def test_send_raw__pending_transaction_again__returns_the_same_hash(node, client):
    node.rpc("evm_setAutomine", False)
    raw, tx_hash = await _signed_call_to_echo(client, data=b"")

    assert await client.send_raw(raw) == tx_hash
    assert await client.send_raw(raw) == tx_hash

    assert await client.receipt(tx_hash) is None
    assert await client.nonce_of(PAYER.address, "pending") == 1
    assert await client.nonce_of(PAYER.address) == 0


async def test_send_raw__mined_transaction_again__is_refused(node, client):
    raw, tx_hash = await _signed_call_to_echo(client, data=b"")
    # Mining by itself, Anvil shows the receipt before it removes the transaction from its pool.
    node.rpc("evm_setAutomine", False)
    await client.send_raw(raw)
    node.rpc("evm_mine")
    await _mined(client, tx_hash)

    with pytest.raises(NodeRefused, match="nonce too low"):
        await client.send_raw(raw)


async def _signed_with_nonces(client: ChainClient, *nonces: int) -> list[bytes]:
    fees = await client.fees()
    transactions = (Transaction(LOCAL_CHAIN_ID, nonce, ECHO, b"", 21_000, fees) for nonce in nonces)
    return [sign_transaction(PAYER, transaction).raw for transaction in transactions]


async def test_send_raw_batch__any_order__is_mined_in_the_order_of_nonces(node, client):
    node.rpc("evm_setAutomine", False)

    await client.send_raw_batch(await _signed_with_nonces(client, 2, 0, 1))
    node.rpc("evm_mine")

    assert [mined["nonce"] for mined in await client.transactions_in(1)] == ["0x0", "0x1", "0x2"]
    assert client.node.requests["eth_sendRawTransaction"] == 1


async def test_send_raw_batch__node_already_has_one__sends_the_other(node, client):
    node.rpc("evm_setAutomine", False)
    first, second = await _signed_with_nonces(client, 0, 1)
    await client.send_raw(first)

    await client.send_raw_batch([first, second])

    assert await client.nonce_of(PAYER.address, "pending") == 2


async def test_send_raw_batch__connection_is_lost__is_retried(node, client, monkeypatch):
    node.rpc("evm_setAutomine", False)
    batch = await _signed_with_nonces(client, 0, 1)
    exchange = client.node._exchange

    async def fail_once(body):
        monkeypatch.setattr(client.node, "_exchange", exchange)
        raise ConnectionResetError

    monkeypatch.setattr(client.node, "_exchange", fail_once)

    await client.send_raw_batch(batch)

    assert await client.nonce_of(PAYER.address, "pending") == 2


async def test_send_raw_batch__one_is_malformed__is_refused(node, client):
    node.rpc("evm_setAutomine", False)
    (valid,) = await _signed_with_nonces(client, 0)

    with pytest.raises(NodeRefused, match="decode"):
        await client.send_raw_batch([valid, b"\x02"])


async def test_receipt__reverted_transaction__has_not_succeeded(node, client):
    node.rpc("anvil_setCode", ECHO, REFUSE_CODE)
    raw, tx_hash = await _signed_call_to_echo(client, data=b"")

    await client.send_raw(raw)

    receipt = await _mined(client, tx_hash)
    assert not receipt.succeeded


async def test_receipt__unknown_transaction__is_none(client):
    assert await client.receipt(bytes(32)) is None
    assert not await client.is_known(bytes(32))


async def test_calldata__transaction_not_in_its_block__raises(client):
    with pytest.raises(ChainUnavailable, match="its block 0 lacks transaction"):
        await client.calldata(bytes(32), 0)


async def test_logs__matching_topic__include_block_and_index(node, client):
    node.rpc("anvil_setCode", ECHO, EMIT_CALLDATA_AS_TOPIC)
    topic = keccak256(b"topic")
    raw, tx_hash = await _signed_call_to_echo(client, topic)
    await client.send_raw(raw)
    await _mined(client, tx_hash)

    (log,) = await client.logs(addresses=[ECHO], topics=[[bytes(32), topic]], from_block=0)

    assert log.address.lower() == ECHO.lower()
    assert log.topics == (topic,)
    assert log.block_number == 1
    assert log.tx_hash == tx_hash
    assert not log.removed
    assert await client.logs(addresses=[ECHO], topics=[bytes(32)], from_block=0) == []
    assert await client.logs(addresses=[ECHO], topics=[None], from_block=0) == [log]


@pytest.mark.parametrize(
    ("is_newest_first", "blocks"), [(False, [2, 3, 4, 5]), (True, [5, 4, 3, 2])]
)
async def test_past_logs__several_windows__in_both_orders(
    node, client, monkeypatch, is_newest_first, blocks
):
    """Each of six blocks has an event, and they are read three blocks at a time."""
    monkeypatch.setattr("rackstream.chain.log_reader.WINDOW_BLOCKS", 3)
    node.rpc("anvil_setCode", ECHO, EMIT_CALLDATA_AS_TOPIC)
    for _ in range(6):
        raw, tx_hash = await _signed_call_to_echo(client, data=bytes(32))
        await client.send_raw(raw)
        await _mined(client, tx_hash)

    found = client.past_logs(
        addresses=[ECHO],
        topics=[None],
        from_block=2,
        to_block=5,
        is_newest_first=is_newest_first,
    )

    assert [log.block_number async for log in found] == blocks


async def test_fees__base_fee__leaves_room_to_double(client):
    fees = await client.fees()

    base_fee = (await client.block()).base_fee
    assert fees.max_fee == 2 * base_fee + fees.max_priority_fee


@pytest.fixture
def refuse(monkeypatch):
    """Has the node refuse every request that has this method or parameter."""
    request = Node.request

    def refuse(word):
        async def answer(node, method, parameters, *others):
            if word == method or word in parameters:
                raise NodeRefused(method, -32602, "not yet supported")
            return await request(node, method, parameters, *others)

        monkeypatch.setattr(Node, "request", answer)

    return refuse


async def test_fees__the_node_suggests_no_tip__takes_it_from_the_gas_price(client, refuse):
    expected = await client.fees()
    refuse("eth_maxPriorityFeePerGas")

    assert await client.fees() == expected


async def test_read__the_node_has_no_pending_block__uses_the_latest_except_for_nonces(
    client, refuse
):
    await client.request("anvil_setCode", [ECHO, ECHO_CODE])
    refuse("pending")

    assert await client.call(ECHO, b"word", block="pending") == b"word"
    platform = Platform(client, deployments.new(LOCAL_CHAIN_ID))
    assert await platform.now() == (await client.block()).time
    with pytest.raises(NodeRefused, match="Sending needs a node that counts"):
        await client.nonce_of(PAYER.address, "pending")


async def test_request__redirected_and_compressed__is_read():
    async def answer(request: web.Request) -> web.Response:
        if request.query.get("key") != "secret":
            raise web.HTTPTemporaryRedirect("/?key=secret")
        assert (await request.json())["method"] == "eth_chainId"
        assert "gzip" in request.headers["accept-encoding"]
        response = web.json_response({"result": hex(LOCAL_CHAIN_ID)})
        response.enable_compression(web.ContentCoding.gzip)
        return response

    async with RawTestServer(answer) as server:
        client = ChainClient(str(server.make_url("/moved")), chain_id=LOCAL_CHAIN_ID)
        assert await client.request("eth_chainId", []) == hex(LOCAL_CHAIN_ID)
        await client.close()


async def test_request__redirected_in_a_circle__is_unavailable():
    async def answer(request: web.Request) -> web.Response:
        raise web.HTTPTemporaryRedirect("/circle")

    async with RawTestServer(answer) as server:
        client = ChainClient(str(server.make_url("/circle")), chain_id=LOCAL_CHAIN_ID)
        with pytest.raises(ChainUnavailable, match="HTTP 307"):
            await client.request("eth_chainId", [])
        await client.close()


@pytest.mark.parametrize(("host", "is_sent"), [("127.0.0.1", True), ("localhost", False)])
async def test_request__redirected__password_goes_only_to_the_same_server(host, is_sent):
    async def answer(request: web.Request) -> web.Response:
        if request.path == "/old":
            raise web.HTTPPermanentRedirect(f"http://{host}:{server.port}/")
        seen.append("authorization" in request.headers)
        return web.json_response({"result": hex(LOCAL_CHAIN_ID)})

    seen: list[bool] = []
    async with RawTestServer(answer) as server:
        client = ChainClient(f"http://me:pw@127.0.0.1:{server.port}/old", chain_id=LOCAL_CHAIN_ID)
        await client.request("eth_chainId", [])
        await client.close()
    assert set(seen) == {is_sent}
