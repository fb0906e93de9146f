"""A royalty to a model's owner: of what was paid for its use, rounded down, pulled."""

from __future__ import annotations

from dataclasses import replace
from fractions import Fraction

import pytest
from ape import chain, reverts
from ape.api import AccountAPI

from rackstream.domain.payments.work import NO_MODEL
from tests.support.contracts.payments import FEE_NOTICE, ROOT, CollectingGateway, events
from tests.support.contracts.scenario import USD
from tests.support.contracts.system import System
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE
from tests.unit.contracts.payments.test_pay import credit

UNKNOWN = b"\xee" * 32
FIRST_MODEL = 1
"""The position of the first cluster with `models[0]` in the gateway's works."""


@pytest.fixture
def models(system: System, issuer: AccountAPI, other_holder: AccountAPI) -> list[bytes]:
    """Two of the issuer's, 3.33 % and 10 %, paid to the other holder; ascending by id."""
    rates = {"small": 333, "large": 1_000}
    return sorted(
        bytes(
            system.models.register(name, other_holder, bps, bytes(32), sender=issuer).return_value
        )
        for name, bps in rates.items()
    )


@pytest.fixture
def rates(system: System, models: list[bytes]) -> list[int]:
    return [int(system.models.royaltyOf(one).royaltyBps) for one in models]


@pytest.fixture
def gateway_with_models(collector: CollectingGateway, models: list[bytes]) -> CollectingGateway:
    """The first cluster without a model and with each, the second with the first of them."""
    first, second = collector.clusters
    return replace(
        collector, clusters=(first, first, first, second), models=(NO_MODEL, *models, models[0])
    )


def test_collect__several_models_of_a_cluster__royalty_per_model_and_one_payment_per_cluster(
    gateway_with_models, system, models, rates, admin, customer, other_holder, session_key
):
    """The four amounts are for the first cluster without a model, with model 0 and with model 1,
    and for the second cluster with model 0.
    """
    payments = gateway_with_models.payments
    payments.schedulePlatformFee(137, sender=admin)
    chain.pending_timestamp += FEE_NOTICE
    paid = [1_000_003, 29, 2_000_017, 777_777]
    receipt = gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, sum(paid), list(enumerate(paid)))
    )
    exact = [
        Fraction(paid[place] * rates[model], 10_000) for place, model in ((1, 0), (2, 1), (3, 0))
    ]
    royalties = [int(one) for one in exact]
    assert all(0 <= one - down < 1 for one, down in zip(exact, royalties, strict=True))
    first, _, _, second = gateway_with_models.clusters
    assert events(receipt, payments, "RoyaltyAllocated") == [
        payments.RoyaltyAllocated(model, cluster, other_holder, ROOT, royalty)
        for model, cluster, royalty in zip(
            (models[0], models[1], models[0]), (first, first, second), royalties, strict=True
        )
        if royalty
    ]
    grosses = (sum(paid[:3]), paid[3])
    fees = [gross * 137 // 10_000 for gross in grosses]
    assert events(receipt, payments, "IncomeAllocated") == [
        payments.IncomeAllocated(cluster, gateway_with_models.gateway, ROOT, gross, fee)
        for cluster, gross, fee in zip((first, second), grosses, fees, strict=True)
    ]
    incomes = events(receipt, system.waterfall, "IncomeReceived")
    assert [(int(one.clusterId), int(one.amountUsd6)) for one in incomes] == [
        (first, grosses[0] - fees[0] - royalties[0] - royalties[1]),
        (second, grosses[1] - fees[1] - royalties[2]),
    ]
    assert payments.royaltyOwedUsd6(other_holder) == sum(royalties)
    assert system.stablecoin.balanceOf(payments) == INITIAL_BALANCE - sum(paid) + sum(fees) + sum(
        royalties
    )


def test_collect__a_royalty_below_a_unit__rounds_down_to_zero(
    gateway_with_models, system, customer, other_holder, session_key
):
    receipt = gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, 9, FIRST_MODEL)
    )
    assert not events(receipt, gateway_with_models.payments, "RoyaltyAllocated")
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == 9
    assert gateway_with_models.payments.royaltyOwedUsd6(other_holder) == 0


def test_collect__model_that_nobody_registered__is_refused_as_a_whole(
    gateway_with_models, system, customer, session_key
):
    seller = replace(
        gateway_with_models, clusters=gateway_with_models.clusters[:2], models=(NO_MODEL, UNKNOWN)
    )
    with reverts(system.models.ModelRegistry_Unknown, modelId=UNKNOWN):
        seller.collect(seller.voucher(customer, session_key, 2 * USD, [(0, USD), (1, USD)]))
    assert seller.collected(customer, session_key) == 0
    # An unknown model is ignored if the batch allocates nothing to it.
    seller.collect(seller.voucher(customer, session_key, USD))


def test_collect__works_not_ascending__is_refused_as_a_whole(
    gateway_with_models, models, customer, session_key
):
    first = gateway_with_models.clusters[0]
    second = gateway_with_models.clusters[-1]
    low, high = models
    for works in (
        ((first, high), (first, low)),
        ((first, low), (first, low)),
        ((first, NO_MODEL), (first, NO_MODEL)),
        ((second, low), (first, high)),
    ):
        seller = replace(
            gateway_with_models,
            clusters=tuple(one for one, _ in works),
            models=tuple(one for _, one in works),
        )
        with reverts(
            gateway_with_models.payments.InferencePayments_NotAscending,
            previous=works[0],
            work=works[1],
        ):
            seller.collect(seller.voucher(customer, session_key, USD))


def test_collect__royalty_changed__uses_the_rate_at_the_time_of_collection(
    gateway_with_models, system, models, issuer, customer, other_holder, session_key
):
    """Each voucher adds $1. The rate is 1 % for the first two, then 2 %, then zero."""
    owed = gateway_with_models.payments.royaltyOwedUsd6
    system.models.setRoyalty(models[0], 100, sender=issuer)
    gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, USD, FIRST_MODEL)
    )
    assert owed(other_holder) == USD // 100

    from_at = system.models.setRoyalty(models[0], 200, sender=issuer).return_value
    chain.pending_timestamp = from_at - 1
    gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, 2 * USD, FIRST_MODEL)
    )
    assert owed(other_holder) == 2 * USD // 100

    chain.pending_timestamp = from_at
    gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, 3 * USD, FIRST_MODEL)
    )
    assert owed(other_holder) == (1 + 1 + 2) * USD // 100

    system.models.setRoyalty(models[0], 0, sender=issuer)
    receipt = gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, 4 * USD, FIRST_MODEL)
    )
    assert owed(other_holder) == (1 + 1 + 2) * USD // 100
    assert not events(receipt, gateway_with_models.payments, "RoyaltyAllocated")


def test_collect__royalty_payee_changed__old_payee_keeps_earlier_royalties(
    gateway_with_models, system, models, rates, issuer, relayer, customer, other_holder, session_key
):
    gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, USD, FIRST_MODEL)
    )
    system.models.setPayTo(models[0], relayer, sender=issuer)
    gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, 3 * USD, FIRST_MODEL)
    )
    for payee, paid in ((other_holder, USD), (relayer, 2 * USD)):
        assert gateway_with_models.payments.royaltyOwedUsd6(payee) == paid * rates[0] // 10_000


def test_collect__income_refused_by_the_waterfall__is_owed_without_the_royalty(
    gateway_with_models, system, rates, customer, guardian, other_holder, session_key
):
    system.waterfall.pauseInflow(86_400, sender=guardian)
    gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, 2 * USD, [(0, USD), (1, USD)])
    )
    royalty = USD * rates[0] // 10_000
    assert (
        gateway_with_models.payments.owedUsd6(gateway_with_models.clusters[0], ROOT)
        == 2 * USD - royalty
    )
    assert gateway_with_models.payments.royaltyOwedUsd6(other_holder) == royalty


def test_pay_royalty__by_anybody__pays_once(
    gateway_with_models, stablecoin, rates, attacker, customer, other_holder, session_key
):
    payments = gateway_with_models.payments
    gateway_with_models.collect(
        gateway_with_models.voucher(customer, session_key, 2 * USD, [(1, USD), (3, USD)])
    )
    royalty = 2 * (USD * rates[0] // 10_000)
    balance_before = stablecoin.balanceOf(other_holder)
    receipt = payments.payRoyalty(other_holder, sender=attacker)
    assert receipt.return_value == royalty
    assert events(receipt, payments, "RoyaltyPaid") == [payments.RoyaltyPaid(other_holder, royalty)]
    assert stablecoin.balanceOf(other_holder) == balance_before + royalty
    for nothing in (other_holder, attacker):
        with reverts(payments.InferencePayments_ZeroAmount):
            payments.payRoyalty(nothing, sender=attacker)


def test_pay__with_a_model__charges_the_royalty_on_the_income_but_not_on_credits(
    gateway_with_models, system, rates, admin, customer, other_holder
):
    gateway_with_models.payments.schedulePlatformFee(333, sender=admin)
    chain.pending_timestamp += FEE_NOTICE
    words = [credit(customer, 999)]
    receipt = gateway_with_models.payments.pay(
        gateway_with_models.works[1], 1_000_003 + 999, words, ROOT, sender=customer
    )
    fee = 1_000_003 * 333 // 10_000
    royalty = 1_000_003 * rates[0] // 10_000
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == 1_000_003 - fee - royalty
    assert gateway_with_models.payments.royaltyOwedUsd6(other_holder) == royalty
    with reverts(system.models.ModelRegistry_Unknown, modelId=UNKNOWN):
        gateway_with_models.payments.pay(
            (gateway_with_models.clusters[0], UNKNOWN), USD, [], ROOT, sender=customer
        )


def test_settle__with_a_model__charges_the_royalty_on_the_used_amount(
    gateway_with_models, x402_gateway, models, rates, customer, other_holder
):
    seller = replace(x402_gateway, settler=x402_gateway.settler, model=models[1])
    seller.settle(seller.payment(customer, 3 * USD, nonce_seed=1), credits={0: USD})
    assert (
        gateway_with_models.payments.royaltyOwedUsd6(other_holder) == 2 * USD * rates[1] // 10_000
    )


def test_allocate__with_a_model__uses_the_model_named_at_settlement(
    gateway_with_models, x402_gateway, models, rates, attacker, customer, other_holder
):
    seller = replace(x402_gateway, model=models[1])
    owed = gateway_with_models.payments.royaltyOwedUsd6
    for number in (1, 2):
        receipt = seller.settle_ahead(seller.payment(customer, 3 * USD, number))
        (settled,) = events(receipt, seller.settler, "SettledAhead")
        assert bytes(settled.modelId) == models[1]
        entries = list(settled.entries)
        with reverts(seller.settler.X402Settler_NotPending):
            x402_gateway.allocate(entries)
        if number == 1:
            seller.allocate(entries, credits={0: USD})
            assert owed(other_holder) == 2 * USD * rates[1] // 10_000
        else:
            chain.pending_timestamp += 86_400
            seller.settler.passOn(seller.gateway, seller.work, entries, sender=attacker)
            assert owed(other_holder) == 5 * USD * rates[1] // 10_000


def test_sweep__gateway_sells_models__charges_no_royalty(
    gateway_with_models, x402_gateway, customer, other_holder, system
):
    x402_gateway.usd.transfer(x402_gateway.pay_to, USD, sender=customer)
    receipt = x402_gateway.settler.sweep(
        x402_gateway.cluster, x402_gateway.gateway, sender=customer
    )
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == USD
    assert gateway_with_models.payments.royaltyOwedUsd6(other_holder) == 0
