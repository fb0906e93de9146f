"""Locks: one gateway's part of a balance, for a while."""

from __future__ import annotations

from ape import chain, reverts

from tests.support.contracts.hostile import WalletVice
from tests.support.contracts.payments import DAY, FOREVER, events, key_of
from tests.support.contracts.scenario import USD
from tests.unit.contracts.payments.conftest import BALANCE, LIMIT


def _until() -> int:
    return int(chain.pending_timestamp) + DAY - 60


def test_lock__with_the_keys_consent__leaves_the_balance(collector, customer, session_key):
    until = _until()
    receipt = collector.lock(customer, session_key, 30 * USD, until)
    assert events(receipt, collector.payments, "Locked") == [
        collector.payments.Locked(
            customer, session_key.address, collector.gateway, 30 * USD, 30 * USD, until
        )
    ]
    assert collector.balance(customer) == BALANCE - 30 * USD
    channel = collector.channel(customer, session_key)
    assert channel.lockedUsd6 == 30 * USD
    assert channel.lockedUntil == until
    assert (
        collector.payments.collectableUsd6(customer, session_key.address, collector.gateway)
        == LIMIT
    )


def test_lock__brought_again__adds_nothing(collector, customer, session_key):
    until = _until()
    collector.lock(customer, session_key, 30 * USD, until)
    collector.collect(collector.voucher(customer, session_key, 10 * USD))
    collector.lock(customer, session_key, 30 * USD, until)
    assert collector.channel(customer, session_key).lockedUsd6 == 20 * USD
    assert collector.balance(customer) == BALANCE - 30 * USD


def test_lock__of_less_than_is_covered__is_refused(collector, customer, session_key):
    until = _until()
    collector.lock(customer, session_key, 30 * USD, until)
    less = 30 * USD - 1
    with reverts(collector.payments.InferencePayments_LimitTooLow, limitUsd6=less, least=30 * USD):
        collector.lock(customer, session_key, less, until + 1)
    collector.collect(collector.voucher(customer, session_key, 30 * USD))
    with reverts(collector.payments.InferencePayments_LimitTooLow, least=30 * USD):
        collector.lock(customer, session_key, 30 * USD, until)


def test_lock__of_what_is_not_there__is_refused(collector, customer, relayer):
    with reverts(
        collector.payments.InferencePayments_InsufficientBalance,
        payer=customer.address,
        amountUsd6=BALANCE + 1,
        balanceUsd6=BALANCE,
    ):
        collector.lock(customer, customer, BALANCE + 1, _until())
    collector.lock(customer, customer, BALANCE, _until())
    with reverts(collector.payments.InferencePayments_InsufficientBalance, balanceUsd6=0):
        collector.at(relayer).lock(customer, customer, 1, _until())


def test_lock__promised_to_one_gateway__is_out_of_reach_of_another(collector, customer, relayer):
    other = collector.at(relayer)
    collector.lock(customer, customer, 70 * USD, _until())
    receipt = other.collect(other.voucher(customer, customer, 40 * USD))
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.reason == 3
    assert short.shortUsd6 == 10 * USD
    collector.collect(collector.voucher(customer, customer, 70 * USD))
    assert collector.collected(customer, customer) == 70 * USD


def test_lock__while_a_withdrawal_is_requested__cuts_it_to_what_stays_free(
    collector, customer, session_key
):
    collector.payments.requestWithdrawal(80 * USD, sender=customer)
    due_at = collector.payments.account(customer).withdrawableAt
    collector.lock(customer, session_key, 20 * USD, _until())
    assert collector.payments.account(customer).requestedUsd6 == 80 * USD
    collector.lock(customer, session_key, 30 * USD, _until())
    account = collector.payments.account(customer)
    assert account.requestedUsd6 == 70 * USD
    assert account.withdrawableAt == due_at


def test_lock__of_all_that_is_requested__ends_the_request(collector, customer, relayer):
    own = collector.at(relayer)
    due_at = collector.payments.requestWithdrawal(BALANCE, sender=customer).timestamp + DAY
    own.lock(customer, customer, BALANCE, due_at)
    account = collector.payments.account(customer)
    assert account.requestedUsd6 == 0
    assert account.withdrawableAt == 0
    chain.pending_timestamp = due_at
    collector.payments.release(customer, customer, relayer, sender=relayer)
    with reverts(collector.payments.InferencePayments_NothingToWithdraw, payer=customer.address):
        collector.payments.withdraw(sender=customer)
    collector.collect(collector.voucher(customer, customer, BALANCE))
    assert collector.collected(customer, customer) == BALANCE


def test_lock__without_consent__is_refused(collector, customer, session_key, attacker):
    with reverts(collector.payments.InferencePayments_BadSignature, signer=session_key.address):
        collector.lock(customer, session_key, USD, _until(), signer=key_of("stranger"))
    until = _until()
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


def test_lock__by_a_key_of_nobody__is_refused(collector, customer):
    with reverts(collector.payments.InferencePayments_NoSession, expiresAt=0):
        collector.lock(customer, key_of("stranger"), USD, _until())


def test_lock__beyond_the_keys_limit_or_time__is_refused(collector, customer, session_key):
    with reverts(collector.payments.InferencePayments_OverLimit, amountUsd6=LIMIT + 1, limit=LIMIT):
        collector.lock(customer, session_key, LIMIT + 1, _until())
    end = _until() - 100
    collector.payments.authorise(
        session_key.address, collector.gateway, LIMIT, end, sender=customer
    )
    with reverts(collector.payments.InferencePayments_TooLate, second=end + 1, limit=end):
        collector.lock(customer, session_key, USD, end + 1)
    collector.lock(customer, session_key, USD, end)


def test_lock__for_more_than_a_day_or_no_time__is_refused(collector, customer, session_key):
    now = int(chain.pending_timestamp) + 10
    chain.pending_timestamp = now
    with reverts(
        collector.payments.InferencePayments_TooLate, second=now + DAY + 1, limit=now + DAY
    ):
        collector.lock(customer, session_key, USD, now + DAY + 1)
    chain.pending_timestamp = now + 10
    with reverts(collector.payments.InferencePayments_Expired, second=now + 10, notBefore=now + 10):
        collector.lock(customer, session_key, USD, now + 10)


def test_lock__shorter_than_the_one_there_is__is_refused(collector, customer, session_key):
    until = _until()
    collector.lock(customer, session_key, USD, until)
    with reverts(collector.payments.InferencePayments_Expired, second=until - 1, notBefore=until):
        collector.lock(customer, session_key, 2 * USD, until - 1)


def test_lock__over__is_the_payers_again_before_the_next(collector, customer, session_key):
    until = _until()
    collector.lock(customer, session_key, 30 * USD, until)
    chain.pending_timestamp = until
    receipt = collector.lock(customer, session_key, 20 * USD, until + 60)
    assert events(receipt, collector.payments, "Released") == [
        collector.payments.Released(
            customer, session_key.address, collector.gateway, 30 * USD, BALANCE
        )
    ]
    assert collector.balance(customer) == BALANCE - 20 * USD


def test_lock__signed_by_a_contract_that_accepts_everything__is_refused(
    collector, customer, wallet
):
    until = _until()
    with reverts(collector.payments.InferencePayments_BadSignature, signer=wallet.address):
        collector.payments.lock(wallet, wallet, USD, until, b"", sender=collector.gateway)
    collector.payments.authorise(wallet, collector.gateway, LIMIT, FOREVER, sender=customer)
    with reverts(collector.payments.InferencePayments_BadSignature, signer=wallet.address):
        collector.payments.lock(customer, wallet, USD, until, b"", sender=collector.gateway)


def test_collect__locked_and_the_wallet_rejects_signatures__still_pays(collector, wallet, relayer):
    key = key_of("second")
    collector.payments.authoriseWithSignature(
        collector.session(wallet, key, LIMIT), b"", sender=relayer
    )
    collector.lock(wallet, key, 5 * USD, _until())
    wallet.setVice(WalletVice.ANSWERS_GARBAGE, sender=relayer)
    collector.collect(collector.voucher(wallet, key, 5 * USD))
    assert collector.collected(wallet, key) == 5 * USD


def test_lock__by_an_account_with_delegated_code__is_by_its_key_as_its_vouchers_are(
    collector, customer, relayer
):
    smart = key_of("smart")
    collector.payments.depositFor(smart.address, BALANCE, sender=customer)
    # It reverts, whatever it is asked.
    chain.provider.set_code(smart.address, bytes.fromhex("5f5ffd"))
    collector.lock(smart, smart, 5 * USD, _until())
    collector.authorise_signed(collector.session(smart, key_of("second"), USD), smart, relayer)
    collector.collect(
        collector.voucher(smart, smart, 5 * USD), collector.voucher(smart, key_of("second"), USD)
    )
    assert collector.collected(smart, smart) == 5 * USD
    assert collector.balance(smart) == BALANCE - 6 * USD


def test_release__by_the_gateway__is_possible_at_once(collector, customer, session_key):
    collector.lock(customer, session_key, 30 * USD, _until())
    receipt = collector.payments.release(
        customer, session_key.address, collector.gateway, sender=collector.gateway
    )
    assert events(receipt, collector.payments, "Released") == [
        collector.payments.Released(
            customer, session_key.address, collector.gateway, 30 * USD, BALANCE
        )
    ]
    assert collector.channel(customer, session_key).lockedUsd6 == 0
    with reverts(collector.payments.InferencePayments_NothingLocked):
        collector.payments.release(
            customer, session_key.address, collector.gateway, sender=collector.gateway
        )


def test_release__by_anybody__waits_for_its_end(collector, customer, session_key):
    until = _until()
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
    assert collector.balance(customer) == BALANCE


def test_lock__over_and_not_released__is_collected_from_the_balance(
    collector, customer, session_key
):
    until = _until()
    collector.payments.authorise(
        session_key.address, collector.gateway, LIMIT, FOREVER, sender=customer
    )
    collector.lock(customer, session_key, 30 * USD, until)
    chain.pending_timestamp = until
    receipt = collector.collect(collector.voucher(customer, session_key, 10 * USD))
    assert len(events(receipt, collector.payments, "Released")) == 1
    assert collector.balance(customer) == BALANCE - 10 * USD
    channel = collector.channel(customer, session_key)
    assert channel.collectedUsd6 == 10 * USD
    assert channel.lockedUsd6 == 0
    assert channel.lockedUntil == 0
