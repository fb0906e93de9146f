"""ClusterShare.recover: all that a lost wallet has goes to another, and no value changes."""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.chain.signing import permit_message, signed
from tests.support.contracts.capital import SALE, pay_running_costs
from tests.support.contracts.enforcement import (
    ALL,
    DAY,
    ZERO_ADDRESS,
    attest_replacement,
    close_books,
    open_registered_share,
)
from tests.support.contracts.holdings import (
    HOLDER_FRACTION,
    HOLDER_SHARES,
    OTHER_SHARES,
    equals_or_one_less,
)
from tests.support.contracts.income import (
    SCALE,
    UINT256_MAX,
    delegate,
    is_close,
    now,
    past,
    streamed,
)
from tests.support.contracts.scenario import USD, travel_to


@pytest.fixture
def frozen_holder(share: ContractInstance, holder: AccountAPI, deployer: AccountAPI) -> AccountAPI:
    """The holder of three quarters, frozen whole."""
    share.setFrozenTokens(holder, ALL, sender=deployer)
    return holder


# ---------------------------------------------------------------------- refused


def test_recover__by_anybody_but_enforcement__refused(
    share, frozen_holder, replacement, issuer, admin, attacker
):
    for caller in (frozen_holder, replacement, issuer, admin, attacker):
        with ape.reverts(share.ClusterShare_NotEnforcement, account=caller.address):
            share.recover(frozen_holder, replacement, sender=caller)


@pytest.mark.parametrize("frozen", [0, 1, HOLDER_SHARES, ALL - 1])
def test_recover__of_a_wallet_that_is_not_fully_frozen__refused(
    share, holder, replacement, enforcement, frozen
):
    share.setFrozenTokens(holder, frozen, sender=enforcement)
    with ape.reverts(
        share.ClusterShare_NotFrozen, account=holder.address, frozen=frozen, amount=ALL
    ):
        share.recover(holder, replacement, sender=enforcement)


def test_recover__to_an_ineligible_wallet__refused(
    share, scenario, compliance, frozen_holder, replacement, attacker, enforcement
):
    with ape.reverts(share.ERC7943CannotReceive, account=attacker.address):
        share.recover(frozen_holder, attacker, sender=enforcement)
    scenario.system.identity.revokeWallet(replacement, sender=compliance)
    with ape.reverts(share.ERC7943CannotReceive, account=replacement.address):
        share.recover(frozen_holder, replacement, sender=enforcement)


def test_recover__to_itself_the_share_or_the_zero_address__refused(
    share, scenario, frozen_holder, enforcement
):
    scenario.attest(share.address)
    for to in (frozen_holder.address, share.address, ZERO_ADDRESS):
        with ape.reverts(
            share.ClusterShare_CannotRecover, lost=frozen_holder.address, replacement=to
        ):
            share.recover(frozen_holder, to, sender=enforcement)
    assert share.balanceOf(frozen_holder) == HOLDER_SHARES


def test_recover__from_the_zero_address__refused(share, replacement, enforcement):
    share.setFrozenTokens(ZERO_ADDRESS, ALL, sender=enforcement)
    with ape.reverts(share.ClusterShare_CannotRecover, lost=ZERO_ADDRESS):
        share.recover(ZERO_ADDRESS, replacement, sender=enforcement)


def test_recover__from_or_to_a_recovered_wallet__refused(
    share, frozen_holder, replacement, other_holder, enforcement
):
    share.recover(frozen_holder, replacement, sender=enforcement)
    share.setFrozenTokens(frozen_holder, ALL, sender=enforcement)
    share.setFrozenTokens(other_holder, ALL, sender=enforcement)
    for lost, to in (
        (frozen_holder, other_holder),
        (replacement, frozen_holder),
        (other_holder, frozen_holder),
    ):
        with ape.reverts(
            share.ClusterShare_CannotRecover, lost=lost.address, replacement=to.address
        ):
            share.recover(lost, to, sender=enforcement)


def test_recover__to_a_wallet_with_encumbrances__refused(
    share, frozen_holder, other_holder, taker, enforcement
):
    share.encumber(taker, 1, sender=other_holder)
    with ape.reverts(share.ClusterShare_CannotRecover, replacement=other_holder.address):
        share.recover(frozen_holder, other_holder, sender=enforcement)
    share.release(other_holder, 1, sender=taker)
    # Accepted once the pledge is released.
    share.recover(frozen_holder, other_holder, sender=enforcement)


# ---------------------------------------------------------------------- what moves


def test_recover__in_mid_stream__moves_balance_freeze_and_exact_income(
    held_share, share, frozen_holder, replacement, other_holder, enforcement
):
    start = held_share.fund(10_000 * USD).timestamp

    # The holder is briefly unfrozen, to claim a part of its income before the recovery.
    share.setFrozenTokens(frozen_holder, 0, sender=enforcement)
    chain.pending_timestamp = start + DAY // 7
    paid = share.claim(sender=frozen_holder).return_value
    share.setFrozenTokens(frozen_holder, ALL, sender=enforcement)
    chain.pending_timestamp = start + DAY // 3
    share.recover(frozen_holder, replacement, sender=enforcement)

    earned = streamed(10_000 * USD, start, start + DAY // 3) * HOLDER_FRACTION
    assert is_close(held_share.earned(replacement), earned)
    assert share.claimedUsd6(replacement) == paid
    state = share.accountState(replacement)

    assert state.earned % SCALE != 0  # The fraction of a unit moves too.
    assert state.balance == HOLDER_SHARES
    assert state.frozen == ALL
    assert state.encumbered == 0

    # The lost wallet keeps nothing, and points to its successor.
    lost_state = share.accountState(frozen_holder)
    assert lost_state.balance == 0
    assert lost_state.frozen == 0
    assert lost_state.encumbered == 0
    assert lost_state.assigned == 0
    assert lost_state.earned == 0
    assert lost_state.claimedUsd6 == 0
    assert share.successorOf(frozen_holder) == replacement.address
    assert share.successorOf(replacement) == ZERO_ADDRESS

    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(replacement), 10_000 * USD * HOLDER_FRACTION)
    assert held_share.earned(frozen_holder) == 0
    assert held_share.is_conserved(frozen_holder, replacement, other_holder)

    # The replacement can claim the rest once its inherited freeze is lifted.
    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=replacement.address):
        share.claim(sender=replacement)

    share.setFrozenTokens(replacement, 0, sender=enforcement)
    claimed = share.claim(sender=replacement).return_value
    assert equals_or_one_less(claimed, 10_000 * USD * HOLDER_FRACTION - paid)


def test_recover__wallet_with_income__logs_recovery_transfer_and_freezes(
    held_share, share, frozen_holder, replacement, enforcement
):
    start = held_share.fund(10_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3

    receipt = share.recover(frozen_holder, replacement, sender=enforcement)

    [event] = receipt.decode_logs(share.HolderRecovered)
    assert event.lost == frozen_holder.address
    assert event.replacement == replacement.address
    assert event.balance == HOLDER_SHARES
    assert event.encumbered == 0
    assert event.earned == share.accountState(replacement).earned

    [event] = receipt.decode_logs(share.Transfer)
    assert event["from"] == frozen_holder.address
    assert event["to"] == replacement.address
    assert event["value"] == HOLDER_SHARES
    assert [(e.account, e.amount) for e in receipt.decode_logs(share.Frozen)] == [
        (frozen_holder.address, 0),
        (replacement.address, ALL),
    ]


def test_recover__of_income_without_balance__income_moves(
    held_share, share, holder, other_holder, replacement, enforcement
):
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 3
    share.transfer(other_holder, HOLDER_SHARES, sender=holder)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    before = held_share.earned(holder)
    assert before > 0

    share.recover(holder, replacement, sender=enforcement)
    assert held_share.earned(holder) == 0
    assert held_share.earned(replacement) == before

    share.setFrozenTokens(replacement, 0, sender=enforcement)
    assert share.claim(sender=replacement).return_value == int(before)
    assert held_share.is_conserved(holder, other_holder, replacement)


def test_recover__empty_wallet__records_its_successor(
    share, scenario, newcomer, replacement, enforcement
):
    scenario.attest(newcomer)
    share.setFrozenTokens(newcomer, ALL, sender=enforcement)
    share.recover(newcomer, replacement, sender=enforcement)
    assert share.successorOf(newcomer) == replacement.address


def test_recover__replacement_has_shares_and_income__adds_both_up_and_keeps_payee_and_delegate(
    held_share, share, frozen_holder, other_holder, keeper, enforcement
):
    """The two wallets hold all shares, so the replacement ends up with the whole income."""
    representative = keeper
    replacement = other_holder
    share.setPayee(representative, sender=replacement)
    delegate(share, representative, sender=replacement)
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 5
    paid = share.claim(sender=replacement).return_value
    share.setFrozenTokens(replacement, 9, sender=enforcement)
    chain.pending_timestamp = start + DAY // 3
    share.recover(frozen_holder, replacement, sender=enforcement)

    assert is_close(held_share.earned(replacement), streamed(4_000 * USD, start, start + DAY // 3))
    state = share.accountState(replacement)
    assert state.balance == HOLDER_SHARES + OTHER_SHARES
    assert state.frozen == ALL  # The lost wallet's full freeze absorbs the freeze of 9.
    assert state.claimedUsd6 == paid
    assert state.payee == representative.address
    assert share.getVotes(representative) == HOLDER_SHARES + OTHER_SHARES

    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(replacement), 4_000 * USD)
    assert held_share.is_conserved(frozen_holder, replacement)


def test_recover__replacement_is_lost_too__third_wallet_gets_everything(
    held_share, share, scenario, frozen_holder, replacement, other_holder, newcomer, enforcement
):
    third_wallet = newcomer
    attest_replacement(scenario, frozen_holder, third_wallet)
    start = held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 4
    share.recover(frozen_holder, replacement, sender=enforcement)
    chain.pending_timestamp = start + DAY // 2
    share.recover(replacement, third_wallet, sender=enforcement)
    travel_to(start + 2 * DAY)  # The stream has ended.

    assert is_close(held_share.earned(third_wallet), 4_000 * USD * HOLDER_FRACTION)
    assert share.balanceOf(third_wallet) == HOLDER_SHARES
    assert share.successorOf(frozen_holder) == replacement.address
    assert share.successorOf(replacement) == third_wallet.address
    assert held_share.is_conserved(frozen_holder, replacement, third_wallet, other_holder)


# ---------------------------------------------------------------------- what is cleared


def test_recover__payee_and_delegate_of_the_lost_wallet__cleared(
    share, frozen_holder, replacement, attacker, enforcement
):
    share.setPayee(attacker, sender=frozen_holder)
    delegated_at = past(delegate(share, attacker, sender=frozen_holder))
    chain.pending_timestamp = delegated_at + DAY

    receipt = share.recover(frozen_holder, replacement, sender=enforcement)
    assert share.payeeOf(frozen_holder) == frozen_holder.address
    assert share.payeeOf(replacement) == replacement.address
    assert share.delegates(frozen_holder) == ZERO_ADDRESS
    assert share.delegates(replacement) == ZERO_ADDRESS
    assert share.getVotes(attacker) == 0

    [event] = receipt.decode_logs(share.PayeeChanged)
    assert event.owner == frozen_holder.address
    assert event.previousPayee == attacker.address
    assert event.payee == frozen_holder.address

    [event] = receipt.decode_logs(share.DelegateChanged)
    assert event.delegator == frozen_holder.address
    assert event.fromDelegate == attacker.address
    assert event.toDelegate == ZERO_ADDRESS
    at = past(receipt)
    assert share.getPastVotes(attacker, at - 1) == HOLDER_SHARES
    assert share.getPastVotes(attacker, at) == 0


def test_recover__replacement_that_delegates__gets_the_votes(
    share, frozen_holder, replacement, attacker, delegatee, enforcement
):
    delegate(share, delegatee, sender=replacement)
    delegate(share, attacker, sender=frozen_holder)
    share.recover(frozen_holder, replacement, sender=enforcement)
    assert share.getVotes(attacker) == 0
    assert share.getVotes(delegatee) == HOLDER_SHARES
    assert share.delegates(replacement) == delegatee.address

    # What the lost wallet delegates now carries nothing.
    delegate(share, attacker, sender=frozen_holder)
    assert share.getVotes(attacker) == 0


def test_recover__allowances_and_permits_of_the_lost_wallet__void(
    share, frozen_holder, replacement, attacker, other_holder, enforcement
):
    deadline = now() + DAY
    signature = signed(
        frozen_holder,
        permit_message(
            share,
            owner=frozen_holder.address,
            spender=attacker.address,
            value=UINT256_MAX,
            nonce=0,
            deadline=deadline,
        ),
    )
    share.approve(attacker, UINT256_MAX, sender=frozen_holder)
    share.recover(frozen_holder, replacement, sender=enforcement)

    assert share.allowance(frozen_holder, attacker) == 0
    assert share.allowance(replacement, attacker) == 0

    # The earlier permit and a new approval do not revert, but grant nothing.
    share.permit(frozen_holder, attacker, UINT256_MAX, deadline, *signature, sender=attacker)
    share.approve(attacker, UINT256_MAX, sender=frozen_holder)
    assert share.allowance(frozen_holder, attacker) == 0
    for owner, balance in ((frozen_holder, 0), (replacement, HOLDER_SHARES)):
        with ape.reverts(share.ERC20InsufficientAllowance):
            share.transferFrom(owner, other_holder, 1, sender=attacker)
        assert share.balanceOf(owner) == balance


def test_recover__lost_wallet_and_its_payee__claim_nothing_any_more(
    held_share, share, frozen_holder, replacement, attacker, enforcement
):
    start = held_share.fund(4_000 * USD).timestamp
    share.setPayee(attacker, sender=frozen_holder)
    chain.pending_timestamp = start + DAY
    share.recover(frozen_holder, replacement, sender=enforcement)
    share.setPayee(attacker, sender=frozen_holder)
    travel_to(start + 3 * DAY)

    with ape.reverts(share.ClusterShare_NothingToClaim, owner=frozen_holder.address):
        share.claimFor(frozen_holder, sender=attacker)


# ---------------------------------------------------------------------- the end


def test_recover__books_closed__replacement_also_gets_the_sale_proceeds(
    scenario, stablecoin, holder, other_holder, customer, replacement, enforcement
):
    held_share = open_registered_share(scenario, customer)
    share = held_share.share
    capital = scenario.system.capital
    cluster_id = held_share.cluster_id
    scenario.issue(share, [holder, other_holder], [HOLDER_SHARES, OTHER_SHARES])
    start = held_share.fund(4_000 * USD).timestamp
    close_books(held_share)
    stablecoin.approve(capital, UINT256_MAX, sender=customer)
    capital.depositProceeds(cluster_id, 400 * USD, SALE, b"\1" * 32, sender=customer)
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    with ape.reverts(capital.CapitalProceeds_Frozen):
        capital.claimCapital(cluster_id, holder, sender=holder)

    chain.pending_timestamp = start + DAY // 3
    share.recover(holder, replacement, sender=enforcement)
    pay_running_costs(scenario, cluster_id, customer)
    capital.depositProceeds(cluster_id, 400 * USD, SALE, b"\2" * 32, sender=customer)
    share.setFrozenTokens(replacement, 0, sender=enforcement)

    # Each wallet earned one of the two deposits. Both are paid to the replacement.
    expected_balance = stablecoin.balanceOf(replacement)
    for wallet in (holder, replacement):
        paid = capital.claimCapital(cluster_id, wallet, sender=holder).return_value
        assert equals_or_one_less(paid, 400 * USD * HOLDER_FRACTION)
        expected_balance += paid
    assert stablecoin.balanceOf(replacement) == expected_balance

    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(replacement), 4_000 * USD * HOLDER_FRACTION)
    assert held_share.is_conserved(holder, other_holder, replacement)
