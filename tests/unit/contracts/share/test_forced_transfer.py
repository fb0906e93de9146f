"""ClusterShare.forcedTransfer: frozen shares move by order, whatever their owner may or has
pledged."""

from fractions import Fraction

import ape
import pytest
from ape import chain

from tests.support.contracts.enforcement import (
    ALL,
    DAY,
    ZERO_ADDRESS,
    is_conserved,
)
from tests.support.contracts.holdings import HOLDER_FRACTION, HOLDER_SHARES, OTHER_SHARES
from tests.support.contracts.income import SCALE, UINT256_MAX, delegate, is_close, streamed
from tests.support.contracts.scenario import SHARE, USD, travel_to


def test_forced_transfer__by_anybody_but_enforcement__refused(
    share, holder, other_holder, issuer, admin, attacker, enforcement
):
    share.setFrozenTokens(holder, 5, sender=enforcement)
    for caller in (holder, other_holder, issuer, admin, attacker):
        with ape.reverts(share.ClusterShare_NotEnforcement, account=caller.address):
            share.forcedTransfer(holder, other_holder, 1, sender=caller)


def test_forced_transfer__part_of_the_frozen_shares__moves_and_unfreezes_them(
    share, holder, other_holder, enforcement
):
    share.setFrozenTokens(holder, 5 * SHARE, sender=enforcement)
    receipt = share.forcedTransfer(holder, other_holder, 2 * SHARE, sender=enforcement)
    assert receipt.return_value is True
    assert share.balanceOf(holder) == HOLDER_SHARES - 2 * SHARE
    assert share.balanceOf(other_holder) == OTHER_SHARES + 2 * SHARE
    assert share.getFrozenTokens(holder) == 3 * SHARE
    assert share.getFrozenTokens(other_holder) == 0
    assert share.availableBalanceOf(holder) == HOLDER_SHARES - 5 * SHARE
    moved = (holder.address, other_holder.address, 2 * SHARE)
    [event] = receipt.decode_logs(share.Transfer)
    assert (event["from"], event["to"], event["value"]) == moved

    [event] = receipt.decode_logs(share.ForcedTransfer)
    assert (event["from"], event["to"], event["amount"]) == moved
    [event] = receipt.decode_logs(share.Frozen)
    assert event.account == holder.address
    assert event.amount == 3 * SHARE


def test_forced_transfer__of_a_holder_fully_frozen__the_rest_stays_fully_frozen(
    share, holder, other_holder, enforcement
):
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    share.forcedTransfer(holder, other_holder, HOLDER_SHARES - 1, sender=enforcement)
    assert share.balanceOf(holder) == 1
    assert share.getFrozenTokens(holder) == ALL
    share.forcedTransfer(holder, other_holder, 1, sender=enforcement)
    assert share.balanceOf(holder) == 0
    assert share.getFrozenTokens(holder) == ALL


@pytest.mark.parametrize("frozen", [0, 5])
def test_forced_transfer__more_than_is_frozen__refused(
    share, holder, other_holder, enforcement, frozen
):
    share.setFrozenTokens(holder, frozen, sender=enforcement)
    with ape.reverts(
        share.ClusterShare_NotFrozen, account=holder.address, frozen=frozen, amount=frozen + 1
    ):
        share.forcedTransfer(holder, other_holder, frozen + 1, sender=enforcement)


@pytest.mark.parametrize("amount", [HOLDER_SHARES + 1, 2**64, UINT256_MAX])
def test_forced_transfer__more_than_the_balance__refused(
    share, holder, other_holder, enforcement, amount
):
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    with ape.reverts(
        share.ERC20InsufficientBalance, sender=holder.address, balance=HOLDER_SHARES, needed=amount
    ):
        share.forcedTransfer(holder, other_holder, amount, sender=enforcement)


def test_forced_transfer__to_itself_or_the_zero_address__refused(share, holder, enforcement):
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    for to in (holder.address, ZERO_ADDRESS):
        with ape.reverts(share.ERC7943CannotTransfer):
            share.forcedTransfer(holder, to, 1, sender=enforcement)


def test_forced_transfer__to_an_ineligible_wallet__refused(
    share, scenario, holder, attacker, enforcement
):
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    with ape.reverts(share.ERC7943CannotReceive, account=attacker.address):
        share.forcedTransfer(holder, attacker, 1, sender=enforcement)
    scenario.attest(share.address)
    with ape.reverts(share.ERC7943CannotReceive, account=share.address):
        share.forcedTransfer(holder, share, 1, sender=enforcement)


def test_forced_transfer__sender_is_revoked__moves(
    share, scenario, compliance, holder, other_holder, enforcement
):
    scenario.system.identity.revokeWallet(holder, sender=compliance)
    share.setFrozenTokens(holder, 5, sender=enforcement)
    share.forcedTransfer(holder, other_holder, 5, sender=enforcement)
    assert share.balanceOf(other_holder) == OTHER_SHARES + 5


def test_forced_transfer__enough_unpledged_shares__leaves_the_pledge_unchanged(
    share, holder, other_holder, taker, enforcement
):
    share.encumber(taker, HOLDER_SHARES - 10, sender=holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    receipt = share.forcedTransfer(holder, other_holder, 10, sender=enforcement)
    assert not list(receipt.decode_logs(share.Release))
    assert share.encumbrances(holder, taker) == share.balanceOf(holder) == HOLDER_SHARES - 10


@pytest.mark.parametrize(
    ("amount", "older_left", "newer_left"),
    [
        pytest.param(10, 60, 30, id="only free shares"),
        pytest.param(11, 60, 29, id="part of the newer pledge"),
        pytest.param(40, 60, 0, id="all of the newer pledge"),
        pytest.param(41, 59, 0, id="part of the older pledge"),
        pytest.param(100, 0, 0, id="everything"),
    ],
)
def test_forced_transfer__more_than_is_unencumbered__encumbrances_shrink_newest_first(
    share, holder, other_holder, takers, enforcement, amount, older_left, newer_left
):
    """The holder has 100 units: 60 pledged to the older taker, 30 to the newer, and 10 free."""
    older_taker, newer_taker = takers
    share.transfer(other_holder, HOLDER_SHARES - 100, sender=holder)
    share.encumber(older_taker, 60, sender=holder)
    share.encumber(newer_taker, 30, sender=holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)

    receipt = share.forcedTransfer(holder, other_holder, amount, sender=enforcement)
    assert share.encumbrances(holder, older_taker) == older_left
    assert share.encumbrances(holder, newer_taker) == newer_left
    assert share.encumberedBalanceOf(holder) == older_left + newer_left
    left = {older_taker.address: older_left, newer_taker.address: newer_left}
    assert list(share.takersOf(holder)) == [taker for taker in left if left[taker] > 0]

    released = [(e.owner, e.taker, e.amount) for e in receipt.decode_logs(share.Release)]
    expected = [(newer_taker.address, 30 - newer_left), (older_taker.address, 60 - older_left)]
    assert released == [(holder.address, taker, part) for taker, part in expected if part]


def test_forced_transfer__of_shares_with_assigned_income__the_payee_keeps_what_was_earned(
    held_share, share, holder, other_holder, customer, taker, enforcement
):
    """The holder has 3/4 of all shares. After losing a third of them, it has 1/2."""
    payee = customer
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.assignIncome(taker, HOLDER_SHARES, payee, sender=holder)
    share.setFrozenTokens(holder, HOLDER_SHARES, sender=enforcement)
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 2
    third = HOLDER_SHARES // 3
    share.forcedTransfer(holder, other_holder, third, sender=enforcement)

    assert share.encumbranceOf(holder, taker).assigned == 2 * third

    travel_to(start + 2 * DAY)  # The stream has ended.
    income_before = streamed(4_000 * USD, start, start + DAY // 2)
    income_after = 4_000 * USD - income_before
    interest = share.interestState(holder, payee)

    assert interest.units == 2 * third
    assert is_close(
        Fraction(interest.earned, SCALE), income_before * HOLDER_FRACTION + income_after / 2
    )
    assert is_close(held_share.earned(holder), 0)
    assert is_close(held_share.earned(other_holder), income_before / 4 + income_after / 2)
    assert is_conserved(share, owners=(holder, other_holder), interests=[(holder, payee)])


def test_forced_transfer__in_mid_stream__sender_keeps_the_income_earned_until_then(
    held_share, share, holder, other_holder, enforcement
):
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3
    share.forcedTransfer(holder, other_holder, HOLDER_SHARES, sender=enforcement)
    income_before = streamed(4_000 * USD, start, start + DAY // 3)
    travel_to(start + 2 * DAY)  # The stream has ended.

    assert is_close(held_share.earned(holder), income_before * HOLDER_FRACTION)
    assert is_close(held_share.earned(other_holder), 4_000 * USD - income_before * HOLDER_FRACTION)
    assert held_share.is_conserved(holder, other_holder)


def test_forced_transfer__delegated_shares__votes_move_with_them(
    share, holder, other_holder, delegatee, enforcement
):
    delegate(share, delegatee, sender=holder)
    delegate(share, other_holder, sender=other_holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    share.forcedTransfer(holder, other_holder, SHARE, sender=enforcement)
    assert share.getVotes(delegatee) == HOLDER_SHARES - SHARE
    assert share.getVotes(other_holder) == OTHER_SHARES + SHARE
