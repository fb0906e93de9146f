"""ClusterShare.canTransfer: whether the rules allow a transfer, whatever the balance."""

import ape
import pytest

from tests.support.contracts.enforcement import (
    ZERO_ADDRESS,
    close_books,
    open_registered_share,
)
from tests.support.contracts.holdings import HOLDER_SHARES
from tests.support.contracts.income import UINT256_MAX
from tests.support.contracts.scenario import SHARE


@pytest.mark.parametrize("amount", [0, 1, HOLDER_SHARES])
def test_can_transfer__available_shares_to_an_eligible_wallet__is_true(
    share, holder, other_holder, amount
):
    assert share.canTransfer(holder, other_holder, amount)
    # The transfer itself does not revert.
    share.transfer(other_holder, amount, sender=holder)


@pytest.mark.parametrize("amount", [HOLDER_SHARES + 1, 2**64, 2**128, UINT256_MAX])
def test_can_transfer__more_than_the_balance__is_true_but_the_transfer_reverts(
    share, holder, other_holder, amount
):
    assert share.canTransfer(holder, other_holder, amount)
    with ape.reverts(share.ERC20InsufficientBalance):
        share.transfer(other_holder, amount, sender=holder)


@pytest.mark.parametrize("amount", [0, 1])
def test_can_transfer__to_or_from_the_zero_address__is_false(share, holder, amount):
    assert not share.canTransfer(holder, ZERO_ADDRESS, amount)
    assert not share.canTransfer(ZERO_ADDRESS, holder, amount)
    with ape.reverts(share.ERC20InvalidReceiver):
        share.transfer(ZERO_ADDRESS, amount, sender=holder)


def test_can_transfer__to_the_share_or_an_unattested_wallet__is_false(
    share, scenario, holder, attacker
):
    scenario.attest(share.address)
    for to in (share.address, attacker.address):
        assert not share.canReceive(to)
        assert not share.canTransfer(holder, to, 1)


def test_can_transfer__from_a_recovered_wallet__is_false(share, enforcement, holder, other_holder):
    share.setFrozenTokens(holder, UINT256_MAX, sender=enforcement)
    share.recover(holder, other_holder, sender=enforcement)
    assert not share.canSend(holder)
    assert not share.canTransfer(holder, other_holder, 1)
    with ape.reverts(share.ERC7943CannotSend, account=holder.address):
        share.transfer(other_holder, 0, sender=holder)


def test_can_transfer__encumbered_and_frozen__only_the_freeze_counts(
    share, enforcement, holder, other_holder, taker
):
    share.encumber(taker, SHARE, sender=holder)
    assert share.canTransfer(holder, other_holder, HOLDER_SHARES)
    share.setFrozenTokens(holder, 2 * SHARE, sender=enforcement)
    assert share.canTransfer(holder, other_holder, HOLDER_SHARES - 2 * SHARE)
    assert not share.canTransfer(holder, other_holder, HOLDER_SHARES - 2 * SHARE + 1)
    assert not share.canTransfer(holder, other_holder, UINT256_MAX)


def test_can_transfer__books_closed__is_true_only_for_a_taker(
    scenario, customer, holder, other_holder, taker
):
    held_share = open_registered_share(scenario, customer)
    scenario.issue(held_share.share, [holder, other_holder], [5 * SHARE, SHARE])
    assert held_share.share.canTransfer(holder, other_holder, 1)

    held_share.share.encumber(taker, SHARE, sender=holder)
    close_books(held_share)
    assert held_share.share.canTransfer(holder, other_holder, 1, sender=taker)
    held_share.share.transferFrom(holder, other_holder, 1, sender=taker)  # Does not revert.

    # Anybody else is told no, and the holder's own transfer is refused.
    assert not held_share.share.canTransfer(holder, other_holder, 1)
    with ape.reverts(held_share.share.ClusterShare_BooksClosed, clusterId=held_share.cluster_id):
        held_share.share.transfer(other_holder, 1, sender=holder)
