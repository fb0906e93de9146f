"""A royalty to a model's owner: of what was paid for its use, rounded down, pulled."""

from dataclasses import replace

import pytest
from ape import chain, reverts
from ape.api import AccountAPI

from rackstream.domain.payments.work import NO_MODEL
from tests.support.contracts.payments import FEE_NOTICE, ROOT, CollectingGateway, events
from tests.support.contracts.scenario import USD
from tests.support.contracts.system import System
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE
from tests.unit.contracts.payments.test_pay import credit

UNKNOWN_MODEL = b"\xee" * 32
WITHOUT_MODEL, FIRST_MODEL, SECOND_MODEL, FIRST_MODEL_ON_SECOND_CLUSTER = range(4)
"""Positions in the works of `model_gateway`."""


@pytest.fixture
def payee(other_holder: AccountAPI) -> AccountAPI:
    return other_holder


@pytest.fixture
def models(system: System, issuer: AccountAPI, payee: AccountAPI) -> list[bytes]:
    """Two of the issuer's, 3.33 % and 10 %, paid to `payee`; ascending by id."""
    royalty_bps = {"small": 333, "large": 1_000}
    return sorted(
        bytes(system.models.register(name, payee, bps, bytes(32), sender=issuer).return_value)
        for name, bps in royalty_bps.items()
    )


@pytest.fixture
def royalty_bps(system: System, models: list[bytes]) -> list[int]:
    return [int(system.models.royaltyOf(one).royaltyBps) for one in models]


@pytest.fixture
def model_gateway(collector: CollectingGateway, models: list[bytes]) -> CollectingGateway:
    """The first cluster without a model and with each, the second with the first of them."""
    first, second = collector.clusters
    return replace(
        collector, clusters=(first, first, first, second), models=(NO_MODEL, *models, models[0])
    )


def test_collect__several_models_of_a_cluster__royalty_per_model_and_one_payment_per_cluster(
    model_gateway, system, models, royalty_bps, admin, customer, payee, session_key
):
    payments = model_gateway.payments
    first, _, _, second = model_gateway.clusters
    fee_bps = 137
    payments.schedulePlatformFee(fee_bps, sender=admin)
    chain.pending_timestamp += FEE_NOTICE
    on_first = {WITHOUT_MODEL: 1_000_003, FIRST_MODEL: 29, SECOND_MODEL: 2_000_017}
    first_gross, second_gross = sum(on_first.values()), 777_777
    parts = [*on_first.items(), (FIRST_MODEL_ON_SECOND_CLUSTER, second_gross)]

    receipt = model_gateway.collect(
        model_gateway.voucher(customer, session_key, first_gross + second_gross, parts)
    )

    # Each royalty is rounded down, and is logged unless it is zero.
    royalties = {
        (models[0], first): on_first[FIRST_MODEL] * royalty_bps[0] // 10_000,
        (models[1], first): on_first[SECOND_MODEL] * royalty_bps[1] // 10_000,
        (models[0], second): second_gross * royalty_bps[0] // 10_000,
    }
    assert events(receipt, payments, "RoyaltyAllocated") == [
        payments.RoyaltyAllocated(model, cluster, payee, ROOT, royalty)
        for (model, cluster), royalty in royalties.items()
        if royalty
    ]
    assert payments.royaltyOwedUsd6(payee) == sum(royalties.values())

    # Each cluster gets one payment. The fee and the royalties stay in the contract.
    first_fee, second_fee = first_gross * fee_bps // 10_000, second_gross * fee_bps // 10_000
    assert events(receipt, payments, "IncomeAllocated") == [
        payments.IncomeAllocated(first, model_gateway.gateway, ROOT, first_gross, first_fee),
        payments.IncomeAllocated(second, model_gateway.gateway, ROOT, second_gross, second_fee),
    ]
    first_net = first_gross - first_fee - royalties[models[0], first] - royalties[models[1], first]
    second_net = second_gross - second_fee - royalties[models[0], second]
    incomes = events(receipt, system.waterfall, "IncomeReceived")
    assert [(income.clusterId, income.amountUsd6) for income in incomes] == [
        (first, first_net),
        (second, second_net),
    ]
    assert system.stablecoin.balanceOf(payments) == INITIAL_BALANCE - first_net - second_net


def test_collect__a_royalty_below_a_unit__rounds_down_to_zero(
    model_gateway, system, customer, payee, session_key
):
    """The royalty is at most 10 % of nine units."""
    receipt = model_gateway.collect(
        model_gateway.voucher(customer, session_key, cumulative=9, parts=FIRST_MODEL)
    )

    assert not events(receipt, model_gateway.payments, "RoyaltyAllocated")
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == 9
    assert model_gateway.payments.royaltyOwedUsd6(payee) == 0


def test_collect__model_that_nobody_registered__is_refused_as_a_whole(
    model_gateway, system, customer, session_key
):
    seller = replace(
        model_gateway, clusters=model_gateway.clusters[:2], models=(NO_MODEL, UNKNOWN_MODEL)
    )
    with_unknown_model = seller.models.index(UNKNOWN_MODEL)
    with reverts(system.models.ModelRegistry_Unknown, modelId=UNKNOWN_MODEL):
        seller.collect(
            seller.voucher(
                customer,
                session_key,
                cumulative=2 * USD,
                parts=[(WITHOUT_MODEL, USD), (with_unknown_model, USD)],
            )
        )
    assert seller.collected(customer, session_key) == 0
    # An unknown model is ignored if the batch allocates nothing to it.
    seller.collect(seller.voucher(customer, session_key, USD))


def test_collect__works_not_ascending__is_refused_as_a_whole(
    model_gateway, models, customer, session_key
):
    first = model_gateway.clusters[0]
    second = model_gateway.clusters[-1]
    low, high = models
    for works in (
        ((first, high), (first, low)),
        ((first, low), (first, low)),
        ((first, NO_MODEL), (first, NO_MODEL)),
        ((second, low), (first, high)),
    ):
        seller = replace(
            model_gateway,
            clusters=tuple(cluster for cluster, _ in works),
            models=tuple(model for _, model in works),
        )
        with reverts(
            model_gateway.payments.InferencePayments_NotAscending,
            previous=works[0],
            work=works[1],
        ):
            seller.collect(seller.voucher(customer, session_key, USD))


def test_collect__royalty_changed__uses_the_rate_at_the_time_of_collection(
    model_gateway, system, models, issuer, customer, payee, session_key
):
    """Each voucher adds $1. A cut applies at once and a rise only after a notice, so the rates are
    1 %, 1 %, 2 % and zero."""
    owed = model_gateway.payments.royaltyOwedUsd6
    system.models.setRoyalty(models[0], 100, sender=issuer)
    model_gateway.collect(model_gateway.voucher(customer, session_key, USD, FIRST_MODEL))
    assert owed(payee) == USD // 100

    from_at = system.models.setRoyalty(models[0], 200, sender=issuer).return_value
    chain.pending_timestamp = from_at - 1
    model_gateway.collect(
        model_gateway.voucher(customer, session_key, cumulative=2 * USD, parts=FIRST_MODEL)
    )
    assert owed(payee) == 2 * USD // 100

    chain.pending_timestamp = from_at
    model_gateway.collect(
        model_gateway.voucher(customer, session_key, cumulative=3 * USD, parts=FIRST_MODEL)
    )
    assert owed(payee) == (1 + 1 + 2) * USD // 100

    system.models.setRoyalty(models[0], 0, sender=issuer)
    receipt = model_gateway.collect(
        model_gateway.voucher(customer, session_key, cumulative=4 * USD, parts=FIRST_MODEL)
    )
    assert owed(payee) == (1 + 1 + 2) * USD // 100
    assert not events(receipt, model_gateway.payments, "RoyaltyAllocated")


def test_collect__royalty_payee_changed__old_payee_keeps_earlier_royalties(
    model_gateway, system, models, royalty_bps, issuer, relayer, customer, payee, session_key
):
    new_payee = relayer
    model_gateway.collect(model_gateway.voucher(customer, session_key, USD, FIRST_MODEL))
    system.models.setPayTo(models[0], new_payee, sender=issuer)
    model_gateway.collect(
        model_gateway.voucher(customer, session_key, cumulative=3 * USD, parts=FIRST_MODEL)
    )

    owed = model_gateway.payments.royaltyOwedUsd6
    assert owed(payee) == USD * royalty_bps[0] // 10_000
    assert owed(new_payee) == (3 - 1) * USD * royalty_bps[0] // 10_000


def test_collect__income_refused_by_the_waterfall__is_owed_without_the_royalty(
    model_gateway, system, royalty_bps, customer, guardian, payee, session_key
):
    system.waterfall.pauseInflow(86_400, sender=guardian)
    model_gateway.collect(
        model_gateway.voucher(
            customer,
            session_key,
            cumulative=2 * USD,
            parts=[(WITHOUT_MODEL, USD), (FIRST_MODEL, USD)],
        )
    )
    royalty = USD * royalty_bps[0] // 10_000
    assert model_gateway.payments.owedUsd6(model_gateway.clusters[0], ROOT) == 2 * USD - royalty
    assert model_gateway.payments.royaltyOwedUsd6(payee) == royalty


def test_pay_royalty__by_anybody__pays_once(
    model_gateway, stablecoin, royalty_bps, attacker, customer, payee, session_key
):
    payments = model_gateway.payments
    model_gateway.collect(
        model_gateway.voucher(
            customer,
            session_key,
            cumulative=2 * USD,
            parts=[(FIRST_MODEL, USD), (FIRST_MODEL_ON_SECOND_CLUSTER, USD)],
        )
    )
    royalty = 2 * (USD * royalty_bps[0] // 10_000)
    balance_before = stablecoin.balanceOf(payee)
    receipt = payments.payRoyalty(payee, sender=attacker)

    assert receipt.return_value == royalty
    assert events(receipt, payments, "RoyaltyPaid") == [payments.RoyaltyPaid(payee, royalty)]
    assert stablecoin.balanceOf(payee) == balance_before + royalty
    for account in (payee, attacker):
        with reverts(payments.InferencePayments_ZeroAmount):
            payments.payRoyalty(account, sender=attacker)


def test_pay__with_a_model__charges_the_royalty_on_the_income_but_not_on_credits(
    model_gateway, system, royalty_bps, admin, customer, payee
):
    fee_bps = 333
    gross = 1_000_003
    credited = 999
    model_gateway.payments.schedulePlatformFee(fee_bps, sender=admin)
    chain.pending_timestamp += FEE_NOTICE
    payer_credits = [credit(customer, credited)]
    receipt = model_gateway.payments.pay(
        model_gateway.works[FIRST_MODEL], gross + credited, payer_credits, ROOT, sender=customer
    )

    fee = gross * fee_bps // 10_000
    royalty = gross * royalty_bps[0] // 10_000
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == gross - fee - royalty
    assert model_gateway.payments.royaltyOwedUsd6(payee) == royalty


def test_pay__unknown_model__is_refused(model_gateway, system, customer):
    with reverts(system.models.ModelRegistry_Unknown, modelId=UNKNOWN_MODEL):
        model_gateway.payments.pay(
            (model_gateway.clusters[0], UNKNOWN_MODEL), USD, [], ROOT, sender=customer
        )


def test_settle__with_a_model__charges_the_royalty_on_the_used_amount(
    model_gateway, x402_gateway, models, royalty_bps, customer, payee
):
    seller = replace(x402_gateway, model=models[1])
    seller.settle(seller.payment(customer, 3 * USD, nonce_seed=1), credits={0: USD})
    assert model_gateway.payments.royaltyOwedUsd6(payee) == (3 - 1) * USD * royalty_bps[1] // 10_000


def test_allocate__with_a_model__uses_the_model_named_at_settlement(
    model_gateway, x402_gateway, models, royalty_bps, attacker, customer, payee
):
    seller = replace(x402_gateway, model=models[1])
    owed = model_gateway.payments.royaltyOwedUsd6

    def settle_three_dollars(nonce_seed: int) -> list[int]:
        receipt = seller.settle_ahead(seller.payment(customer, 3 * USD, nonce_seed))
        (settled,) = events(receipt, seller.settler, "SettledAhead")
        assert bytes(settled.modelId) == models[1]
        with reverts(seller.settler.X402Settler_NotPending):
            x402_gateway.allocate(list(settled.entries))  # Names no model.
        return list(settled.entries)

    # $1 is credited back to the payer, and bears no royalty.
    seller.allocate(settle_three_dollars(nonce_seed=1), credits={0: USD})
    assert owed(payee) == (3 - 1) * USD * royalty_bps[1] // 10_000

    # A batch that is not allocated within a day is passed on in full.
    entries = settle_three_dollars(nonce_seed=2)
    chain.pending_timestamp += 86_400
    seller.settler.passOn(seller.gateway, seller.work, entries, sender=attacker)
    assert owed(payee) == (3 - 1 + 3) * USD * royalty_bps[1] // 10_000


def test_sweep__gateway_sells_models__charges_no_royalty(
    model_gateway, x402_gateway, customer, payee, system
):
    x402_gateway.usd.transfer(x402_gateway.pay_to, USD, sender=customer)
    receipt = x402_gateway.settler.sweep(
        x402_gateway.cluster, x402_gateway.gateway, sender=customer
    )
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.amountUsd6 == USD
    assert model_gateway.payments.royaltyOwedUsd6(payee) == 0
