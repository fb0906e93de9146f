"""ClusterShare.claim: a holder takes whole units of income, the fraction stays theirs."""

import ape
import pytest
from ape import chain

from tests.support.contracts.holdings import HOLDER_FRACTION, HOLDER_SHARES, equals_or_one_less
from tests.support.contracts.income import (
    DAY,
    SCALE,
    OpenShare,
    is_close,
    is_rounded_down,
    streamed,
)
from tests.support.contracts.scenario import USD, travel_to

FUNDING = 10_000 * USD


@pytest.fixture
def stream_start(held_share: OpenShare) -> int:
    """The second at which $10,000 began to stream."""
    return int(held_share.fund(FUNDING).timestamp)


def test_claim__in_mid_stream__pays_whole_units_and_keeps_the_fraction(
    held_share, share, stablecoin, holder, stream_start
):
    chain.pending_timestamp = stream_start + DAY // 7
    receipt = share.claim(sender=holder)
    exact = streamed(FUNDING, stream_start, stream_start + DAY // 7) * HOLDER_FRACTION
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
    assert 0 < share.accountState(holder).earned < SCALE  # A fraction of one unit.
    assert is_close(held_share.earned(holder), exact)


def test_claim__every_hour__pays_as_much_as_one_claim(
    held_share, share, stablecoin, holder, other_holder, stream_start
):
    for hour in range(1, 31):
        chain.pending_timestamp = stream_start + hour * 3_600
        if share.claimableUsd6(holder):
            share.claim(sender=holder)
    travel_to(stream_start + 2 * DAY)  # The stream has ended.
    assert equals_or_one_less(share.earnedUsd6(holder), FUNDING * HOLDER_FRACTION)
    assert stablecoin.balanceOf(holder) == share.claimedUsd6(holder)
    assert held_share.is_conserved(holder, other_holder)


def test_claim__both_holders_after_the_stream__at_most_one_unit_each_is_left(
    held_share, share, stablecoin, holder, other_holder, stream_start
):
    travel_to(stream_start + 2 * DAY)  # The stream has ended.
    share.claim(sender=holder)
    share.claim(sender=other_holder)
    assert all(share.accountState(each).earned < SCALE for each in (holder, other_holder))
    assert stablecoin.balanceOf(share) <= 2
    assert held_share.is_conserved(holder, other_holder)


@pytest.mark.usefixtures("stream_start")
def test_claim__nothing_earned__refused(share, attacker):
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=attacker.address):
        share.claim(sender=attacker)


def test_claim__less_than_a_unit_earned__refused(held_share, share, other_holder):
    """`other_holder` earns a quarter of the 3 units."""
    held_share.fund(3)
    chain.mine(deltatime=2 * DAY)
    assert held_share.earned(other_holder) > 0
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=other_holder.address):
        share.claim(sender=other_holder)


def test_claim__after_all_shares_are_sold__pays_what_was_earned_before(
    held_share, share, stablecoin, holder, other_holder, stream_start
):
    chain.pending_timestamp = stream_start + DAY // 3
    share.transfer(other_holder, HOLDER_SHARES, sender=holder)
    travel_to(stream_start + 2 * DAY)  # The stream has ended.
    share.claim(sender=holder)

    assert is_rounded_down(
        stablecoin.balanceOf(holder),
        streamed(FUNDING, stream_start, stream_start + DAY // 3) * HOLDER_FRACTION,
    )
    assert held_share.is_conserved(holder, other_holder)


def test_claim__stablecoin_paused__refused_and_nothing_lost(
    share, stablecoin, deployer, holder, stream_start
):
    travel_to(stream_start + 2 * DAY)  # The stream has ended.
    claimable = share.claimableUsd6(holder)
    stablecoin.pause(sender=deployer)
    with ape.reverts("Pausable: paused"):
        share.claim(sender=holder)
    assert share.claimableUsd6(holder) == claimable

    stablecoin.unpause(sender=deployer)
    assert share.claim(sender=holder).return_value == claimable


def test_claim__holder_blacklisted_by_the_stablecoin__blocks_only_that_holders_claim(
    share, stablecoin, deployer, holder, other_holder, stream_start
):
    travel_to(stream_start + DAY // 2)
    stablecoin.blacklist(holder, sender=deployer)
    with ape.reverts("Blacklistable: account is blacklisted"):
        share.claim(sender=holder)
    assert share.claim(sender=other_holder).return_value > 0

    # The holder can still transfer shares, and is paid in full once it is off the blacklist.
    share.transfer(other_holder, 1, sender=holder)
    travel_to(stream_start + 2 * DAY)  # The stream has ended.
    stablecoin.unBlacklist(holder, sender=deployer)
    claimed = share.claim(sender=holder).return_value
    assert equals_or_one_less(claimed, FUNDING * HOLDER_FRACTION)
