"""Every way in: whose balance it is, what arrives, and who can bring it."""

from typing import Any

import pytest
from ape import reverts
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from ape.utils import ZERO_ADDRESS

from tests.support.chain import built
from tests.support.contracts.hostile import Vice, deploy_hostile, less_fee
from tests.support.contracts.payments import (
    FEE_NOTICE,
    FOREVER,
    CollectingGateway,
    deploy_payments,
    events,
)
from tests.support.contracts.scenario import USD, Scenario
from tests.support.contracts.usd import as_bytes, sign_usd
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE

VALID_AFTER = 0
SALT = b"\x05" * 32


def sign_authorization(
    collector: CollectingGateway,
    stablecoin: ContractInstance,
    signer: AccountAPI,
    nonce: bytes,
    value: int,
) -> bytes:
    message = {
        "from": signer.address,
        "to": collector.payments.address,
        "value": value,
        "validAfter": VALID_AFTER,
        "validBefore": FOREVER,
        "nonce": nonce,
    }
    return as_bytes(sign_usd(stablecoin, signer, "ReceiveWithAuthorization", message))


def test_deposit__approved__raises_the_callers_balance(collector, customer, stablecoin):
    balance_before = stablecoin.balanceOf(collector.payments)
    receipt = collector.payments.deposit(5 * USD, sender=customer)
    assert events(receipt, collector.payments, "Deposited") == [
        collector.payments.Deposited(
            customer, customer, 5 * USD, balanceUsd6=INITIAL_BALANCE + 5 * USD
        )
    ]
    assert collector.balance(customer) == INITIAL_BALANCE + 5 * USD
    assert stablecoin.balanceOf(collector.payments) == balance_before + 5 * USD


def test_deposit__zero_amount__is_refused(collector, customer):
    with reverts(collector.payments.InferencePayments_ZeroAmount):
        collector.payments.deposit(0, sender=customer)


def test_deposit__while_inflow_is_paused__is_refused(collector, customer, guardian):
    collector.payments.pauseInflow(FEE_NOTICE, sender=guardian)
    with reverts(collector.payments.InflowPausable_Paused):
        collector.payments.deposit(USD, sender=customer)

    # Neither a withdrawal request during the pause nor a deposit after it reverts.
    collector.payments.requestWithdrawal(USD, sender=customer)
    collector.payments.resumeInflow(sender=guardian)
    collector.payments.deposit(USD, sender=customer)


def test_deposit__beyond_64_bits__is_refused(collector, customer, scenario):
    scenario.give_usd(customer, 2**64)
    room = 2**64 - 1 - INITIAL_BALANCE
    with reverts(collector.payments.InferencePayments_OverLimit, amountUsd6=room + 1, limit=room):
        collector.payments.deposit(room + 1, sender=customer)
    collector.payments.deposit(room, sender=customer)
    assert collector.balance(customer) == 2**64 - 1


def test_deposit__token_delivers_less__counts_what_arrives_and_is_refused_if_nothing_does(
    system, deployer, customer, admin
):
    with deploy_hostile(deployer) as hostile:
        payments = deployer.deploy(
            built.InferencePayments,
            admin,
            system.authority,
            system.registry,
            system.waterfall,
            system.models,
            hostile.usd,
        )
        hostile.send(customer, hostile.usd, "mint", customer, 10 * USD)
        hostile.send(customer, hostile.usd, "approve", payments, 10 * USD)
        hostile.set_vice(Vice.FEE)
        hostile.send(customer, payments, "deposit", USD)
        assert hostile.view(payments, "account", customer)["balanceUsd6"] == less_fee(USD)

        hostile.set_vice(Vice.MOVES_NOTHING)
        assert hostile.refusal(customer, payments, "deposit", USD) is not None


def test_deposit_for__somebody_else__raises_their_balance(collector, customer, relayer):
    collector.payments.depositFor(relayer, USD, sender=customer)
    assert collector.balance(relayer) == USD
    assert collector.balance(customer) == INITIAL_BALANCE


def test_deposit_for__zero_address__is_refused(collector, customer):
    with reverts(collector.payments.InferencePayments_ZeroAddress):
        collector.payments.depositFor(ZERO_ADDRESS, USD, sender=customer)


@pytest.fixture
def permit_for_5_usd(
    collector: CollectingGateway,
    relayer: AccountAPI,
    stablecoin: ContractInstance,
    scenario: Scenario,
) -> tuple[int, bytes, bytes]:
    """The relayer's, who has 5 dollars, for them."""
    scenario.give_usd(relayer, 5 * USD)
    message = {
        "owner": relayer.address,
        "spender": collector.payments.address,
        "value": 5 * USD,
        "nonce": stablecoin.nonces(relayer),
        "deadline": FOREVER,
    }
    return sign_usd(stablecoin, relayer, "Permit", message)


def test_deposit_with_permit__signed__needs_no_approval(collector, relayer, permit_for_5_usd):
    collector.payments.depositWithPermit(5 * USD, FOREVER, *permit_for_5_usd, sender=relayer)
    assert collector.balance(relayer) == 5 * USD


def test_deposit_with_permit__permit_was_front_run__still_deposits(
    collector, relayer, attacker, stablecoin, permit_for_5_usd
):
    call: Any = stablecoin.permit
    call(relayer, collector.payments, 5 * USD, FOREVER, *permit_for_5_usd, sender=attacker)
    collector.payments.depositWithPermit(5 * USD, FOREVER, *permit_for_5_usd, sender=relayer)
    assert collector.balance(relayer) == 5 * USD


def test_deposit_with_permit__forged__is_refused(collector, relayer, permit_for_5_usd):
    """The contract ignores a failed permit, so the transfer fails for lack of an allowance."""
    v, r, _ = permit_for_5_usd
    wrong_s = r
    with reverts("ERC20: transfer amount exceeds allowance"):
        collector.payments.depositWithPermit(5 * USD, FOREVER, v, r, wrong_s, sender=relayer)


def test_deposit_with_authorization__submitted_by_anyone__credits_only_the_signed_payer_once(
    collector, customer, relayer, attacker, stablecoin
):
    beneficiary = relayer
    nonce = bytes(collector.payments.depositNonce(beneficiary, SALT))
    signature = sign_authorization(collector, stablecoin, customer, nonce, USD)

    # The signature is valid neither for another account nor for a refund.
    for payer in (attacker, customer):
        with reverts("FiatTokenV2: invalid signature"):
            collector.payments.depositWithAuthorization(
                customer, payer, USD, VALID_AFTER, FOREVER, SALT, signature, sender=attacker
            )
    with reverts("FiatTokenV2: invalid signature"):
        collector.payments.refundWithAuthorization(
            customer, beneficiary, USD, VALID_AFTER, FOREVER, SALT, signature, sender=attacker
        )

    receipt = collector.payments.depositWithAuthorization(
        customer, beneficiary, USD, VALID_AFTER, FOREVER, SALT, signature, sender=attacker
    )

    assert events(receipt, collector.payments, "Deposited") == [
        collector.payments.Deposited(beneficiary, customer, USD, balanceUsd6=USD)
    ]
    with reverts("FiatTokenV2: authorization is used or canceled"):
        collector.payments.depositWithAuthorization(
            customer, beneficiary, USD, VALID_AFTER, FOREVER, SALT, signature, sender=attacker
        )


def test_refund__by_the_gateway__is_in_the_payers_balance(
    collector, customer, scenario, stablecoin
):
    scenario.give_usd(collector.gateway, USD)
    stablecoin.approve(collector.payments, USD, sender=collector.gateway)
    receipt = collector.payments.refund(customer, USD, SALT, sender=collector.gateway)
    assert events(receipt, collector.payments, "Refunded") == [
        collector.payments.Refunded(collector.gateway, customer, SALT, USD, INITIAL_BALANCE + USD)
    ]
    assert collector.balance(customer) == INITIAL_BALANCE + USD


def test_refund_with_authorization__signed_by_the_gateway__can_be_submitted_once(
    collector, customer, scenario, stablecoin
):
    scenario.give_usd(collector.gateway, 2 * USD)
    nonce = bytes(collector.payments.refundNonce(customer, SALT))
    signature = sign_authorization(collector, stablecoin, collector.gateway, nonce, USD)
    arguments = (collector.gateway, customer, USD, VALID_AFTER, FOREVER, SALT, signature)
    receipt = collector.payments.refundWithAuthorization(*arguments, sender=customer)

    assert events(receipt, collector.payments, "Refunded") == [
        collector.payments.Refunded(collector.gateway, customer, SALT, USD, INITIAL_BALANCE + USD)
    ]
    with reverts("FiatTokenV2: authorization is used or canceled"):
        collector.payments.refundWithAuthorization(*arguments, sender=customer)


def test_constructor__stablecoin_of_other_decimals__is_refused(system, deployer):
    coin = deployer.deploy(built.HostileUsd, 18)
    error = built.InferencePayments.InferencePayments_UnsupportedStablecoin
    with reverts(error, stablecoin=coin.address, decimals=18, required=6):
        deployer.deploy(
            built.InferencePayments,
            deployer,
            system.authority,
            system.registry,
            system.waterfall,
            system.models,
            coin,
        )


def test_constructor__no_treasury__is_refused(system, deployer):
    with reverts(built.InferencePayments.InferencePayments_ZeroAddress):
        deploy_payments(system, deployer, ZERO_ADDRESS)
