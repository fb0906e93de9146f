"""Paying for inference without a voucher: credits to payers, the rest to the cluster."""

from ape import chain, reverts
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.domain.payments.work import NO_MODEL
from tests.support.contracts.hostile import Vice, deploy_hostile, less_fee
from tests.support.contracts.payments import (
    DAY,
    FEE_NOTICE,
    INFERENCE_INCOME,
    ROOT,
    events,
)
from tests.support.contracts.scenario import USD
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE
from tests.unit.contracts.payments.test_forward import deploy_with_stablecoin

UNKNOWN_CLUSTER = 99


def credit(account: AccountAPI, amount: int) -> int:
    return int(str(account.address), 16) << 96 | amount


def test_pay__with_credits__credits_the_payers_and_sends_the_cluster_the_rest(
    collector, system, customer, holder
):
    payer_credits = [credit(holder, USD), credit(customer, 2 * USD), credit(holder, 1)]
    credited = USD + 2 * USD + 1
    receipt = collector.payments.pay(
        collector.works[0], 10 * USD, payer_credits, ROOT, sender=customer
    )

    assert events(receipt, collector.payments, "Credited") == [
        collector.payments.Credited(customer, ROOT, credited, payer_credits)
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == 10 * USD - credited
    assert income.kind == INFERENCE_INCOME
    assert income.ref == ROOT
    assert collector.balance(holder) == USD + 1
    assert collector.balance(customer) == INITIAL_BALANCE + 2 * USD
    assert receipt.return_value == 10 * USD - credited


def test_pay__everything_is_credited__allocates_no_income(collector, customer):
    receipt = collector.payments.pay(
        (UNKNOWN_CLUSTER, NO_MODEL), USD, [credit(customer, USD)], ROOT, sender=customer
    )
    assert not events(receipt, collector.payments, "IncomeAllocated")
    assert collector.balance(customer) == INITIAL_BALANCE + USD


def test_pay__with_a_platform_fee__charges_it_on_the_income_but_not_on_credits(
    collector, system, customer, admin
):
    fee_bps = 333
    gross = 1_000_003
    credited = 999
    collector.payments.schedulePlatformFee(fee_bps, sender=admin)
    chain.pending_timestamp += FEE_NOTICE
    payer_credits = [credit(customer, credited)]
    receipt = collector.payments.pay(
        collector.works[0], gross + credited, payer_credits, ROOT, sender=customer
    )

    fee = gross * fee_bps // 10_000
    assert events(receipt, collector.payments, "IncomeAllocated") == [
        collector.payments.IncomeAllocated(
            collector.clusters[0], customer, ROOT, gross, feeUsd6=fee
        )
    ]
    assert collector.payments.treasuryOwedUsd6() == fee
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == gross - fee


def test_pay__waterfall_paused__owes_the_income_and_still_credits_the_payer(
    collector, system, customer, guardian
):
    system.waterfall.pauseInflow(DAY, sender=guardian)
    collector.payments.pay(
        collector.works[0], 3 * USD, [credit(customer, USD)], ROOT, sender=customer
    )
    assert collector.payments.owedUsd6(collector.clusters[0], ROOT) == 2 * USD
    assert collector.balance(customer) == INITIAL_BALANCE + USD


def test_pay__invalid_arguments__is_refused(collector, customer):
    payments = collector.payments
    work = collector.works[0]
    with reverts(payments.InferencePayments_ZeroRoot):
        payments.pay(work, USD, [], b"\0" * 32, sender=customer)
    with reverts(payments.InferencePayments_ZeroAmount):
        payments.pay(work, 0, [], ROOT, sender=customer)
    with reverts(payments.InferencePayments_NotEarning, clusterId=UNKNOWN_CLUSTER):
        payments.pay((UNKNOWN_CLUSTER, NO_MODEL), USD, [], ROOT, sender=customer)
    credit_to_zero_address = 1
    with reverts(payments.InferencePayments_ZeroAddress):
        payments.pay(work, USD, [credit_to_zero_address], ROOT, sender=customer)
    payer_credits = [credit(customer, USD), credit(customer, 1)]
    with reverts(payments.InferencePayments_OverLimit, amountUsd6=USD + 1, limit=USD):
        payments.pay(work, USD, payer_credits, ROOT, sender=customer)


def test_pay__paused__is_refused(collector, customer, guardian):
    collector.payments.pauseInflow(DAY, sender=guardian)
    with reverts(collector.payments.InflowPausable_Paused):
        collector.payments.pay(collector.works[0], USD, [], ROOT, sender=customer)


def test_pay__stablecoin_that_takes_a_fee__cluster_bears_the_fee(
    collector, system, deployer, customer, admin
):
    with deploy_hostile(deployer) as hostile:
        _, seller = deploy_with_stablecoin(hostile, collector, system, deployer, admin)
        payments: ContractInstance = seller.payments
        hostile.send(customer, hostile.usd, "mint", customer, 10 * USD)
        hostile.send(customer, hostile.usd, "approve", payments, 10 * USD)
        hostile.set_vice(Vice.FEE)
        call = ("pay", seller.works[0], 4 * USD, [credit(customer, USD)], ROOT)

        hostile.send(customer, payments, *call)
        assert hostile.view(payments, "account", customer)["balanceUsd6"] == USD
        assert hostile.balance(payments) == USD
        income = less_fee(4 * USD) - USD
        assert hostile.balance(seller.payments.SINK()) == less_fee(income)


def test_pay__stablecoin_moves_nothing__is_refused(collector, system, deployer, customer, admin):
    with deploy_hostile(deployer) as hostile:
        _, seller = deploy_with_stablecoin(hostile, collector, system, deployer, admin)
        hostile.send(customer, hostile.usd, "mint", customer, 10 * USD)
        hostile.send(customer, hostile.usd, "approve", seller.payments, 10 * USD)
        hostile.set_vice(Vice.MOVES_NOTHING)

        call = ("pay", seller.works[0], 4 * USD, [credit(customer, USD)], ROOT)
        assert hostile.refusal(customer, seller.payments, *call) is not None
