"""From an offering to a cluster that earns, on the deployed system with signed reports."""

from __future__ import annotations

import pytest
from ape.api import AccountAPI
from ape.exceptions import ContractLogicError
from eth_utils.crypto import keccak

from tests.support.contracts.oracle import ReporterGroup, reporter_keys
from tests.support.contracts.raising import HARD_CAP, PRICE, Raise, offer_shares
from tests.support.contracts.revenue import REF
from tests.support.contracts.scenario import SHARE, USD, Scenario, travel_to
from tests.support.contracts.system import unfix_issuer


@pytest.fixture(scope="module")
def raised(
    scenario: Scenario, issuer: AccountAPI, customer: AccountAPI, transfer_agent: AccountAPI
) -> Raise:
    return offer_shares(scenario, issuer, customer, transfer_agent)


@pytest.fixture(scope="module")
def reporter_group(
    scenario: Scenario, oracle_admin: AccountAPI, keeper: AccountAPI
) -> ReporterGroup:
    keys = tuple(reporter_keys(4))
    oracle = scenario.system.oracle
    oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    return ReporterGroup(oracle, keys, keeper)


def test_offering__subscribed_installed_and_accepted__the_cluster_earns_for_its_investors(
    raised, reporter_group, holder, other_holder
):
    system = raised.scenario.system
    cluster_id = raised.cluster_id
    raised.scenario.attest(holder, other_holder)
    raised.subscribe(holder, 1_000)
    raised.subscribe(other_holder, HARD_CAP - 1_000)
    raised.close()
    raised.allot([holder, other_holder])
    assert raised.share.balanceOf(holder) == 1_000 * SHARE

    raised.offering.release(cluster_id, sender=holder)
    assert system.stablecoin.balanceOf(raised.supplier) == HARD_CAP * PRICE // 2
    raised.go_live()
    raised.measure(reporter_group)
    raised.vehicle.accept(sender=holder)
    raised.offering.release(cluster_id, sender=holder)
    assert system.stablecoin.balanceOf(raised.supplier) == HARD_CAP * PRICE
    assert system.stablecoin.balanceOf(raised.offering) == 0

    system.stablecoin.approve(system.waterfall, 1_000 * USD, sender=raised.supplier)
    system.waterfall.receiveIncome(cluster_id, 1_000 * USD, 0, REF, sender=raised.supplier)
    system.waterfall.distribute(cluster_id, sender=holder)
    assert raised.share.streamState().fundedUsd6 > 0


def test_replace_issuer__old_registry__vehicle_is_replaced_after_two_weeks(
    raised, registrar, attacker
):
    system = raised.scenario.system
    unfix_issuer(system, raised.cluster_id)
    arguments = raised.cluster_id, raised.vehicle, attacker
    call = system.registry.replaceIssuer.encode_input(*arguments)
    with pytest.raises(ContractLogicError, match=_selector("AccessManagerNotScheduled(bytes32)")):
        system.registry.replaceIssuer(*arguments, sender=registrar)

    system.authority.schedule(system.registry, call, 0, sender=registrar)
    with pytest.raises(ContractLogicError, match=_selector("AccessManagerNotReady(bytes32)")):
        system.registry.replaceIssuer(*arguments, sender=registrar)
    identifier = system.authority.hashOperation(registrar, system.registry, call)
    travel_to(int(system.authority.getSchedule(identifier)))
    system.registry.replaceIssuer(*arguments, sender=registrar)
    assert not raised.vehicle.isIssuer()


def _selector(error: str) -> str:
    """The Authority's errors are not in the registry's ABI."""
    return keccak(text=error)[:4].hex()
