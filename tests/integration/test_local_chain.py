"""The demo's chain and its hand on it, through crashes of the node."""

import asyncio
import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from rackstream.chain.client import ChainClient
from rackstream.chain.node import NodeUnreachable
from rackstream.chain.providers import RETRY_PAUSES
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.kit.processes import ProcessFailure, Supervisor
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import Anvil, RpcRefused, rpc
from rackstream.simulate.localnet.journaled_anvil import JournaledAnvil
from rackstream.simulate.localnet.local_chain import LocalChain
from tests.support.servers.ports import standing_ports

GENESIS = 1_700_000_000
SOMEBODY = Address("0x00000000000000000000000000000000000A11cE")


@pytest.fixture
def supervisor() -> Iterator[Supervisor]:
    with Supervisor(lambda _: None) as one:
        yield one


@pytest.fixture
def anvil(tmp_path: Path, supervisor: Supervisor) -> Anvil:
    one = Anvil(
        standing_ports(1)[0], tmp_path / "anvil.json", tmp_path / "anvil.log", genesis_time=GENESIS
    )
    one.start()
    supervisor.add(one)
    return one


def kill(anvil: Anvil) -> None:
    pid = anvil.pid
    assert pid is not None
    os.kill(pid, signal.SIGKILL)


def test_rpc__node_refuses__raises_with_its_message(anvil):
    with pytest.raises(RpcRefused, match="eth_nonsense"):
        rpc(anvil.port, "eth_nonsense")


def test_start__died_before_the_first_checkpoint__refused(tmp_path):
    anvil = Anvil(standing_ports(1)[0], tmp_path / "state", tmp_path / "log", genesis_time=GENESIS)
    anvil.start()
    anvil.stop()
    with pytest.raises(ProcessFailure, match="before its first checkpoint"):
        anvil.start()


async def test_checkpoint__with_extra_blocks__mines_them_at_once_and_does_not_save_them(
    anvil, supervisor
):
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    await chain.move_to(GENESIS + 3_600)
    before = await client.block()
    await chain.checkpoint(blocks=64)
    after = await client.block()
    assert after.number == before.number + 64
    assert after.time - before.time < 10
    kill(anvil)
    assert (await chain.retry(client.block)).number == before.number
    await client.close()


async def test_checkpoint__before_a_sent_transaction_is_mined__resent_after_a_crash(
    anvil, supervisor, monkeypatch
):
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    send = client.send_raw_sync

    async def send_after_a_checkpoint(raw):
        monkeypatch.undo()
        await chain.checkpoint()
        return await send(raw)

    monkeypatch.setattr(client, "send_raw_sync", send_after_a_checkpoint)
    receipt = await chain.send(dev_accounts.keeper(), SOMEBODY, b"")
    kill(anvil)
    assert await chain.retry(lambda: client.receipt(receipt.tx_hash)) is not None
    await client.close()


async def test_start__restored__saved_blocks_are_final_and_their_state_is_readable(
    tmp_path, supervisor
):
    depth = 8
    anvil = Anvil(
        standing_ports(1)[0],
        tmp_path / "anvil.json",
        tmp_path / "anvil.log",
        genesis_time=GENESIS,
        confirmations=depth,
    )
    anvil.start()
    supervisor.add(anvil)
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    await chain.send(dev_accounts.keeper(), SOMEBODY, b"")
    saved_block = await client.block()
    await chain.checkpoint()

    kill(anvil)
    async with asyncio.timeout(60):
        # It answers a moment before they are there; a chain has no event.
        while (newest := await chain.retry(client.block)).number < saved_block.number + depth:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    final = hex(newest.number - depth)
    assert (
        await client.request("eth_getTransactionCount", [dev_accounts.keeper().address, final])
        == "0x1"
    )
    await client.close()


async def test_checkpoint__killed_after_it__the_chain_goes_on_from_there(anvil, supervisor):
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    await chain.move_to(GENESIS + 10_000)
    receipt = await chain.send(dev_accounts.keeper(), SOMEBODY, b"")
    saved_block = await client.block()
    genesis = await client.block(0)
    await chain.checkpoint()
    await chain.move_to(GENESIS + 20_000)

    kill(anvil)
    newest = await chain.retry(client.block)
    assert anvil.generation == 2
    assert newest.number == saved_block.number
    assert newest.hash == saved_block.hash
    assert (await client.block(0)).hash == genesis.hash
    assert await client.receipt(receipt.tx_hash) is not None
    # The clock goes on from the checkpoint, not from the wall's time.
    await client.request("evm_mine", [])
    assert saved_block.time <= (await client.block()).time < saved_block.time + 60
    await client.close()


async def test_send__forgotten_by_the_node__sent_again_once_and_in_order(anvil, supervisor):
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    await chain.send(dev_accounts.keeper(), SOMEBODY, b"")
    await chain.checkpoint()
    await chain.move_to(GENESIS + 5_000)
    lost = [
        await chain.send(signer, SOMEBODY, b"")
        for signer in (dev_accounts.operator(), dev_accounts.keeper(), dev_accounts.operator())
    ]

    kill(anvil)
    after = await chain.send(dev_accounts.keeper(), SOMEBODY, b"")
    receipts = [await client.receipt(transaction.tx_hash) for transaction in lost]
    assert [receipt.succeeded for receipt in receipts if receipt] == [True, True, True]
    blocks = [receipt.block_number for receipt in receipts if receipt]
    assert blocks == sorted(blocks)
    assert after.block_number > blocks[-1]
    assert await client.nonce_of(dev_accounts.operator().address) == 2
    assert await client.nonce_of(dev_accounts.keeper().address) == 3
    assert (await client.block(blocks[0])).time >= GENESIS + 5_000
    await client.close()


async def test_send__node_dies_just_before__does_not_overtake_what_was_lost(
    anvil, supervisor, monkeypatch
):
    # If the client repeats the request after this pause, it reaches the restarted node.
    monkeypatch.setitem(RETRY_PAUSES, NodeUnreachable, [5])
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    await chain.checkpoint()
    lost = await chain.send(dev_accounts.operator(), SOMEBODY, b"")

    async def kill_and_send(raw):
        del client.send_raw_sync
        kill(anvil)
        return await client.send_raw_sync(raw)

    client.send_raw_sync = kill_and_send
    later = await chain.send(dev_accounts.keeper(), SOMEBODY, b"")

    assert (await client.receipt(lost.tx_hash)).block_number < later.block_number
    await client.close()


async def test_retry__several_at_once_after_a_restart__what_was_lost_is_sent_once(
    anvil, supervisor
):
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    await chain.checkpoint()
    for _ in range(5):
        await chain.send(dev_accounts.keeper(), SOMEBODY, b"")

    kill(anvil)
    await asyncio.gather(*(chain.now() for _ in range(8)))
    assert await client.nonce_of(dev_accounts.keeper().address) == 5
    await client.close()


async def test_move_to__the_past__the_clock_stays(anvil, supervisor):
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    await chain.move_to(GENESIS + 3_600)
    before = await client.block()
    await chain.move_to(GENESIS + 60)
    assert (await client.block()).number == before.number
    assert await chain.now() == GENESIS + 3_600
    await client.close()


async def test_retry__the_node_cannot_be_kept_alive__says_so(anvil, supervisor):
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    kill(anvil)  # without a checkpoint: there is nothing to go on from
    with pytest.raises(ProcessFailure, match="anvil died"):
        await chain.now()
    await client.close()


async def test_start__checkpoint_of_an_earlier_process__chain_and_clock_go_on(
    anvil, supervisor, tmp_path
):
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    await chain.move_to(GENESIS + 10_000)
    await chain.checkpoint()
    saved_block = await client.block()
    await client.close()

    later = Anvil(
        standing_ports(1)[0], tmp_path / "anvil.json", tmp_path / "later.log", genesis_time=1
    )
    later.start()
    supervisor.add(later)
    client = ChainClient(later.url, chain_id=LOCAL_CHAIN_ID)
    assert (await client.block()).hash == saved_block.hash
    later.mine(1)
    assert saved_block.time <= (await client.block()).time < saved_block.time + 60
    await client.close()


def test_start__journal_has_an_impersonated_transaction__keeps_the_earlier_blocks_and_names_it(
    tmp_path,
):
    port = standing_ports(1)[0]
    anvil = JournaledAnvil(port, tmp_path / "anvil.json", tmp_path / "log", genesis_time=GENESIS)
    stranger, gas = "0x" + "12" * 20, hex(10**18)

    def send(sender):
        transaction = {"from": sender, "to": SOMEBODY, "value": "0x7", "data": "0x01"}
        return rpc(port, "eth_sendTransactionSync", transaction)["transactionHash"]

    anvil.start()
    try:
        anvil.checkpoint()
        send(rpc(port, "eth_accounts")[0])
        rpc(port, "anvil_setBalance", stranger, gas)
        rpc(port, "anvil_impersonateAccount", stranger)
        impersonated = send(stranger)
        anvil.checkpoint()
        anvil.stop()
        with (tmp_path / "anvil.journal").open("a") as journal:
            journal.write('{"number": 3, "time')

        anvil.start()

        assert rpc(port, "eth_getBalance", SOMEBODY, "latest") == "0x7"
        assert anvil.recovery.lost == [impersonated]
    finally:
        anvil.stop()


def test_start__a_client_sends_before_it_returns__the_journal_has_that_block(tmp_path, monkeypatch):
    port = standing_ports(1)[0]
    anvil = JournaledAnvil(port, tmp_path / "anvil.json", tmp_path / "log", genesis_time=GENESIS)

    def send(*_):
        transaction = {"from": rpc(port, "eth_accounts")[0], "to": SOMEBODY, "value": "0x7"}
        rpc(port, "eth_sendTransactionSync", transaction)

    anvil.start()
    try:
        anvil.checkpoint()
        anvil.stop()
        with monkeypatch.context() as patch:
            patch.setattr(anvil, "mine", send)
            anvil.start()
        send()
        anvil.checkpoint()
        anvil.stop()

        anvil.start()

        assert anvil.recovery.lost == []
        assert int(rpc(port, "eth_getBalance", SOMEBODY, "latest"), 16) == 14
    finally:
        anvil.stop()


async def test_start__journaled_anvil_killed_twice__has_the_same_blocks(tmp_path, supervisor):
    anvil = JournaledAnvil(
        standing_ports(1)[0], tmp_path / "anvil.json", tmp_path / "anvil.log", genesis_time=GENESIS
    )
    anvil.start()
    supervisor.add(anvil)
    client = ChainClient(anvil.url, chain_id=LOCAL_CHAIN_ID)
    chain = LocalChain(client, anvil, supervisor)
    await chain.checkpoint()

    for hour in (1, 2):
        state_file = (tmp_path / "anvil.json").read_bytes()
        await chain.move_to(GENESIS + hour * 3_600)
        await chain.checkpoint(blocks=3)
        receipt = await chain.send(dev_accounts.keeper(), SOMEBODY, b"")
        await chain.checkpoint()
        saved_block = await client.block()
        assert (tmp_path / "anvil.json").read_bytes() == state_file, "a checkpoint rewrote it"

        kill(anvil)
        assert await chain.retry(client.block) == saved_block
        assert await client.receipt(receipt.tx_hash) == receipt
    assert anvil.generation == 3, "the first start and two restarts"
    await client.close()
