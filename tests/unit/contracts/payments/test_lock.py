"""Locks: one gateway's part of a balance, for a while."""

from ape import chain, reverts

from tests.support.contracts.hostile import WalletVice
from tests.support.contracts.payments import (
    DAY,
    FOREVER,
    ShortReason,
    events,
    key_of,
)
from tests.support.contracts.scenario import USD
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE, KEY_LIMIT


def _in_almost_a_day() -> int:
    return int(chain.pending_timestamp) + DAY - 60


def test_lock__signed_by_the_key__moves_the_amount_from_the_balance_to_the_lock(
    collector, customer, session_key
):
    until = _in_almost_a_day()
    receipt = collector.lock(customer, session_key, 30 * USD, until)

    assert events(receipt, collector.payments, "Locked") == [
        collector.payments.Locked(
            customer,
            session_key.address,
            collector.gateway,
            addedUsd6=30 * USD,
            lockedUsd6=30 * USD,
            lockedUntil=until,
        )
    ]
    assert collector.balance(customer) == INITIAL_BALANCE - 30 * USD
    channel = collector.channel(customer, session_key)
    assert channel.lockedUsd6 == 30 * USD
    assert channel.lockedUntil == until
    assert (
        collector.payments.collectableUsd6(customer, session_key.address, collector.gateway)
        == KEY_LIMIT
    )


def test_lock__replayed__locks_nothing_more(collector, customer, session_key):
    until = _in_almost_a_day()
    collector.lock(customer, session_key, 30 * USD, until)
    collector.collect(collector.voucher(customer, session_key, cumulative=10 * USD))
    collector.lock(customer, session_key, 30 * USD, until)
    assert collector.channel(customer, session_key).lockedUsd6 == (30 - 10) * USD
    assert collector.balance(customer) == INITIAL_BALANCE - 30 * USD


def test_lock__below_the_present_lock_or_all_collected__is_refused(
    collector, customer, session_key
):
    until = _in_almost_a_day()
    collector.lock(customer, session_key, 30 * USD, until)
    less = 30 * USD - 1
    with reverts(collector.payments.InferencePayments_LimitTooLow, limitUsd6=less, least=30 * USD):
        collector.lock(customer, session_key, less, until + 1)

    # The amount is cumulative: once $30 are collected, a lock of $30 would hold nothing.
    collector.collect(collector.voucher(customer, session_key, cumulative=30 * USD))
    with reverts(collector.payments.InferencePayments_LimitTooLow, least=30 * USD):
        collector.lock(customer, session_key, 30 * USD, until)


def test_lock__more_than_the_balance__is_refused(collector, customer, relayer):
    with reverts(
        collector.payments.InferencePayments_InsufficientBalance,
        payer=customer.address,
        amountUsd6=INITIAL_BALANCE + 1,
        balanceUsd6=INITIAL_BALANCE,
    ):
        collector.lock(customer, customer, INITIAL_BALANCE + 1, _in_almost_a_day())

    # Once one gateway locks everything, another cannot lock a single unit.
    collector.lock(customer, customer, INITIAL_BALANCE, _in_almost_a_day())
    with reverts(collector.payments.InferencePayments_InsufficientBalance, balanceUsd6=0):
        collector.at(relayer).lock(customer, customer, 1, _in_almost_a_day())


def test_lock__held_by_one_gateway__another_cannot_collect_it(collector, customer, relayer):
    other_gateway = collector.at(relayer)
    collector.lock(customer, customer, 70 * USD, _in_almost_a_day())
    receipt = other_gateway.collect(other_gateway.voucher(customer, customer, cumulative=40 * USD))
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.reason == ShortReason.INSUFFICIENT
    unlocked = INITIAL_BALANCE - 70 * USD
    assert short.shortUsd6 == 40 * USD - unlocked

    collector.collect(collector.voucher(customer, customer, cumulative=70 * USD))
    assert collector.collected(customer, customer) == 70 * USD


def test_lock__while_a_withdrawal_is_requested__lowers_the_request_to_the_free_balance(
    collector, customer, session_key
):
    collector.payments.requestWithdrawal(INITIAL_BALANCE - 20 * USD, sender=customer)
    due_at = collector.payments.account(customer).withdrawableAt
    collector.lock(customer, session_key, 20 * USD, _in_almost_a_day())
    assert collector.payments.account(customer).requestedUsd6 == INITIAL_BALANCE - 20 * USD

    # The lock grows from $20 to $30, which leaves less than was requested.
    collector.lock(customer, session_key, 30 * USD, _in_almost_a_day())
    account = collector.payments.account(customer)
    assert account.requestedUsd6 == INITIAL_BALANCE - 30 * USD
    assert account.withdrawableAt == due_at


def test_lock__whole_requested_withdrawal__cancels_the_request(collector, customer, relayer):
    other_gateway = collector.at(relayer)
    due_at = collector.payments.requestWithdrawal(INITIAL_BALANCE, sender=customer).timestamp + DAY
    other_gateway.lock(customer, customer, INITIAL_BALANCE, due_at)
    account = collector.payments.account(customer)
    assert account.requestedUsd6 == 0
    assert account.withdrawableAt == 0

    # Releasing the lock does not revive the request, so the money can still be collected.
    chain.pending_timestamp = due_at
    collector.payments.release(customer, customer, relayer, sender=relayer)
    with reverts(collector.payments.InferencePayments_NothingToWithdraw, payer=customer.address):
        collector.payments.withdraw(sender=customer)

    collector.collect(collector.voucher(customer, customer, cumulative=INITIAL_BALANCE))
    assert collector.collected(customer, customer) == INITIAL_BALANCE


def test_lock__signed_by_a_stranger__is_refused(collector, customer, session_key):
    with reverts(collector.payments.InferencePayments_BadSignature, signer=session_key.address):
        collector.lock(customer, session_key, USD, _in_almost_a_day(), signer=key_of("stranger"))


def test_lock__submitted_by_another_gateway__is_refused(collector, customer, session_key, attacker):
    until = _in_almost_a_day()
    signature = collector.sign(
        session_key,
        "Lock",
        payer=customer,
        key=session_key,
        gateway=collector.gateway,
        coverUsd6=USD,
        until=until,
    )
    with reverts(collector.payments.InferencePayments_NoSession):
        collector.payments.lock(
            customer, session_key.address, USD, until, signature, sender=attacker
        )


def test_lock__unauthorised_key__is_refused(collector, customer):
    with reverts(collector.payments.InferencePayments_NoSession, expiresAt=0):
        collector.lock(customer, key_of("stranger"), USD, _in_almost_a_day())


def test_lock__above_the_keys_limit__is_refused(collector, customer, session_key):
    with reverts(
        collector.payments.InferencePayments_OverLimit, amountUsd6=KEY_LIMIT + 1, limit=KEY_LIMIT
    ):
        collector.lock(customer, session_key, KEY_LIMIT + 1, _in_almost_a_day())


def test_lock__beyond_the_keys_expiry__is_refused(collector, customer, session_key):
    end = _in_almost_a_day() - 100
    collector.payments.authorise(
        session_key.address, collector.gateway, KEY_LIMIT, end, sender=customer
    )
    with reverts(collector.payments.InferencePayments_TooLate, second=end + 1, limit=end):
        collector.lock(customer, session_key, USD, end + 1)
    collector.lock(customer, session_key, USD, end)
    assert collector.channel(customer, session_key).lockedUntil == end


def test_lock__for_more_than_a_day__is_refused(collector, customer, session_key):
    now = int(chain.pending_timestamp) + 10
    chain.pending_timestamp = now
    with reverts(
        collector.payments.InferencePayments_TooLate, second=now + DAY + 1, limit=now + DAY
    ):
        collector.lock(customer, session_key, USD, now + DAY + 1)


def test_lock__ends_in_the_same_second__is_refused(collector, customer, session_key):
    now = int(chain.pending_timestamp)
    chain.pending_timestamp = now + 10
    with reverts(collector.payments.InferencePayments_Expired, second=now + 10, notBefore=now + 10):
        collector.lock(customer, session_key, USD, now + 10)


def test_lock__ends_before_the_existing_lock__is_refused(collector, customer, session_key):
    until = _in_almost_a_day()
    collector.lock(customer, session_key, USD, until)
    with reverts(collector.payments.InferencePayments_Expired, second=until - 1, notBefore=until):
        collector.lock(customer, session_key, 2 * USD, until - 1)


def test_lock__previous_lock_expired__releases_it_first(collector, customer, session_key):
    until = _in_almost_a_day()
    collector.lock(customer, session_key, 30 * USD, until)
    chain.pending_timestamp = until
    receipt = collector.lock(customer, session_key, 20 * USD, until + 60)

    assert events(receipt, collector.payments, "Released") == [
        collector.payments.Released(
            customer, session_key.address, collector.gateway, 30 * USD, balanceUsd6=INITIAL_BALANCE
        )
    ]
    assert collector.balance(customer) == INITIAL_BALANCE - 20 * USD


def test_lock__signed_by_a_contract_that_accepts_everything__is_refused(
    collector, customer, wallet
):
    """A contract can withdraw its signature, so it may sign neither as payer nor as key."""
    until = _in_almost_a_day()
    with reverts(collector.payments.InferencePayments_BadSignature, signer=wallet.address):
        collector.payments.lock(wallet, wallet, USD, until, b"", sender=collector.gateway)
    collector.payments.authorise(wallet, collector.gateway, KEY_LIMIT, FOREVER, sender=customer)
    with reverts(collector.payments.InferencePayments_BadSignature, signer=wallet.address):
        collector.payments.lock(customer, wallet, USD, until, b"", sender=collector.gateway)


def test_collect__locked_and_the_wallet_rejects_signatures__still_pays(collector, wallet, relayer):
    key = key_of("second")
    collector.payments.authoriseWithSignature(
        collector.session(wallet, key, limit=KEY_LIMIT), b"", sender=relayer
    )
    collector.lock(wallet, key, 5 * USD, _in_almost_a_day())
    wallet.setVice(WalletVice.ANSWERS_GARBAGE, sender=relayer)
    collector.collect(collector.voucher(wallet, key, cumulative=5 * USD))
    assert collector.collected(wallet, key) == 5 * USD


def test_lock__account_with_delegated_code__its_key_still_signs(collector, customer, relayer):
    payer = key_of("smart")
    collector.payments.depositFor(payer.address, INITIAL_BALANCE, sender=customer)
    always_reverts = bytes.fromhex("5f5ffd")
    chain.provider.set_code(payer.address, always_reverts)
    collector.lock(payer, payer, 5 * USD, _in_almost_a_day())
    collector.authorise_signed(
        collector.session(payer, key_of("second"), limit=USD), payer, relayer
    )
    collector.collect(
        collector.voucher(payer, payer, cumulative=5 * USD),
        collector.voucher(payer, key_of("second"), USD),
    )
    assert collector.collected(payer, payer) == 5 * USD
    assert collector.balance(payer) == INITIAL_BALANCE - (5 + 1) * USD


def test_release__by_the_gateway__is_possible_at_once(collector, customer, session_key):
    collector.lock(customer, session_key, 30 * USD, _in_almost_a_day())
    receipt = collector.payments.release(
        customer, session_key.address, collector.gateway, sender=collector.gateway
    )
    assert events(receipt, collector.payments, "Released") == [
        collector.payments.Released(
            customer, session_key.address, collector.gateway, 30 * USD, balanceUsd6=INITIAL_BALANCE
        )
    ]
    assert collector.channel(customer, session_key).lockedUsd6 == 0
    with reverts(collector.payments.InferencePayments_NothingLocked):
        collector.payments.release(
            customer, session_key.address, collector.gateway, sender=collector.gateway
        )


def test_release__by_the_payer__is_refused_until_the_lock_expires(collector, customer, session_key):
    until = _in_almost_a_day()
    collector.lock(customer, session_key, 30 * USD, until)
    chain.pending_timestamp = until - 1
    with reverts(
        collector.payments.InferencePayments_StillLocked,
        account=customer.address,
        lockedUntil=until,
    ):
        collector.payments.release(
            customer, session_key.address, collector.gateway, sender=customer
        )

    chain.pending_timestamp = until
    collector.payments.release(customer, session_key.address, collector.gateway, sender=customer)
    assert collector.balance(customer) == INITIAL_BALANCE


def test_collect__lock_expired__releases_it_and_charges_the_balance(
    collector, customer, session_key
):
    until = _in_almost_a_day()
    collector.lock(customer, session_key, 30 * USD, until)
    chain.pending_timestamp = until
    receipt = collector.collect(collector.voucher(customer, session_key, cumulative=10 * USD))

    assert len(events(receipt, collector.payments, "Released")) == 1
    assert collector.balance(customer) == INITIAL_BALANCE - 10 * USD
    channel = collector.channel(customer, session_key)
    assert channel.collectedUsd6 == 10 * USD
    assert channel.lockedUsd6 == 0
    assert channel.lockedUntil == 0
