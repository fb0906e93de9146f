"""ClusterShare.encumberUntil: a pledge that ends by itself."""

import ape
import pytest
from ape import chain

from tests.support.contracts.enforcement import NEVER
from tests.support.contracts.holdings import HOLDER_SHARES
from tests.support.contracts.income import DAY, now


def test_encumber_until__future_expiry__pledges_until_then(share, holder, taker):
    until = now() + DAY
    receipt = share.encumberUntil(taker, 7, until, sender=holder)
    [event] = receipt.decode_logs(share.Encumber)
    assert event.owner == holder.address
    assert event.taker == taker.address
    assert event.amount == 7

    [event] = receipt.decode_logs(share.EncumbranceExtended)
    assert event.amount == 7
    assert event.expiresAt == until
    assert share.encumbranceOf(holder, taker).expiresAt == until
    assert share.availableBalanceOf(holder) == HOLDER_SHARES - 7


@pytest.mark.parametrize(("first_days", "second_days"), [(10, 20), (20, 10), (20, 20)])
def test_encumber_until__two_expiries__the_later_one_applies_to_the_whole_pledge(
    share, holder, taker, first_days, second_days
):
    start = now()
    share.encumberUntil(taker, 7, start + first_days * DAY, sender=holder)
    share.encumberUntil(taker, 5, start + second_days * DAY, sender=holder)

    pledge = share.encumbranceOf(holder, taker)
    assert pledge.amount == 7 + 5
    assert pledge.expiresAt == start + 20 * DAY


@pytest.mark.parametrize("order", [list, reversed], ids=["never comes second", "never comes first"])
def test_encumber_until__one_part_never_expires__the_whole_pledge_never_expires(
    share, holder, taker, order
):
    first_expiry, second_expiry = order([now() + 10 * DAY, NEVER])
    share.encumberUntil(taker, 7, first_expiry, sender=holder)
    share.encumberUntil(taker, 5, second_expiry, sender=holder)
    pledge = share.encumbranceOf(holder, taker)

    assert pledge.amount == 7 + 5
    assert pledge.expiresAt == NEVER


@pytest.mark.parametrize("seconds_ago", [0, 1, DAY])
def test_encumber_until__expiry_now_or_in_the_past__refused(share, holder, taker, seconds_ago):
    block_time = now() + 100
    chain.pending_timestamp = block_time
    with ape.reverts(
        share.ClusterShare_ExpiryInPast, expiresAt=block_time - seconds_ago, now_=block_time
    ):
        share.encumberUntil(taker, 7, block_time - seconds_ago, sender=holder)


def test_encumber_until__expiry_in_one_second__accepted(share, holder, taker):
    block_time = now() + 100
    chain.pending_timestamp = block_time
    share.encumberUntil(taker, 7, block_time + 1, sender=holder)
    assert share.encumbranceOf(holder, taker).expiresAt == block_time + 1


def test_encumber_until__invalid_amount_or_taker__refused(share, holder, taker, attacker):
    until = now() + DAY
    with ape.reverts(share.ClusterShare_ZeroEncumbrance):
        share.encumberUntil(taker, 0, until, sender=holder)
    with ape.reverts(share.ERC20InsufficientBalance, needed=HOLDER_SHARES + 1):
        share.encumberUntil(taker, HOLDER_SHARES + 1, until, sender=holder)
    with ape.reverts(share.ClusterShare_NotAnEncumbrancer, taker=attacker.address):
        share.encumberUntil(attacker, 1, until, sender=holder)
