"""ClusterRegistry.replaceIssuer: the power of issuing passes to another account, whole."""

from __future__ import annotations

import ape
import pytest
from ape.utils import ZERO_ADDRESS

from rackstream.chain import roles
from tests.support.contracts.scenario import Scenario
from tests.support.contracts.system import lift_replacement_notice


@pytest.fixture(scope="module", autouse=True)
def _without_notice(system, admin, registrar):
    lift_replacement_notice(system, admin, registrar)


@pytest.fixture(scope="module")
def cluster_id(scenario: Scenario) -> int:
    return scenario.register_cluster()


def test_replace_issuer__present_issuer_named__power_passes(
    registry, authority, registrar, issuer, other_issuer, cluster_id
):
    receipt = registry.replaceIssuer(cluster_id, issuer, other_issuer, sender=registrar)

    role = roles.over(roles.ISSUER, cluster_id)
    assert not authority.hasRole(role, issuer).isMember
    assert authority.hasRole(role, other_issuer).isMember
    assert registry.issuerOf(cluster_id) == other_issuer.address
    [event] = receipt.decode_logs(registry.IssuerReplaced)
    assert event.clusterId == cluster_id
    assert event.previousIssuer == issuer.address
    assert event.issuer == other_issuer.address
    with ape.reverts(registry.Authorised_MissingPower, account=issuer.address):
        registry.withdrawSpec(cluster_id, sender=issuer)


def test_replace_issuer__another_account_named__refused(
    registry, registrar, issuer, other_issuer, attacker, cluster_id
):
    with ape.reverts(
        registry.ClusterRegistry_NotTheIssuer,
        clusterId=cluster_id,
        account=attacker.address,
        issuer=issuer.address,
    ):
        registry.replaceIssuer(cluster_id, attacker, other_issuer, sender=registrar)


def test_replace_issuer__issuer_has_renounced__may_be_appointed_again(
    registry, authority, registrar, issuer, cluster_id
):
    role = roles.over(roles.ISSUER, cluster_id)
    authority.renounceRole(role, issuer, sender=issuer)
    assert not authority.hasRole(role, issuer).isMember

    registry.replaceIssuer(cluster_id, issuer, issuer, sender=registrar)

    assert authority.hasRole(role, issuer).isMember


def test_replace_issuer__new_issuer_is_the_zero_address__refused(
    registry, registrar, issuer, cluster_id
):
    with ape.reverts(registry.ClusterRegistry_ZeroAddress):
        registry.replaceIssuer(cluster_id, issuer, ZERO_ADDRESS, sender=registrar)


def test_replace_issuer__unknown_cluster__refused(registry, registrar, issuer, other_issuer):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=999):
        registry.replaceIssuer(999, issuer, other_issuer, sender=registrar)
