"""Waterfall: what it says of a cluster's income."""

from tests.support.contracts.revenue import CONTRACTED, ENERGY_PER_KWH, MAX_HOURLY_COST, divide_up
from tests.support.contracts.scenario import EPOCH_SECONDS, USD, travel_to

COST_PER_WH = ENERGY_PER_KWH // 1_000


def test_state__cluster_without_income__all_zero(income_cluster, waterfall):
    assert tuple(income_cluster.state) == (0,) * 13
    assert tuple(waterfall.operatorDueUsd6(income_cluster.cluster_id)) == (0, 0)


def test_state__unknown_cluster__all_zero(waterfall):
    assert tuple(waterfall.state(4_000_000_000)) == (0,) * 13
    assert waterfall.tranches(4_000_000_000) == ([], [], [])


def test_state__between_distributions__shortfall_accrues_and_income_waits(income_cluster):
    """The first unit goes to the operator, who is due an hour's maximum cost by the end."""
    income_cluster.receive(1)
    income_cluster.distribute(at=income_cluster.start + 60)
    income_cluster.receive(2 * USD)
    travel_to(income_cluster.start + EPOCH_SECONDS)
    state = income_cluster.state

    assert state.received == 2 * USD + 1
    assert state.operatorAssigned == 1
    assert state.undistributed == 2 * USD
    assert state.operatorShortfall == MAX_HOURLY_COST - 1
    assert income_cluster.is_conserved()


def test_operator_due__a_minute_after_a_report__is_the_final_cost_plus_a_minutes_maximum(
    income_cluster, waterfall
):
    income_cluster.receive(1)
    travel_to(income_cluster.start + EPOCH_SECONDS)
    income_cluster.report(epochs_after_first=0, energy_wh=1)
    travel_to(income_cluster.start + EPOCH_SECONDS + 60)
    final_cost = CONTRACTED + 1 * COST_PER_WH
    due = waterfall.operatorDueUsd6(income_cluster.cluster_id)

    assert due.finalDown == final_cost
    assert due.dueUp == final_cost + divide_up(60 * MAX_HOURLY_COST, EPOCH_SECONDS)


def test_views__immutables__as_deployed(waterfall, scenario):
    system = scenario.system
    assert waterfall.STABLECOIN() == system.stablecoin.address
    assert waterfall.REGISTRY() == system.registry.address
    assert waterfall.ORACLE() == system.oracle.address
    assert waterfall.authority() == system.authority.address
    assert waterfall.MAX_TRANCHES() == 4
    assert waterfall.MAX_RECEIVED_USD6() == 10**18


def test_state__operator_withdrew__paid_is_part_of_earned(income_cluster, waterfall, operator):
    income_cluster.receive(10 * USD)
    travel_to(income_cluster.start + EPOCH_SECONDS)
    income_cluster.report(epochs_after_first=0, energy_wh=1_000)  # The most that the GPU can draw.
    income_cluster.distribute()
    waterfall.withdrawOperatingCost(income_cluster.cluster_id, operator, sender=operator)
    state = income_cluster.state

    assert state.operatorPaid == state.operatorEarned == MAX_HOURLY_COST
    assert state.escrowed == state.operatorAssigned - MAX_HOURLY_COST
