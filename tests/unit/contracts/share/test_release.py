"""ClusterShare.release: a taker gives up what was pledged to it."""

import ape
import pytest
from ape import chain

from rackstream.chain import roles
from tests.support.contracts.enforcement import NEVER, ZERO_ADDRESS, is_conserved, let_take
from tests.support.contracts.holdings import HOLDER_FRACTION, HOLDER_SHARES
from tests.support.contracts.income import (
    DAY,
    UINT256_MAX,
    is_close,
    is_rounded_down,
    now,
    streamed,
)
from tests.support.contracts.scenario import USD, travel_to


@pytest.mark.parametrize(("amount", "logged_amounts"), [(0, []), (3, [3])], ids=["zero", "a part"])
def test_release__less_than_the_pledge__the_rest_stays_pledged(
    share, holder, taker, amount, logged_amounts
):
    share.encumberUntil(taker, 7, NEVER, sender=holder)

    receipt = share.release(holder, amount, sender=taker)

    events = receipt.decode_logs(share.Release)
    assert [event.amount for event in events] == logged_amounts
    assert all(event.owner == holder.address and event.taker == taker.address for event in events)
    assert share.encumbrances(holder, taker) == share.encumberedBalanceOf(holder) == 7 - amount
    assert share.availableBalanceOf(holder) == HOLDER_SHARES - 7 + amount
    assert list(share.takersOf(holder)) == [taker.address]
    assert share.encumbranceOf(holder, taker).expiresAt == NEVER


@pytest.mark.parametrize("amount", [7, 8, UINT256_MAX])
def test_release__the_whole_pledge_or_more__removes_the_pledge(share, holder, taker, amount):
    share.encumberUntil(taker, 7, NEVER, sender=holder)

    receipt = share.release(holder, amount, sender=taker)

    [event] = receipt.decode_logs(share.Release)
    assert (event.owner, event.taker, event.amount) == (holder.address, taker.address, 7)
    assert share.encumbrances(holder, taker) == share.encumberedBalanceOf(holder) == 0
    assert share.availableBalanceOf(holder) == HOLDER_SHARES
    assert list(share.takersOf(holder)) == []
    assert share.encumbranceOf(holder, taker).expiresAt == 0


def test_release__by_anybody_else__changes_nothing(
    share, holder, other_holder, taker, newer_taker, attacker
):
    share.encumber(taker, 7, sender=holder)
    for caller in (holder, other_holder, newer_taker, attacker):
        receipt = share.release(holder, 7, sender=caller)
        assert not receipt.decode_logs(share.Release)
    assert share.encumbrances(holder, taker) == 7


def test_release__expired_pledge_and_taker_without_the_role__releases(
    share, scenario, admin, holder, taker
):
    until = now() + 100
    share.encumberUntil(taker, 7, until, sender=holder)
    scenario.system.authority.revokeRole(roles.ENCUMBRANCER_ROLE, taker, sender=admin)
    chain.pending_timestamp = until
    share.release(holder, 7, sender=taker)
    assert share.encumberedBalanceOf(holder) == 0


def test_release__all_of_a_middle_taker__the_others_keep_their_order(
    share, scenario, admin, holder, taker, newer_taker, newcomer
):
    let_take(scenario, admin, newcomer)
    for each in (taker, newer_taker, newcomer):
        share.encumber(each, 1, sender=holder)
    share.release(holder, 1, sender=newer_taker)
    assert list(share.takersOf(holder)) == [taker.address, newcomer.address]

    share.encumber(newer_taker, 1, sender=holder)
    assert list(share.takersOf(holder)) == [
        taker.address,
        newcomer.address,
        newer_taker.address,
    ]


def test_release__all_then_pledged_again__new_pledge_has_its_own_expiry(share, holder, taker):
    share.encumber(taker, 7, sender=holder)
    share.release(holder, 7, sender=taker)
    until = now() + DAY
    share.encumberUntil(taker, 7, until, sender=holder)
    assert share.encumbranceOf(holder, taker).expiresAt == until


@pytest.mark.parametrize(
    ("released", "assigned", "event_count"),
    [
        pytest.param(3, 5, 0, id="some unassigned shares"),
        pytest.param(5, 5, 0, id="all unassigned shares"),
        pytest.param(6, 4, 1, id="also one assigned share"),
        pytest.param(9, 1, 1, id="all but one share"),
        pytest.param(10, 0, 1, id="everything"),
    ],
)
def test_release__income_partly_assigned__releases_unassigned_shares_first(
    share, holder, other_holder, taker, released, assigned, event_count
):
    share.encumber(taker, 10, sender=holder)
    share.assignIncome(taker, 5, other_holder, sender=holder)

    receipt = share.release(holder, released, sender=taker)
    events = receipt.decode_logs(share.IncomeAssigned)
    assert [(e.owner, e.taker, e.payee, e.assigned) for e in events] == [
        (holder.address, taker.address, other_holder.address, assigned)
    ] * event_count
    pledge = share.encumbranceOf(holder, taker)
    assert pledge.amount == 10 - released
    assert pledge.assigned == assigned
    assert pledge.payee == (other_holder.address if assigned else ZERO_ADDRESS)
    assert share.accountState(holder).assigned == assigned
    assert share.interestState(holder, other_holder).units == assigned


def test_release__in_mid_stream__income_is_the_owners_again_from_then_on(
    held_share, share, holder, other_holder, taker, newcomer
):
    """What was earned until then stays the payee's."""
    payee = newcomer
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.assignIncome(taker, HOLDER_SHARES, payee, sender=holder)
    start = held_share.fund(10_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3
    share.release(holder, UINT256_MAX, sender=taker)
    assigned_income = streamed(10_000 * USD, start, start + DAY // 3) * HOLDER_FRACTION
    earned = share.interestState(holder, payee).earned

    assert held_share.earned(holder) == 0

    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(holder), 10_000 * USD * HOLDER_FRACTION - assigned_income)
    assert share.interestState(holder, payee).earned == earned

    paid = share.claimAssigned(holder, payee, sender=payee).return_value
    assert is_rounded_down(paid, assigned_income)
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=payee.address):
        share.claimAssigned(holder, payee, sender=payee)
    assert is_conserved(share, owners=(holder, other_holder), interests=[(holder, payee)])
