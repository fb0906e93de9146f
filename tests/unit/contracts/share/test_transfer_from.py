"""ClusterShare.transferFrom: an allowance moves shares under the same rules as a transfer, and a
taker delivers what was encumbered to it."""

from fractions import Fraction

import ape
import pytest
from ape import chain

from rackstream.chain import roles
from tests.support.contracts.enforcement import ALL, ZERO_ADDRESS, is_conserved
from tests.support.contracts.holdings import (
    HOLDER_FRACTION,
    HOLDER_SHARES,
    OTHER_FRACTION,
    OTHER_SHARES,
)
from tests.support.contracts.income import (
    DAY,
    SCALE,
    UINT256_MAX,
    delegate,
    is_close,
    now,
    set_held,
    streamed,
)
from tests.support.contracts.scenario import USD, travel_to


@pytest.mark.parametrize(
    ("allowed", "left"),
    [
        pytest.param(10, 3, id="partly spent"),
        pytest.param(7, 0, id="fully spent"),
        pytest.param(UINT256_MAX, UINT256_MAX, id="unlimited"),
    ],
)
def test_transfer_from__allowed__moves_and_spends_the_allowance(
    share, holder, other_holder, spender, allowed, left
):
    share.approve(spender, allowed, sender=holder)
    share.transferFrom(holder, other_holder, 7, sender=spender)
    assert share.balanceOf(holder) == HOLDER_SHARES - 7
    assert share.allowance(holder, spender) == left


def test_transfer_from__more_than_allowed__refused(share, holder, other_holder, spender):
    share.approve(spender, 6, sender=holder)
    with ape.reverts(
        share.ERC20InsufficientAllowance, spender=spender.address, allowance=6, needed=7
    ):
        share.transferFrom(holder, other_holder, 7, sender=spender)


def test_transfer_from__to_an_unattested_wallet__refused(share, holder, attacker):
    share.approve(attacker, 7, sender=holder)
    with ape.reverts(share.ERC7943CannotReceive, account=attacker.address):
        share.transferFrom(holder, attacker, 7, sender=attacker)


def test_transfer_from__more_than_is_available__refused(
    held_share, share, holder, other_holder, spender, admin
):
    share.approve(spender, UINT256_MAX, sender=holder)
    set_held(held_share, holder, admin, encumbered=HOLDER_SHARES - 6, frozen=0)
    with ape.reverts(share.ClusterShare_InsufficientAvailable, available=6, amount=7):
        share.transferFrom(holder, other_holder, 7, sender=spender)


def test_transfer_from__in_mid_stream__income_as_with_a_transfer(
    held_share, share, holder, other_holder, spender
):
    start = held_share.fund(10_000 * USD).timestamp
    share.approve(spender, HOLDER_SHARES, sender=holder)
    chain.pending_timestamp = start + DAY // 3
    share.transferFrom(holder, other_holder, HOLDER_SHARES, sender=spender)
    income_before = streamed(10_000 * USD, start, start + DAY // 3)

    assert is_close(held_share.earned(holder), income_before * HOLDER_FRACTION)
    assert is_close(held_share.earned(other_holder), income_before * OTHER_FRACTION)
    assert held_share.earned(spender) == 0


# ---------------------------------------------------------------------- delivery


@pytest.mark.parametrize(("amount", "logged_releases"), [(0, []), (3, [3]), (7, [7])])
def test_transfer_from__by_a_taker__spends_the_pledge_and_not_the_allowance(
    share, holder, other_holder, taker, amount, logged_releases
):
    share.encumber(taker, 7, sender=holder)
    share.approve(taker, 100, sender=holder)
    balance_before = share.balanceOf(other_holder)
    receipt = share.transferFrom(holder, other_holder, amount, sender=taker)
    assert receipt.return_value is True

    [event] = receipt.decode_logs(share.Transfer)
    assert event["from"] == holder.address
    assert event["to"] == other_holder.address
    assert event["value"] == amount
    assert [e.amount for e in receipt.decode_logs(share.Release)] == logged_releases
    assert share.balanceOf(holder) == HOLDER_SHARES - amount
    assert share.balanceOf(other_holder) == balance_before + amount
    assert share.encumbrances(holder, taker) == share.encumberedBalanceOf(holder) == 7 - amount
    assert share.allowance(holder, taker) == 100


def test_transfer_from__by_a_taker_beyond_its_encumbrance__spends_the_allowance_for_the_rest(
    share, holder, other_holder, taker
):
    share.encumber(taker, 7, sender=holder)
    share.approve(taker, 5, sender=holder)
    with ape.reverts(
        share.ERC20InsufficientAllowance, spender=taker.address, allowance=5, needed=6
    ):
        share.transferFrom(holder, other_holder, 7 + 6, sender=taker)

    share.transferFrom(holder, other_holder, 7 + 5, sender=taker)
    assert share.allowance(holder, taker) == 0
    assert share.encumberedBalanceOf(holder) == 0
    assert share.balanceOf(holder) == HOLDER_SHARES - 7 - 5


def test_transfer_from__by_a_taker_beyond_what_is_available_or_unfrozen__refused(
    share, holder, other_holder, taker, newer_taker, enforcement
):
    """Of 10 units, 7 are pledged to the taker, 2 to another, and 1 is free. It can move 8."""
    share.transfer(other_holder, HOLDER_SHARES - 10, sender=holder)
    share.encumber(taker, 7, sender=holder)
    share.encumber(newer_taker, 2, sender=holder)
    share.approve(taker, UINT256_MAX, sender=holder)

    with ape.reverts(
        share.ClusterShare_InsufficientAvailable, account=holder.address, available=1, amount=2
    ):
        share.transferFrom(holder, other_holder, 7 + 2, sender=taker)
    with ape.reverts(share.ERC20InsufficientBalance, sender=holder.address, balance=10, needed=11):
        share.transferFrom(holder, other_holder, 11, sender=taker)

    # A freeze of 4 takes the free unit, the newer pledge, and one unit of the taker's pledge.
    share.setFrozenTokens(holder, 4, sender=enforcement)
    with ape.reverts(
        share.ERC7943InsufficientUnfrozenBalance, account=holder.address, amount=7, unfrozen=10 - 4
    ):
        share.transferFrom(holder, other_holder, 7, sender=taker)

    share.setFrozenTokens(holder, 0, sender=enforcement)
    # Without the freeze, it moves its own pledge and the free unit.
    share.transferFrom(holder, other_holder, 7 + 1, sender=taker)
    assert share.encumbrances(holder, newer_taker) == share.balanceOf(holder) == 2


def test_transfer_from__by_a_taker_whose_role_was_taken__refused(
    share, scenario, admin, holder, other_holder, taker
):
    share.encumber(taker, 7, sender=holder)
    share.approve(taker, UINT256_MAX, sender=holder)
    scenario.system.authority.revokeRole(roles.ENCUMBRANCER_ROLE, taker, sender=admin)
    with ape.reverts(share.ClusterShare_NotAnEncumbrancer, taker=taker.address):
        share.transferFrom(holder, other_holder, 1, sender=taker)

    share.release(holder, 7, sender=taker)
    # Without the pledge, its ordinary allowance works.
    share.transferFrom(holder, other_holder, 1, sender=taker)


def test_transfer_from__by_a_taker_just_before_the_expiry__accepted(
    share, holder, other_holder, taker
):
    until = now() + 100
    share.encumberUntil(taker, 7, until, sender=holder)
    chain.pending_timestamp = until - 1
    share.transferFrom(holder, other_holder, 7, sender=taker)
    assert share.balanceOf(holder) == HOLDER_SHARES - 7


@pytest.mark.parametrize("seconds_late", [0, 1])
def test_transfer_from__by_a_taker_from_the_expiry_on__refused(
    seconds_late, share, holder, other_holder, taker
):
    until = now() + 100
    share.encumberUntil(taker, 7, until, sender=holder)
    chain.pending_timestamp = until + seconds_late

    with ape.reverts(
        share.ClusterShare_EncumbranceExpired,
        owner=holder.address,
        taker=taker.address,
        expiresAt=until,
    ):
        share.transferFrom(holder, other_holder, 7, sender=taker)


def test_transfer_from__by_a_taker_to_an_ineligible_wallet__refused(
    share, scenario, holder, taker, attacker
):
    share.encumber(taker, 7, sender=holder)
    for to in (attacker.address, taker.address, share.address):
        with ape.reverts(share.ERC7943CannotReceive, account=to):
            share.transferFrom(holder, to, 7, sender=taker)
    with ape.reverts(share.ERC20InvalidReceiver, receiver=ZERO_ADDRESS):
        share.transferFrom(holder, ZERO_ADDRESS, 7, sender=taker)

    scenario.attest(taker)
    share.transferFrom(holder, taker, 7, sender=taker)
    assert share.balanceOf(taker) == 7


def test_transfer_from__by_a_taker_to_the_owner__releases(share, holder, taker):
    share.encumber(taker, 7, sender=holder)
    share.transferFrom(holder, holder, 5, sender=taker)
    assert share.balanceOf(holder) == HOLDER_SHARES
    assert share.encumbrances(holder, taker) == 7 - 5


def test_transfer_from__by_a_taker_of_a_holder_fully_frozen__refused(
    share, holder, other_holder, taker, enforcement
):
    share.encumber(taker, 7, sender=holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    with ape.reverts(share.ERC7943InsufficientUnfrozenBalance, amount=1, unfrozen=0):
        share.transferFrom(holder, other_holder, 1, sender=taker)


def test_transfer_from__taker_without_a_pledge_from_this_owner__needs_an_allowance(
    share, holder, other_holder, taker, newer_taker
):
    """Neither another owner's pledge nor a pledge to another taker counts."""
    share.encumber(taker, 7, sender=other_holder)
    share.encumber(newer_taker, 7, sender=holder)
    with ape.reverts(
        share.ERC20InsufficientAllowance, spender=taker.address, allowance=0, needed=1
    ):
        share.transferFrom(holder, other_holder, 1, sender=taker)


def test_transfer_from__by_a_taker_in_mid_stream__income_and_votes_move_from_then_on(
    held_share, share, holder, other_holder, taker, newcomer
):
    """In eighths of all shares: the payee earns on 2 throughout. The holder earns on 4 before the
    transfer and on 1 after it; the other holder on 2, then on 5.
    """
    payee = newcomer
    delegate(share, holder, sender=holder)
    delegate(share, other_holder, sender=other_holder)
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.assignIncome(taker, HOLDER_SHARES // 3, payee, sender=holder)
    start = held_share.fund(8_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3
    share.transferFrom(holder, other_holder, HOLDER_SHARES // 2, sender=taker)

    assert share.interestState(holder, payee).units == HOLDER_SHARES // 3
    assert share.getVotes(holder) == HOLDER_SHARES // 2
    assert share.getVotes(other_holder) == OTHER_SHARES + HOLDER_SHARES // 2
    income_before = streamed(8_000 * USD, start, start + DAY // 3)
    assert is_close(held_share.earned(holder), income_before * 4 / 8)

    travel_to(start + 2 * DAY)  # The stream has ended.
    income_after = 8_000 * USD - income_before
    assert is_close(held_share.earned(holder), income_before * 4 / 8 + income_after / 8)
    assert is_close(held_share.earned(other_holder), income_before * 2 / 8 + income_after * 5 / 8)
    interest = Fraction(share.interestState(holder, payee).earned, SCALE)
    assert is_close(interest, 8_000 * USD * 2 // 8)
    assert is_conserved(share, owners=(holder, other_holder), interests=[(holder, payee)])
