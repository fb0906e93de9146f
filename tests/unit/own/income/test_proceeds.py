"""The proceeds of a cluster without an offering pay the operator before the holders."""

import pytest
from ape import chain

from rackstream.domain.revenue.outside_income import pack_arrears
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.owners import days_later

DEPOSIT = "cluster deposit-proceeds 1 --kind sale --reference contract-7 --dollars"


@pytest.fixture(scope="module", autouse=True)
def system(recorded_scenario, holder, customer, issuer):
    """The cluster is retired after a month without income."""
    recorded_scenario.attest(holder)
    recorded_scenario.live_cluster([holder], [1_000 * SHARE])
    recorded_scenario.give_usd(customer, 200_000 * USD)
    days_later(31)
    recorded_scenario.system.registry.retire(1, sender=issuer)
    return recorded_scenario.system


def spent_usd6(system, customer):
    return 200_000 * USD - system.stablecoin.balanceOf(customer)


def test_deposit__in_the_last_hour__covers_all_running_costs_first(terminal, system, customer):
    deposited = terminal.json(f"{DEPOSIT} 100000", customer)

    operator_usd6 = int(deposited["operatorUsd6"])
    assert system.capital.proceeds(1).receivedUsd6 == 100_000 * USD - operator_usd6
    assert spent_usd6(system, customer) == 100_000 * USD
    chain.mine(timestamp=(system.registry.cluster(1).lastEpoch + 1) * 3_600)
    terminal.ok("income distribute 1")
    income = system.waterfall.state(1)
    assert income.operatorShortfall == 0
    assert income.operatorAssigned == pytest.approx(operator_usd6, rel=0.001)
    assert "--again" in terminal.refused(f"{DEPOSIT} 100000", customer)


def test_deposit__below_the_running_costs__all_is_the_operators_once(terminal, system, customer):
    days_later(1)

    terminal.ok(f"{DEPOSIT} 100", customer)

    assert system.waterfall.state(1).operatorAssigned == 100 * USD
    assert system.capital.proceeds(1).receivedUsd6 == 0
    assert "--again" in terminal.refused(f"{DEPOSIT} 100", customer)


def test_deposit__interrupted_after_the_operators_part__pays_only_the_rest(
    terminal, system, customer
):
    days_later(2)
    cost_usd6 = system.waterfall.state(1).operatorShortfall
    reference = pack_arrears(b"contract-7".ljust(32, b"\0"))
    system.stablecoin.approve(system.waterfall, cost_usd6, sender=customer)
    system.waterfall.receiveIncome(1, cost_usd6, 0, reference, sender=customer)

    terminal.ok(f"{DEPOSIT} 100000", customer)

    assert spent_usd6(system, customer) == 100_000 * USD
    assert system.capital.proceeds(1).receivedUsd6 == 100_000 * USD - cost_usd6


def test_history__proceeds_paid_running_costs__counts_them_once(terminal, customer):
    days_later(1)
    terminal.ok(f"{DEPOSIT} 100000", customer)

    months = terminal.json("cluster history 1")["rows"]

    assert sum(int(month["resaleUsd6"]) for month in months) == 100_000 * USD
    assert sum(int(month["revenueUsd6"]) for month in months) == 0


def test_withdraw_costs__proceeds_wait_for_a_distribution__names_it(terminal, customer, operator):
    terminal.ok(f"{DEPOSIT} 100000", customer)

    assert "`rackstream income distribute 1" in terminal.ok("income withdraw-costs 1", operator)
