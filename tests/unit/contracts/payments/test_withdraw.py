"""Withdrawals are public for a day, in which what was promised is still collected."""

import pytest
from ape import chain, reverts

from tests.support.contracts.payments import (
    DAY,
    FIRST_CLUSTER,
    events,
)
from tests.support.contracts.scenario import USD
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE


def test_request_withdrawal__of_the_balance__is_due_a_day_later(collector, customer):
    receipt = collector.payments.requestWithdrawal(INITIAL_BALANCE, sender=customer)

    due_at = receipt.timestamp + DAY
    assert events(receipt, collector.payments, "WithdrawalRequested") == [
        collector.payments.WithdrawalRequested(customer, INITIAL_BALANCE, due_at)
    ]
    account = collector.payments.account(customer)
    assert account.balanceUsd6 == INITIAL_BALANCE
    assert account.requestedUsd6 == INITIAL_BALANCE
    assert account.withdrawableAt == due_at


def test_request_withdrawal__of_more_than_the_balance__is_refused(collector, customer):
    with reverts(
        collector.payments.InferencePayments_InsufficientBalance,
        payer=customer.address,
        amountUsd6=INITIAL_BALANCE + 1,
        balanceUsd6=INITIAL_BALANCE,
    ):
        collector.payments.requestWithdrawal(INITIAL_BALANCE + 1, sender=customer)


def test_request_withdrawal__of_zero__cancels_the_request(collector, customer):
    collector.payments.requestWithdrawal(INITIAL_BALANCE, sender=customer)
    collector.payments.requestWithdrawal(0, sender=customer)
    chain.pending_timestamp += DAY
    with reverts(collector.payments.InferencePayments_NothingToWithdraw, payer=customer.address):
        collector.payments.withdraw(sender=customer)


def test_withdraw__a_second_early__is_refused_and_then_paid(collector, customer, stablecoin):
    due_at = collector.payments.requestWithdrawal(40 * USD, sender=customer).timestamp + DAY
    balance_before = stablecoin.balanceOf(customer)
    chain.pending_timestamp = due_at - 1
    with reverts(
        collector.payments.InferencePayments_TooEarly, payer=customer.address, withdrawableAt=due_at
    ):
        collector.payments.withdraw(sender=customer)

    chain.pending_timestamp = due_at
    receipt = collector.payments.withdraw(sender=customer)
    assert events(receipt, collector.payments, "Withdrawn") == [
        collector.payments.Withdrawn(customer, 40 * USD, balanceUsd6=INITIAL_BALANCE - 40 * USD)
    ]
    assert stablecoin.balanceOf(customer) == balance_before + 40 * USD
    with reverts(collector.payments.InferencePayments_NothingToWithdraw):
        collector.payments.withdraw(sender=customer)


def test_withdraw__a_day_after_it_was_due__has_lapsed(collector, customer):
    due_at = collector.payments.requestWithdrawal(40 * USD, sender=customer).timestamp + DAY
    chain.pending_timestamp = due_at + DAY
    with reverts(
        collector.payments.InferencePayments_Lapsed, payer=customer.address, lapsedAt=due_at + DAY
    ):
        collector.payments.withdraw(sender=customer)

    chain.mine(timestamp=due_at + DAY + 60)
    account = collector.payments.account(customer)
    assert account.requestedUsd6 == 0
    assert account.withdrawableAt == 0
    assert account.balanceUsd6 == INITIAL_BALANCE


def test_withdraw__in_the_last_second_of_its_day__is_paid(collector, customer):
    due_at = collector.payments.requestWithdrawal(40 * USD, sender=customer).timestamp + DAY
    chain.pending_timestamp = due_at + DAY - 1
    collector.payments.withdraw(sender=customer)
    assert collector.balance(customer) == INITIAL_BALANCE - 40 * USD


def test_withdraw__requested_again__restarts_the_delay(collector, customer):
    collector.payments.requestWithdrawal(USD, sender=customer)
    chain.pending_timestamp += DAY
    due_at = collector.payments.requestWithdrawal(2 * USD, sender=customer).timestamp + DAY
    with reverts(collector.payments.InferencePayments_TooEarly, withdrawableAt=due_at):
        collector.payments.withdraw(sender=customer)


def test_withdraw__collected_meanwhile__pays_what_is_left(collector, customer, session_key):
    collector.payments.requestWithdrawal(INITIAL_BALANCE, sender=customer)
    collector.collect(collector.voucher(customer, session_key, 30 * USD))
    chain.pending_timestamp += DAY
    receipt = collector.payments.withdraw(sender=customer)
    assert events(receipt, collector.payments, "Withdrawn") == [
        collector.payments.Withdrawn(customer, INITIAL_BALANCE - 30 * USD, balanceUsd6=0)
    ]


@pytest.mark.parametrize(
    "parts", [FIRST_CLUSTER, [(FIRST_CLUSTER, 30 * USD)]], ids=["plain", "parts"]
)
def test_collect__part_of_a_requested_withdrawal__lowers_the_request_permanently(
    collector, customer, session_key, parts
):
    requested = INITIAL_BALANCE - 10 * USD
    due_at = collector.payments.requestWithdrawal(requested, sender=customer).timestamp + DAY
    collector.collect(collector.voucher(customer, session_key, 30 * USD, parts))
    collector.payments.deposit(50 * USD, sender=customer)  # Does not raise the request again.
    account = collector.payments.account(customer)
    assert account.requestedUsd6 == INITIAL_BALANCE - 30 * USD
    assert account.withdrawableAt == due_at


@pytest.mark.parametrize(
    "parts", [FIRST_CLUSTER, [(FIRST_CLUSTER, INITIAL_BALANCE)]], ids=["plain", "parts"]
)
def test_collect__all_of_a_requested_withdrawal__cancels_the_request(collector, customer, parts):
    collector.payments.requestWithdrawal(INITIAL_BALANCE, sender=customer)
    collector.collect(collector.voucher(customer, customer, INITIAL_BALANCE, parts))
    collector.payments.deposit(INITIAL_BALANCE, sender=customer)
    account = collector.payments.account(customer)
    assert account.requestedUsd6 == 0
    assert account.withdrawableAt == 0


@pytest.mark.parametrize("amount", [10 * USD, 10 * USD + 1])
def test_collect__withdrawal_requested__caps_the_request_at_the_remaining_balance(
    collector, customer, session_key, amount
):
    collector.payments.requestWithdrawal(90 * USD, sender=customer)
    collector.collect(collector.voucher(customer, session_key, amount))
    requested = collector.payments.account(customer).requestedUsd6
    assert requested == min(90 * USD, INITIAL_BALANCE - amount)
    assert collector.balance(customer) == INITIAL_BALANCE - amount


def test_withdraw__locked_meanwhile__leaves_the_lock(collector, customer, session_key):
    collector.payments.requestWithdrawal(INITIAL_BALANCE, sender=customer)
    due_at = int(collector.payments.account(customer).withdrawableAt)
    collector.lock(customer, session_key, 30 * USD, due_at)
    chain.pending_timestamp = due_at
    collector.payments.withdraw(sender=customer)
    assert collector.balance(customer) == 0
    assert collector.channel(customer, session_key).lockedUsd6 == 30 * USD


def test_withdraw__payer_blacklisted__other_payers_can_still_withdraw(
    collector, customer, relayer, deployer, stablecoin
):
    collector.payments.depositFor(relayer, USD, sender=customer)
    for payer in (customer, relayer):
        collector.payments.requestWithdrawal(USD, sender=payer)
    chain.pending_timestamp += DAY
    stablecoin.blacklist(customer, sender=deployer)
    with reverts("Blacklistable: account is blacklisted"):
        collector.payments.withdraw(sender=customer)

    collector.payments.withdraw(sender=relayer)
    assert collector.balance(customer) == INITIAL_BALANCE
