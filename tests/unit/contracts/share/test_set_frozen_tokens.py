"""ClusterShare.setFrozenTokens: shares held by order, and with all of them the income too."""

import ape
import pytest
from ape import chain

from tests.support.contracts.enforcement import ALL, DAY, is_conserved
from tests.support.contracts.holdings import (
    HOLDER_FRACTION,
    HOLDER_SHARES,
    OTHER_FRACTION,
    equals_or_one_less,
)
from tests.support.contracts.income import UINT256_MAX, delegate, is_close, streamed
from tests.support.contracts.scenario import SHARE, USD, travel_to


def test_set_frozen_tokens__by_anybody_but_enforcement__refused(
    share, holder, issuer, admin, compliance, customer, attacker
):
    for caller in (holder, issuer, admin, compliance, customer, attacker):
        with ape.reverts(share.ClusterShare_NotEnforcement, account=caller.address):
            share.setFrozenTokens(holder, 1, sender=caller)


def test_set_frozen_tokens__part__is_no_longer_available(share, holder, enforcement):
    receipt = share.setFrozenTokens(holder, SHARE, sender=enforcement)
    assert receipt.return_value is True
    assert [(e.account, e.amount) for e in receipt.decode_logs(share.Frozen)] == [
        (holder.address, SHARE)
    ]
    assert share.getFrozenTokens(holder) == share.accountState(holder).frozen == SHARE
    assert share.availableBalanceOf(holder) == HOLDER_SHARES - SHARE
    assert share.balanceOf(holder) == HOLDER_SHARES


def test_set_frozen_tokens__again__replaces_the_frozen_amount(share, holder, enforcement):
    for amount in (5, 3, HOLDER_SHARES, ALL, 0):
        share.setFrozenTokens(holder, amount, sender=enforcement)
        assert share.getFrozenTokens(holder) == amount
    assert share.availableBalanceOf(holder) == HOLDER_SHARES


@pytest.mark.parametrize("amount", [2**64, 2**64 + 7, UINT256_MAX])
def test_set_frozen_tokens__more_than_64_bits__is_a_full_freeze(share, holder, enforcement, amount):
    before = share.accountState(holder)
    receipt = share.setFrozenTokens(holder, amount, sender=enforcement)
    assert [e.amount for e in receipt.decode_logs(share.Frozen)] == [ALL]
    state = share.accountState(holder)

    assert state.frozen == ALL
    assert state.balance == before.balance
    assert state.encumbered == before.encumbered
    assert state.claimedUsd6 == before.claimedUsd6


def test_set_frozen_tokens__part__transfer_burn_and_pledge_of_it_refused(
    share, holder, other_holder, taker, enforcement
):
    share.setFrozenTokens(holder, HOLDER_SHARES - SHARE, sender=enforcement)
    refusal = {"account": holder.address, "amount": SHARE + 1, "unfrozen": SHARE}
    with ape.reverts(share.ERC7943InsufficientUnfrozenBalance, **refusal):
        share.transfer(other_holder, SHARE + 1, sender=holder)

    share.approve(other_holder, UINT256_MAX, sender=holder)
    with ape.reverts(share.ERC7943InsufficientUnfrozenBalance, **refusal):
        share.transferFrom(holder, other_holder, SHARE + 1, sender=other_holder)
    with ape.reverts(share.ERC7943InsufficientUnfrozenBalance, **refusal):
        share.burn(SHARE + 1, sender=holder)
    with ape.reverts(share.ERC7943InsufficientUnfrozenBalance, **refusal):
        share.encumber(taker, SHARE + 1, sender=holder)

    share.transfer(other_holder, SHARE, sender=holder)
    assert share.balanceOf(holder) == HOLDER_SHARES - SHARE


def test_set_frozen_tokens__more_than_the_balance__also_freezes_shares_that_arrive(
    share, holder, other_holder, enforcement
):
    share.setFrozenTokens(holder, HOLDER_SHARES + SHARE, sender=enforcement)
    share.transfer(holder, SHARE, sender=other_holder)
    assert share.availableBalanceOf(holder) == 0
    share.transfer(holder, 7, sender=other_holder)
    assert share.availableBalanceOf(holder) == 7


def test_set_frozen_tokens__of_an_account_without_shares__freezes_shares_that_arrive(
    share, scenario, holder, newcomer, enforcement
):
    scenario.attest(newcomer)
    share.setFrozenTokens(newcomer, 5, sender=enforcement)
    share.transfer(newcomer, 8, sender=holder)
    assert share.availableBalanceOf(newcomer) == 8 - 5


def test_set_frozen_tokens__of_encumbered_shares__taker_cannot_move_the_frozen_part(
    share, holder, other_holder, taker, enforcement
):
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.setFrozenTokens(holder, SHARE, sender=enforcement)
    assert share.availableBalanceOf(holder) == 0
    assert share.encumbrances(holder, taker) == HOLDER_SHARES
    with ape.reverts(
        share.ERC7943InsufficientUnfrozenBalance,
        account=holder.address,
        amount=HOLDER_SHARES,
        unfrozen=HOLDER_SHARES - SHARE,
    ):
        share.transferFrom(holder, other_holder, HOLDER_SHARES, sender=taker)

    share.transferFrom(holder, other_holder, HOLDER_SHARES - SHARE, sender=taker)
    assert share.encumbrances(holder, taker) == SHARE

    share.release(holder, SHARE, sender=taker)
    assert share.availableBalanceOf(holder) == 0


@pytest.mark.parametrize(
    ("frozen", "older_unfrozen", "newer_unfrozen"),
    [
        pytest.param(10, 60, 30, id="only free shares"),
        pytest.param(11, 60, 29, id="part of the newer pledge"),
        pytest.param(40, 60, 0, id="all of the newer pledge"),
        pytest.param(41, 59, 0, id="part of the older pledge"),
        pytest.param(100, 0, 0, id="whole balance"),
        pytest.param(ALL, 0, 0, id="full freeze"),
    ],
)
def test_set_frozen_tokens__two_pledges__freezes_the_newer_one_first(
    share, holder, other_holder, takers, enforcement, frozen, older_unfrozen, newer_unfrozen
):
    """The holder has 100 units: 60 pledged to the older taker, 30 to the newer, and 10 free."""
    older_taker, newer_taker = takers
    share.transfer(other_holder, HOLDER_SHARES - 100, sender=holder)
    share.encumber(older_taker, 60, sender=holder)
    share.encumber(newer_taker, 30, sender=holder)
    share.setFrozenTokens(holder, frozen, sender=enforcement)

    pledges = [(newer_taker, 30, newer_unfrozen), (older_taker, 60, older_unfrozen)]
    for taker, pledged, unfrozen in pledges:
        if unfrozen < pledged:
            with ape.reverts(
                share.ERC7943InsufficientUnfrozenBalance,
                account=holder.address,
                amount=unfrozen + 1,
                unfrozen=unfrozen,
            ):
                share.transferFrom(holder, other_holder, unfrozen + 1, sender=taker)
        share.transferFrom(holder, other_holder, unfrozen, sender=taker)
    assert share.balanceOf(holder) == 100 - older_unfrozen - newer_unfrozen


def test_set_frozen_tokens__taker_also_has_an_allowance__cannot_move_frozen_shares(
    share, holder, other_holder, taker, enforcement
):
    share.encumber(taker, 5, sender=holder)
    share.approve(taker, UINT256_MAX, sender=holder)
    share.setFrozenTokens(holder, HOLDER_SHARES - 8, sender=enforcement)
    with ape.reverts(
        share.ERC7943InsufficientUnfrozenBalance, account=holder.address, amount=9, unfrozen=8
    ):
        share.transferFrom(holder, other_holder, 9, sender=taker)

    share.transferFrom(holder, other_holder, 8, sender=taker)
    assert share.encumbrances(holder, taker) == 0


@pytest.mark.parametrize("amount", [0, 1, HOLDER_SHARES, ALL - 1])
def test_set_frozen_tokens__anything_but_a_full_freeze__income_is_paid(
    held_share, share, holder, enforcement, amount
):
    start = held_share.fund(4_000 * USD).timestamp
    share.setFrozenTokens(holder, amount, sender=enforcement)
    travel_to(start + 2 * DAY)  # The stream has ended.
    claimed = share.claim(sender=holder).return_value
    assert equals_or_one_less(claimed, 4_000 * USD * HOLDER_FRACTION)


def test_set_frozen_tokens__full_freeze__income_accrues_but_cannot_be_claimed(
    held_share, share, holder, other_holder, attacker, enforcement
):
    start = held_share.fund(4_000 * USD).timestamp
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    travel_to(start + 2 * DAY)  # The stream has ended.
    share.setPayee(attacker, sender=holder)  # Naming a payee does not get around the freeze.

    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=holder.address):
        share.claim(sender=holder)
    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=holder.address):
        share.claimFor(holder, sender=attacker)
    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=holder.address):
        share.claimTo(holder, attacker, sender=enforcement)
    assert share.claim(sender=other_holder).return_value > 0
    assert is_close(held_share.earned(holder), 4_000 * USD * HOLDER_FRACTION)
    assert held_share.is_conserved(holder, other_holder)

    # Only a freeze of `ALL` blocks income.
    share.setFrozenTokens(holder, ALL - 1, sender=enforcement)
    share.setPayee(holder, sender=holder)
    claimed = share.claim(sender=holder).return_value
    assert equals_or_one_less(claimed, 4_000 * USD * HOLDER_FRACTION)


def test_set_frozen_tokens__full_freeze__assigned_income_cannot_be_claimed(
    held_share, share, holder, other_holder, taker, customer, enforcement
):
    payee = customer
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.assignIncome(taker, HOLDER_SHARES, payee, sender=holder)
    start = held_share.fund(4_000 * USD).timestamp
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    travel_to(start + 2 * DAY)  # The stream has ended.
    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=holder.address):
        share.claimAssigned(holder, payee, sender=payee)

    # Freezing just the balance, unlike `ALL`, does not block income.
    share.setFrozenTokens(holder, HOLDER_SHARES, sender=enforcement)
    paid = share.claimAssigned(holder, payee, sender=payee).return_value
    assert equals_or_one_less(paid, 4_000 * USD * HOLDER_FRACTION)
    assert is_conserved(share, owners=(holder, other_holder), interests=[(holder, payee)])


def test_set_frozen_tokens__in_mid_stream__moves_no_income_and_no_votes(
    held_share, share, holder, other_holder, enforcement
):
    delegate(share, holder, sender=holder)
    start = held_share.fund(4_000 * USD).timestamp
    for step, amount in enumerate((1, HOLDER_SHARES, ALL, 0, ALL), start=1):
        chain.pending_timestamp = start + step * DAY // 7
        share.setFrozenTokens(holder, amount, sender=enforcement)
        income_so_far = streamed(4_000 * USD, start, start + step * DAY // 7)
        assert is_close(held_share.earned(holder), income_so_far * HOLDER_FRACTION)
        assert is_close(held_share.earned(other_holder), income_so_far * OTHER_FRACTION)

    assert share.getVotes(holder) == HOLDER_SHARES
    assert held_share.is_conserved(holder, other_holder)


def test_set_frozen_tokens__all_but_five_units__can_transfer_is_true_up_to_five(
    share, holder, other_holder, enforcement
):
    share.setFrozenTokens(holder, HOLDER_SHARES - 5, sender=enforcement)
    assert share.canTransfer(holder, other_holder, 5)
    assert not share.canTransfer(holder, other_holder, 6)
    assert share.canSend(holder)
    assert share.canReceive(holder)
