"""From an offering to a cluster that earns, on the deployed system with signed reports."""

import pytest
from ape.api import AccountAPI
from ape.exceptions import ContractLogicError
from eth_utils.crypto import keccak

from rackstream.chain.views import IncomeKind
from tests.support.contracts.oracle import DAY_SECONDS, ReporterGroup, reporter_keys
from tests.support.contracts.raising import HARD_CAP, PRICE, Raise, offer_shares
from tests.support.contracts.revenue import REF
from tests.support.contracts.scenario import SHARE, USD, Scenario, travel_to
from tests.support.contracts.system import unfix_issuer


@pytest.fixture(scope="module")
def fundraising(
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
    fundraising, reporter_group, holder, other_holder
):
    system = fundraising.scenario.system
    cluster_id = fundraising.cluster_id
    fundraising.scenario.attest(holder, other_holder)
    fundraising.subscribe(holder, 1_000)
    fundraising.subscribe(other_holder, HARD_CAP - 1_000)
    fundraising.close()
    fundraising.allot([holder, other_holder])
    assert fundraising.share.balanceOf(holder) == 1_000 * SHARE

    # The supplier gets half of the money at closing.
    fundraising.offering.release(cluster_id, sender=holder)
    assert system.stablecoin.balanceOf(fundraising.supplier) == HARD_CAP * PRICE // 2

    # It gets the rest once the cluster is measured and accepted.
    fundraising.go_live()
    fundraising.measure(reporter_group)
    fundraising.vehicle.accept(sender=holder)
    fundraising.offering.release(cluster_id, sender=holder)
    assert system.stablecoin.balanceOf(fundraising.supplier) == HARD_CAP * PRICE
    assert system.stablecoin.balanceOf(fundraising.offering) == 0

    # Income now reaches the investors' stream.
    system.stablecoin.approve(system.waterfall, 1_000 * USD, sender=fundraising.supplier)
    system.waterfall.receiveIncome(
        cluster_id, 1_000 * USD, IncomeKind.INFERENCE, REF, sender=fundraising.supplier
    )
    system.waterfall.distribute(cluster_id, sender=holder)
    assert fundraising.share.streamState().fundedUsd6 > 0


def test_replace_issuer__old_registry__vehicle_is_replaced_after_two_weeks(
    fundraising, registrar, attacker
):
    """`unfix_issuer` imitates an old registry, which lets the registrar replace a vehicle."""
    system = fundraising.scenario.system
    unfix_issuer(system, fundraising.cluster_id)
    arguments = fundraising.cluster_id, fundraising.vehicle, attacker
    call = system.registry.replaceIssuer.encode_input(*arguments)
    with pytest.raises(ContractLogicError, match=_selector("AccessManagerNotScheduled(bytes32)")):
        system.registry.replaceIssuer(*arguments, sender=registrar)

    scheduled = system.authority.schedule(system.registry, call, 0, sender=registrar)
    with pytest.raises(ContractLogicError, match=_selector("AccessManagerNotReady(bytes32)")):
        system.registry.replaceIssuer(*arguments, sender=registrar)
    identifier = system.authority.hashOperation(registrar, system.registry, call)
    ready_at = int(system.authority.getSchedule(identifier))
    assert ready_at == scheduled.timestamp + 14 * DAY_SECONDS
    travel_to(ready_at)
    system.registry.replaceIssuer(*arguments, sender=registrar)
    assert system.registry.issuerOf(fundraising.cluster_id) == attacker


def _selector(error: str) -> str:
    """The Authority's errors are not in the registry's ABI."""
    return keccak(text=error)[:4].hex()
