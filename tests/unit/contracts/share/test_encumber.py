"""ClusterShare.encumber: shares are pledged and stay their owner's."""

import ape
import pytest
from ape import chain

from tests.support.contracts.enforcement import NEVER, ZERO_ADDRESS, let_take
from tests.support.contracts.holdings import HOLDER_FRACTION, HOLDER_SHARES
from tests.support.contracts.income import DAY, UINT256_MAX, delegate, is_close, now, streamed
from tests.support.contracts.scenario import USD, travel_to

MAX_TAKERS = 8


def test_encumber__part_of_the_balance__pledges_the_shares_without_moving_them(
    share, holder, taker
):
    receipt = share.encumber(taker, 7, sender=holder)
    [event] = receipt.decode_logs(share.Encumber)
    assert event.owner == holder.address
    assert event.taker == taker.address
    assert event.amount == 7

    [event] = receipt.decode_logs(share.EncumbranceExtended)
    assert event.owner == holder.address
    assert event.taker == taker.address
    assert event.amount == 7
    assert event.expiresAt == NEVER
    assert not receipt.decode_logs(share.Transfer)

    assert share.balanceOf(holder) == HOLDER_SHARES
    assert share.balanceOf(taker) == 0
    assert share.encumbrances(holder, taker) == share.encumberedBalanceOf(holder) == 7
    assert share.availableBalanceOf(holder) == HOLDER_SHARES - 7
    assert list(share.takersOf(holder)) == [taker.address]
    pledge = share.encumbranceOf(holder, taker)

    assert pledge.amount == 7
    assert pledge.assigned == 0
    assert pledge.expiresAt == NEVER
    assert pledge.payee == ZERO_ADDRESS


def test_encumber__again__adds_up_and_keeps_the_expiry(share, holder, taker):
    until = now() + DAY
    share.encumberUntil(taker, 7, until, sender=holder)
    receipt = share.encumber(taker, 5, sender=holder)
    [event] = receipt.decode_logs(share.Encumber)
    assert event.amount == 5

    [event] = receipt.decode_logs(share.EncumbranceExtended)
    assert event.amount == 7 + 5
    assert event.expiresAt == until
    assert share.encumbranceOf(holder, taker).expiresAt == until
    assert share.encumberedBalanceOf(holder) == 7 + 5
    assert list(share.takersOf(holder)) == [taker.address]


def test_encumber__to_two_takers__keeps_separate_pledges_oldest_first(
    share, holder, taker, newer_taker
):
    share.encumber(taker, 7, sender=holder)
    share.encumber(newer_taker, 5, sender=holder)
    share.encumber(taker, 1, sender=holder)
    assert share.encumbrances(holder, taker) == 7 + 1
    assert share.encumbrances(holder, newer_taker) == 5
    assert share.encumberedBalanceOf(holder) == 7 + 5 + 1
    assert list(share.takersOf(holder)) == [taker.address, newer_taker.address]


def test_encumber__all__owner_can_neither_send_nor_burn_nor_pledge_again(
    share, holder, other_holder, taker, newer_taker
):
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.approve(newer_taker, UINT256_MAX, sender=holder)
    refusal = {"account": holder.address, "available": 0, "amount": 1}

    with ape.reverts(share.ClusterShare_InsufficientAvailable, **refusal):
        share.transfer(other_holder, 1, sender=holder)
    with ape.reverts(share.ClusterShare_InsufficientAvailable, **refusal):
        share.transferFrom(holder, other_holder, 1, sender=newer_taker)
    with ape.reverts(share.ClusterShare_InsufficientAvailable, **refusal):
        share.burn(1, sender=holder)
    with ape.reverts(share.ClusterShare_InsufficientAvailable, **refusal):
        share.encumber(newer_taker, 1, sender=holder)


def test_encumber__shares_arrive_later__they_are_not_pledged(share, holder, other_holder, taker):
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.transfer(holder, 3, sender=other_holder)

    share.transfer(other_holder, 3, sender=holder)

    assert share.balanceOf(holder) == HOLDER_SHARES


def test_encumber__in_mid_stream__owner_keeps_income_and_votes(
    held_share, share, holder, other_holder, taker
):
    delegate(share, holder, sender=holder)
    start = held_share.fund(10_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    assert is_close(
        held_share.earned(holder), streamed(10_000 * USD, start, start + DAY // 3) * HOLDER_FRACTION
    )

    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(holder), 10_000 * USD * HOLDER_FRACTION)
    assert held_share.earned(taker) == 0
    assert share.getVotes(holder) == HOLDER_SHARES
    assert held_share.is_conserved(holder, other_holder)


def test_encumber__zero_shares__refused(share, holder, taker):
    with ape.reverts(share.ClusterShare_ZeroEncumbrance):
        share.encumber(taker, 0, sender=holder)


@pytest.mark.parametrize("amount", [HOLDER_SHARES + 1, 2**64, UINT256_MAX])
def test_encumber__more_than_the_balance__refused(share, holder, taker, amount):
    with ape.reverts(
        share.ERC20InsufficientBalance,
        sender=holder.address,
        balance=HOLDER_SHARES,
        needed=amount,
    ):
        share.encumber(taker, amount, sender=holder)


def test_encumber__more_than_is_available__refused(share, holder, taker, enforcement):
    pledged, frozen = 10, 20
    share.encumber(taker, pledged, sender=holder)
    share.setFrozenTokens(holder, frozen, sender=enforcement)
    available = HOLDER_SHARES - pledged - frozen
    with ape.reverts(
        share.ClusterShare_InsufficientAvailable,
        account=holder.address,
        available=available,
        amount=available + 1,
    ):
        share.encumber(taker, available + 1, sender=holder)
    with ape.reverts(
        share.ERC7943InsufficientUnfrozenBalance,
        account=holder.address,
        amount=HOLDER_SHARES - frozen + 1,
        unfrozen=HOLDER_SHARES - frozen,
    ):
        share.encumber(taker, HOLDER_SHARES - frozen + 1, sender=holder)

    share.encumber(taker, available, sender=holder)
    assert share.availableBalanceOf(holder) == 0


def test_encumber__taker_without_the_role__refused(share, holder, attacker):
    with ape.reverts(share.ClusterShare_NotAnEncumbrancer, taker=attacker.address):
        share.encumber(attacker, 1, sender=holder)
    with ape.reverts(share.ClusterShare_NotAnEncumbrancer, taker=holder.address):
        share.encumber(holder, 1, sender=holder)


def test_encumber__to_a_ninth_taker__refused_until_one_has_released(
    share, scenario, admin, holder, taker
):
    *others, ninth_taker = [f"0x{0x7A0 + i:040x}" for i in range(MAX_TAKERS)]
    let_take(scenario, admin, *others, ninth_taker)
    for each in (taker, *others):
        share.encumber(each, 1, sender=holder)
    with ape.reverts(share.ClusterShare_TooManyTakers, owner=holder.address, limit=MAX_TAKERS):
        share.encumber(ninth_taker, 1, sender=holder)

    share.encumber(others[0], 1, sender=holder)  # An existing pledge can still grow.
    share.release(holder, 1, sender=taker)
    share.encumber(ninth_taker, 1, sender=holder)
    assert len(share.takersOf(holder)) == MAX_TAKERS


def test_encumber__earlier_pledge_has_expired__only_the_new_amount_is_pledged(
    share, holder, other_holder, taker
):
    start = now()
    share.encumberUntil(taker, HOLDER_SHARES, start + 100, sender=holder)
    share.assignIncome(taker, 9, other_holder, sender=holder)
    chain.pending_timestamp = start + 100

    receipt = share.encumber(taker, 7, sender=holder)
    [event] = receipt.decode_logs(share.Release)
    assert event.owner == holder.address
    assert event.taker == taker.address
    assert event.amount == HOLDER_SHARES
    pledge = share.encumbranceOf(holder, taker)
    assert pledge.amount == 7
    assert pledge.assigned == 0
    assert pledge.expiresAt == NEVER
    assert share.accountState(holder).assigned == 0
    assert share.encumberedBalanceOf(holder) == 7


def test_encumber_until__earlier_pledge_has_expired__only_the_new_amount_is_pledged(
    share, holder, other_holder, taker
):
    start = now()
    share.encumberUntil(taker, HOLDER_SHARES, start + 100, sender=holder)
    share.assignIncome(taker, 9, other_holder, sender=holder)
    chain.pending_timestamp = start + 100

    receipt = share.encumberUntil(taker, 7, start + DAY, sender=holder)
    [event] = receipt.decode_logs(share.Release)
    assert event.owner == holder.address
    assert event.taker == taker.address
    assert event.amount == HOLDER_SHARES
    pledge = share.encumbranceOf(holder, taker)
    assert pledge.amount == 7
    assert pledge.assigned == 0
    assert pledge.expiresAt == start + DAY
    assert share.accountState(holder).assigned == 0
    assert share.encumberedBalanceOf(holder) == 7
