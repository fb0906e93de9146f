"""Payments of x402 settled in batches, what was used of them known."""

from __future__ import annotations

from dataclasses import replace

import pytest
from ape import chain, reverts
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from eth_utils.abi import function_signature_to_4byte_selector

from tests.support.chain import built
from tests.support.contracts.hostile import WalletVice
from tests.support.contracts.payments import DAY, ROOT, events, key_of
from tests.support.contracts.scenario import USD
from tests.support.contracts.usd import as_bytes, sign_usd
from tests.support.contracts.x402 import SettlingGateway, nonce_of
from tests.unit.contracts.payments.conftest import BALANCE

USED = b"FiatTokenV2: authorization is used or canceled"


def said(text: bytes) -> bytes:
    """A revert's data with that text."""
    selector = function_signature_to_4byte_selector("Error(string)")
    padded = text.ljust(-(-len(text) // 32) * 32, b"\0")
    return selector + (32).to_bytes(32) + len(text).to_bytes(32) + padded


def bring(settling: SettlingGateway, payer: AccountAPI, value: int, name: object) -> None:
    """Somebody brings a payment to the stablecoin, past the settler."""
    authorization = settling.authorization(payer, value, name)
    settling.usd.transferWithAuthorization(
        payer,
        authorization.to,
        value,
        authorization.valid_after,
        authorization.valid_before,
        authorization.nonce,
        authorization.signed_by(payer, settling.usd),
        sender=settling.gateway,
    )


def test_settle__all_used__is_the_clusters_income(settling, system, customer, attacker):
    held = settling.usd.balanceOf(customer)
    receipt = settling.settle(
        settling.payment(customer, 3 * USD, 1), settling.payment(attacker, USD, 2)
    )
    entries = [
        *settling.authorization(customer, 3 * USD, 1).entry,
        *settling.authorization(attacker, USD, 2).entry,
    ]
    assert events(receipt, settling.settler, "Settled") == [
        settling.settler.Settled(settling.gateway, settling.cluster, ROOT, 4 * USD, entries)
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.clusterId == settling.cluster
    assert income.amountUsd6 == 4 * USD
    assert income.kind == 0
    assert income.ref == ROOT
    assert receipt.return_value == 4 * USD
    assert settling.usd.balanceOf(customer) == held - 3 * USD
    assert settling.usd.balanceOf(settling.pay_to) == settling.usd.balanceOf(settling.settler) == 0


def test_settle__not_all_used__is_the_payers_balance_again(
    settling, collector, system, customer, attacker
):
    receipt = settling.settle(
        settling.payment(customer, 3 * USD, 1),
        settling.payment(attacker, USD, 2),
        settling.payment(customer, USD, 3),
        credits={0: USD, 2: USD},
    )
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == 3 * USD
    assert collector.balance(customer) == BALANCE + 2 * USD
    assert collector.balance(attacker) == 0


def test_settle__nothing_used__is_no_income(settling, collector, customer, system):
    receipt = settling.settle(settling.payment(customer, USD, 1), credits={0: USD})
    assert not events(receipt, system.waterfall, "IncomeReceived")
    assert collector.balance(customer) == BALANCE + USD


def test_settle__bad_payments_among_good__are_named_and_stop_no_other(
    settling, collector, customer, attacker, system
):
    now = int(chain.pending_timestamp)
    forged = settling.authorization(customer, USD, "forged")
    elsewhere = settling.serving(collector.clusters[1]).payment(customer, USD, "elsewhere")
    receipt = settling.settle(
        forged.packed(forged.signed_by(attacker, settling.usd)),
        settling.payment(key_of("poor"), USD, "poor"),
        settling.payment(customer, USD, "late", valid_before=now - 10),
        settling.payment(customer, USD, "early", valid_after=now + DAY),
        elsewhere,
        settling.payment(customer, 5 * USD, "good"),
        settling.payment(customer, 5 * USD, "good"),
        credits={1: USD, 5: 2 * USD, 6: USD},
    )
    failed = events(receipt, settling.settler, "PaymentFailed")
    assert [(each.payer, bytes(each.nonce)) for each in failed] == [
        (customer, nonce_of("forged")),
        (key_of("poor").address, nonce_of("poor")),
        (customer, nonce_of("late")),
        (customer, nonce_of("early")),
        (customer, nonce_of("elsewhere")),
        (customer, nonce_of("good")),
    ]
    assert bytes(failed[1].reason) == said(b"ERC20: transfer amount exceeds balance")
    assert bytes(failed[5].reason) == said(USED)
    (settled,) = events(receipt, settling.settler, "Settled")
    assert list(settled.entries) == [
        *[0] * 10,
        *settling.authorization(customer, 5 * USD, "good").entry,
        0,
        0,
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == 3 * USD
    assert collector.balance(customer) == BALANCE + 2 * USD
    assert collector.balance(key_of("poor")) == 0


def test_settle__nothing_good__takes_and_says_nothing(settling, customer):
    assert settling.settle().return_value == 0
    receipt = settling.settle(settling.payment(key_of("poor"), USD, 1))
    assert not events(receipt, settling.settler, "Settled")
    assert not chain.provider.get_code(settling.pay_to)


def test_settle__a_second_time__takes_nothing(settling, customer):
    payment = settling.payment(customer, USD, 1)
    settling.settle(payment)
    held = settling.usd.balanceOf(customer)
    assert settling.settle(payment).return_value == 0
    assert settling.usd.balanceOf(customer) == held


def test_settle__cancelled_authorization__is_no_payment(settling, customer):
    message = {"authorizer": customer.address, "nonce": nonce_of(1)}
    signature = sign_usd(settling.usd, customer, "CancelAuthorization", message)
    settling.usd.cancelAuthorization(customer, nonce_of(1), as_bytes(signature), sender=customer)
    receipt = settling.settle(settling.payment(customer, USD, 1))
    assert receipt.return_value == 0
    assert events(receipt, settling.settler, "PaymentFailed") == [
        settling.settler.PaymentFailed(settling.gateway, customer, nonce_of(1), said(USED))
    ]


def test_settle__brought_to_the_stablecoin_by_somebody__counts_as_nothing_here(
    settling, customer, attacker, collector
):
    bring(settling, customer, 5 * USD, 1)
    receipt = settling.settle(
        settling.payment(customer, 5 * USD, 1),
        settling.payment(attacker, USD, 2),
        credits={0: 5 * USD, 1: USD},
    )
    assert receipt.return_value == USD
    assert collector.balance(customer) == BALANCE
    assert settling.usd.balanceOf(settling.pay_to) == 5 * USD


def test_settle__by_a_stranger__is_not_what_the_payer_signed(settling, customer, attacker):
    payment = settling.payment(customer, USD, 1)
    assert settling.at(attacker).settle(payment).return_value == 0
    assert settling.settle(payment).return_value == USD


def test_settle__of_a_contract__is_asked_for_its_signature(settling, customer, deployer, attacker):
    wallet = deployer.deploy(built.ERC1271Wallet, customer)
    settling.usd.mint(wallet, 2 * USD, sender=deployer)
    good = settling.authorization(wallet, USD, 1)
    bad = settling.authorization(wallet, USD, 2)
    receipt = settling.settle(
        good.packed(good.signed_by(customer, settling.usd)),
        bad.packed(bad.signed_by(attacker, settling.usd)),
        bad.packed(b"\x01" * 2_048),
    )
    assert receipt.return_value == USD
    assert len(events(receipt, settling.settler, "PaymentFailed")) == 2


def test_settle__contract_that_burns_gas__costs_a_bounded_amount_and_fails_alone(
    settling, customer, deployer
):
    wallet = deployer.deploy(built.HostileWallet)
    settling.usd.mint(wallet, 2 * USD, sender=deployer)
    wallet.setVice(WalletVice.BURNS_GAS, sender=deployer)
    hostile = settling.authorization(wallet, USD, 1).packed(b"")
    payment = settling.payment(customer, USD, 2)
    receipt = settling.settle(hostile, payment, gas_limit=1_500_000)
    assert receipt.return_value == USD
    assert receipt.gas_used < 1_500_000 - settling.settler.PAYMENT_GAS()


def test_settle__too_little_gas_for_a_payment__is_refused_as_a_whole(settling, customer):
    payments = [settling.payment(customer, USD, name) for name in range(3)]
    with reverts(settling.settler.X402Settler_TooLittleGas):
        settling.settle(*payments, gas_limit=330_000)
    assert not settling.usd.authorizationState(customer, nonce_of(0))


def test_settle__blacklisted_payer__fails_alone(settling, customer, attacker, deployer):
    settling.usd.blacklist(attacker, sender=deployer)
    receipt = settling.settle(
        settling.payment(attacker, USD, 1), settling.payment(customer, 2 * USD, 2)
    )
    assert receipt.return_value == 2 * USD


def test_settle__blacklisted_address_of_a_cluster__stops_that_cluster_alone(
    settling, collector, customer, deployer
):
    settling.usd.blacklist(settling.pay_to, sender=deployer)
    assert settling.settle(settling.payment(customer, USD, 1)).return_value == 0
    other = settling.serving(collector.clusters[1])
    assert other.settle(other.payment(customer, USD, 2)).return_value == USD


def test_settle__stablecoin_paused__takes_nothing(settling, customer, deployer):
    payment = settling.payment(customer, USD, 1)
    settling.usd.pause(sender=deployer)
    assert settling.settle(payment).return_value == 0
    settling.usd.unpause(sender=deployer)
    assert settling.settle(payment).return_value == USD


def test_settle__cluster_that_never_earned__is_refused_and_nobody_pays(
    settling, collector, customer
):
    nowhere = settling.serving(99)
    with reverts(collector.payments.InferencePayments_NotEarning, clusterId=99):
        nowhere.settle(nowhere.payment(customer, USD, 1))
    assert not settling.usd.authorizationState(customer, nonce_of(1))


def test_settle__deposits_paused__is_refused_and_nobody_pays(
    settling, collector, customer, guardian
):
    collector.payments.pauseInflow(DAY, sender=guardian)
    with reverts(collector.payments.InflowPausable_Paused):
        settling.settle(settling.payment(customer, USD, 1))
    assert not settling.usd.authorizationState(customer, nonce_of(1))


@pytest.mark.parametrize("credits", [{0: 1, 1: USD + 1}, {1: 2 * USD}])
def test_settle__credit_above_a_payment__is_refused(settling, customer, attacker, credits):
    payments = settling.payment(attacker, 3 * USD, 1), settling.payment(customer, USD, 2)
    amount = credits[1]
    with reverts(settling.settler.X402Settler_OverLimit, amountUsd6=amount, limit=USD):
        settling.settle(*payments, credits=credits)


def test_settle__credits_out_of_order_or_place__are_refused(settling, customer):
    payments = settling.payment(customer, USD, 1), settling.payment(customer, USD, 2)
    with reverts(settling.settler.X402Settler_NotAscending, place=0, least=2):
        settling.settle(*payments, credits={1: 1, 0: 1})
    with reverts(settling.settler.X402Settler_NoSuchPlace, place=2, count=2):
        settling.settle(*payments, credits={2: 1})
    words = [1, 1]
    with reverts(settling.settler.X402Settler_NotAscending, place=0, least=1):
        settling.settler.settle(
            settling.work, b"".join(payments), words, ROOT, sender=settling.gateway
        )


def test_settle__without_a_root__is_refused(settling, collector, customer):
    with reverts(collector.payments.InferencePayments_ZeroRoot):
        settling.settle(settling.payment(customer, USD, 1), root=b"\0" * 32)


@pytest.mark.parametrize("cut", [1, 65, 66, 100])
def test_settle__payment_cut_short__is_refused_as_a_whole(settling, customer, cut):
    payments = settling.payment(customer, USD, 1) + settling.payment(customer, USD, 2)
    with reverts(settling.settler.X402Settler_Malformed):
        settling.settle(payments[:-cut])
    assert not settling.usd.authorizationState(customer, nonce_of(1))


def test_settle__signature_too_long__is_refused(settling, customer):
    payment = settling.authorization(customer, USD, 1).packed(b"\x01" * 2_049)
    with reverts(settling.settler.X402Settler_SignatureTooLong, limit=2_048):
        settling.settle(payment)


def test_settle__largest_value_and_times__are_what_was_signed(settling, deployer):
    rich = key_of("rich")
    settling.usd.mint(rich.address, 2**56 - 1, sender=deployer)
    now = int(chain.pending_timestamp)
    payment = settling.payment(rich, 2**56 - 1, 1, valid_after=now - 1_000, valid_before=2**40 - 1)
    receipt = settling.settle(payment, credits={0: 2**56 - 2})
    assert receipt.return_value == 2**56 - 1


def test_pay_to__before_and_after_it_is_there__is_the_same(settling, collector, customer, attacker):
    before = settling.pay_to
    others = {
        settling.at(attacker).pay_to,
        settling.serving(collector.clusters[1]).pay_to,
        replace(settling, cluster=0).pay_to,
    }
    assert len(others | {before}) == 4
    settling.settle(settling.payment(customer, USD, 1))
    assert settling.pay_to == before
    assert chain.provider.get_code(before)


def test_pay_to__asked_by_anybody_else__sends_nothing(settling, customer, attacker):
    settling.settle(settling.payment(customer, USD, 1))
    settling.usd.transfer(settling.pay_to, USD, sender=customer)
    there: ContractInstance = built.ClusterPayTo.at(settling.pay_to)
    with reverts(there.ClusterPayTo_NotTheSettler, account=attacker, settler=settling.settler):
        there.sweep(USD, sender=attacker)
