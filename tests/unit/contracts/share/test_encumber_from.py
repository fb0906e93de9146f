"""ClusterShare.encumberFrom: an allowance pledges its owner's shares."""

import ape
import pytest

from tests.support.contracts.enforcement import NEVER
from tests.support.contracts.holdings import HOLDER_SHARES
from tests.support.contracts.income import UINT256_MAX


@pytest.mark.parametrize(
    ("allowed", "left"),
    [
        pytest.param(10, 3, id="partly spent"),
        pytest.param(7, 0, id="fully spent"),
        pytest.param(UINT256_MAX, UINT256_MAX, id="unlimited"),
    ],
)
def test_encumber_from__allowed__pledges_and_spends_the_allowance(
    share, holder, taker, relayer, allowed, left
):
    spender = relayer
    share.approve(spender, allowed, sender=holder)
    receipt = share.encumberFrom(holder, taker, 7, sender=spender)
    [event] = receipt.decode_logs(share.Encumber)
    assert event.owner == holder.address
    assert event.taker == taker.address
    assert event.amount == 7
    assert share.allowance(holder, spender) == left
    assert share.encumbrances(holder, taker) == 7
    assert share.encumbranceOf(holder, taker).expiresAt == NEVER
    assert share.balanceOf(holder) == HOLDER_SHARES
    assert share.encumberedBalanceOf(spender) == 0


def test_encumber_from__by_the_taker_to_itself__pledges(share, holder, taker):
    share.approve(taker, 7, sender=holder)
    share.encumberFrom(holder, taker, 7, sender=taker)
    assert share.encumbrances(holder, taker) == 7


def test_encumber_from__more_than_allowed__refused(share, holder, taker, attacker):
    share.approve(attacker, 6, sender=holder)
    with ape.reverts(
        share.ERC20InsufficientAllowance, spender=attacker.address, allowance=6, needed=7
    ):
        share.encumberFrom(holder, taker, 7, sender=attacker)
    with ape.reverts(
        share.ERC20InsufficientAllowance, spender=holder.address, allowance=0, needed=7
    ):
        share.encumberFrom(holder, taker, 7, sender=holder)


def test_encumber_from__invalid_amount_or_taker__refused_and_allowance_is_kept(
    share, holder, taker, attacker
):
    allowed = 2 * HOLDER_SHARES
    share.approve(attacker, allowed, sender=holder)
    with ape.reverts(share.ClusterShare_ZeroEncumbrance):
        share.encumberFrom(holder, taker, 0, sender=attacker)
    with ape.reverts(share.ERC20InsufficientBalance, needed=HOLDER_SHARES + 1):
        share.encumberFrom(holder, taker, HOLDER_SHARES + 1, sender=attacker)
    with ape.reverts(share.ClusterShare_NotAnEncumbrancer, taker=attacker.address):
        share.encumberFrom(holder, attacker, 1, sender=attacker)

    share.encumber(taker, HOLDER_SHARES, sender=holder)
    with ape.reverts(share.ClusterShare_InsufficientAvailable, available=0, amount=1):
        share.encumberFrom(holder, taker, 1, sender=attacker)
    assert share.allowance(holder, attacker) == allowed
