"""ClusterRegistry.replaceIssuer: the power of issuing passes to another account, whole."""

import ape
import pytest
from ape.utils import ZERO_ADDRESS

from rackstream.chain import roles
from tests.support.contracts.scenario import Scenario, travel_to


@pytest.fixture
def replace_issuer(registry, authority, registrar):
    """Returns a function that gives notice of the call, waits, and makes it."""

    def replace_issuer(*arguments):
        call = registry.replaceIssuer.encode_input(*arguments)
        scheduled = authority.schedule(registry, call, 0, sender=registrar)
        travel_to(scheduled.timestamp + roles.REPLACEMENT_NOTICE_SECONDS)
        return registry.replaceIssuer(*arguments, sender=registrar)

    return replace_issuer


@pytest.fixture(scope="module")
def cluster_id(scenario: Scenario) -> int:
    return scenario.register_cluster()


def test_replace_issuer__present_issuer_named__power_passes(
    registry, authority, replace_issuer, issuer, other_issuer, cluster_id
):
    receipt = replace_issuer(cluster_id, issuer, other_issuer)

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
    registry, replace_issuer, issuer, other_issuer, attacker, cluster_id
):
    with ape.reverts(
        registry.ClusterRegistry_NotTheIssuer,
        clusterId=cluster_id,
        account=attacker.address,
        issuer=issuer.address,
    ):
        replace_issuer(cluster_id, attacker, other_issuer)


def test_replace_issuer__issuer_has_renounced__may_be_appointed_again(
    registry, authority, replace_issuer, issuer, cluster_id
):
    role = roles.over(roles.ISSUER, cluster_id)
    authority.renounceRole(role, issuer, sender=issuer)
    assert not authority.hasRole(role, issuer).isMember

    replace_issuer(cluster_id, issuer, issuer)

    assert authority.hasRole(role, issuer).isMember


def test_replace_issuer__new_issuer_is_the_zero_address__refused(
    registry, replace_issuer, issuer, cluster_id
):
    with ape.reverts(registry.ClusterRegistry_ZeroAddress):
        replace_issuer(cluster_id, issuer, ZERO_ADDRESS)


def test_replace_issuer__unknown_cluster__refused(registry, replace_issuer, issuer, other_issuer):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=999):
        replace_issuer(999, issuer, other_issuer)
