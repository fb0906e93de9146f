"""`cluster register`: each step is done once, however often the command runs."""

import json
import shutil
from dataclasses import replace

import click
import pytest
from ape import chain

from rackstream.chain.record import recording
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import Incoherent
from rackstream.domain.signing.codec import to_address
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import ClusterId
from rackstream.own.clusters import cluster_file, plans
from rackstream.own.clusters.reader.registry import find_registered
from tests.support.cli.terminal import Terminal, alias_of
from tests.support.deployments.record import Record
from tests.support.features.offered import SPONSORS_FILE

FILE = f"""
name = "Rackstream Node 1"
symbol = "RACK1"
authorisedShares = "1000"
[spec]
gpuModel = "H100-SXM5-80GB"
region = "eu-north-1"
gpuSetRoot = "0x{"11" * 32}"
gpuCount = 8
gpuMaxPowerWatts = 700
gpuIdlePowerWatts = 90
pueBps = 13000
tariffUsd6PerKwh = 92900
contractedRateUsd6PerGpuHour = 250000
reserveShareBps = 1000
depreciationLifeSeconds = 157680000
pricePaidUsd6 = 300000000000
reserveTargetUsd6 = 60000000000
"""


@pytest.fixture
def path(tmp_path):
    (tmp_path / "cluster.toml").write_text(FILE)
    return tmp_path / "cluster.toml"


@pytest.fixture
def register_command(path):
    return f"cluster register --file {path}"


@pytest.fixture
def terminal(record, tmp_path):
    """With its own copy of the record: the chain is reset after a test, and files are not."""
    shutil.copy(record.path, tmp_path)
    return Terminal(tmp_path)


def assert_open_for_funding(terminal):
    record = Record(terminal.records)
    state = record.system().registry.cluster(1)
    assert record.system().registry.clusterCount() == 1
    assert state.status == ClusterStatus.FUNDING
    assert state.share == record.deployment.share_of(1)
    assert record.findings() == []


def send_safe_batch(batch, account):
    """Send a batch of Safe's Transaction Builder; returns its number of transactions."""
    transactions = json.loads(batch.read_text())["transactions"]
    for transaction in transactions:
        account.transfer(transaction["to"], 0, data=transaction["data"])
    return len(transactions)


def test_register__new_cluster__shows_its_terms_asks_once_and_opens_funding(
    terminal, register_command, registrar
):
    result = terminal.run(register_command, registrar)

    assert "up to 1,000 shares named “Rackstream Node 1” (RACK1)" in result.stderr
    assert "bought for $300,000.00 and written off over 5 years" in result.stderr
    assert result.stderr.index("would earn") < result.stderr.index("Sign?")
    assert result.stderr.count("Sign?") == 1
    # Register the cluster, deploy and register its share, set the cost rule, open the funding.
    assert result.stderr.count("Transaction 0x") == 5
    assert Record(terminal.records).system().waterfall.paysAvailableOnly(1)
    assert_open_for_funding(terminal)

    # A second run finds the cluster, and sends nothing.
    again = terminal.json(register_command, registrar)
    assert again["steps"] == []
    assert again["clusterId"] == 1
    assert again["issuer"] == registrar.address


def test_register__cost_rule_turned_off__pays_for_all_registered_gpus(
    terminal, register_command, registrar
):
    result = terminal.run(f"{register_command} --set payAvailableOnly=false", registrar)

    assert "also while they are down" in result.stderr
    assert not Record(terminal.records).system().waterfall.paysAvailableOnly(1)


def test_register__for_another_issuer__pays_for_available_gpus_by_default(
    terminal, register_command, registrar, issuer
):
    terminal.ok(f"{register_command} --issuer {issuer}", registrar)

    assert_open_for_funding(terminal)
    assert Record(terminal.records).system().waterfall.paysAvailableOnly(1)


def test_register__registrar_signs_elsewhere__takes_two_batches_and_deploys_once(
    terminal, register_command, registrar, keeper, tmp_path
):
    """The registrar signs Safe batches. The keeper's account only deploys the share token."""
    batch = tmp_path / "batch.json"
    register_command += f" --from {registrar} --deployer {alias_of(keeper)} --safe-batch {batch}"
    nonce = keeper.nonce

    # The first batch only registers the cluster.
    assert "run this command again" in terminal.ok(register_command)
    assert send_safe_batch(batch, registrar) == 1

    # The next run deploys the share token. Later runs reuse it, so its symbol is fixed.
    terminal.ok(register_command)
    assert "already deployed as “Rackstream Node 1”" in terminal.refused(
        f"{register_command} --set symbol=X"
    )
    terminal.ok(register_command)
    # The second batch registers the share, sets the cost rule and opens the funding.
    assert send_safe_batch(batch, registrar) == 3

    assert "was already registered" in terminal.ok(register_command)
    assert keeper.nonce == nonce + 1
    assert_open_for_funding(terminal)


def test_register__interrupted_after_the_first_step__continues_only_the_matching_registration(
    record, terminal, register_command, path, registrar, other_issuer
):
    """Registering takes five transactions. The test sends the first one itself."""
    file = cluster_file.read(path)
    registry = record.system().registry
    registry.registerCluster(registrar, file.authorised_shares, dict(file.spec), sender=registrar)

    assert len(terminal.json(register_command, registrar)["steps"]) == 4

    assert_open_for_funding(terminal)

    # Another specification or another issuer does not match this registration.
    other = cluster_file.read(path, ["gpuCount=9"])
    assert record.read(lambda platform: find_registered(platform, other, registrar.address)) is None
    assert (
        record.read(lambda platform: find_registered(platform, file, other_issuer.address)) is None
    )


def test_register__interrupted_before_the_share_is_recorded__deploys_no_second_one(
    terminal, register_command, registrar, monkeypatch
):
    """Registering takes five transactions. The first run stops after two of them."""

    async def interrupt(*_):
        raise click.Abort

    with monkeypatch.context() as patch:
        patch.setattr(recording, "add_created", interrupt)
        assert terminal.run(register_command, registrar).exit_code == 1

    assert len(terminal.json(register_command, registrar)["steps"]) == 3
    assert_open_for_funding(terminal)


def test_register__manifest_of_another_cluster__is_refused(record, path, registrar):
    gpus = GpuSet(ClusterId(77), [GpuRecord("GPU-1", to_address(b"\x01" * 20), 1, 2, 1_000)])
    file = replace(cluster_file.read(path), gpus=gpus)
    height = chain.blocks.height

    with pytest.raises(Incoherent, match="is for cluster 77, but this cluster's id is 1"):
        record.send(registrar, plans.register, file, registrar.address)

    assert chain.blocks.height == height


def test_register__wrong_account_or_value__is_explained(
    terminal, register_command, registrar, attacker
):
    assert "needs the role “registrar”" in terminal.refused(register_command, attacker)
    assert "pueBps is 9000, but must be between 10000 and 30000" in (
        terminal.refused(f"{register_command} --set pueBps=9000", registrar)
    )


def test_register__file_with_an_offering__names_the_right_command(terminal, register_command, path):
    path.write_text(SPONSORS_FILE)
    path.with_name("prospectus.pdf").write_bytes(b"the prospectus")

    result = terminal.run(register_command)

    assert result.exit_code == 2
    assert "use `rackstream offering create" in result.stderr
