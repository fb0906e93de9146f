"""What all sending commands share: simulation, confirmation, dry runs and JSON."""

import json
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest
from ape import chain

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import PendingRecord
from rackstream.chain.explain import explain
from rackstream.chain.plan import Plan
from rackstream.chain.record import recording
from rackstream.chain.signer import NotMined
from rackstream.domain.errors import (
    ChainError,
    ChainTimeout,
    ContractReverted,
    DeploymentError,
    NodeRefused,
)
from rackstream.own.platform.plans import mint
from tests.support.deployments.record import Record

MINT_5_USD_TO_HOLDER = "dev mint --to TEST::11 --dollars 5"


def test_send__answer_is_no__names_chain_and_account_and_sends_nothing(terminal, deployer):
    height = chain.blocks.height

    result = terminal.run(MINT_5_USD_TO_HOLDER, deployer, answer="n")

    assert result.exit_code == 1
    assert chain.blocks.height == height
    assert f"On the local chain, as TEST::0 ({deployer.address}):" in result.stderr
    assert "Mint $5.00 in test dollars" in result.stderr


def test_send__dry_run_as_json__has_the_unsigned_steps(record, terminal, deployer, holder):
    height = chain.blocks.height
    stablecoin = record.system().stablecoin

    document = terminal.json(f"{MINT_5_USD_TO_HOLDER} --dry-run")

    assert chain.blocks.height == height
    (step,) = document["steps"]
    assert document["from"] == deployer
    assert step["to"] == stablecoin.address
    assert "txHash" not in step
    deployer.transfer(step["to"], 0, data=step["data"])
    assert stablecoin.balanceOf(holder) == 5_000_000


def test_send__yes_as_json__is_one_document_with_hash_and_result(terminal):
    document = json.loads(terminal.run(f"{MINT_5_USD_TO_HOLDER} --yes --json", answer="n").stdout)

    assert document["amountUsd6"] == "5000000"
    assert not chain.get_receipt(document["steps"][0]["txHash"]).failed


def test_send__missing_role__is_named(terminal, attacker):
    assert f"needs the role “guardian”, which {attacker.address} does not have" in (
        terminal.refused("platform pause --hours 1", attacker)
    )


def test_send__gas_limit__has_a_margin_of_a_quarter(record, deployer, holder):
    receipt = record.send(deployer, mint, holder.address, usd6=1).receipt

    sent = chain.provider.make_request("eth_getTransactionByHash", ["0x" + receipt.tx_hash.hex()])
    assert int(sent["gas"], 16) >= receipt.gas_used * 5 // 4


def test_send_plan__repeat_that_would_fail__names_the_earlier_order(record, holder):
    async def deposit_again(platform, _):
        step = platform.contract("InferencePayments").step("deposit", 5, text="Deposit.")
        return Plan.of(step, done_before="You have already deposited it.")

    with pytest.raises(ContractReverted) as refusal:
        record.send(holder, deposit_again)

    assert explain(refusal.value).sentence.endswith(". You have already deposited it.")


def test_send_plan__later_step_would_fail__not_even_the_approval_is_sent(record, holder):
    async def pay_without_money(platform, _):
        stablecoin = platform.stablecoin
        payments = platform.contract("InferencePayments")
        return Plan.of(
            stablecoin.step("approve", payments.address, 5, text="Approve."),
            payments.step("deposit", 5, text="Deposit."),
        )

    nonce = holder.nonce
    with pytest.raises(ContractReverted, match="exceeds balance"):
        record.send(holder, pay_without_money)

    assert holder.nonce == nonce


def test_send_plan__planner_repeats_a_mined_step__stops(record, deployer, holder):
    async def always_plan_a_mint(platform, _):
        step = platform.contract("TestUsd").step("mint", holder.address, 1, text="Mint.")
        return Plan.of(step, later=["More."])

    with pytest.raises(ChainError, match="does not show its effect"):
        record.send(deployer, always_plan_a_mint)

    assert record.system().stablecoin.balanceOf(holder) == 1


@pytest.fixture
def fail_after_mining(monkeypatch):
    send_raw = ChainClient.send_raw

    def fail_with(error):
        async def lose_the_answer(client, raw):
            await client.wait_for_receipt(await send_raw(client, raw), 60)
            raise error

        monkeypatch.setattr(ChainClient, "send_raw", lose_the_answer)

    return fail_with


def test_send__mined_but_refused_as_a_duplicate__succeeds(
    record, deployer, holder, fail_after_mining
):
    fail_after_mining(NodeRefused("eth_sendRawTransaction", -32000, "nonce too low"))

    sent = record.send(deployer, mint, holder.address, usd6=1)

    assert sent.receipt.succeeded


def test_send__mined_but_timed_out__is_looked_up(record, deployer, holder, fail_after_mining):
    fail_after_mining(ChainTimeout("eth_sendRawTransaction", 10))

    record.send(deployer, mint, holder.address, usd6=1)

    assert record.system().stablecoin.balanceOf(holder) == 1


def test_send__timed_out_and_not_found__says_that_it_may_have_been_sent(
    record, deployer, holder, monkeypatch
):
    timeout = ChainTimeout("eth_sendRawTransaction", 10)
    monkeypatch.setattr(ChainClient, "send_raw", AsyncMock(side_effect=timeout))

    with pytest.raises(NotMined, match=r"Transaction 0x\w{64} may have been sent"):
        record.send(deployer, mint, holder.address, usd6=1)


@pytest.fixture
def pending_once(monkeypatch):
    """Each account seems to have a pending transaction when it is first asked."""
    nonce_of = ChainClient.nonce_of
    asked = set()

    async def lagging(client, address, at="latest"):
        is_first = at != "pending" and address not in asked
        if is_first:
            asked.add(address)
        return await nonce_of(client, address, at) - is_first

    monkeypatch.setattr(ChainClient, "nonce_of", lagging)


@pytest.mark.usefixtures("pending_once")
def test_send__transaction_pending__waits_and_says_so(terminal):
    result = terminal.run(MINT_5_USD_TO_HOLDER)

    assert result.exit_code == 0
    assert result.stderr.startswith("Waiting until the pending transactions of")


@pytest.mark.usefixtures("pending_once")
def test_recover__creation_still_pending__keeps_the_marker(record, deployer, tmp_path):
    marker = PendingRecord(deployer.address, nonce=deployer.nonce - 1, from_block=0)
    deployments.save(tmp_path, replace(record.deployment, pending=marker))

    with pytest.raises(DeploymentError, match="is pending"):
        Record(tmp_path).read(recording.recover)

    assert Record(tmp_path).deployment.pending == marker
