"""Session keys: who may sign for a payer at which gateway, for how much, and for how long."""

import pytest
from ape import chain, reverts
from ape.utils import ZERO_ADDRESS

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


def test_authorise__by_the_payer__stores_limit_and_expiry_in_the_channel(collector, customer):
    key = key_of("second")
    receipt = collector.payments.authorise(
        key.address, collector.gateway, USD, FOREVER, sender=customer
    )

    assert events(receipt, collector.payments, "SessionAuthorised") == [
        collector.payments.SessionAuthorised(customer, key.address, collector.gateway, USD, FOREVER)
    ]
    channel = collector.channel(customer, key)
    assert channel.limitUsd6 == USD
    assert channel.expiresAt == FOREVER
    assert channel.collectedUsd6 == 0


def test_authorise__again__limit_can_fall_only_to_the_collected_amount(
    collector, customer, session_key
):
    spent = 10 * USD
    collector.collect(collector.voucher(customer, session_key, cumulative=spent))
    with reverts(
        collector.payments.InferencePayments_LimitTooLow, limitUsd6=spent - 1, least=spent
    ):
        collector.payments.authorise(
            session_key.address, collector.gateway, spent - 1, FOREVER, sender=customer
        )

    collector.payments.authorise(
        session_key.address, collector.gateway, spent, FOREVER, sender=customer
    )
    assert collector.collected(customer, session_key) == spent
    assert collector.payments.collectableUsd6(customer, session_key.address, collector.gateway) == 0


def test_authorise__limit_or_expiry_below_an_existing_lock__is_refused(
    collector, customer, session_key
):
    until = int(chain.pending_timestamp) + DAY - 60  # A lock lasts at most a day.
    collector.lock(customer, session_key, 10 * USD, until)
    with reverts(collector.payments.InferencePayments_LimitTooLow, least=10 * USD):
        collector.payments.authorise(
            session_key.address, collector.gateway, 10 * USD - 1, until, sender=customer
        )
    with reverts(collector.payments.InferencePayments_Expired, second=until - 1, notBefore=until):
        collector.payments.authorise(
            session_key.address, collector.gateway, 10 * USD, until - 1, sender=customer
        )
    # Exactly the lock's amount and expiry are accepted.
    collector.payments.authorise(
        session_key.address, collector.gateway, 10 * USD, until, sender=customer
    )


def test_authorise__key_is_the_zero_address_or_the_payer__is_refused(collector, customer):
    for key in (ZERO_ADDRESS, customer.address):
        with reverts(collector.payments.InferencePayments_InvalidKey, key=key):
            collector.payments.authorise(key, collector.gateway, USD, FOREVER, sender=customer)


def test_revoke__payers_own_address__is_refused(collector, customer):
    with reverts(collector.payments.InferencePayments_InvalidKey, key=customer.address):
        collector.payments.revoke(customer, collector.gateway, sender=customer)


def test_authorise__limit_of_zero__is_refused(collector, customer):
    key = key_of("second").address
    with reverts(collector.payments.InferencePayments_LimitTooLow):
        collector.payments.authorise(key, collector.gateway, 0, FOREVER, sender=customer)


def test_authorise__limit_above_56_bits__is_refused(collector, customer):
    key = key_of("second").address
    with reverts(collector.payments.InferencePayments_OverLimit):
        collector.payments.authorise(key, collector.gateway, 2**56, FOREVER, sender=customer)


def test_authorise__expiry_is_now__is_refused(collector, customer):
    key = key_of("second").address
    now = int(chain.pending_timestamp) + 10
    chain.pending_timestamp = now
    with reverts(collector.payments.InferencePayments_Expired, second=now, notBefore=now):
        collector.payments.authorise(key, collector.gateway, USD, now, sender=customer)


def test_authorise__expiry_above_40_bits__is_refused(collector, customer):
    key = key_of("second").address
    with reverts(collector.payments.InferencePayments_TooLate, second=2**40, limit=FOREVER):
        collector.payments.authorise(key, collector.gateway, USD, 2**40, sender=customer)


def test_authorise_with_signature__signed_by_the_payer__anyone_can_submit_it_once(
    collector, customer, relayer
):
    key = key_of("second")
    session = collector.session(customer, key, limit=USD)
    collector.authorise_signed(session, customer, relayer)
    assert collector.channel(customer, key).limitUsd6 == USD
    nonce = session["nonce"]
    with reverts(
        collector.payments.InferencePayments_WrongNonce,
        payer=customer.address,
        nonce=nonce,
        expected=nonce + 1,
    ):
        collector.authorise_signed(session, customer, relayer)


def test_authorise_with_signature__signed_before_a_revocation__is_void(
    collector, customer, relayer, session_key
):
    session = collector.session(customer, session_key, limit=KEY_LIMIT)
    collector.payments.revoke(session_key.address, collector.gateway, sender=customer)
    with reverts(collector.payments.InferencePayments_WrongNonce):
        collector.authorise_signed(session, customer, relayer)


def test_authorise_with_signature__after_its_deadline__is_refused(collector, customer, relayer):
    now = int(chain.pending_timestamp) + 10
    session = collector.session(customer, key_of("second"), limit=USD, deadline=now - 1)
    chain.pending_timestamp = now
    with reverts(collector.payments.InferencePayments_Expired, second=now - 1, notBefore=now):
        collector.authorise_signed(session, customer, relayer)


@pytest.mark.parametrize(
    "change",
    [{"limitUsd6": 2 * USD}, {"gateway": "0x" + "11" * 20}, {"expiresAt": FOREVER - 1}],
    ids=str,
)
def test_authorise_with_signature__changed_after_it_was_signed__is_refused(
    collector, customer, relayer, change
):
    session = collector.session(customer, key_of("second"), limit=USD)
    signature = collector.sign(customer, "SessionAuthorization", **session)
    with reverts(collector.payments.InferencePayments_BadSignature, signer=customer.address):
        collector.payments.authoriseWithSignature(session | change, signature, sender=relayer)


def test_authorise_with_signature__payer_is_a_contract__its_code_checks_the_signature(
    collector, wallet, relayer
):
    session = collector.session(wallet, key_of("second"), limit=USD)
    wallet.setVice(WalletVice.REVERTS, sender=relayer)
    with reverts(collector.payments.InferencePayments_BadSignature, signer=wallet.address):
        collector.payments.authoriseWithSignature(session, b"", sender=relayer)

    wallet.setVice(WalletVice.NONE, sender=relayer)
    collector.payments.authoriseWithSignature(session, b"", sender=relayer)
    collector.collect(collector.voucher(wallet, key_of("second"), USD))
    assert collector.balance(wallet) == INITIAL_BALANCE - USD


def test_revoke__without_a_lock__ends_the_key_at_once(collector, customer, session_key):
    collector.collect(collector.voucher(customer, session_key, cumulative=10 * USD))
    receipt = collector.payments.revoke(session_key.address, collector.gateway, sender=customer)
    assert events(receipt, collector.payments, "SessionRevoked") == [
        collector.payments.SessionRevoked(
            customer, session_key.address, collector.gateway, limitUsd6=10 * USD, expiresAt=0
        )
    ]

    receipt = collector.collect(collector.voucher(customer, session_key, cumulative=11 * USD))
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.reason == ShortReason.EXPIRED
    assert short.shortUsd6 == USD
    assert collector.balance(customer) == INITIAL_BALANCE - 10 * USD


def test_revoke__with_a_lock__only_the_locked_amount_can_be_collected(
    collector, customer, session_key
):
    until = int(chain.pending_timestamp) + DAY - 60  # A lock lasts at most a day.
    collector.lock(customer, session_key, 30 * USD, until)
    receipt = collector.payments.revoke(session_key.address, collector.gateway, sender=customer)

    assert events(receipt, collector.payments, "SessionRevoked") == [
        collector.payments.SessionRevoked(
            customer, session_key.address, collector.gateway, limitUsd6=30 * USD, expiresAt=until
        )
    ]

    collector.collect(collector.voucher(customer, session_key, cumulative=40 * USD))
    assert collector.collected(customer, session_key) == 30 * USD
    assert collector.balance(customer) == INITIAL_BALANCE - 30 * USD
