"""ClusterShare.setPayee: where a holder's claims go."""

import ape

from tests.support.contracts.holdings import HOLDER_FRACTION, equals_or_one_less
from tests.support.contracts.income import DAY, delegate
from tests.support.contracts.scenario import USD, travel_to

ZERO_ADDRESS = "0x" + "00" * 20


def test_set_payee__another_account__logs_the_previous_and_the_new_payee(
    share, holder, payee, relayer
):
    assert share.payeeOf(holder) == holder.address

    [event] = share.setPayee(payee, sender=holder).decode_logs(share.PayeeChanged)
    assert event.owner == holder.address
    assert event.previousPayee == holder.address
    assert event.payee == payee.address

    [event] = share.setPayee(relayer, sender=holder).decode_logs(share.PayeeChanged)
    assert event.previousPayee == payee.address
    assert event.payee == relayer.address
    assert share.payeeOf(holder) == share.accountState(holder).payee == relayer.address


def test_set_payee__own_address__resets_the_payee_to_the_holder(share, holder, payee):
    share.setPayee(payee, sender=holder)
    receipt = share.setPayee(holder, sender=holder)
    [event] = receipt.decode_logs(share.PayeeChanged)
    assert event.previousPayee == payee.address
    assert event.payee == holder.address
    assert share.payeeOf(holder) == holder.address


def test_set_payee__zero_address__resets_the_payee_to_the_holder(share, holder, payee):
    share.setPayee(payee, sender=holder)
    receipt = share.setPayee(ZERO_ADDRESS, sender=holder)
    [event] = receipt.decode_logs(share.PayeeChanged)
    assert event.previousPayee == payee.address
    assert event.payee == holder.address
    assert share.payeeOf(holder) == holder.address


def test_set_payee__the_share_itself__refused(share, holder):
    with ape.reverts(share.ClusterShare_InvalidPayee, payee=share.address):
        share.setPayee(share, sender=holder)


def test_set_payee__in_mid_stream__later_claims_go_to_the_payee_and_votes_stay(
    held_share, share, stablecoin, holder, other_holder, payee
):
    delegate(share, other_holder, sender=holder)
    start = held_share.fund(4_000 * USD).timestamp
    travel_to(start + DAY // 2)
    share.claim(sender=holder)
    first_claim = stablecoin.balanceOf(holder)
    share.setPayee(payee, sender=holder)
    travel_to(start + 2 * DAY)  # The stream has ended.
    share.claim(sender=holder)

    assert stablecoin.balanceOf(holder) == first_claim
    assert equals_or_one_less(
        first_claim + stablecoin.balanceOf(payee), 4_000 * USD * HOLDER_FRACTION
    )
    assert share.getVotes(other_holder) == share.balanceOf(holder)


def test_set_payee__account_without_shares__is_stored(share, attacker, payee):
    share.setPayee(payee, sender=attacker)
    assert share.payeeOf(attacker) == payee.address


def test_set_payee__payee_blacklisted__a_new_payee_can_be_paid(
    held_share, share, stablecoin, deployer, holder, payee, relayer
):
    start = held_share.fund(4_000 * USD).timestamp
    travel_to(start + 2 * DAY)  # The stream has ended.
    share.setPayee(payee, sender=holder)
    stablecoin.blacklist(payee, sender=deployer)
    with ape.reverts("Blacklistable: account is blacklisted"):
        share.claim(sender=holder)

    share.setPayee(relayer, sender=holder)
    share.claim(sender=holder)
    assert stablecoin.balanceOf(relayer) == share.claimedUsd6(holder) > 0
