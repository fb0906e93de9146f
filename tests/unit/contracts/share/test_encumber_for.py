"""ClusterShare.encumberFor: the desk pledges, and assigns income, as an owner has signed."""

import ape
import pytest

from tests.support.contracts.enforcement import NEVER, ZERO_ADDRESS
from tests.support.contracts.holdings import HOLDER_SHARES
from tests.support.contracts.income import DAY, now


@pytest.mark.parametrize("assigned_units", [1, 7])
def test_encumber_for__with_assigned_income__pledges_and_assigns(
    share, desk, holder, other_holder, taker, assigned_units
):
    until = now() + DAY
    share.encumberFor(holder, taker, 7, until, assigned_units, other_holder, sender=desk)
    pledge = share.encumbranceOf(holder, taker)
    assert pledge.amount == 7
    assert pledge.assigned == assigned_units
    assert pledge.expiresAt == until
    assert pledge.payee == other_holder.address


def test_encumber_for__without_assigned_income__only_pledges(share, desk, holder, taker):
    share.encumberFor(holder, taker, 7, NEVER, 0, ZERO_ADDRESS, sender=desk)
    pledge = share.encumbranceOf(holder, taker)
    assert pledge.amount == 7
    assert pledge.assigned == 0
    assert pledge.expiresAt == NEVER


def test_encumber_for__caller_is_not_the_desk__refused(share, holder, taker, admin, attacker):
    for caller in (holder, taker, admin, attacker):
        with ape.reverts(share.ClusterShare_NotTheDesk, account=caller.address):
            share.encumberFor(holder, taker, 7, NEVER, 7, attacker, sender=caller)


def test_encumber_for__invalid_expiry_amount_or_payee__refused(
    share, desk, holder, other_holder, taker
):
    def encumber_for(amount, expires_at=NEVER, assigned=0, payee=ZERO_ADDRESS):
        share.encumberFor(holder, taker, amount, expires_at, assigned, payee, sender=desk)

    with ape.reverts(share.ClusterShare_ExpiryInPast):
        encumber_for(amount=7, expires_at=now())
    with ape.reverts(share.ClusterShare_ZeroEncumbrance):
        encumber_for(amount=0)
    with ape.reverts(share.ERC20InsufficientBalance, needed=HOLDER_SHARES + 1):
        encumber_for(amount=HOLDER_SHARES + 1, payee=holder)
    with ape.reverts(share.ClusterShare_AssignmentOverEncumbrance, units=8, limit=7):
        encumber_for(amount=7, assigned=8, payee=other_holder)
    with ape.reverts(share.ClusterShare_InvalidPayee, payee=holder.address):
        encumber_for(amount=7, assigned=7, payee=holder)
    assert share.encumberedBalanceOf(holder) == 0
