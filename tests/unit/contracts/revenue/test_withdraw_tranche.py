"""Waterfall.withdrawTranche: anyone sends a tranche what was assigned to it."""

from __future__ import annotations

import ape

from tests.support.chain import built
from tests.support.contracts.scenario import USD


def test_withdraw_tranche__assigned__goes_to_the_tranche(
    income_cluster, waterfall, stablecoin, customer, attacker
):
    income_cluster.senior.accrue(5 * USD, 0, sender=customer)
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


def test_withdraw_tranche__nothing_assigned_or_all_paid__refused(
    income_cluster, waterfall, customer
):
    income_cluster.junior.accrue(USD, 0, sender=customer)
    for _ in range(2):
        with ape.reverts(
            waterfall.Waterfall_NothingToWithdraw,
            clusterId=income_cluster.cluster_id,
            account=income_cluster.junior.address,
        ):
            waterfall.withdrawTranche(
                income_cluster.cluster_id, income_cluster.junior, sender=customer
            )
        if income_cluster.state.tranchesPaid == 0:
            income_cluster.receive(100 * USD)
            income_cluster.distribute()
            waterfall.withdrawTranche(
                income_cluster.cluster_id, income_cluster.junior, sender=customer
            )


def test_withdraw_tranche__not_of_this_cluster__refused(income_cluster, waterfall, customer):
    stranger = income_cluster.scenario.deployer.deploy(built.TestTranche, income_cluster.cluster_id)
    with ape.reverts(
        waterfall.Waterfall_NotATranche,
        clusterId=income_cluster.cluster_id,
        tranche=stranger.address,
    ):
        waterfall.withdrawTranche(income_cluster.cluster_id, stranger, sender=customer)


def test_withdraw_tranche__blacklisted__hurts_that_tranche_alone(
    income_cluster, waterfall, stablecoin, deployer, customer
):
    income_cluster.senior.accrue(5 * USD, 0, sender=customer)
    income_cluster.junior.accrue(3 * USD, 0, sender=customer)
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
    income_cluster.senior.accrue(5 * USD, 0, sender=customer)
    income_cluster.receive(100 * USD)
    income_cluster.distribute()
    income_cluster.senior.setUnreadable(True, sender=customer)
    waterfall.withdrawTranche(income_cluster.cluster_id, income_cluster.senior, sender=customer)
    assert stablecoin.balanceOf(income_cluster.senior) == 5 * USD
