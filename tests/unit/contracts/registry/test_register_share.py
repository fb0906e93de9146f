"""ClusterRegistry.registerShare: the token of a cluster, once, while Proposed."""

import ape
import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from ape.utils import ZERO_ADDRESS

from tests.support.contracts.registry import Status
from tests.support.contracts.scenario import Scenario
from tests.support.contracts.system import System, deploy_share


@pytest.fixture
def cluster_id(scenario: Scenario) -> int:
    return scenario.register_cluster()


@pytest.fixture
def share(system: System, cluster_id: int, deployer: AccountAPI) -> ContractInstance:
    return deploy_share(system, cluster_id, "Cluster", "RACK", deployer)


def test_register_share__of_this_cluster__registered(registry, registrar, cluster_id, share):
    receipt = registry.registerShare(cluster_id, share, sender=registrar)

    cluster = registry.cluster(cluster_id)
    assert cluster.share == share.address
    assert cluster.status == Status.PROPOSED
    [event] = receipt.decode_logs(registry.ShareRegistered)
    assert event.clusterId == cluster_id
    assert event.share == share.address


def test_register_share__second_time__refused(registry, registrar, cluster_id, share):
    registry.registerShare(cluster_id, share, sender=registrar)
    with ape.reverts(
        registry.ClusterRegistry_ShareAlreadyRegistered, clusterId=cluster_id, share=share.address
    ):
        registry.registerShare(cluster_id, share, sender=registrar)


def test_register_share__of_another_cluster__refused(
    registry, registrar, scenario, cluster_id, share
):
    other = scenario.register_cluster()
    with ape.reverts(
        registry.ClusterRegistry_ShareOfAnotherCluster,
        share=share.address,
        shareClusterId=cluster_id,
        clusterId=other,
    ):
        registry.registerShare(other, share, sender=registrar)


def test_register_share__account_without_code__refused(registry, registrar, attacker, cluster_id):
    impostor = attacker.address
    with ape.reverts(
        registry.ClusterRegistry_ShareOfAnotherCluster,
        share=impostor,
        shareClusterId=0,
        clusterId=cluster_id,
    ):
        registry.registerShare(cluster_id, impostor, sender=registrar)


def test_register_share__contract_is_not_a_share__refused(
    registry, registrar, stablecoin, cluster_id
):
    impostor = stablecoin.address
    with ape.reverts(
        registry.ClusterRegistry_ShareOfAnotherCluster,
        share=impostor,
        shareClusterId=0,
        clusterId=cluster_id,
    ):
        registry.registerShare(cluster_id, impostor, sender=registrar)


def test_register_share__zero_address__refused(registry, registrar, cluster_id):
    with ape.reverts(registry.ClusterRegistry_ZeroAddress):
        registry.registerShare(cluster_id, ZERO_ADDRESS, sender=registrar)


def test_register_share__after_proposed__refused(registry, registrar, scenario, cluster_id):
    share = scenario.open_funding(cluster_id)
    with ape.reverts(
        registry.ClusterRegistry_WrongStatus,
        clusterId=cluster_id,
        status=Status.FUNDING,
        required=Status.PROPOSED,
    ):
        registry.registerShare(cluster_id, share, sender=registrar)


def test_register_share__unknown_cluster__refused(registry, registrar, share):
    unknown = registry.clusterCount() + 1
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=unknown):
        registry.registerShare(unknown, share, sender=registrar)
