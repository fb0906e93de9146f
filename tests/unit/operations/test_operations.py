"""clusters.py: every step done once, however often it is asked for."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from ape import chain, reverts
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from rackstream.chain.views import ClusterStatus
from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.domain.signing.codec import reference_of, to_address
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.errors import DeploymentError, UnknownCluster
from rackstream.features.clusters.cluster_file import ClusterFile
from rackstream.features.shares.plans import issue
from rackstream.operations import clusters, income
from rackstream.types import Address, ClusterId
from tests.support.scenario import EPOCH_SECONDS, SHARE, Scenario, current_epoch, default_spec

CLUSTER = ClusterFile("Rackstream Node 1", "RACK1", None, 1_000 * SHARE, default_spec(), None)


@pytest.fixture(scope="module")
def system(record: Record) -> System:
    return record.system()


@pytest.fixture(scope="module")
def life(
    system: System,
    deployer: AccountAPI,
    registrar: AccountAPI,
    kyc_provider: AccountAPI,
    issuer: AccountAPI,
    operator: AccountAPI,
    trustee: AccountAPI,
) -> Scenario:
    """The scenario over the deployment on record."""
    return Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)


@pytest.fixture(scope="module")
def registration(
    record: Record, system: System, issuer: AccountAPI, registrar: AccountAPI
) -> clusters.Registration:
    return clusters.register_cluster(record, system, CLUSTER, issuer.address, registrar)


@pytest.fixture(scope="module")
def share(system: System, registration: clusters.Registration) -> ContractInstance:
    return clusters.share_of(system, registration.cluster_id)


@pytest.fixture(scope="module")
def live(
    record: Record,
    system: System,
    life: Scenario,
    registration: clusters.Registration,
    issuer: AccountAPI,
    holder: AccountAPI,
    operator: AccountAPI,
) -> int:
    """A Live cluster whose only holder is `holder`."""
    # Well before the first measured epoch, whatever the time: no running cost comes between.
    chain.mine(timestamp=(current_epoch() + 1) * EPOCH_SECONDS)
    life.attest(holder)
    cluster_id = registration.cluster_id
    record.send(issuer, issue, cluster_id, {holder.address: 10 * SHARE})
    clusters.appoint(system, roles.OPERATOR, cluster_id, operator.address, issuer)
    clusters.go_live(system, cluster_id, issuer)
    return cluster_id


@pytest.fixture
def copied(record: Record, registration: clusters.Registration, tmp_path: Path) -> Record:
    """The record in a folder of its own: ape takes back the chain after a test, and no file."""
    shutil.copy(record.path, tmp_path)
    return Record(tmp_path)


def _heads() -> int:
    return int(chain.blocks.height)


# -- register_cluster --------------------------------------------------------------------------


def test_register_cluster__new_one__is_open_for_funding(
    record: Record, system: System, registration: clusters.Registration
) -> None:
    state = system.registry.cluster(registration.cluster_id)

    assert registration.done == (
        "registered",
        "share deployed",
        "share registered",
        "funding opened",
    )
    assert ClusterStatus(state.status) is ClusterStatus.FUNDING
    assert state.share == registration.share
    assert Record(record.directory).deployment.share_of(registration.cluster_id) == state.share


def test_register_cluster__the_same_again__does_nothing(
    record: Record,
    system: System,
    registration: clusters.Registration,
    issuer: AccountAPI,
    registrar: AccountAPI,
) -> None:
    before = _heads()

    again = clusters.register_cluster(record, system, CLUSTER, issuer.address, registrar)

    assert again == replace(registration, done=())
    assert _heads() == before


def test_register_cluster__another_issuer_or_spec__is_another_cluster(
    record: Record,
    system: System,
    registration: clusters.Registration,
    other_issuer: AccountAPI,
) -> None:
    other = replace(CLUSTER, spec=default_spec(gpuCount=9))

    assert clusters.find_cluster(record, system, CLUSTER, other_issuer.address) is None
    assert clusters.find_cluster(record, system, other, other_issuer.address) is None


def test_register_cluster__registered_and_died__goes_on(
    copied: Record, system: System, issuer: AccountAPI, registrar: AccountAPI
) -> None:
    cluster = replace(CLUSTER, spec=default_spec(gpuCount=10))
    system.registry.registerCluster(
        issuer, cluster.authorised_shares, dict(cluster.spec), sender=registrar
    )
    cluster_id = int(system.registry.clusterCount())

    result = clusters.register_cluster(copied, system, cluster, issuer.address, registrar)

    assert result.cluster_id == cluster_id
    assert result.done == ("share deployed", "share registered", "funding opened")
    assert Record(copied.directory).findings() == []


def test_register_cluster__manifest_of_another_cluster__is_refused(
    record: Record, system: System, issuer: AccountAPI, registrar: AccountAPI
) -> None:
    gpus = GpuSet(ClusterId(77), [GpuRecord("GPU-1", to_address(b"\x01" * 20), 1, 2, 1_000)])
    expected = int(system.registry.clusterCount()) + 1
    cluster = replace(CLUSTER, gpus=gpus, spec=default_spec(gpuSetRoot=gpus.root))
    before = _heads()

    with pytest.raises(
        DeploymentError, match=f"is for cluster 77, but this cluster's id is {expected}"
    ):
        clusters.register_cluster(record, system, cluster, issuer.address, registrar)

    assert _heads() == before


def test_register_cluster__by_nobodys_leave__is_the_contracts_to_refuse(
    record: Record, system: System, issuer: AccountAPI, attacker: AccountAPI
) -> None:
    cluster = replace(CLUSTER, spec=default_spec(gpuCount=11))

    with reverts(system.registry.AccessManagedUnauthorized, caller=attacker.address):
        clusters.register_cluster(record, system, cluster, issuer.address, attacker)


def test_require_cluster__unknown__is_said(system: System) -> None:
    for cluster_id in (0, 10**6):
        with pytest.raises(UnknownCluster, match=f"cluster {cluster_id} is not known"):
            clusters.require_cluster(system, cluster_id)


def test_share_of__no_share_yet__is_said(
    system: System, issuer: AccountAPI, registrar: AccountAPI
) -> None:
    system.registry.registerCluster(issuer, 10 * SHARE, default_spec(gpuCount=12), sender=registrar)

    with pytest.raises(DeploymentError, match="has no share yet"):
        clusters.share_of(system, int(system.registry.clusterCount()))


# -- appoint -----------------------------------------------------------------------------------


def test_appoint__operator_twice__is_done_once(
    system: System,
    registration: clusters.Registration,
    issuer: AccountAPI,
    relayer: AccountAPI,
) -> None:
    cluster_id = registration.cluster_id

    assert clusters.appoint(system, roles.OPERATOR, cluster_id, relayer.address, issuer)
    assert not clusters.appoint(system, roles.OPERATOR, cluster_id, relayer.address, issuer)

    assert system.authority.hasRole(roles.over(roles.OPERATOR, cluster_id), relayer)[0]


# -- money -------------------------------------------------------------------------------------


def test_go_live__twice__is_done_once(system: System, live: int, issuer: AccountAPI) -> None:
    assert not clusters.go_live(system, live, issuer)

    assert ClusterStatus(system.registry.cluster(live).status) is ClusterStatus.LIVE


def test_clusters_with_shares__proposed_one__is_left_out(
    system: System, life: Scenario, registration: clusters.Registration
) -> None:
    proposed = life.register_cluster()

    found = clusters.clusters_with_shares(system)

    assert registration.cluster_id in found
    assert proposed not in found


def test_apply_spec__changed_specification__counts_from_its_epoch(
    system: System, live: int, issuer: AccountAPI, keeper: AccountAPI
) -> None:
    start = int(system.registry.cluster(live).firstEpoch) + 2
    system.registry.scheduleSpec(
        live, start, default_spec(contractedRateUsd6PerGpuHour=100_000), sender=issuer
    )
    chain.mine(timestamp=(start + 1) * 3_600 + 86_400)

    applied = income.apply_spec(system, live, keeper)

    assert applied.specEpoch == start


# -- references --------------------------------------------------------------------------------


def test_reference_of__text_and_hex__are_words() -> None:
    assert reference_of("inv-1") == b"inv-1" + bytes(27)
    assert reference_of("0x" + "07" * 32) == b"\x07" * 32
    assert reference_of("") == bytes(32)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("0x07", "has 1 bytes, a hexadecimal reference has 32"),
        ("x" * 33, "has 33 bytes"),
        ("0xzz", "hex"),
    ],
)
def test_reference_of__what_does_not_fit__is_refused(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        reference_of(text)


def test_record__share_of_the_registered_cluster__verifies(
    records: Path, registration: clusters.Registration
) -> None:
    record = Record(records)

    assert record.findings() == []
    assert record.deployment.share_of(registration.cluster_id) == Address(registration.share)
