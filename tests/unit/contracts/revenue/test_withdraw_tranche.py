"""Waterfall.withdrawTranche: anyone sends a tranche what was assigned to it."""

import ape

from tests.support.chain import built
from tests.support.contracts.revenue import add_debt
from tests.support.contracts.scenario import USD


def test_withdraw_tranche__assigned__goes_to_the_tranche(
    income_cluster, waterfall, stablecoin, customer, attacker
):
    add_debt(income_cluster.senior, 5 * USD, sender=customer)
    income_cluster.receive(100 * USD)
    income_cluster.distribute()
    receipt = waterfall.withdrawTranche(
        income_cluster.cluster_id, income_cluster.senior, sender=attacker
    )
    assert receipt.return_value == stablecoin.balanceOf(income_cluster.senior) == 5 * USD

    [event] = receipt.decode_logs(waterfall.TrancheWithdrawn)
    assert event.tranche == income_cluster.senior.address
    assert event.amountUsd6 == 5 * USD
    assert event.totalUsd6 == 5 * USD
    tranches, assigned, paid = waterfall.tranches(income_cluster.cluster_id)

    assert list(tranches) == [income_cluster.senior.address, income_cluster.junior.address]
    assert list(assigned) == [5 * USD, 0]
    assert list(paid) == [5 * USD, 0]
    assert income_cluster.state.tranchesPaid == income_cluster.state.tranchesAssigned == 5 * USD
    assert income_cluster.is_conserved()


def test_withdraw_tranche__nothing_assigned__refused(income_cluster, waterfall, customer):
    tranche = income_cluster.junior
    cluster_id = income_cluster.cluster_id
    add_debt(tranche, USD, sender=customer)
    with ape.reverts(
        waterfall.Waterfall_NothingToWithdraw, clusterId=cluster_id, account=tranche.address
    ):
        waterfall.withdrawTranche(cluster_id, tranche, sender=customer)


def test_withdraw_tranche__all_paid__refused(income_cluster, waterfall, customer):
    tranche = income_cluster.junior
    cluster_id = income_cluster.cluster_id
    add_debt(tranche, USD, sender=customer)
    income_cluster.receive(100 * USD)
    income_cluster.distribute()
    waterfall.withdrawTranche(cluster_id, tranche, sender=customer)

    with ape.reverts(
        waterfall.Waterfall_NothingToWithdraw, clusterId=cluster_id, account=tranche.address
    ):
        waterfall.withdrawTranche(cluster_id, tranche, sender=customer)


def test_withdraw_tranche__not_of_this_cluster__refused(income_cluster, waterfall, customer):
    unregistered_tranche = income_cluster.scenario.deployer.deploy(
        built.TestTranche, income_cluster.cluster_id
    )
    with ape.reverts(
        waterfall.Waterfall_NotATranche,
        clusterId=income_cluster.cluster_id,
        tranche=unregistered_tranche.address,
    ):
        waterfall.withdrawTranche(income_cluster.cluster_id, unregistered_tranche, sender=customer)


def test_withdraw_tranche__blacklisted__blocks_only_that_tranche(
    income_cluster, waterfall, stablecoin, deployer, customer
):
    add_debt(income_cluster.senior, 5 * USD, sender=customer)
    add_debt(income_cluster.junior, 3 * USD, sender=customer)
    stablecoin.blacklist(income_cluster.senior, sender=deployer)
    income_cluster.receive(100 * USD)
    income_cluster.distribute()
    with ape.reverts("Blacklistable: account is blacklisted"):
        waterfall.withdrawTranche(income_cluster.cluster_id, income_cluster.senior, sender=customer)

    waterfall.withdrawTranche(income_cluster.cluster_id, income_cluster.junior, sender=customer)
    assert stablecoin.balanceOf(income_cluster.junior) == 3 * USD
    assert income_cluster.state.holdersStreamed > 0

    stablecoin.unBlacklist(income_cluster.senior, sender=deployer)
    waterfall.withdrawTranche(income_cluster.cluster_id, income_cluster.senior, sender=customer)
    assert stablecoin.balanceOf(income_cluster.senior) == 5 * USD


def test_withdraw_tranche__unreadable__still_paid_what_was_assigned(
    income_cluster, waterfall, stablecoin, customer
):
    add_debt(income_cluster.senior, 5 * USD, sender=customer)
    income_cluster.receive(100 * USD)
    income_cluster.distribute()
    income_cluster.senior.setUnreadable(True, sender=customer)
    waterfall.withdrawTranche(income_cluster.cluster_id, income_cluster.senior, sender=customer)
    assert stablecoin.balanceOf(income_cluster.senior) == 5 * USD
