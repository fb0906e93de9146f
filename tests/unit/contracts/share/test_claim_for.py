"""ClusterShare.claimFor: anyone may push a holder's income to the holder or the payee they set."""

import ape
import pytest

from tests.support.contracts.income import DAY, OpenShare
from tests.support.contracts.scenario import USD, travel_to


@pytest.fixture
def stream_start(held_share: OpenShare) -> int:
    return int(held_share.fund(10_000 * USD).timestamp)


def test_claim_for__by_anyone__goes_to_the_owner(
    share, stablecoin, holder, other_holder, attacker, stream_start
):
    travel_to(stream_start + 2 * DAY)  # The stream has ended.
    other_before = share.claimableUsd6(other_holder)
    receipt = share.claimFor(holder, sender=attacker)
    assert stablecoin.balanceOf(holder) == receipt.return_value > 0
    assert stablecoin.balanceOf(attacker) == 0
    assert share.claimableUsd6(other_holder) == other_before


def test_claim_for__owner_with_a_payee__goes_to_the_payee(
    share, stablecoin, holder, payee, attacker, stream_start
):
    share.setPayee(payee, sender=holder)
    travel_to(stream_start + 2 * DAY)  # The stream has ended.

    receipt = share.claimFor(holder, sender=attacker)
    [event] = receipt.decode_logs(share.IncomeClaimed)
    assert event.owner == holder.address
    assert event.payee == payee.address
    assert stablecoin.balanceOf(payee) == receipt.return_value == share.claimedUsd6(holder)
    assert stablecoin.balanceOf(holder) == 0


@pytest.mark.usefixtures("stream_start")
def test_claim_for__nothing_earned__refused(share, attacker, keeper):
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=attacker.address):
        share.claimFor(attacker, sender=keeper)


def test_claim_for__twice_after_the_stream__second_is_refused(
    share, holder, attacker, stream_start
):
    travel_to(stream_start + 2 * DAY)  # The stream has ended.
    share.claimFor(holder, sender=attacker)
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=holder.address):
        share.claimFor(holder, sender=attacker)
