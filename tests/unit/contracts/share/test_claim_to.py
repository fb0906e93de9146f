"""ClusterShare.claimTo: the desk pays a holder's income to whom the holder signed for."""

import ape

from tests.support.contracts.enforcement import ZERO_ADDRESS
from tests.support.contracts.income import DAY
from tests.support.contracts.scenario import USD, travel_to


def test_claim_to__by_the_desk__goes_to_the_recipient(
    held_share, share, stablecoin, desk, holder, newcomer, payee
):
    """The recipient overrides the holder's payee."""
    recipient = newcomer
    share.setPayee(payee, sender=holder)
    start = held_share.fund(10_000 * USD).timestamp
    travel_to(start + DAY // 2)

    receipt = share.claimTo(holder, recipient, sender=desk)
    [event] = receipt.decode_logs(share.IncomeClaimed)
    assert event.owner == holder.address
    assert event.payee == recipient.address
    assert stablecoin.balanceOf(recipient) == receipt.return_value == share.claimedUsd6(holder) > 0


def test_claim_to__zero_address__goes_to_the_payee(
    held_share, share, stablecoin, desk, holder, payee
):
    share.setPayee(payee, sender=holder)
    start = held_share.fund(10_000 * USD).timestamp
    travel_to(start + 2 * DAY)  # The stream has ended.
    receipt = share.claimTo(holder, ZERO_ADDRESS, sender=desk)
    assert stablecoin.balanceOf(payee) == receipt.return_value > 0


def test_claim_to__caller_is_not_the_desk__refused(
    held_share, share, holder, admin, issuer, attacker
):
    funded_at = held_share.fund(10_000 * USD).timestamp
    travel_to(funded_at + 2 * DAY)  # The stream has ended.
    for caller in (holder, admin, issuer, attacker):
        with ape.reverts(share.ClusterShare_NotTheDesk, account=caller.address):
            share.claimTo(holder, attacker, sender=caller)


def test_claim_to__the_share_itself__refused(held_share, share, desk, holder):
    funded_at = held_share.fund(10_000 * USD).timestamp
    travel_to(funded_at + 2 * DAY)  # The stream has ended.
    with ape.reverts(share.ClusterShare_InvalidPayee, payee=share.address):
        share.claimTo(holder, share, sender=desk)
