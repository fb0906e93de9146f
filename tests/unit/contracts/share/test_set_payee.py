"""ClusterShare.setPayee: where a holder's claims go."""

from __future__ import annotations

import ape
import pytest

from tests.support.contracts.income import DAY, delegate
from tests.support.contracts.scenario import USD, travel_to

ZERO_ADDRESS = "0x" + "00" * 20


def test_set_payee__another_account__told_with_the_previous_one(share, holder, keeper, relayer):
    assert share.payeeOf(holder) == holder.address
    [event] = share.setPayee(keeper, sender=holder).decode_logs(share.PayeeChanged)
    assert event.owner == holder.address
    assert event.previousPayee == holder.address
    assert event.payee == keeper.address
    [event] = share.setPayee(relayer, sender=holder).decode_logs(share.PayeeChanged)
    assert event.previousPayee == keeper.address
    assert event.payee == relayer.address
    assert share.payeeOf(holder) == share.accountState(holder).payee == relayer.address


@pytest.mark.parametrize("own", [True, False])
def test_set_payee__zero_or_own_address__the_holder_again(share, holder, keeper, own):
    share.setPayee(keeper, sender=holder)
    receipt = share.setPayee(holder if own else ZERO_ADDRESS, sender=holder)
    [event] = receipt.decode_logs(share.PayeeChanged)
    assert event.previousPayee == keeper.address
    assert event.payee == holder.address
    assert share.payeeOf(holder) == holder.address


def test_set_payee__the_share_itself__refused(share, holder):
    with ape.reverts(share.ClusterShare_InvalidPayee, payee=share.address):
        share.setPayee(share, sender=holder)


def test_set_payee__in_mid_stream__moves_no_income_and_no_votes(
    held_share, share, stablecoin, holder, other_holder, keeper
):
    delegate(share, other_holder, sender=holder)
    start = held_share.fund(4_000 * USD).timestamp
    travel_to(start + DAY // 2)
    share.claim(sender=holder)
    taken = stablecoin.balanceOf(holder)
    share.setPayee(keeper, sender=holder)
    travel_to(start + 2 * DAY)
    share.claim(sender=holder)
    assert stablecoin.balanceOf(holder) == taken
    assert taken + stablecoin.balanceOf(keeper) in (3_000 * USD, 3_000 * USD - 1)
    assert share.getVotes(other_holder) == share.balanceOf(holder)


def test_set_payee__by_who_holds_nothing__kept_for_later(share, attacker, keeper):
    share.setPayee(keeper, sender=attacker)
    assert share.payeeOf(attacker) == keeper.address


def test_set_payee__payee_blacklisted__another_one_gets_the_income_through(
    held_share, share, stablecoin, deployer, holder, keeper, relayer
):
    start = held_share.fund(4_000 * USD).timestamp
    travel_to(start + 2 * DAY)
    share.setPayee(keeper, sender=holder)
    stablecoin.blacklist(keeper, sender=deployer)
    with ape.reverts("Blacklistable: account is blacklisted"):
        share.claim(sender=holder)
    share.setPayee(relayer, sender=holder)
    share.claim(sender=holder)
    assert stablecoin.balanceOf(relayer) == share.claimedUsd6(holder) > 0
