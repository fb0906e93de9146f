"""ClusterShare.claim: a holder takes whole units of income, the fraction stays theirs."""

from __future__ import annotations

import ape
import pytest
from ape import chain

from tests.support.contracts.income import (
    DAY,
    SCALE,
    OpenShare,
    is_close,
    is_rounded_down,
    streamed,
)
from tests.support.contracts.scenario import USD, travel_to

HOLDER_SHARES = 300_000 * 10**6


@pytest.fixture
def start(held_share: OpenShare) -> int:
    """The second at which $10,000 began to stream."""
    return int(held_share.fund(10_000 * USD).timestamp)


def test_claim__in_mid_stream__pays_what_was_claimable_and_keeps_the_fraction(
    held_share, share, stablecoin, holder, start
):
    chain.pending_timestamp = start + DAY // 7
    receipt = share.claim(sender=holder)
    exact = streamed(10_000 * USD, start, start + DAY // 7) * 3 / 4
    paid = receipt.return_value
    assert is_rounded_down(paid, exact)
    assert stablecoin.balanceOf(holder) == paid
    [event] = receipt.decode_logs(share.IncomeClaimed)
    assert event.owner == holder.address
    assert event.payee == holder.address
    assert event.amountUsd6 == paid
    assert event.claimedUsd6 == paid
    assert share.claimedUsd6(holder) == share.earnedUsd6(holder) == paid
    assert share.claimableUsd6(holder) == 0
    assert 0 < share.accountState(holder).earned < SCALE
    assert is_close(held_share.earned(holder), exact)


def test_claim__many_times__pays_as_much_as_once(
    held_share, share, stablecoin, holder, other_holder, start
):
    for hour in range(1, 31):
        chain.pending_timestamp = start + hour * 3_600
        if share.claimableUsd6(holder):
            share.claim(sender=holder)
    travel_to(start + 2 * DAY)
    assert share.earnedUsd6(holder) in (7_500 * USD - 1, 7_500 * USD)
    assert stablecoin.balanceOf(holder) == share.claimedUsd6(holder)
    assert held_share.is_conserved(holder, other_holder)


def test_claim__all_after_the_end__less_than_a_unit_a_holder_left(
    held_share, share, stablecoin, holder, other_holder, start
):
    travel_to(start + 2 * DAY)
    share.claim(sender=holder)
    share.claim(sender=other_holder)
    assert all(share.accountState(each).earned < SCALE for each in (holder, other_holder))
    assert stablecoin.balanceOf(share) <= 2
    assert held_share.is_conserved(holder, other_holder)


@pytest.mark.usefixtures("start")
def test_claim__nothing_earned__refused(share, attacker):
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=attacker.address):
        share.claim(sender=attacker)


def test_claim__less_than_a_unit_earned__refused(held_share, share, other_holder):
    held_share.fund(3)
    chain.mine(deltatime=2 * DAY)
    assert held_share.earned(other_holder) > 0
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=other_holder.address):
        share.claim(sender=other_holder)


def test_claim__after_all_shares_are_sold__pays_what_was_earned_before(
    held_share, share, stablecoin, holder, other_holder, start
):
    chain.pending_timestamp = start + DAY // 3
    share.transfer(other_holder, HOLDER_SHARES, sender=holder)
    travel_to(start + 2 * DAY)
    share.claim(sender=holder)
    assert is_rounded_down(
        stablecoin.balanceOf(holder), streamed(10_000 * USD, start, start + DAY // 3) * 3 / 4
    )
    assert held_share.is_conserved(holder, other_holder)


def test_claim__stablecoin_paused__refused_and_nothing_lost(
    share, stablecoin, deployer, holder, start
):
    travel_to(start + 2 * DAY)
    claimable = share.claimableUsd6(holder)
    stablecoin.pause(sender=deployer)
    with ape.reverts("Pausable: paused"):
        share.claim(sender=holder)
    assert share.claimableUsd6(holder) == claimable
    stablecoin.unpause(sender=deployer)
    assert share.claim(sender=holder).return_value == claimable


def test_claim__holder_blacklisted_by_the_stablecoin__hurts_that_holder_alone(
    share, stablecoin, deployer, holder, other_holder, start
):
    travel_to(start + DAY // 2)
    stablecoin.blacklist(holder, sender=deployer)
    with ape.reverts("Blacklistable: account is blacklisted"):
        share.claim(sender=holder)
    assert share.claim(sender=other_holder).return_value > 0
    share.transfer(other_holder, 1, sender=holder)
    travel_to(start + 2 * DAY)
    stablecoin.unBlacklist(holder, sender=deployer)
    assert share.claim(sender=holder).return_value in (7_500 * USD - 1, 7_500 * USD)
