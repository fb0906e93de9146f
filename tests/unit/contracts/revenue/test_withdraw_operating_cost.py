"""Waterfall.withdrawOperatingCost: the operator takes what is final and covered."""

from fractions import Fraction

import ape
from ape import chain

from rackstream.chain.roles import OPERATOR
from tests.support.contracts.income import DAY
from tests.support.contracts.revenue import (
    CONTRACTED,
    ENERGY_PER_KWH,
    MAX_HOURLY_COST,
    IncomeCluster,
    open_income_cluster,
)
from tests.support.contracts.scenario import EPOCH_SECONDS, USD

COST_PER_WH = ENERGY_PER_KWH // 1_000


def _report_and_distribute(
    income_cluster: IncomeCluster, energy_wh: int = 500, income_usd6: int = 100 * USD
) -> int:
    """One epoch is reported, then income is distributed: its cost."""
    chain.pending_timestamp = income_cluster.start + EPOCH_SECONDS
    income_cluster.report(epochs_after_first=0, energy_wh=energy_wh)
    income_cluster.receive(income_usd6)
    income_cluster.distribute()
    return CONTRACTED + energy_wh * COST_PER_WH


def test_withdraw_operating_cost__final_and_covered__paid_to_the_named_payee(
    income_cluster, waterfall, stablecoin, operator, keeper
):
    payee = keeper
    cost = _report_and_distribute(income_cluster)
    receipt = waterfall.withdrawOperatingCost(income_cluster.cluster_id, payee, sender=operator)
    assert receipt.return_value == stablecoin.balanceOf(payee) == cost

    [event] = receipt.decode_logs(waterfall.OperatingCostWithdrawn)
    assert event.clusterId == income_cluster.cluster_id
    assert event.operator == operator.address
    assert event.payee == payee.address
    assert event.amountUsd6 == cost
    assert event.totalUsd6 == cost
    assert income_cluster.state.operatorPaid == cost
    assert income_cluster.is_conserved()


def test_withdraw_operating_cost__again__only_what_became_final_since(
    income_cluster, waterfall, operator, keeper
):
    cost = _report_and_distribute(income_cluster)
    waterfall.withdrawOperatingCost(income_cluster.cluster_id, keeper, sender=operator)
    with ape.reverts(
        waterfall.Waterfall_NothingToWithdraw,
        clusterId=income_cluster.cluster_id,
        account=operator.address,
    ):
        waterfall.withdrawOperatingCost(income_cluster.cluster_id, keeper, sender=operator)

    chain.pending_timestamp = income_cluster.start + 2 * EPOCH_SECONDS
    income_cluster.report(epochs_after_first=1, energy_wh=100)
    income_cluster.receive(10 * USD)
    income_cluster.distribute()
    receipt = waterfall.withdrawOperatingCost(income_cluster.cluster_id, keeper, sender=operator)
    [event] = receipt.decode_logs(waterfall.OperatingCostWithdrawn)
    second_cost = CONTRACTED + 100 * COST_PER_WH

    assert event.amountUsd6 == second_cost
    assert event.totalUsd6 == cost + second_cost


def test_withdraw_operating_cost__escrowed_but_not_final__refused(
    income_cluster, waterfall, operator
):
    income_cluster.receive(100 * USD)
    income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS)
    assert income_cluster.state.escrowed == MAX_HOURLY_COST
    with ape.reverts(waterfall.Waterfall_NothingToWithdraw):
        waterfall.withdrawOperatingCost(income_cluster.cluster_id, operator, sender=operator)


def test_withdraw_operating_cost__income_below_the_cost__pays_the_rest_from_later_income(
    income_cluster, waterfall, operator
):
    cost = _report_and_distribute(income_cluster, income_usd6=100_000)
    receipt = waterfall.withdrawOperatingCost(income_cluster.cluster_id, operator, sender=operator)
    assert receipt.return_value == 100_000 < cost

    income_cluster.receive(50 * USD)
    income_cluster.distribute()
    receipt = waterfall.withdrawOperatingCost(income_cluster.cluster_id, operator, sender=operator)
    assert receipt.return_value == cost - 100_000
    assert income_cluster.is_conserved()


def test_withdraw_operating_cost__no_report_within_a_day__pays_only_the_contracted_rate(
    income_cluster, waterfall, operator
):
    income_cluster.receive(100 * USD)
    income_cluster.distribute(at=income_cluster.start + EPOCH_SECONDS + DAY)
    receipt = waterfall.withdrawOperatingCost(income_cluster.cluster_id, operator, sender=operator)
    assert receipt.return_value == CONTRACTED


def test_withdraw_operating_cost__cost_with_fractions__rounds_down_and_carries_them(
    scenario, waterfall, oracle_admin, customer, holder, operator
):
    # At a PUE of 1.5, a watt-hour costs 150.0015 units, and 301 Wh cost 45,150.45.
    income_cluster = open_income_cluster(
        scenario, oracle_admin, customer, holder, tariffUsd6PerKwh=100_001
    )
    hourly_cost = CONTRACTED + 301 * Fraction("150.0015")
    paid = 0
    for epoch in range(4):
        chain.pending_timestamp = income_cluster.start + (epoch + 1) * EPOCH_SECONDS
        income_cluster.report(epoch, energy_wh=301)
        income_cluster.receive(10 * USD)
        income_cluster.distribute()
        due = waterfall.operatorDueUsd6(income_cluster.cluster_id)
        final = int((epoch + 1) * hourly_cost)
        assert due.finalDown == final
        paid += waterfall.withdrawOperatingCost(
            income_cluster.cluster_id, operator, sender=operator
        ).return_value
        assert paid == final

    assert paid == 4 * (CONTRACTED + 45_150) + 1, "four fractions make a unit"
    assert income_cluster.is_conserved()


def test_withdraw_operating_cost__never_any_income__refused(income_cluster, waterfall, operator):
    with ape.reverts(waterfall.Waterfall_NothingToWithdraw):
        waterfall.withdrawOperatingCost(income_cluster.cluster_id, operator, sender=operator)


def test_withdraw_operating_cost__not_the_operator__refused(
    income_cluster, waterfall, issuer, attacker
):
    _report_and_distribute(income_cluster)
    for account in (attacker, issuer):
        with ape.reverts(
            waterfall.Authorised_MissingPower,
            account=account.address,
            power=OPERATOR,
            clusterId=income_cluster.cluster_id,
        ):
            waterfall.withdrawOperatingCost(income_cluster.cluster_id, account, sender=account)


def test_withdraw_operating_cost__payee_blacklisted__operator_names_another(
    income_cluster, waterfall, stablecoin, deployer, operator, keeper
):
    cost = _report_and_distribute(income_cluster)
    stablecoin.blacklist(keeper, sender=deployer)
    with ape.reverts("Blacklistable: account is blacklisted"):
        waterfall.withdrawOperatingCost(income_cluster.cluster_id, keeper, sender=operator)
    waterfall.withdrawOperatingCost(income_cluster.cluster_id, operator, sender=operator)
    assert stablecoin.balanceOf(operator) == cost


def test_withdraw_operating_cost__suspended_retired_or_paused__still_paid(
    income_cluster, waterfall, registry, scenario, guardian, issuer, operator
):
    cost = _report_and_distribute(income_cluster)
    waterfall.pauseInflow(3_600, sender=guardian)
    registry.suspend(income_cluster.cluster_id, sender=scenario.registrar)
    registry.retire(income_cluster.cluster_id, sender=issuer)
    receipt = waterfall.withdrawOperatingCost(income_cluster.cluster_id, operator, sender=operator)
    assert receipt.return_value == cost
