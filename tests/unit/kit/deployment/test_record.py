"""record.py: what is on record is what is on chain, or the difference is named."""

import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from ape import chain
from ape.api import AccountAPI

from rackstream.chain import deployments
from rackstream.chain.contract_releases import UNRELEASED, Release
from rackstream.chain.deployments import ContractRecord, share_key
from rackstream.chain.record import recording
from rackstream.chain.record.verification import OtherLocalChain, RecordMismatch, created_address
from rackstream.domain.errors import (
    ChainUnavailable,
    DeploymentMissing,
    UnknownRelease,
    WrongChain,
)
from rackstream.domain.types import Address
from rackstream.kit.deployment.artifacts import current
from tests.support.chain.lean_ape import PAST_STATES
from tests.support.contracts.scenario import default_spec
from tests.support.contracts.system import deploy_share
from tests.support.deployments import record as record_module
from tests.support.deployments.record import Record, roll_out

CONTRACT_NAMES = [
    "Authority",
    "TestUsd",
    "IdentityRegistry",
    "ClusterRegistry",
    "MetricsOracle",
    "Waterfall",
    "CapitalProceeds",
    "HolderDesk",
    "Enforcement",
    "ShareExtension",
    "ReporterRegistry",
    "Disputes",
    "ModelRegistry",
    "InferencePayments",
    "X402Settler",
    "RelatedParties",
    "Offering",
    "ShareMarket",
    "Leases",
    "ShareLoans",
    "Prepayments",
]
OTHER_HASH = "0x" + "ee" * 32


class Killed(BaseException):
    """Stands for the process dying: nothing may catch it."""


@pytest.fixture
def record_copy(record: Record, tmp_path: Path) -> Record:
    """The record in a folder of its own, for a test to spoil."""
    shutil.copy(record.path, tmp_path)
    return Record(tmp_path)


def _tamper(record_copy: Record, key: str, **changes: object) -> Record:
    entry: ContractRecord = replace(record_copy.deployment.contracts[key], **changes)
    contracts = {**record_copy.deployment.contracts, key: entry}
    deployments.save(record_copy.directory, replace(record_copy.deployment, contracts=contracts))
    return Record(record_copy.directory)


def _contracts_created_by(account: AccountAPI) -> list[str]:
    nonces = range(int(chain.provider.get_nonce(account.address)))
    created = [created_address(Address(account.address), nonce) for nonce in nonces]
    return [address for address in created if chain.provider.get_code(address)]


# -- reading ---------------------------------------------------------------------------------------


def test_record__rolled_out_system__lists_every_contract_with_its_arguments_and_transaction(
    record, deployer
):
    assert list(record.contracts()) == CONTRACT_NAMES
    assert record.deployment.stablecoin == record.deployment.contracts["TestUsd"].address
    assert record.deployment.pending is None
    entry = record.deployment.contracts["Waterfall"]
    assert list(entry.constructor_arguments.values()) == [
        record.addresses()[name]
        for name in ("Authority", "ClusterRegistry", "MetricsOracle", "TestUsd")
    ]

    receipt = chain.get_receipt(entry.tx_hash)
    assert receipt.block_number == entry.block
    assert receipt.contract_address == entry.address
    assert entry.source_hash == current().contracts["Waterfall"].source_hash
    assert entry.release == current().name
    authority = record.deployment.contracts["Authority"]
    assert authority.constructor_arguments == {"initialAdmin": deployer.address}


def test_system__nothing_on_record__is_missing(tmp_path):
    with pytest.raises(DeploymentMissing, match=r"no record .*31337\.json"):
        Record(tmp_path).system()


def test_record__node_of_another_chain__is_refused(tmp_path, monkeypatch):
    configured = SimpleNamespace(chain_id=1, provider=chain.provider)
    monkeypatch.setattr("rackstream.kit.deployment.network.chain", configured)

    with pytest.raises(WrongChain, match="serves chain 31337, expected chain 1"):
        Record(tmp_path)


# -- verifying -------------------------------------------------------------------------------------


def test_verify__untouched_record__finds_nothing(record):
    assert record.findings() == []
    record.verify()  # Does not raise.


@pytest.mark.parametrize("key", CONTRACT_NAMES)
def test_verify__other_code_hash__is_found(record_copy, key):
    tampered = _tamper(record_copy, key, code_hash=OTHER_HASH)

    with pytest.raises(RecordMismatch, match="No transaction was sent") as caught:
        tampered.verify(sources=False)

    (finding,) = caught.value.findings
    assert finding.key == key
    assert finding.what == "code"
    assert finding.expected == OTHER_HASH


@pytest.mark.parametrize("key", CONTRACT_NAMES)
def test_verify__other_source_hash__is_found(record_copy, key):
    tampered = _tamper(record_copy, key, source_hash=OTHER_HASH)

    # The sources are as they were, and so is what was sent: both contradict the record.
    assert {(finding.key, finding.what) for finding in tampered.findings()} == {
        (key, "source"),
        (key, "transaction"),
    }


def test_verify__unreleased_sources_changed_since__advises_checking_out_the_deployed_ones(
    record_copy, monkeypatch
):
    unreleased = _tamper(record_copy, "Waterfall", release=UNRELEASED)
    unreleased.verify()  # Passes while the sources are unchanged.
    waterfall = replace(current().contracts["Waterfall"], creation_code=b"changed")
    changed = Release(UNRELEASED, {**current().contracts, "Waterfall": waterfall})
    monkeypatch.setattr(record_module, "current", lambda: changed)

    with pytest.raises(RecordMismatch, match="Check out the deployed sources") as caught:
        unreleased.verify()

    (finding,) = caught.value.findings
    assert finding.key == "Waterfall"
    assert finding.what == "source"
    # Using the deployed contracts does not need their sources.
    unreleased.verify(sources=False)


def test_verify__release_of_a_later_version__is_refused_by_name(record_copy):
    later = _tamper(record_copy, "Waterfall", release="99.0.0")

    with pytest.raises(UnknownRelease, match=r"'99\.0\.0' is unknown to this version"):
        later.verify()


def test_verify__other_constructor_argument__is_found(record_copy, admin):
    tampered = _tamper(
        record_copy, "Authority", constructor_arguments={"initialAdmin": admin.address}
    )

    (finding,) = tampered.findings()

    assert finding.what == "arguments"
    assert finding.found == f"initialAdmin={admin.address}"


def test_verify__recorded_authority_is_swapped__reports_its_dependents(record_copy):
    deployment = record_copy.deployment
    exchanged = {
        **deployment.contracts,
        "Authority": deployment.contracts["IdentityRegistry"],
    }
    deployments.save(record_copy.directory, replace(deployment, contracts=exchanged))

    found = {(finding.key, finding.what) for finding in Record(record_copy.directory).findings()}

    assert {
        (key, "arguments") for key in ("ClusterRegistry", "MetricsOracle", "Waterfall")
    } <= found


def test_verify__other_address__is_found(record_copy, holder):
    tampered = _tamper(record_copy, "MetricsOracle", address=Address(holder.address))

    with pytest.raises(RecordMismatch, match=f"a contract at {holder.address}"):
        tampered.verify(sources=False)


def test_verify__unknown_transaction__is_found(record_copy):
    tampered = _tamper(record_copy, "Waterfall", tx_hash=OTHER_HASH)

    (finding,) = tampered.findings()

    block = record_copy.deployment.contracts["Waterfall"].block
    assert finding.what == "transaction"
    assert finding.found == f"not in block {block}"


def test_verify__code_on_chain_changed__is_found(record):
    address = record.deployment.contracts["MetricsOracle"].address
    chain.provider.make_request("anvil_setCode", [address, "0x00"])

    with pytest.raises(RecordMismatch, match="MetricsOracle: code is 0x"):
        record.verify(sources=False)


def test_verify__no_contract_has_code__reports_another_local_chain(record_copy):
    for entry in record_copy.contracts().values():
        chain.provider.make_request("anvil_setCode", [entry.address, "0x"])

    with pytest.raises(OtherLocalChain, match=f"None of the {len(CONTRACT_NAMES)} contracts"):
        record_copy.verify()


# -- writing ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("keys", "is_recorded", "expected_recovered"),
    [
        pytest.param(CONTRACT_NAMES, False, CONTRACT_NAMES, id="killed before recording"),
        pytest.param(["Authority", "Waterfall"], True, [], id="killed after recording"),
    ],
)
def test_roll_out__killed_while_recording_each_contract__continues_without_redeploying(
    deployer, role_holders, tmp_path, monkeypatch, keys, is_recorded, expected_recovered
):
    """Each run dies just before or just after it records the next contract of `keys`."""
    contracts_before = len(_contracts_created_by(deployer))
    add = recording._add
    lines = []
    created_addresses = {}

    def add_or_die(self: object, name: str, *arguments: object) -> None:
        if is_recorded or name != key:
            add(self, name, *arguments)
        if name == key:
            raise Killed

    with monkeypatch.context() as patch:
        patch.setattr(recording, "_add", add_or_die)
        for key in keys:
            with pytest.raises(Killed):
                for line in roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path):
                    lines.append(line)
            created_addresses[key] = _contracts_created_by(deployer)[-1]
            assert (key in Record(tmp_path).contracts()) == is_recorded

    lines += roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path)

    record = Record(tmp_path)
    assert list(record.contracts()) == CONTRACT_NAMES
    assert record.addresses().items() >= created_addresses.items()
    assert record.findings() == []
    # Nothing was deployed twice.
    assert len(_contracts_created_by(deployer)) - contracts_before == len(CONTRACT_NAMES)
    recovered = [
        line.partition(":")[0] for line in lines if "created by an interrupted run" in line
    ]
    assert recovered == expected_recovered


@pytest.mark.parametrize("later_blocks", [0, PAST_STATES], ids=["at once", "state is pruned"])
def test_recover__share_that_was_not_recorded__is_recorded(
    record_copy, registrar, issuer, holder, later_blocks
):
    system = record_copy.system()
    system.registry.registerCluster(issuer, 10**12, default_spec(), sender=registrar)
    cluster_id = int(system.registry.clusterCount())
    record_copy.read(lambda platform: recording.note_progress(platform, registrar.address))
    # Other transactions of the same account lie around it.
    registrar.transfer(holder, 1)
    share = deploy_share(system, cluster_id, "Node", "NODE", registrar)
    registrar.transfer(holder, 1)
    chain.provider.make_request("anvil_mine", [hex(later_blocks)])
    continued = Record(record_copy.directory)

    recovered = continued.read(recording.recover)

    assert recovered == [share_key(cluster_id)]
    entry = continued.deployment.shares[cluster_id]
    assert entry.address == share.address
    assert list(entry.constructor_arguments.values())[:3] == ["Node", "NODE", cluster_id]
    assert Record(record_copy.directory).findings() == []
    assert continued.read(recording.recover) == []


def test_add_created__node_without_the_code_yet__records_nothing(holder, tmp_path):
    """The holder's address has no code, like a new contract on a node that lags behind."""
    creation_code = current().contracts["ModelRegistry"].creation_code
    empty_record = Record(tmp_path)

    with pytest.raises(ChainUnavailable, match="does not have ModelRegistry"):
        empty_record.read(
            lambda platform: recording.add_created(platform, holder.address, 1, "0x", creation_code)
        )

    assert not empty_record.path.exists()


@pytest.fixture(autouse=True)
def _no_leftover(tmp_path: Path) -> Iterator[None]:
    """Whatever a test does, a record is one whole file: no temporary ones stay."""
    yield
    assert {path.suffix for path in tmp_path.iterdir()} <= {".json", ".mark"}
