"""Authority: who grants what. The admin of a power over a cluster follows from its id."""

import ape
import pytest

from rackstream.chain import roles
from tests.support.contracts.access import (
    NOT_ROLE_ADMIN,
    error_arguments,
    revert_data,
    state_changing,
)

ADMIN_FUNCTIONS = [
    "labelRole",
    "setGrantDelay",
    "setRoleAdmin",
    "setRoleGuardian",
    "setTargetAdminDelay",
    "setTargetClosed",
    "setTargetFunctionRole",
    "updateAuthority",
]
"""AccessManager's own, for ADMIN_ROLE."""

CHECKED_INSIDE = [
    "cancel",
    "consumeScheduledOp",
    "execute",
    "grantRole",
    "multicall",
    "renounceRole",
    "revokeRole",
    "schedule",
]
"""AccessManager's others: open, for the caller's own roles, or by the role concerned."""


def test_tables__every_function_of_the_authority__is_listed_exactly_once(authority):
    assert sorted([*ADMIN_FUNCTIONS, *CHECKED_INSIDE]) == sorted(state_changing(authority))


@pytest.mark.parametrize("function", ADMIN_FUNCTIONS)
def test_admin_functions__called_by_everybody__only_the_admin_is_allowed(
    authority, admin, everybody, function
):
    [abi] = state_changing(authority)[function]
    for caller in everybody:
        refused = error_arguments(revert_data(authority, abi, caller), NOT_ROLE_ADMIN)
        expected = (caller.lower(), roles.ADMIN_ROLE)
        assert refused == (None if caller == admin.address else expected), caller


def documented_admin_of(role: int) -> int:
    """The table of IAuthority."""
    cluster_id = role & 0xFFFFFFFF
    if cluster_id == 0:
        return roles.ADMIN_ROLE
    derived = {
        roles.over(roles.ISSUER, cluster_id): roles.CLUSTER_REGISTRY_ROLE,
        roles.over(roles.TRUSTEE, cluster_id): roles.REGISTRAR_ROLE,
        roles.over(roles.OPERATOR, cluster_id): roles.over(roles.ISSUER, cluster_id),
        roles.over(roles.TRANSFER_AGENT, cluster_id): roles.over(roles.ISSUER, cluster_id),
    }
    return derived.get(role, roles.ADMIN_ROLE)


@pytest.mark.parametrize("function", ["grantRole", "revokeRole"])
def test_grant_and_revoke__every_role_by_everybody__only_the_roles_admin_is_allowed(
    authority, parties, other_parties, system_holders, everybody, function
):
    """Each call names the zero address, so only the caller's role decides the outcome."""
    [abi] = state_changing(authority)[function]
    holders = system_holders | {
        roles.over(power, party.cluster_id): account.address
        for party in (parties, other_parties)
        for power, account in party.holders.items()
    }
    for role in holders:
        admin_role = documented_admin_of(role)
        assert authority.getRoleAdmin(role) == admin_role
        for caller in everybody:
            data = revert_data(authority, abi, caller, roleId=role)
            refused = error_arguments(data, NOT_ROLE_ADMIN)
            expected = None if caller == holders[admin_role] else (caller.lower(), admin_role)
            assert refused == expected, (role, caller)


def test_get_role_admin__unknown_power_over_a_cluster__is_the_clusters_issuer(authority):
    unknown_power = 99
    cluster_id = 7
    assert authority.getRoleAdmin(roles.over(unknown_power, cluster_id)) == roles.over(
        roles.ISSUER, cluster_id
    )


@pytest.mark.parametrize("role", [0, 1 << 32, 64 << 32, 2**64 - 1])
def test_get_role_admin__role_without_a_cluster__is_the_admin(authority, role):
    """A role's lower 32 bits are its cluster. 2**64 - 1 is the public role."""
    assert authority.getRoleAdmin(role) == roles.ADMIN_ROLE


@pytest.mark.parametrize(
    "power", [roles.ISSUER, roles.OPERATOR, roles.TRUSTEE, roles.TRANSFER_AGENT, 99]
)
def test_set_role_admin__power_over_a_cluster__refused_even_to_the_admin(authority, admin, power):
    for role in (roles.over(power, 1), roles.over(power, 2**31)):
        with ape.reverts(authority.Authority_AdminIsDerived, roleId=role):
            authority.setRoleAdmin(role, roles.ADMIN_ROLE, sender=admin)


def test_set_role_admin__role_of_the_platform__takes_effect(authority, admin):
    authority.setRoleAdmin(roles.GUARDIAN_ROLE, roles.REGISTRAR_ROLE, sender=admin)
    assert authority.getRoleAdmin(roles.GUARDIAN_ROLE) == roles.REGISTRAR_ROLE


def test_grant_role__issuer_appoints_operator__issuer_can_revoke_it_again(
    authority, parties, issuer, attacker
):
    role = roles.over(roles.OPERATOR, parties.cluster_id)
    no_delay = 0

    authority.grantRole(role, attacker, no_delay, sender=issuer)
    assert tuple(authority.hasRole(role, attacker)) == (True, no_delay)

    authority.revokeRole(role, attacker, sender=issuer)
    assert not authority.hasRole(role, attacker).isMember


def test_grant_role__delay_on_a_power_over_a_cluster__refused(authority, parties, issuer, attacker):
    role = roles.over(roles.OPERATOR, parties.cluster_id)
    with ape.reverts(authority.Authority_DelayOnClusterRole, roleId=role, executionDelay=60):
        authority.grantRole(role, attacker, 60, sender=issuer)


def test_renounce_role__role_of_another_account__refused(authority, parties, operator, attacker):
    role = roles.over(roles.OPERATOR, parties.cluster_id)
    with ape.reverts(authority.AccessManagerBadConfirmation):
        authority.renounceRole(role, operator, sender=attacker)


def test_renounce_role__own_role__removes_only_that_role(authority, parties, operator, trustee):
    role = roles.over(roles.OPERATOR, parties.cluster_id)
    authority.renounceRole(role, operator, sender=operator)
    assert not authority.hasRole(role, operator).isMember
    assert authority.hasRole(roles.over(roles.TRUSTEE, parties.cluster_id), trustee).isMember
