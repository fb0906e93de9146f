"""ClusterShare.recover of encumbered shares: pledges and assigned income stand as they stood."""

from fractions import Fraction

import ape
from ape import chain

from tests.support.contracts.enforcement import (
    ALL,
    DAY,
    NEVER,
    ZERO_ADDRESS,
    is_conserved,
)
from tests.support.contracts.holdings import HOLDER_FRACTION, HOLDER_SHARES, equals_or_one_less
from tests.support.contracts.income import (
    SCALE,
    is_close,
    is_rounded_down,
    now,
    streamed,
)
from tests.support.contracts.scenario import SHARE, USD, travel_to

NO_ASSIGNED_INCOME = (0, 0, 0)


def test_recover__pledges_with_assigned_income__move_unchanged_to_the_replacement(
    held_share, share, holder, replacement, admin, takers, enforcement
):
    older_taker, newer_taker = takers
    lender = admin
    third = HOLDER_SHARES // 3
    until = now() + 100 * DAY
    share.encumberUntil(older_taker, third, until, sender=holder)
    share.encumber(newer_taker, third, sender=holder)
    share.assignIncome(newer_taker, third, lender, sender=holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3

    receipt = share.recover(holder, replacement, sender=enforcement)

    assert list(share.takersOf(replacement)) == [taker.address for taker in takers]
    assert list(share.takersOf(holder)) == []
    older, newer = (share.encumbranceOf(replacement, taker) for taker in takers)
    assert older.amount == third
    assert older.assigned == 0
    assert older.expiresAt == until
    assert newer.amount == third
    assert newer.assigned == third
    assert newer.expiresAt == NEVER
    assert older.payee == ZERO_ADDRESS
    assert newer.payee == lender.address
    state = share.accountState(replacement)
    assert state.encumbered == 2 * third
    assert state.assigned == third

    extensions = receipt.decode_logs(share.EncumbranceExtended)
    assert [(entry.owner, entry.taker, entry.amount, entry.expiresAt) for entry in extensions] == [
        (replacement.address, older_taker.address, third, until),
        (replacement.address, newer_taker.address, third, NEVER),
    ]

    # The lost wallet's pledges are cleared, and logged as released and pledged again.
    for taker in takers:
        old_pledge = share.encumbranceOf(holder, taker)
        assert old_pledge.amount == 0
        assert old_pledge.assigned == 0
        assert old_pledge.expiresAt == 0
        assert old_pledge.payee == ZERO_ADDRESS
    assert share.interestState(holder, lender) == NO_ASSIGNED_INCOME
    moved = [(taker.address, third) for taker in takers]
    released = [(e.owner, e.taker, e.amount) for e in receipt.decode_logs(share.Release)]
    assert released == [(holder.address, *entry) for entry in moved]

    pledged = [(e.owner, e.taker, e.amount) for e in receipt.decode_logs(share.Encumber)]
    assert pledged == [(replacement.address, *entry) for entry in moved]


def test_recover__assigned_income__accrues_on_and_is_paid_once_unfrozen(
    held_share, share, holder, other_holder, replacement, admin, takers, enforcement
):
    """The holder's shares earn $3,000 of the $4,000. A third of that is assigned to the lender."""
    _, newer_taker = takers
    lender = admin
    third = HOLDER_SHARES // 3
    for taker in takers:
        share.encumber(taker, third, sender=holder)
    share.assignIncome(newer_taker, third, lender, sender=holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3

    share.recover(holder, replacement, sender=enforcement)

    # The lender and the owner earn on as before, and a taker delivers once the freeze is lifted.
    travel_to(start + 2 * DAY)  # The stream has ended.
    interest = share.interestState(replacement, lender)
    assert is_close(Fraction(interest.earned, SCALE), 1_000 * USD)
    assert is_close(held_share.earned(replacement), 2_000 * USD)
    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=replacement.address):
        share.claimAssigned(replacement, lender, sender=lender)

    share.setFrozenTokens(replacement, 0, sender=enforcement)
    share.transferFrom(replacement, other_holder, third, sender=newer_taker)
    assert share.interestState(replacement, lender).units == 0

    paid = share.claimAssigned(replacement, lender, sender=lender).return_value
    assert equals_or_one_less(paid, 1_000 * USD)
    owners = (holder, replacement, other_holder)
    assert is_conserved(share, owners=owners, interests=[(holder, lender), (replacement, lender)])


def test_recover__two_pledges_with_one_payee__assigned_income_moves_once(
    held_share, share, holder, other_holder, replacement, admin, takers, enforcement
):
    """The holder's shares earn $3,000 of the $4,000. Half of that is assigned to the lender."""
    lender = admin
    quarter = HOLDER_SHARES // 4
    for taker in takers:
        share.encumber(taker, 2 * quarter, sender=holder)
        share.assignIncome(taker, quarter, lender, sender=holder)
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3
    paid = share.claimAssigned(holder, lender, sender=lender).return_value
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    chain.pending_timestamp = start + DAY // 2
    share.recover(holder, replacement, sender=enforcement)
    interest = share.interestState(replacement, lender)

    assert interest.units == 2 * quarter
    assert interest.claimed == paid
    assert share.interestState(holder, lender) == NO_ASSIGNED_INCOME
    assert share.accountState(replacement).assigned == 2 * quarter

    travel_to(start + 2 * DAY)  # The stream has ended.
    interest = share.interestState(replacement, lender)
    assert is_close(paid + Fraction(interest.earned, SCALE), 1_500 * USD)
    assert is_close(held_share.earned(replacement), 1_500 * USD)

    share.setFrozenTokens(replacement, 0, sender=enforcement)
    for taker in takers:
        share.release(replacement, 2 * quarter, sender=taker)
    assert share.accountState(replacement).assigned == 0
    owners = (holder, replacement, other_holder)
    assert is_conserved(share, owners=owners, interests=[(holder, lender), (replacement, lender)])


def test_recover__income_assigned_to_the_replacement__own_and_assigned_income_stay_separate(
    held_share, share, holder, other_holder, replacement, taker, enforcement
):
    """The holder's shares earn $3,000 of the $4,000. Half of that is assigned."""
    half = HOLDER_SHARES // 2
    share.encumber(taker, half, sender=holder)
    share.assignIncome(taker, half, replacement, sender=holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 2
    share.recover(holder, replacement, sender=enforcement)
    travel_to(start + 2 * DAY)  # The stream has ended.
    share.setFrozenTokens(replacement, 0, sender=enforcement)
    claimed = share.claim(sender=replacement).return_value

    assert equals_or_one_less(claimed, 1_500 * USD)

    paid = share.claimAssigned(replacement, replacement, sender=replacement).return_value
    assert equals_or_one_less(paid, 1_500 * USD)
    owners = (holder, replacement, other_holder)
    interests = [(holder, replacement), (replacement, replacement)]
    assert is_conserved(share, owners, interests)


def test_recover__pledge_was_released_before__payee_can_still_claim_its_income(
    held_share, share, holder, other_holder, replacement, admin, taker, enforcement
):
    lender = admin
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.assignIncome(taker, HOLDER_SHARES, lender, sender=holder)
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 2
    share.release(holder, HOLDER_SHARES, sender=taker)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    share.recover(holder, replacement, sender=enforcement)
    travel_to(start + 2 * DAY)  # The stream has ended.
    paid = share.claimAssigned(holder, lender, sender=lender).return_value

    assert is_rounded_down(paid, streamed(4_000 * USD, start, start + DAY // 2) * HOLDER_FRACTION)
    owners = (holder, replacement, other_holder)
    assert is_conserved(share, owners=owners, interests=[(holder, lender), (replacement, lender)])


def test_recover__encumbered_shares__lost_wallet_can_neither_pledge_nor_assign(
    share, holder, replacement, attacker, taker, enforcement
):
    share.encumber(taker, SHARE, sender=holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    share.recover(holder, replacement, sender=enforcement)
    with ape.reverts(share.ERC7943CannotSend, account=holder.address):
        share.assignIncome(taker, 1, attacker, sender=holder)
    with ape.reverts(share.ERC7943CannotSend, account=holder.address):
        share.encumber(taker, 1, sender=holder)
