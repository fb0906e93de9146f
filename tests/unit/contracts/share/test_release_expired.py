"""ClusterShare.releaseExpired: what is over can be given back by anybody."""

import ape
import pytest
from ape import chain

from tests.support.contracts.enforcement import NEVER
from tests.support.contracts.holdings import HOLDER_SHARES
from tests.support.contracts.income import DAY, now
from tests.support.contracts.scenario import YEAR_SECONDS, travel_to


@pytest.mark.parametrize("seconds_late", [0, 1, DAY])
def test_release_expired__at_or_after_the_expiry__anyone_can_release_all(
    share, holder, taker, attacker, seconds_late
):
    until = now() + 100
    share.encumberUntil(taker, 7, until, sender=holder)
    chain.pending_timestamp = until + seconds_late

    receipt = share.releaseExpired(holder, taker, sender=attacker)
    [event] = receipt.decode_logs(share.Release)
    assert event.owner == holder.address
    assert event.taker == taker.address
    assert event.amount == 7
    assert share.encumberedBalanceOf(holder) == 0
    assert share.availableBalanceOf(holder) == HOLDER_SHARES
    assert list(share.takersOf(holder)) == []


def test_release_expired__a_second_before__refused_for_the_owner_too(
    share, holder, taker, attacker
):
    until = now() + 100
    share.encumberUntil(taker, 7, until, sender=holder)
    for caller in (holder, taker, attacker):
        chain.pending_timestamp = until - 1
        with (
            chain.isolate(),
            ape.reverts(
                share.ClusterShare_EncumbranceStands,
                owner=holder.address,
                taker=taker.address,
                expiresAt=until,
            ),
        ):
            share.releaseExpired(holder, taker, sender=caller)

    assert share.encumbrances(holder, taker) == 7


def test_release_expired__pledge_without_expiry__refused_after_1000_years(share, holder, taker):
    share.encumber(taker, 7, sender=holder)
    travel_to(now() + 1_000 * YEAR_SECONDS)
    with ape.reverts(share.ClusterShare_EncumbranceStands, expiresAt=NEVER):
        share.releaseExpired(holder, taker, sender=holder)


def test_release_expired__nothing_encumbered__changes_nothing(
    share, holder, taker, newer_taker, attacker
):
    share.encumber(taker, 7, sender=holder)
    receipt = share.releaseExpired(holder, newer_taker, sender=attacker)
    assert not receipt.decode_logs(share.Release)
    assert share.encumberedBalanceOf(holder) == 7


def test_release_expired__with_assigned_income__ends_the_assignment(
    share, holder, other_holder, taker, attacker
):
    until = now() + 100
    share.encumberUntil(taker, 7, until, sender=holder)
    share.assignIncome(taker, 4, other_holder, sender=holder)
    chain.pending_timestamp = until
    share.releaseExpired(holder, taker, sender=attacker)
    assert share.accountState(holder).assigned == 0
    assert share.interestState(holder, other_holder).units == 0
