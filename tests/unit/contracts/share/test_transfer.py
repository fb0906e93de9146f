"""ClusterShare.transfer: both sides settle, then shares move to whoever may hold them."""

import ape
import pytest
from ape import chain

from tests.support.contracts.enforcement import ALL
from tests.support.contracts.holdings import (
    HOLDER_FRACTION,
    HOLDER_SHARES,
    OTHER_FRACTION,
    OTHER_SHARES,
)
from tests.support.contracts.income import (
    BOUNDARY_SECONDS,
    DAY,
    UINT256_MAX,
    is_close,
    next_boundary,
    set_held,
    streamed,
)
from tests.support.contracts.scenario import SHARE, USD, travel_to


def test_transfer__part_of_the_balance__moves_it_and_logs_the_transfer(share, holder, other_holder):
    receipt = share.transfer(other_holder, 7, sender=holder)
    assert receipt.return_value is True
    assert share.balanceOf(holder) == HOLDER_SHARES - 7
    assert share.balanceOf(other_holder) == OTHER_SHARES + 7
    assert share.totalSupply() == HOLDER_SHARES + OTHER_SHARES

    [event] = receipt.decode_logs(share.Transfer)
    assert event["from"] == holder.address
    assert event["to"] == other_holder.address
    assert event["value"] == 7


def test_transfer__in_mid_stream__each_earns_for_as_long_as_they_held(
    held_share, share, holder, other_holder
):
    start = held_share.fund(10_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3
    share.transfer(other_holder, HOLDER_SHARES, sender=holder)
    income_before = streamed(10_000 * USD, start, start + DAY // 3)
    assert is_close(held_share.earned(holder), income_before * HOLDER_FRACTION)
    assert is_close(held_share.earned(other_holder), income_before * OTHER_FRACTION)

    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(holder), income_before * HOLDER_FRACTION)
    assert is_close(held_share.earned(other_holder), 10_000 * USD - income_before * HOLDER_FRACTION)
    assert held_share.is_conserved(holder, other_holder)


@pytest.mark.parametrize("offset", [-1, 0, 1])
def test_transfer__around_the_end_of_a_stream__income_is_split_at_that_second(
    held_share, share, holder, other_holder, offset
):
    start = next_boundary()
    held_share.fund(DAY * USD, at=start)
    at = start + DAY + offset
    chain.pending_timestamp = at
    share.transfer(other_holder, HOLDER_SHARES, sender=holder)
    income_before = streamed(DAY * USD, start, at)

    assert is_close(held_share.earned(holder), income_before * HOLDER_FRACTION)
    assert is_close(held_share.earned(other_holder), income_before * OTHER_FRACTION)

    travel_to(at + BOUNDARY_SECONDS)
    assert is_close(held_share.earned(other_holder), DAY * USD - income_before * HOLDER_FRACTION)


def test_transfer__to_a_newcomer__earns_from_then_on(
    held_share, share, scenario, holder, other_holder, newcomer
):
    scenario.attest(newcomer)
    start = held_share.fund(10_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 2
    share.transfer(newcomer, HOLDER_SHARES, sender=holder)

    assert held_share.earned(newcomer) == 0
    income_before = streamed(10_000 * USD, start, start + DAY // 2)
    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(newcomer), (10_000 * USD - income_before) * HOLDER_FRACTION)
    assert held_share.is_conserved(holder, other_holder, newcomer)


@pytest.mark.parametrize("amount", [0, 1, HOLDER_SHARES])
def test_transfer__to_oneself__changes_nothing(held_share, share, holder, other_holder, amount):
    start = held_share.fund(10_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 2
    share.transfer(holder, amount, sender=holder)

    assert share.balanceOf(holder) == HOLDER_SHARES
    assert is_close(
        held_share.earned(holder), streamed(10_000 * USD, start, start + DAY // 2) * HOLDER_FRACTION
    )
    assert held_share.is_conserved(holder, other_holder)


def test_transfer__zero_shares_by_a_stranger__changes_no_income(
    held_share, share, holder, other_holder, attacker
):
    start = held_share.fund(10_000 * USD).timestamp
    share.transfer(holder, 0, sender=attacker)
    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(holder), 10_000 * USD * HOLDER_FRACTION)
    assert held_share.earned(attacker) == 0
    assert held_share.is_conserved(holder, other_holder)


def test_transfer__to_an_unattested_wallet__refused(share, holder, attacker):
    with ape.reverts(share.ERC7943CannotReceive, account=attacker.address):
        share.transfer(attacker, 1, sender=holder)


def test_transfer__receiver_revoked_or_expired__refused_but_may_send(
    share, identity, compliance, holder, other_holder
):
    identity.revokeWallet(other_holder, sender=compliance)
    with ape.reverts(share.ERC7943CannotReceive, account=other_holder.address):
        share.transfer(other_holder, 1, sender=holder)
    share.transfer(holder, OTHER_SHARES, sender=other_holder)  # A revoked wallet may still send.

    # Once its attestation has expired, the holder cannot receive shares, even from itself.
    chain.pending_timestamp = identity.attestationOf(holder).expiresAt
    with ape.reverts(share.ERC7943CannotReceive, account=holder.address):
        share.transfer(holder, 1, sender=holder)


def test_transfer__to_the_share_itself__refused_even_if_a_provider_attests_it(
    share, scenario, holder
):
    scenario.attest(share.address)
    with ape.reverts(share.ERC7943CannotReceive, account=share.address):
        share.transfer(share, 1, sender=holder)


def test_transfer__to_the_zero_address__refused(share, holder):
    with ape.reverts(share.ERC20InvalidReceiver):
        share.transfer("0x" + "00" * 20, 1, sender=holder)


@pytest.mark.parametrize("amount", [HOLDER_SHARES + 1, 2**64, UINT256_MAX])
def test_transfer__more_than_the_balance__refused(share, holder, other_holder, amount):
    with ape.reverts(
        share.ERC20InsufficientBalance,
        sender=holder.address,
        balance=HOLDER_SHARES,
        needed=amount,
    ):
        share.transfer(other_holder, amount, sender=holder)


@pytest.mark.parametrize("frozen", [0, 2 * SHARE])
def test_transfer__some_shares_encumbered__only_the_available_move(
    held_share, share, holder, other_holder, admin, frozen
):
    set_held(held_share, holder, admin, encumbered=SHARE, frozen=frozen)
    available = HOLDER_SHARES - SHARE - frozen
    assert share.availableBalanceOf(holder) == available

    refusal = {"account": holder.address, "amount": available + 1, "available": available}
    with ape.reverts(share.ClusterShare_InsufficientAvailable, **refusal):
        share.transfer(other_holder, available + 1, sender=holder)

    share.transfer(other_holder, available, sender=holder)
    state = share.accountState(holder)
    assert state.balance == HOLDER_SHARES - available
    assert state.encumbered == SHARE
    assert state.frozen == frozen


@pytest.mark.parametrize(
    ("encumbered", "frozen", "available"),
    [
        pytest.param(0, SHARE, HOLDER_SHARES - SHARE, id="one share frozen"),
        pytest.param(HOLDER_SHARES, HOLDER_SHARES, 0, id="whole balance frozen"),
        pytest.param(HOLDER_SHARES, ALL, 0, id="full freeze"),
    ],
)
def test_transfer__frozen_shares__only_the_unfrozen_move(
    held_share, share, holder, other_holder, admin, encumbered, frozen, available
):
    set_held(held_share, holder, admin, encumbered, frozen)
    assert share.availableBalanceOf(holder) == available

    refusal = {"account": holder.address, "amount": available + 1, "unfrozen": available}
    with ape.reverts(share.ERC7943InsufficientUnfrozenBalance, **refusal):
        share.transfer(other_holder, available + 1, sender=holder)

    share.transfer(other_holder, available, sender=holder)
    state = share.accountState(holder)
    assert state.balance == HOLDER_SHARES - available
    assert state.encumbered == encumbered
    assert state.frozen == frozen


def test_transfer__frozen_holder__goes_on_earning(held_share, holder, other_holder, admin):
    set_held(held_share, holder, admin, encumbered=0, frozen=HOLDER_SHARES)
    start = held_share.fund(4_000 * USD).timestamp
    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(holder), 4_000 * USD * HOLDER_FRACTION)
    assert held_share.is_conserved(holder, other_holder)
