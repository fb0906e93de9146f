"""Waterfall.distribute: operator, tranches, reserve, holders, in this order."""

from typing import NamedTuple

import ape
import pytest
from ape import chain
from ape.api import AccountAPI, ReceiptAPI

from tests.support.contracts.income import DAY
from tests.support.contracts.revenue import (
    CONTRACTED,
    ENERGY_PER_KWH,
    FREE,
    MAX_HOURLY_COST,
    RESERVE_TARGET,
    SHARES,
    IncomeCluster,
    add_debt,
    divide_up,
    open_income_cluster,
)
from tests.support.contracts.scenario import EPOCH_SECONDS, USD, Scenario

COST_PER_WH = ENERGY_PER_KWH // 1_000


class Distribution(NamedTuple):
    operator: int = 0
    tranches: int = 0
    reserve: int = 0
    holders: int = 0
    shortfall: int = 0


@pytest.fixture
def cost_free_cluster(
    scenario: Scenario, oracle_admin: AccountAPI, customer: AccountAPI, holder: AccountAPI
) -> IncomeCluster:
    """Of a cluster that costs nothing to run."""
    return open_income_cluster(scenario, oracle_admin, customer, holder, **FREE)


def _logged_distribution(income_cluster: IncomeCluster, receipt: ReceiptAPI) -> Distribution:
    """The amounts in the distribution's event."""
    [event] = receipt.decode_logs(income_cluster.waterfall.IncomeDistributed)
    assert event.clusterId == income_cluster.cluster_id
    final_cost = income_cluster.waterfall.operatorDueUsd6(income_cluster.cluster_id).finalDown
    assert event.finalCostUsd6 == final_cost
    return Distribution(
        event.operatorUsd6,
        event.tranchesUsd6,
        event.reserveUsd6,
        event.holdersUsd6,
        event.shortfallUsd6,
    )


def test_distribute__no_debt__reserve_gets_a_tenth_after_costs_and_holders_the_rest(
    income_cluster, waterfall
):
    income_cluster.receive(20 * USD)
    receipt = income_cluster.distribute(at=income_cluster.start + 120)
    operator = divide_up(120 * MAX_HOURLY_COST, EPOCH_SECONDS)
    after_costs = 20 * USD - operator

    assert _logged_distribution(income_cluster, receipt) == Distribution(
        operator=operator, reserve=after_costs // 10, holders=after_costs - after_costs // 10
    )
    assert receipt.return_value == after_costs - after_costs // 10

    [event] = receipt.decode_logs(waterfall.HoldersStreamed)
    assert event.share == income_cluster.share.address
    assert event.amountUsd6 == after_costs - after_costs // 10
    assert (
        event.totalUsd6
        == income_cluster.state.holdersStreamed
        == income_cluster.share.streamState().fundedUsd6
    )
    assert income_cluster.share.streamState().ratePerSecond > 0
    assert income_cluster.is_conserved()


def test_distribute__no_report_yet__escrows_the_maximum_cost_of_the_elapsed_seconds(income_cluster):
    income_cluster.receive(100 * USD)
    for second in (1_800, 3_600, 3_701, 7_200):
        income_cluster.distribute(at=income_cluster.start + second)
        due = divide_up(second * MAX_HOURLY_COST, EPOCH_SECONDS)
        assert income_cluster.state.operatorAssigned == income_cluster.state.escrowed == due
        assert income_cluster.state.operatorEarned == 0
        assert income_cluster.is_conserved()
        income_cluster.receive(10 * USD)  # Pays the next round's escrow.


def test_distribute__reported_cost_below_the_escrow__holders_get_the_difference(income_cluster):
    income_cluster.receive(200 * USD)
    income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS)
    before = income_cluster.state.holdersAssigned
    assert income_cluster.state.escrowed == MAX_HOURLY_COST

    chain.pending_timestamp = income_cluster.start + EPOCH_SECONDS + 60
    income_cluster.report(epochs_after_first=0, energy_wh=400)
    cost = CONTRACTED + 400 * COST_PER_WH
    receipt = income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS + 600)
    ten_minutes_escrow = divide_up(600 * MAX_HOURLY_COST, EPOCH_SECONDS)
    released = MAX_HOURLY_COST - cost - ten_minutes_escrow

    # The reserve is full: all that is released is the holders'.
    assert _logged_distribution(income_cluster, receipt) == Distribution(
        operator=-released, holders=released
    )
    assert income_cluster.state.operatorEarned == cost
    assert income_cluster.state.holdersAssigned - before == released
    assert income_cluster.is_conserved()


@pytest.mark.parametrize("energy_wh", [1_000, 1_001, 2**32 - 1])
def test_distribute__report_at_or_above_the_maximum__capped(income_cluster, energy_wh):
    """The cluster's GPU can draw at most 1,000 Wh per epoch."""
    income_cluster.receive(100 * USD)
    chain.pending_timestamp = income_cluster.start + EPOCH_SECONDS
    income_cluster.report(epochs_after_first=0, energy_wh=energy_wh)
    due = income_cluster.waterfall.operatorDueUsd6(income_cluster.cluster_id)
    assert due.finalDown == MAX_HOURLY_COST

    income_cluster.distribute()
    assert income_cluster.state.operatorEarned == MAX_HOURLY_COST


def test_distribute__one_epoch_above_the_energy_cap__cap_applies_to_the_sum(income_cluster):
    """The cap is 1,000 Wh per epoch, so 2,000 Wh for both."""
    income_cluster.receive(100 * USD)
    chain.pending_timestamp = income_cluster.start + 3 * EPOCH_SECONDS
    income_cluster.report(epochs_after_first=0, energy_wh=1_500)
    income_cluster.report(epochs_after_first=1, energy_wh=200)
    income_cluster.distribute()

    assert income_cluster.state.operatorEarned == 2 * CONTRACTED + (1_500 + 200) * COST_PER_WH


def test_distribute__no_report_within_a_day__operator_is_not_paid_for_energy(income_cluster):
    income_cluster.receive(100 * USD)
    report_deadline = income_cluster.start + EPOCH_SECONDS + DAY
    income_cluster.distribute(at=report_deadline - 1)
    assert income_cluster.state.operatorEarned == 0

    income_cluster.distribute(at=report_deadline + 60)
    assert income_cluster.state.operatorEarned == CONTRACTED
    escrow_for_a_day_and_a_minute = 24 * MAX_HOURLY_COST + MAX_HOURLY_COST // 60
    assert income_cluster.state.operatorAssigned == CONTRACTED + escrow_for_a_day_and_a_minute

    # Late energy counts no more.
    income_cluster.report(epochs_after_first=0, energy_wh=1_000)
    assert income_cluster.state.operatorEarned == CONTRACTED


def test_distribute__too_little_income__pays_operator_then_senior_then_junior(
    income_cluster, customer
):
    first_income = 100_000
    add_debt(income_cluster.senior, 5 * USD, sender=customer)
    add_debt(income_cluster.junior, 3 * USD, sender=customer)
    income_cluster.receive(first_income)

    receipt = income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS)
    assert _logged_distribution(income_cluster, receipt) == Distribution(
        operator=first_income, shortfall=MAX_HOURLY_COST - first_income
    )
    assert income_cluster.state.operatorShortfall == MAX_HOURLY_COST - first_income

    # The next income covers the operator, the senior tranche and a part of the junior one.
    income_cluster.receive(MAX_HOURLY_COST - first_income + 5 * USD + USD)
    income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS + 60)
    _, assigned, paid = income_cluster.waterfall.tranches(income_cluster.cluster_id)
    cost_of_a_minute = (
        divide_up((EPOCH_SECONDS + 60) * MAX_HOURLY_COST, EPOCH_SECONDS) - MAX_HOURLY_COST
    )

    assert list(assigned) == [5 * USD, USD - cost_of_a_minute]
    assert list(paid) == [0, 0]
    assert income_cluster.state.holdersAssigned == income_cluster.state.reserveAssigned == 0

    # The third covers the junior tranche too, and reaches the holders.
    income_cluster.receive(2 * USD + cost_of_a_minute + 10 * USD)
    receipt = income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS + 120)
    [event] = receipt.decode_logs(income_cluster.waterfall.TrancheAssigned)
    assert event.tranche == income_cluster.junior.address
    assert event.amountUsd6 == 2 * USD + cost_of_a_minute
    assert event.totalUsd6 == 3 * USD
    assert income_cluster.state.operatorShortfall == 0
    assert income_cluster.state.holdersAssigned > 0
    assert income_cluster.is_conserved()


def test_distribute__debt_accrues_per_second__tranche_gets_all_that_is_due(
    income_cluster, customer
):
    debt_added_at = add_debt(income_cluster.senior, per_second=100, sender=customer).timestamp
    income_cluster.receive(100 * USD)
    income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS)

    assert (
        income_cluster.state.tranchesAssigned
        == (income_cluster.start + EPOCH_SECONDS - debt_added_at) * 100
    )
    assert income_cluster.is_conserved()


def test_distribute__tranche_unreadable__refused_and_nobody_below_is_paid(income_cluster, customer):
    income_cluster.junior.setUnreadable(True, sender=customer)
    income_cluster.receive(100 * USD)
    with ape.reverts(income_cluster.junior.TestTranche_Unreadable):
        income_cluster.distribute()
    assert income_cluster.state.holdersAssigned == 0

    income_cluster.junior.setUnreadable(False, sender=customer)
    income_cluster.distribute()
    assert income_cluster.state.holdersAssigned > 0


def test_distribute__reserve_reaches_its_target__holders_get_the_rest(income_cluster):
    """The reserve gets a tenth of the income after costs, up to its target of $10."""
    income_cluster.receive(150 * USD)
    income_cluster.distribute(at=income_cluster.start + 60)
    assert income_cluster.state.reserveAssigned == RESERVE_TARGET
    operator = income_cluster.state.operatorAssigned
    assert income_cluster.state.holdersAssigned == 150 * USD - RESERVE_TARGET - operator

    income_cluster.receive(10 * USD)
    income_cluster.distribute(at=income_cluster.start + 120)
    assert income_cluster.state.reserveAssigned == RESERVE_TARGET


def test_distribute__many_small_incomes__reserve_gets_a_tenth_of_their_sum(cost_free_cluster):
    for n in range(1, 10):
        cost_free_cluster.receive(1_007)
        cost_free_cluster.distribute()
        assert cost_free_cluster.state.reserveAssigned == n * 1_007 // 10
    assert cost_free_cluster.state.holdersAssigned == 9 * 1_007 - 9 * 1_007 // 10
    assert cost_free_cluster.is_conserved()


def test_distribute__the_largest_cluster_and_income__is_exact(
    scenario, oracle_admin, customer, holder
):
    largest = {"gpuCount": 1_000_000, "contractedRateUsd6PerGpuHour": 100 * USD}
    income_cluster = open_income_cluster(
        scenario, oracle_admin, customer, holder, **(FREE | largest | {"reserveShareBps": 0})
    )
    income_cluster.receive(10**18)

    receipt = income_cluster.distribute(at=income_cluster.start + 5_000 * EPOCH_SECONDS)
    operator = 5_000 * 1_000_000 * 100 * USD
    assert _logged_distribution(income_cluster, receipt) == Distribution(
        operator=operator, holders=10**18 - operator
    )
    assert income_cluster.state.operatorAssigned == operator
    assert income_cluster.is_conserved()


def test_distribute__nothing_new__changes_nothing(cost_free_cluster):
    cost_free_cluster.receive(10 * USD)
    cost_free_cluster.distribute()
    before = tuple(cost_free_cluster.state)

    receipt = cost_free_cluster.distribute()
    assert _logged_distribution(cost_free_cluster, receipt) == Distribution()
    assert tuple(cost_free_cluster.state) == before
    assert list(receipt.decode_logs(cost_free_cluster.waterfall.HoldersStreamed)) == []
    assert list(receipt.decode_logs(cost_free_cluster.waterfall.HoldersDeferred)) == []


def test_distribute__a_single_unit__streams(cost_free_cluster):
    cost_free_cluster.receive(1)
    receipt = cost_free_cluster.distribute()
    [event] = receipt.decode_logs(cost_free_cluster.waterfall.HoldersStreamed)
    assert event.amountUsd6 == cost_free_cluster.state.holdersStreamed == 1


def test_distribute__before_any_income__applies_the_spec_and_logs_the_shortfall(
    income_cluster, waterfall
):
    receipt = income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS)
    assert len(list(receipt.decode_logs(waterfall.SpecApplied))) == 1
    assert _logged_distribution(income_cluster, receipt) == Distribution(shortfall=MAX_HOURLY_COST)


def test_distribute__not_live__refused(waterfall, scenario, customer):
    cluster_id = scenario.register_cluster()
    with ape.reverts(waterfall.Waterfall_NotEarning, clusterId=cluster_id):
        waterfall.distribute(cluster_id, sender=customer)


def test_distribute__between_going_live_and_the_first_epoch__costs_nothing(
    scenario, oracle_admin, customer, holder
):
    cluster_id, _ = scenario.live_cluster([holder], [SHARES])
    waterfall = scenario.system.waterfall
    waterfall.distribute(cluster_id, sender=customer)
    due = waterfall.operatorDueUsd6(cluster_id)
    assert due.finalDown == due.dueUp == 0


def test_distribute__all_shares_burnt__defers_the_holders_part(income_cluster, holder):
    income_cluster.share.burn(SHARES, sender=holder)
    income_cluster.receive(10 * USD)

    receipt = income_cluster.distribute(at=income_cluster.start + 60)
    deferred = income_cluster.state.holdersAssigned
    [event] = receipt.decode_logs(income_cluster.waterfall.HoldersDeferred)
    assert event.share == income_cluster.share.address
    assert event.amountUsd6 == deferred
    supply_in_error = int.from_bytes(bytes(event.reason)[4:36])  # The word after the selector.
    assert supply_in_error == 0
    assert income_cluster.state.holdersStreamed == 0
    assert income_cluster.state.reserveAssigned > 0
    allowance = income_cluster.scenario.system.stablecoin.allowance(
        income_cluster.waterfall, income_cluster.share
    )
    assert allowance == 0
    assert income_cluster.is_conserved()


def test_distribute__share_is_blacklisted__defers_only_the_holders_part(
    income_cluster, stablecoin, deployer
):
    income_cluster.receive(20 * USD)
    add_debt(income_cluster.senior, USD, sender=deployer)
    stablecoin.blacklist(income_cluster.share, sender=deployer)
    receipt = income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS)
    assert income_cluster.state.operatorAssigned == MAX_HOURLY_COST
    assert income_cluster.state.tranchesAssigned == USD

    [event] = receipt.decode_logs(income_cluster.waterfall.HoldersDeferred)
    assert event.amountUsd6 == income_cluster.state.holdersAssigned > 0
    assert income_cluster.state.holdersStreamed == 0
    assert income_cluster.is_conserved()

    stablecoin.unBlacklist(income_cluster.share, sender=deployer)
    income_cluster.distribute()
    assert income_cluster.state.holdersStreamed == income_cluster.state.holdersAssigned
    assert income_cluster.is_conserved()


def test_distribute__stablecoin_is_paused__defers_only_the_holders_part(
    income_cluster, stablecoin, deployer
):
    income_cluster.receive(20 * USD)
    add_debt(income_cluster.senior, USD, sender=deployer)
    stablecoin.pause(sender=deployer)
    receipt = income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS)
    assert income_cluster.state.operatorAssigned == MAX_HOURLY_COST
    assert income_cluster.state.tranchesAssigned == USD

    [event] = receipt.decode_logs(income_cluster.waterfall.HoldersDeferred)
    assert event.amountUsd6 == income_cluster.state.holdersAssigned > 0
    assert income_cluster.state.holdersStreamed == 0
    assert income_cluster.is_conserved()

    stablecoin.unpause(sender=deployer)
    income_cluster.distribute()
    assert income_cluster.state.holdersStreamed == income_cluster.state.holdersAssigned
    assert income_cluster.is_conserved()


def test_distribute__holders_deferred__next_distribution_streams_both_parts(
    income_cluster, stablecoin, deployer
):
    stablecoin.blacklist(income_cluster.share, sender=deployer)
    income_cluster.receive(20 * USD)
    income_cluster.distribute(at=income_cluster.start + 60)
    stablecoin.unBlacklist(income_cluster.share, sender=deployer)
    deferred = income_cluster.state.holdersAssigned
    income_cluster.receive(20 * USD)
    [event] = income_cluster.distribute().decode_logs(income_cluster.waterfall.HoldersStreamed)
    assert event.amountUsd6 == event.totalUsd6 == income_cluster.state.holdersAssigned > deferred
    assert income_cluster.share.streamState().fundedUsd6 == event.amountUsd6


def test_distribute__retired_and_last_epoch_reported__holders_get_escrow_and_reserve(
    income_cluster, registry, issuer
):
    income_cluster.receive(150 * USD)
    income_cluster.distribute(at=income_cluster.start + 120)
    registry.retire(income_cluster.cluster_id, sender=issuer)
    income_cluster.receive(5 * USD)
    income_cluster.distribute(at=income_cluster.start + 5 * EPOCH_SECONDS)

    # Costs stop with the last epoch, but wait for its report.
    assert income_cluster.state.operatorAssigned == MAX_HOURLY_COST
    assert income_cluster.state.reserveAssigned == RESERVE_TARGET

    income_cluster.report(epochs_after_first=0, energy_wh=333)
    receipt = income_cluster.distribute()
    cost = CONTRACTED + 333 * COST_PER_WH
    unused_escrow = MAX_HOURLY_COST - cost

    assert _logged_distribution(income_cluster, receipt) == Distribution(
        operator=-unused_escrow, reserve=-RESERVE_TARGET, holders=RESERVE_TARGET + unused_escrow
    )
    assert receipt.return_value == RESERVE_TARGET + unused_escrow
    assert income_cluster.state.escrowed == 0
    assert income_cluster.state.reserveAssigned == 0
    assert income_cluster.is_conserved()

    income_cluster.receive(5 * USD)
    income_cluster.distribute()
    assert income_cluster.state.reserveAssigned == 0, "a retired cluster needs no reserve"
    assert income_cluster.state.holdersAssigned == (150 + 5 + 5) * USD - cost


def test_distribute__two_clusters__do_not_touch_each_other(
    income_cluster, scenario, oracle_admin, customer, other_holder
):
    income_cluster.receive(10 * USD)
    before = income_cluster.state.received
    other = open_income_cluster(scenario, oracle_admin, customer, other_holder)
    other.receive(7 * USD)
    other.distribute()

    assert income_cluster.state.received == before
    assert income_cluster.state.holdersAssigned == 0
    assert other.state.received == 7 * USD
