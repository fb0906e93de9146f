"""ClusterShare.assignIncome: pledged shares earn for somebody else while they are pledged."""

from fractions import Fraction

import ape
import pytest
from ape import chain
from ape.api import AccountAPI

from tests.support.contracts.enforcement import ALL, ZERO_ADDRESS, is_conserved
from tests.support.contracts.holdings import HOLDER_FRACTION, HOLDER_SHARES
from tests.support.contracts.income import DAY, SCALE, UINT256_MAX, is_close, streamed
from tests.support.contracts.scenario import USD, travel_to


@pytest.fixture
def lender(customer: AccountAPI) -> AccountAPI:
    """Who is paid; it can hold no shares."""
    return customer


def test_assign_income__part_of_the_pledge__payee_earns_its_income_from_then_on(
    held_share, share, holder, other_holder, taker, lender
):
    """The holder has 3/4 of all shares. It assigns the income of 1/4, and keeps that of 1/2."""
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    start = held_share.fund(10_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3

    receipt = share.assignIncome(taker, HOLDER_SHARES // 3, lender, sender=holder)
    [event] = receipt.decode_logs(share.IncomeAssigned)
    assert event.owner == holder.address
    assert event.taker == taker.address
    assert event.payee == lender.address
    assert event.assigned == HOLDER_SHARES // 3
    pledge = share.encumbranceOf(holder, taker)
    assert pledge.assigned == HOLDER_SHARES // 3
    assert pledge.payee == lender.address
    assert share.accountState(holder).assigned == HOLDER_SHARES // 3
    state = share.interestState(holder, lender)
    assert state.units == HOLDER_SHARES // 3
    assert state.earned == 0
    assert state.claimed == 0

    income_before = streamed(10_000 * USD, start, start + DAY // 3)
    assert is_close(held_share.earned(holder), income_before * HOLDER_FRACTION)
    travel_to(start + 2 * DAY)  # The stream has ended.
    income_after = 10_000 * USD - income_before
    assert is_close(held_share.earned(holder), income_before * HOLDER_FRACTION + income_after / 2)
    assert is_close(Fraction(share.interestState(holder, lender).earned, SCALE), income_after / 4)
    assert is_conserved(share, owners=(holder, other_holder), interests=[(holder, lender)])


def test_assign_income__all__leaves_the_owner_nothing_to_claim(
    held_share, share, holder, taker, lender
):
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.assignIncome(taker, HOLDER_SHARES, lender, sender=holder)
    funded_at = held_share.fund(10_000 * USD).timestamp
    travel_to(funded_at + 2 * DAY)  # The stream has ended.
    assert share.claimableUsd6(holder) == share.earnedUsd6(holder) == 0
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=holder.address):
        share.claim(sender=holder)


def test_assign_income__two_assignments__add_up(share, holder, taker, lender):
    share.encumber(taker, 7, sender=holder)
    share.assignIncome(taker, 3, lender, sender=holder)
    receipt = share.assignIncome(taker, 4, lender, sender=holder)
    [event] = receipt.decode_logs(share.IncomeAssigned)
    assert event.assigned == 3 + 4
    assert share.interestState(holder, lender).units == 3 + 4


def test_assign_income__two_pledges_with_one_payee__units_add_up(
    share, holder, taker, newer_taker, lender
):
    share.encumber(taker, 7, sender=holder)
    share.encumber(newer_taker, 5, sender=holder)
    share.assignIncome(taker, 7, lender, sender=holder)
    share.assignIncome(newer_taker, 4, lender, sender=holder)
    assert share.accountState(holder).assigned == 7 + 4
    assert share.interestState(holder, lender).units == 7 + 4

    share.release(holder, 7, sender=taker)
    assert share.interestState(holder, lender).units == 4


def test_assign_income__two_pledges_with_two_payees__each_has_its_own_units(
    share, holder, other_holder, taker, newer_taker, lender
):
    share.encumber(taker, 7, sender=holder)
    share.encumber(newer_taker, 5, sender=holder)
    share.assignIncome(taker, 7, lender, sender=holder)
    share.assignIncome(newer_taker, 4, other_holder, sender=holder)
    assert share.accountState(holder).assigned == 7 + 4
    assert share.interestState(holder, lender).units == 7
    assert share.interestState(holder, other_holder).units == 4

    share.release(holder, 7, sender=taker)
    assert share.interestState(holder, other_holder).units == 4


@pytest.mark.parametrize("units", [0, 6, 2**64, UINT256_MAX])
def test_assign_income__zero_or_more_than_the_unassigned_pledge__refused(
    share, holder, taker, lender, units
):
    share.encumber(taker, 7, sender=holder)
    share.assignIncome(taker, 2, lender, sender=holder)
    with ape.reverts(
        share.ClusterShare_AssignmentOverEncumbrance, taker=taker.address, units=units, limit=7 - 2
    ):
        share.assignIncome(taker, units, lender, sender=holder)


def test_assign_income__not_encumbered__refused(share, holder, taker, newer_taker, lender):
    share.encumber(taker, 7, sender=holder)
    with ape.reverts(
        share.ClusterShare_AssignmentOverEncumbrance,
        taker=newer_taker.address,
        units=1,
        limit=0,
    ):
        share.assignIncome(newer_taker, 1, lender, sender=holder)
    with ape.reverts(share.ClusterShare_AssignmentOverEncumbrance, limit=0):
        share.assignIncome(taker, 1, lender, sender=taker)


def test_assign_income__to_the_owner_the_share_or_the_zero_address__refused(share, holder, taker):
    share.encumber(taker, 7, sender=holder)
    for payee in (holder.address, share.address, ZERO_ADDRESS):
        with ape.reverts(share.ClusterShare_InvalidPayee, payee=payee):
            share.assignIncome(taker, 1, payee, sender=holder)


def test_assign_income__to_another_payee__only_after_the_first_is_released(
    share, holder, other_holder, taker, lender
):
    share.encumber(taker, 7, sender=holder)
    share.assignIncome(taker, 2, lender, sender=holder)
    with ape.reverts(
        share.ClusterShare_AssignedToAnother, taker=taker.address, payee=lender.address
    ):
        share.assignIncome(taker, 1, other_holder, sender=holder)

    share.release(holder, 7, sender=taker)
    share.encumber(taker, 7, sender=holder)
    share.assignIncome(taker, 1, other_holder, sender=holder)
    assert share.interestState(holder, other_holder).units == 1
    assert share.interestState(holder, lender).units == 0


def test_assign_income__owner_fully_frozen__refused(share, holder, taker, attacker, enforcement):
    """Whoever has the key of a lost wallet cannot give its income away before it is recovered."""
    share.encumber(taker, 7, sender=holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=holder.address):
        share.assignIncome(taker, 7, attacker, sender=holder)
    share.setFrozenTokens(holder, ALL - 1, sender=enforcement)
    # Accepted: the freeze is only partial now.
    share.assignIncome(taker, 7, attacker, sender=holder)
