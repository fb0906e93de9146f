"""Waterfall.receiveIncome: the one door through which income enters."""

import ape
import pytest

from tests.support.chain import built
from tests.support.contracts.revenue import REF
from tests.support.contracts.scenario import USD

MAX_RECEIVED = 10**18
INCOME_KINDS = range(4)


@pytest.mark.parametrize("kind", INCOME_KINDS)
def test_receive_income__approved__takes_the_money_and_logs_the_total(
    income_cluster, waterfall, stablecoin, kind
):
    income_cluster.receive(3)
    receipt = waterfall.receiveIncome(
        income_cluster.cluster_id, 7, kind, REF, sender=income_cluster.customer
    )
    assert receipt.return_value == 7

    [event] = receipt.decode_logs(waterfall.IncomeReceived)
    assert event.clusterId == income_cluster.cluster_id
    assert event.payer == income_cluster.customer.address
    assert event.kind == kind
    assert event.ref == REF
    assert event.amountUsd6 == 7
    assert event.totalUsd6 == 3 + 7
    assert stablecoin.balanceOf(waterfall) == 3 + 7
    assert income_cluster.state.received == income_cluster.state.undistributed == 3 + 7
    assert income_cluster.is_conserved()


def test_receive_income__first_one__costs_count_from_the_first_epoch(income_cluster, waterfall):
    receipt = income_cluster.receive(1, at=income_cluster.start + 10 * 3_600)
    [event] = receipt.decode_logs(waterfall.SpecApplied)
    assert event.clusterId == income_cluster.cluster_id
    assert event.specEpoch == 0
    assert event.sinceEpoch == income_cluster.first_epoch - 1  # Costs start after this epoch.

    second_receipt = income_cluster.receive(1)
    assert list(second_receipt.decode_logs(waterfall.SpecApplied)) == []


def test_receive_income__unknown_kind__refused(income_cluster, waterfall):
    # There is no error to name: Solidity reverts without data if an enum is out of range.
    with ape.reverts():
        waterfall.receiveIncome(
            income_cluster.cluster_id, 7, len(INCOME_KINDS), REF, sender=income_cluster.customer
        )


def test_receive_income__zero_amount__refused(income_cluster, waterfall):
    with ape.reverts(waterfall.Waterfall_ZeroAmount):
        income_cluster.receive(0)


def test_receive_income__before_live__refused(income_cluster, waterfall, scenario):
    proposed_id = scenario.register_cluster()
    with ape.reverts(waterfall.Waterfall_NotEarning, clusterId=proposed_id):
        waterfall.receiveIncome(proposed_id, 7, 0, REF, sender=income_cluster.customer)
    scenario.open_funding(proposed_id)
    with ape.reverts(waterfall.Waterfall_NotEarning, clusterId=proposed_id):
        waterfall.receiveIncome(proposed_id, 7, 0, REF, sender=income_cluster.customer)


def test_receive_income__unknown_cluster__refused(income_cluster, waterfall, registry):
    for unknown in (0, 4_000_000_000):
        with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=unknown):
            waterfall.receiveIncome(unknown, 7, 0, REF, sender=income_cluster.customer)


def test_receive_income__suspended_or_retired__still_taken(
    income_cluster, registry, registrar, issuer
):
    registry.suspend(income_cluster.cluster_id, sender=registrar)
    income_cluster.receive(5)
    registry.retire(income_cluster.cluster_id, sender=issuer)
    income_cluster.receive(5)
    assert income_cluster.state.received == 10


def test_receive_income__total_above_the_limit__refused(income_cluster, waterfall):
    income_cluster.receive(2)
    with ape.reverts(
        waterfall.Waterfall_OverLimit, amountUsd6=MAX_RECEIVED - 1, limit=MAX_RECEIVED - 2
    ):
        income_cluster.receive(MAX_RECEIVED - 1)

    income_cluster.receive(MAX_RECEIVED - 2)  # Reaches the limit exactly.
    with ape.reverts(waterfall.Waterfall_OverLimit, amountUsd6=1, limit=0):
        income_cluster.receive(1)
    assert income_cluster.is_conserved()


def test_receive_income__not_approved__stablecoin_refuses(income_cluster, waterfall, stablecoin):
    stablecoin.approve(waterfall, 5, sender=income_cluster.customer)
    with ape.reverts("ERC20: transfer amount exceeds allowance"):
        income_cluster.receive(6)


def test_receive_income__inflow_paused__refused_until_it_opens(income_cluster, waterfall, guardian):
    income_cluster.receive(5 * USD)
    until = waterfall.pauseInflow(3_600, sender=guardian).timestamp + 3_600
    with ape.reverts(waterfall.InflowPausable_Paused, untilAt=until):
        income_cluster.receive(1)

    # Income that has already arrived is still distributed.
    income_cluster.distribute()
    assert income_cluster.state.holdersStreamed > 0

    # Accepted again once the pause ends.
    income_cluster.receive(1, at=until)


def test_receive_income__inflow_resumed__open_at_once(income_cluster, waterfall, guardian):
    waterfall.pauseInflow(3_600, sender=guardian)
    waterfall.resumeInflow(sender=guardian)
    income_cluster.receive(1)
    assert income_cluster.state.received == 1


def test_constructor__stablecoin_of_other_decimals__refused(scenario):
    system = scenario.system
    usd_with_18_decimals = scenario.deployer.deploy(built.HostileUsd, 18)
    with ape.reverts(
        built.Waterfall.Waterfall_UnsupportedStablecoin,
        stablecoin=usd_with_18_decimals.address,
        decimals=18,
        required=6,
    ):
        scenario.deployer.deploy(
            built.Waterfall, system.authority, system.registry, system.oracle, usd_with_18_decimals
        )
