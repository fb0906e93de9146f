"""The real contracts of Safe 1.4.1 in several roles, through batch files."""

import json
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from ape import chain
from web3 import Web3

from rackstream.chain import roles
from rackstream.chain.views import ClusterStatus
from rackstream.kit.cli.safe_batch import checksum
from tests.support.cli.terminal import Terminal
from tests.support.contracts.scenario import USD
from tests.support.deployments.record import Record, roll_out
from tests.support.features.cluster_files import CLUSTER

ARTIFACTS = Path(__file__).parents[3] / "node_modules/@safe-global/safe-contracts/build/artifacts"
NOBODY = "0x" + "00" * 20


@dataclass
class Safe:
    """A Safe that needs both of its owners."""

    web3: Web3
    contract: object
    multi_send: object
    owners: list

    @property
    def address(self):
        return self.contract.address

    def execute(self, path):
        """Do what the Transaction Builder does with a batch file."""
        batch = json.loads(path.read_text())
        stated = batch["meta"].pop("checksum")
        assert stated == checksum({**batch, "meta": {**batch["meta"], "name": None}})
        assert batch["chainId"] == "31337"
        assert batch["meta"]["createdFromSafeAddress"] == self.address
        packed = b""
        for call in batch["transactions"]:
            data = bytes.fromhex(call["data"][2:])
            packed += b"\0" + bytes.fromhex(call["to"][2:]) + int(call["value"]).to_bytes(32)
            packed += len(data).to_bytes(32) + data
        data = self.multi_send.encode_abi("multiSend", [packed])
        fields = (self.multi_send.address, 0, data, 1, 0, 0, 0, NOBODY, NOBODY)
        functions = self.contract.functions
        digest = functions.getTransactionHash(*fields, functions.nonce().call()).call()
        signatures = b"".join(
            self.web3.eth.account.unsafe_sign_hash(digest, owner.private_key).signature
            for owner in sorted(self.owners, key=lambda owner: owner.address.lower())
        )
        sent = functions.execTransaction(*fields, signatures).transact()
        assert self.web3.eth.wait_for_transaction_receipt(sent, poll_latency=0.01).status == 1
        path.unlink()


@pytest.fixture(scope="module")
def safe(holder, other_holder):
    web3 = Web3(Web3.HTTPProvider(chain.provider.http_uri, {"timeout": 60}))
    web3.eth.default_account = holder.address

    def deployed(name):
        artifact = json.loads(next(ARTIFACTS.rglob(f"{name}.sol/{name}.json")).read_text())
        sent = web3.eth.contract(abi=artifact["abi"], bytecode=artifact["bytecode"]).constructor()
        receipt = web3.eth.wait_for_transaction_receipt(sent.transact(), poll_latency=0.01)
        return web3.eth.contract(receipt.contractAddress, abi=artifact["abi"])

    singleton = deployed("SafeL2")
    owners = [holder, other_holder]
    addresses = [owner.address for owner in owners]
    setup = singleton.encode_abi("setup", [addresses, 2, NOBODY, b"", NOBODY, NOBODY, 0, NOBODY])
    create = deployed("SafeProxyFactory").functions.createProxyWithNonce(
        singleton.address, setup, 0
    )
    proxy = web3.eth.contract(create.call(), abi=singleton.abi)
    web3.eth.wait_for_transaction_receipt(create.transact(), poll_latency=0.01)
    return Safe(web3, proxy, deployed("MultiSendCallOnly"), owners)


def test_commands__safe_as_admin_registrar_and_trustee__continue_after_each_batch(
    safe, deployer, role_holders, issuer, keeper, tmp_path
):
    holders = replace(role_holders, admin=safe.address, registrar=safe.address)
    list(roll_out(deployer, holders, stablecoin=None, directory=tmp_path))
    terminal = Terminal(tmp_path)
    batch = tmp_path / "batch.json"
    (tmp_path / "cluster.toml").write_text(CLUSTER)

    def batches_to_finish(line):
        """Repeat a command until it writes no batch; returns the number of batches."""
        for count in range(5):
            terminal.ok(f"{line} --from {safe.address} --safe-batch {batch}")
            if not batch.exists():
                return count
            safe.execute(batch)
        raise AssertionError("the command never ends")

    # As registrar, the Safe registers a cluster and then opens its funding.
    register = f"cluster register --file {tmp_path}/cluster.toml --issuer {issuer.address}"
    nonce = keeper.nonce  # the keeper, TEST::15, deploys the share
    assert batches_to_finish(f"{register} --deployer TEST::15") == 2
    system = Record(tmp_path).system()
    assert system.registry.clusterCount() == 1
    assert keeper.nonce - nonce == 1
    assert system.registry.cluster(1).status == ClusterStatus.FUNDING
    assert Record(tmp_path).findings() == []

    # As admin, it grants a role.
    assert batches_to_finish(f"pledge allow-taker --taker {keeper.address}") == 1
    assert system.authority.hasRole(roles.ENCUMBRANCER_ROLE, keeper)[0]

    # As trustee, it confirms a freeze, which the keeper cannot.
    assert batches_to_finish(f"cluster appoint 1 --power trustee --who {safe.address}") == 1
    terminal.ok("cluster appoint 1 --power transfer-agent --who TEST::17", issuer)
    terminal.ok("share freeze create 1 --wallet TEST::11 --whole --reference x --account TEST::17")
    confirm = "share freeze confirm 1 --wallet TEST::11"
    assert "trustee of cluster 1" in terminal.refused(f"{confirm} --from {keeper.address}")
    terminal.ok(f"{confirm} --from {safe.address} --safe-batch {batch}")
    safe.execute(batch)
    assert list(
        system.enforcement.FreezeConfirmed.range(chain.blocks.height, chain.blocks.height + 1)
    )


def test_sales__safe_pays_as_operator__shows_the_model_and_tokens_of_its_batch(
    safe, terminal, income_cluster, issuer, tmp_path
):
    batch = tmp_path / "batch.json"
    terminal.ok(f"cluster appoint 1 --power operator --who {safe.address}", issuer)
    income_cluster.scenario.give_usd(safe.address, 4 * USD)

    pay = "income pay 1 --dollars 4 --model llama --input-tokens 5"
    terminal.ok(f"{pay} --from {safe.address} --safe-batch {batch}")
    safe.execute(batch)

    (row,) = terminal.json("cluster sales 1")["rows"]
    assert row["model"] == "llama"
    assert row["inputTokens"] == 5
    assert row["incomeUsd6"] == str(4 * USD)


def test_checksum__batch__is_the_builders():
    """The value comes from the builder's own function, run on this batch."""
    batch = {
        "version": "1.0",
        "meta": {"name": None, "description": "Pay “5”"},
        "transactions": [{"to": "0x1", "value": "0"}],
        "createdAt": 1,
    }

    assert checksum(batch) == "0x5d36fb163abee061fa0a3b20fbfbbf96146eb5f586c0a2f6612a6a192407045f"
