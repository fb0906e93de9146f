"""The whole matrix of functions and callers: who is let in, and nobody else.

Every state-changing function of every contract is in a table of `chain/roles.py` or
`support/contracts/powers.py`, and is called here as everybody there is.
"""

import re
from pathlib import Path
from typing import Any

import pytest
from ethpm_types.abi import MethodABI

from rackstream.chain import roles
from tests.support.chain import built
from tests.support.contracts import powers
from tests.support.contracts.access import (
    MISSING_POWER,
    UNAUTHORIZED,
    error_arguments,
    revert_data,
    state_changing,
)
from tests.unit.contracts.access.conftest import Parties

CONTRACTS = sorted(powers.OPEN)
UNGUARDED = {"CapitalProceeds", "HolderDesk", "ModelRegistry", "X402Settler"}
"""Contracts that nobody has a power over."""
CODE_ALONE = {"ShareExtension"}
"""Contracts that hold nothing and run on others' storage."""
ABSTRACT = {
    "Authorised",
    "HoldingRules",
    "InflowPausable",
    "WaterfallCosts",
    "WaterfallOperators",
    "WaterfallTranches",
    "PaymentAccounts",
    "PaymentChannels",
    "ShareBase",
}
FINANCE = {"Consents", "Facility", "Offering", "Vehicle"}
"""They check callers themselves. `tests/invariant/finance` covers who may call them."""
RESTRICTED = [(c, f) for c, functions in roles.RESTRICTED.items() for f in functions]
OVER_CLUSTER = [(c, f) for c, functions in powers.OVER_CLUSTER.items() for f in functions]
NAMING_NO_CLUSTER = {"ClusterShare", "IdentityRegistry"}
"""Contracts whose functions name a share, or are of one, instead of its cluster."""
TAKING_A_CLUSTER_ID = [(c, f) for c, f in OVER_CLUSTER if c not in NAMING_NO_CLUSTER]
OPEN_FUNCTIONS = sorted((c, f) for c, functions in powers.OPEN.items() for f in functions)


def arguments_for(abi: MethodABI, parties: Parties) -> dict[str, Any]:
    """What names the cluster of `parties` in a call: its id or its share, if anything does."""
    known = {"clusterId": parties.cluster_id, "share": parties.share.address}
    return {
        name: value for name, value in known.items() if name in {one.name for one in abi.inputs}
    }


def test_powers__python_constants__equal_those_in_solidity():
    source = (Path("contracts") / "access" / "Powers.sol").read_text()
    system = re.findall(r"uint64 internal constant (\w+) = (\d+) << 32;", source)
    cluster = re.findall(r"uint32 internal constant (\w+) = (\d+);", source)

    # The counts guard against a pattern that misses constants.
    assert len(system) == 10
    assert len(cluster) == 4
    assert {name: getattr(roles, name) for name, _ in system} == {
        name: int(number) << 32 for name, number in system
    }
    assert {name: getattr(roles, name) for name, _ in cluster} == {
        name: int(number) for name, number in cluster
    }


@pytest.mark.parametrize("name", CONTRACTS)
def test_tables__every_state_changing_function__is_listed_exactly_once(guarded, name):
    tables = [
        *roles.RESTRICTED.get(name, {}),
        *powers.OVER_CLUSTER.get(name, {}),
        *powers.OPEN[name],
    ]
    # AccessManaged's own: it always reverts (see below).
    own = [] if name in UNGUARDED else ["setAuthority"]
    assert sorted([*tables, *own]) == sorted(state_changing(guarded[name]))


def test_tables__every_authorised_contract__is_listed():
    authorised = {
        name
        for name, container in built.containers().items()
        if any(abi.name == "setAuthority" for abi in container.contract_type.mutable_methods)
        and name not in ABSTRACT | CODE_ALONE | FINANCE
    }
    assert authorised == set(CONTRACTS) - UNGUARDED


@pytest.mark.parametrize("name", sorted(set(CONTRACTS) - UNGUARDED))
def test_authority__of_every_contract__is_shared_and_cannot_be_changed(
    guarded, authority, everybody, name
):
    contract = guarded[name]
    assert contract.authority() == authority.address
    [abi] = state_changing(contract)["setAuthority"]
    for caller in everybody:
        data = revert_data(contract, abi, caller)
        assert error_arguments(data, UNAUTHORIZED) == (caller.lower(),)


@pytest.mark.parametrize(("name", "function"), RESTRICTED)
def test_restricted__called_by_everybody__only_the_role_holder_is_allowed(
    guarded, system_holders, everybody, name, function
):
    contract = guarded[name]
    [abi] = state_changing(contract)[function]
    role_holder = system_holders[roles.RESTRICTED[name][function]]
    assert role_holder in everybody
    for caller in everybody:
        refusal = error_arguments(revert_data(contract, abi, caller), UNAUTHORIZED)
        assert refusal == (None if caller == role_holder else (caller.lower(),)), caller


@pytest.mark.parametrize(("name", "function"), OVER_CLUSTER)
def test_over_cluster__called_by_everybody__only_that_clusters_role_holder_is_allowed(
    guarded, parties, everybody, name, function
):
    """Among everybody are the issuer, operator and trustee of another cluster."""
    contract = guarded[name]
    [abi] = state_changing(contract)[function]
    power = powers.OVER_CLUSTER[name][function]
    power_holder = parties.holders[power].address

    assert power_holder in everybody
    arguments = arguments_for(abi, parties)
    for caller in everybody:
        refusal = error_arguments(revert_data(contract, abi, caller, **arguments), MISSING_POWER)
        expected = (caller.lower(), power, parties.cluster_id)
        assert refusal == (None if caller == power_holder else expected), caller


@pytest.mark.parametrize(("name", "function"), OVER_CLUSTER)
def test_over_cluster__same_power_over_another_cluster__refused_both_ways(
    guarded, parties, other_parties, name, function
):
    power = powers.OVER_CLUSTER[name][function]
    for own, foreign in ((parties, other_parties), (other_parties, parties)):
        contract = foreign.share if name == "ClusterShare" else guarded[name]
        [abi] = state_changing(contract)[function]
        arguments = arguments_for(abi, foreign)
        caller = own.holders[power].address
        refusal = error_arguments(revert_data(contract, abi, caller, **arguments), MISSING_POWER)
        assert refusal == (caller.lower(), power, foreign.cluster_id)


@pytest.mark.parametrize("unknown_id", [0, 10_000, 2**32 - 1])
@pytest.mark.parametrize(("name", "function"), TAKING_A_CLUSTER_ID)
def test_over_cluster__unknown_cluster__nobody_is_allowed(
    guarded, everybody, name, function, unknown_id
):
    contract = guarded[name]
    [abi] = state_changing(contract)[function]
    power = powers.OVER_CLUSTER[name][function]
    for caller in everybody:
        data = revert_data(contract, abi, caller, clusterId=unknown_id)
        assert error_arguments(data, MISSING_POWER) == (caller.lower(), power, unknown_id)


@pytest.mark.parametrize(("name", "function"), OPEN_FUNCTIONS)
def test_open__called_by_a_stranger__needs_no_role(guarded, attacker, name, function):
    contract = guarded[name]
    for abi in state_changing(contract)[function]:
        data = revert_data(contract, abi, attacker)
        assert error_arguments(data, UNAUTHORIZED) is None
        assert error_arguments(data, MISSING_POWER) is None
