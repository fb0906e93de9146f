"""Receipts that come before their block, and reads behind a load balancer whose nodes lag."""

import itertools
import time
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from rackstream.chain.batches import BatchingClient
from rackstream.chain.client import ChainClient
from rackstream.chain.plan import Step
from rackstream.chain.signer import AccountSigner, Submission
from rackstream.domain.errors import BlockMissing, ContractReverted
from rackstream.domain.types import Address
from tests.support.chain.lagging import Lagging, relayed
from tests.support.chain.own_node import Node

CHAIN_ID = 84532
UNKNOWN_TX_HASH = bytes(32)
SENDER = Address("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266")
# Returns its own balance, and reverts while it has none, unless it is being paid.
PURSE = Address("0x00000000000000000000000000000000000000E0")
EMPTY_PURSE = Address("0x00000000000000000000000000000000000000E1")
PURSE_CODE = "0x476007575f5ffd5b475f5260205ff3"


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    monkeypatch.setattr("rackstream.chain.providers.LAG_PAUSES", (0,) * 12)


@pytest.fixture(scope="module")
def node_and_payment():
    """A node whose newest block, number 2, has a payment of 5 wei, and that transaction's hash."""
    node = Node()
    node.start(CHAIN_ID)
    node.rpc("anvil_setCode", PURSE, PURSE_CODE)
    node.rpc("anvil_setCode", EMPTY_PURSE, PURSE_CODE)
    node.rpc("evm_mine")
    tx_hash = node.rpc("eth_sendTransaction", {"from": SENDER, "to": PURSE, "value": "0x5"})
    while node.rpc("eth_getTransactionReceipt", tx_hash) is None:
        time.sleep(0.01)
    yield node, bytes.fromhex(tx_hash[2:])
    node.kill()


@pytest.fixture
def tx_hash(node_and_payment):
    return node_and_payment[1]


@pytest.fixture
async def relay(node_and_payment):
    async with relayed(node_and_payment[0].port) as relay:
        yield relay


@pytest.fixture(params=[ChainClient, BatchingClient])
async def client(request, relay):
    client = request.param(relay.url, chain_id=CHAIN_ID)
    await client.connect()
    yield client
    await client.close()


async def test_receipt__zero_block_hash__is_not_mined(client, relay, tx_hash):
    """The node lags by a block, but already serves that block's receipts."""
    relay.behaviour = Lagging(lags=[1], early_receipts=True, receipt_hash="0x" + "00" * 32)

    assert await client.receipt(tx_hash) is None


async def test_receipt__before_its_block__waits_for_the_sealed_one(client, relay, tx_hash):
    """The node lags by a block for six requests, and serves a receipt with a provisional hash."""
    relay.behaviour = Lagging(lags=[1] * 6, early_receipts=True, receipt_hash="0x" + "11" * 32)

    receipt = await client.receipt(tx_hash)

    assert receipt.block_hash == (await client.block()).hash


async def test_receipt__block_never_comes__names_the_block(client, relay, tx_hash):
    """The transaction is in block 2, and the node stays a block behind."""
    relay.behaviour = Lagging(lags=itertools.repeat(1), early_receipts=True)

    with pytest.raises(BlockMissing, match="does not have block 2 yet"):
        await client.receipt(tx_hash)


async def test_receipt__expected__outwaits_nodes_without_it(client, relay, tx_hash):
    """The transaction is in block 2, which the node lacks for four requests."""
    relay.behaviour = Lagging(lags=[1] * 4)

    assert await client.receipt(tx_hash) is None
    assert (await client.receipt(tx_hash, is_expected=True)).block_number == 2
    assert await client.receipt(UNKNOWN_TX_HASH, is_expected=True) is None


async def test_wait_for_receipt__nodes_fail_meanwhile__returns_it(client, relay, tx_hash):
    """The transaction is in block 2, which the node lacks for 30 requests."""
    relay.behaviour = Lagging(lags=[1] * 30, early_receipts=True)

    assert (await client.wait_for_receipt(tx_hash, seconds=600)).block_number == 2
    assert await client.wait_for_receipt(UNKNOWN_TX_HASH, seconds=0) is None


@pytest.mark.parametrize("lags", [(1, 1, 1, 0), (0, 1, 1)])
async def test_reads__after_a_receipt__see_its_block(client, relay, tx_hash, lags):
    """Block 2 pays the contract 5 wei. Some requests reach a node that is a block behind."""
    await client.receipt(tx_hash)
    relay.behaviour = Lagging(lags=itertools.cycle(lags))

    assert (await client.block()).number == 2
    assert await client.balance_of(PURSE) == 5
    assert await client.nonce_of(SENDER) == await client.nonce_of(SENDER, "pending") == 1
    assert await client.estimate_gas(PURSE, b"", sender=SENDER) > 21_000
    for block in ("latest", "pending", 2):
        assert int.from_bytes(await client.call(PURSE, b"", block=block)) == 5


async def test_call__first_node_lacks_the_block__asks_the_second(node_and_payment, relay, tx_hash):
    """The newest block pays the contract 5 wei."""
    current_node, _ = node_and_payment
    client = ChainClient(relay.url, current_node.url, chain_id=CHAIN_ID)
    await client.receipt(tx_hash)
    relay.behaviour = Lagging(lags=itertools.repeat(1))

    assert await client.balance_of(PURSE) == 5
    assert client.node.url == relay.url
    await client.close()


async def test_wait__failed_and_the_node_lacks_its_block__gives_the_contracts_reason(
    client, relay, tx_hash
):
    """A keeper has sent the step first. The call that finds the reason meets a lagging node."""
    failed = replace(await client.receipt(tx_hash), succeeded=False)
    signer = AccountSigner(SENDER)
    signer.receipt_within = AsyncMock(return_value=failed)
    relay.behaviour = Lagging(lags=[1] * 3)

    with pytest.raises(ContractReverted):
        await signer.wait(client, Submission(Step(EMPTY_PURSE, b"", "Read."), transaction=None))
