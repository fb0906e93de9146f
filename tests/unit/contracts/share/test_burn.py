"""ClusterShare.burn: a holder destroys shares, to zero or down to the least supply."""

import ape
import pytest
from ape import chain

from tests.support.contracts.holdings import HOLDER_FRACTION, HOLDER_SHARES, OTHER_SHARES
from tests.support.contracts.income import (
    DAY,
    MIN_SUPPLY,
    delegate,
    is_close,
    past,
    set_held,
    streamed,
)
from tests.support.contracts.scenario import SHARE, USD, travel_to

ZERO_ADDRESS = "0x" + "00" * 20


def test_burn__part_of_the_balance__lowers_balance_and_supply(share, holder):
    receipt = share.burn(7, sender=holder)
    assert share.balanceOf(holder) == HOLDER_SHARES - 7
    assert share.totalSupply() == HOLDER_SHARES + OTHER_SHARES - 7

    [event] = receipt.decode_logs(share.Transfer)
    assert event["from"] == holder.address
    assert event["to"] == ZERO_ADDRESS
    assert event["value"] == 7
    assert share.getPastTotalSupply(past(receipt)) == HOLDER_SHARES + OTHER_SHARES - 7


def test_burn__in_mid_stream__burner_keeps_income_and_others_earn_the_rest(
    held_share, share, holder, other_holder
):
    start = held_share.fund(10_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 2
    share.burn(HOLDER_SHARES, sender=holder)
    until_burn = streamed(10_000 * USD, start, start + DAY // 2)
    travel_to(start + 2 * DAY)  # The stream has ended.

    assert is_close(held_share.earned(holder), until_burn * HOLDER_FRACTION)
    assert is_close(held_share.earned(other_holder), 10_000 * USD - until_burn * HOLDER_FRACTION)
    assert held_share.is_conserved(holder, other_holder)


def test_burn__all_shares__stream_pauses_and_earned_income_is_kept(
    held_share, share, holder, other_holder
):
    start = held_share.fund(10_000 * USD).timestamp
    share.burn(HOLDER_SHARES, sender=holder)
    share.burn(OTHER_SHARES, sender=other_holder)

    assert share.totalSupply() == 0
    unstreamed = share.streamState().unstreamed
    earned = (held_share.earned(holder), held_share.earned(other_holder))
    travel_to(start + 30 * DAY)
    assert share.streamState().unstreamed == unstreamed > 0
    assert (held_share.earned(holder), held_share.earned(other_holder)) == earned
    assert share.streamState().ratePerSecond > 0
    assert held_share.is_conserved(holder, other_holder)


def test_burn__leaves_less_than_the_minimum__refused(share, holder, other_holder):
    share.burn(OTHER_SHARES, sender=other_holder)
    with ape.reverts(share.ClusterShare_SupplyTooSmall, supply=MIN_SUPPLY - 1, minimum=MIN_SUPPLY):
        share.burn(HOLDER_SHARES - MIN_SUPPLY + 1, sender=holder)
    share.burn(HOLDER_SHARES - MIN_SUPPLY, sender=holder)
    assert share.totalSupply() == MIN_SUPPLY


def test_burn__more_than_the_balance__refused(share, holder, attacker):
    with ape.reverts(
        share.ERC20InsufficientBalance,
        sender=holder.address,
        balance=HOLDER_SHARES,
        needed=HOLDER_SHARES + 1,
    ):
        share.burn(HOLDER_SHARES + 1, sender=holder)
    with ape.reverts(share.ERC20InsufficientBalance, balance=0, needed=1):
        share.burn(1, sender=attacker)


def test_burn__more_than_is_available__refused(held_share, share, holder, admin):
    set_held(held_share, holder, admin, encumbered=SHARE, frozen=2 * SHARE)
    free = HOLDER_SHARES - 3 * SHARE
    with ape.reverts(
        share.ClusterShare_InsufficientAvailable,
        account=holder.address,
        available=free,
        amount=free + 1,
    ):
        share.burn(free + 1, sender=holder)

    share.burn(free, sender=holder)
    assert share.balanceOf(holder) == 3 * SHARE


def test_burn__delegated__votes_fall(share, holder, other_holder):
    delegate(share, other_holder, sender=holder)
    share.burn(SHARE, sender=holder)
    assert share.getVotes(other_holder) == HOLDER_SHARES - SHARE


@pytest.mark.parametrize("burns", [1, 3])
def test_burn__zero_shares__moves_no_income(held_share, share, holder, other_holder, burns):
    start = held_share.fund(1_000 * USD).timestamp
    for _ in range(burns):
        share.burn(0, sender=other_holder)
    travel_to(start + DAY // 3)
    exact = streamed(1_000 * USD, start, start + DAY // 3)
    assert is_close(held_share.earned(holder), exact * HOLDER_FRACTION)
    assert held_share.is_conserved(holder, other_holder)
