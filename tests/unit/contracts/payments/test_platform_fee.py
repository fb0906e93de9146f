"""The platform's part: capped, announced a week ahead, rounded down."""

from ape import chain, reverts

from tests.support.contracts.payments import (
    FEE_NOTICE,
    FIRST_CLUSTER,
    ROOT,
    SECOND_CLUSTER,
    events,
)
from tests.support.contracts.scenario import USD


def test_schedule_platform_fee__by_the_admin__applies_a_week_later(collector, admin):
    """`platformFee` returns (current fee, next fee, start of the next fee)."""
    receipt = collector.payments.schedulePlatformFee(250, sender=admin)
    from_at = receipt.timestamp + FEE_NOTICE
    assert events(receipt, collector.payments, "PlatformFeeScheduled") == [
        collector.payments.PlatformFeeScheduled(previousBps=0, feeBps=250, fromAt=from_at)
    ]
    assert tuple(collector.payments.platformFee()) == (0, 250, from_at)

    chain.pending_timestamp = from_at
    chain.mine()
    assert tuple(collector.payments.platformFee()) == (250, 250, from_at)


def test_schedule_platform_fee__in_the_22nd_century__applies_a_week_later(collector, admin):
    """`platformFee` returns (current fee, next fee, start of the next fee)."""
    chain.pending_timestamp = 2**32
    from_at = collector.payments.schedulePlatformFee(250, sender=admin).timestamp + FEE_NOTICE
    assert tuple(collector.payments.platformFee()) == (0, 250, from_at)


def test_schedule_platform_fee__during_an_earlier_notice__replaces_that_change(collector, admin):
    """The fee starts at zero, and is still zero just after the first change was due."""
    collector.payments.schedulePlatformFee(250, sender=admin)
    chain.pending_timestamp += FEE_NOTICE - 10
    collector.payments.schedulePlatformFee(100, sender=admin)
    chain.pending_timestamp += 20
    chain.mine()
    assert collector.payments.platformFee().feeBps == 0


def test_schedule_platform_fee__fee_already_in_force__old_fee_applies_for_another_week(
    collector, admin
):
    """`platformFee` returns (current fee, next fee, start of the next fee)."""
    from_at = collector.payments.schedulePlatformFee(250, sender=admin).timestamp + FEE_NOTICE
    chain.pending_timestamp = from_at
    from_at = collector.payments.schedulePlatformFee(100, sender=admin).timestamp + FEE_NOTICE
    for second, fee in ((from_at - 1, 250), (from_at, 100)):
        chain.pending_timestamp = second
        chain.mine()
        assert tuple(collector.payments.platformFee()) == (fee, 100, from_at)


def test_schedule_platform_fee__above_the_cap__is_refused(collector, admin):
    with reverts(collector.payments.InferencePayments_OverLimit, amountUsd6=501, limit=500):
        collector.payments.schedulePlatformFee(501, sender=admin)
    # The cap itself is accepted.
    collector.payments.schedulePlatformFee(500, sender=admin)


def test_schedule_platform_fee__by_anybody_else__is_refused(collector, attacker):
    with reverts(collector.payments.AccessManagedUnauthorized):
        collector.payments.schedulePlatformFee(1, sender=attacker)


def test_collect__with_a_fee__rounds_it_down_per_cluster_and_pays_the_treasury_once(
    collector, admin, trustee, customer, session_key, waterfall, stablecoin
):
    fee_bps = 333
    large, tiny = 1_000_003, 29  # The fee on the tiny amount is less than one unit.
    collector.payments.schedulePlatformFee(fee_bps, sender=admin)
    chain.pending_timestamp += FEE_NOTICE
    first, second = collector.clusters
    parts = [(FIRST_CLUSTER, large), (SECOND_CLUSTER, tiny)]
    receipt = collector.collect(
        collector.voucher(customer, session_key, cumulative=large + tiny, parts=parts)
    )
    fee = large * fee_bps // 10_000
    assert events(receipt, collector.payments, "IncomeAllocated") == [
        collector.payments.IncomeAllocated(first, collector.gateway, ROOT, large, feeUsd6=fee),
        collector.payments.IncomeAllocated(second, collector.gateway, ROOT, tiny, feeUsd6=0),
    ]
    amounts = [each.amountUsd6 for each in events(receipt, waterfall, "IncomeReceived")]
    assert amounts == [large - fee, tiny]
    assert collector.payments.treasuryOwedUsd6() == fee

    treasury = trustee
    balance_before = stablecoin.balanceOf(treasury)
    receipt = collector.payments.payTreasury(sender=customer)
    assert events(receipt, collector.payments, "TreasuryPaid") == [
        collector.payments.TreasuryPaid(treasury, fee)
    ]
    assert stablecoin.balanceOf(treasury) == balance_before + fee
    with reverts(collector.payments.InferencePayments_ZeroAmount):
        collector.payments.payTreasury(sender=customer)


def test_collect__fee_below_one_unit__rounds_down_to_zero(collector, admin, customer, session_key):
    collector.payments.schedulePlatformFee(500, sender=admin)
    chain.pending_timestamp += FEE_NOTICE
    collector.collect(collector.voucher(customer, session_key, cumulative=1))
    assert collector.payments.treasuryOwedUsd6() == 0

    # The fee is in force, though: a further $20 bear it.
    collector.collect(collector.voucher(customer, session_key, cumulative=1 + 20 * USD))
    assert collector.payments.treasuryOwedUsd6() == 20 * USD * 500 // 10_000
