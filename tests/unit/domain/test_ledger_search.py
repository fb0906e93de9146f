"""The ledger, against drawn businesses whose true revenue is known."""

import random

import pytest

from rackstream.domain.revenue.ledger.accruals import Accruals
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.own.income.status import describe_status
from tests.support.features.businesses import (
    DAYS,
    FIRST,
    USD,
    Business,
    Customer,
    direct,
    draw_any,
    draw_business,
    estimate_ratios,
    status_on,
    with_changed_terms,
)
from tests.support.search import seeds

pytestmark = pytest.mark.property


@pytest.mark.parametrize(
    ("periods", "min_fraction"), [("stated", 0.95), ("mixed", 0.9), ("not stated", 0.9)]
)
def test_estimate__every_customer_has_paid_twice__is_within_15_percent(periods, min_fraction):
    ratios = []
    for seed in range(70):
        business = draw_any(seed, periods)
        ratios += estimate_ratios(business, range(business.established_on + seed, DAYS, 100))

    assert sum(abs(ratio - 1) <= 0.15 for ratio in ratios) >= min_fraction * len(ratios)


@pytest.mark.parametrize(("is_dated", "limit"), [(True, 1.25), (False, 1.5)])
def test_estimate__a_customer_changes_its_terms__rises_little(is_dated, limit):
    """Without periods, faster payment looks like a higher rent for some months."""
    for seed in range(20):
        steady = draw_business(seed, is_dated=is_dated, is_steady=True)
        business = with_changed_terms(steady, is_dated=is_dated)

        assert max(estimate_ratios(business, range(270 + seed, 450, 20))) <= limit, seed


@pytest.mark.parametrize("is_dated", [True, False])
def test_status__honest_and_punctual__never_warns(is_dated):
    for seed in range(20):
        business = draw_business(seed, is_dated=is_dated, is_steady=True)
        for day in range(business.established_on, DAYS, 67):
            assert not status_on(business, day).is_warning, (seed, day)


@pytest.mark.parametrize("seed", seeds(1, deep=10))
@pytest.mark.parametrize("is_dated", [True, False])
@pytest.mark.parametrize("price", [1, 3])
def test_estimate__any_two_payments__lift_a_monthly_cluster_by_at_most_half(price, is_dated, seed):
    """The cluster earns the usual rent or more, and has paid at least eight invoices."""
    draw = random.Random(seed)
    business = Business([Customer("monthly", net=30, is_dated=is_dated)], seed, prices={0: price})
    for _ in range(60):
        day = draw.randint(280, DAYS - 1)
        paid = list(business.payments)
        for _ in range(2):
            start = day + draw.randint(-200, 5)
            days = draw.choice([None, range(start, start + draw.choice([1, 10, 30, 200, 900]))])
            usd6 = price * 10 ** draw.uniform(3, 6) * USD
            paid.append(direct(day - draw.randint(0, 120), usd6, days))
        lifted = business.ledger(day, paid).estimate

        assert not lifted or lifted.rate <= 1.5 * business.ledger(day).estimate.rate, paid[-2:]


def draw_payment(draw, day):
    epoch = FIRST + draw.randint(0, 24 * day + 12)
    start = epoch // 24 * 24 + 24 * draw.choice([-5_000, -90, -30, -1, 0, 1, 400])
    period = draw.choice([None, range(start, start + 24 * draw.choice([1, 2, 30, 20_000]))])
    source = Source.OUTSIDE if period else draw.choice(list(Source))
    return Payment(epoch, "anybody", 10 ** draw.randint(0, 13), source, period=period)


@pytest.mark.parametrize("seed", seeds(1, deep=10))
def test_ledger__any_payments__keeps_all_but_dust_and_has_a_status(seed):
    draw = random.Random(seed)
    business = Business([Customer("daily")], outage=range(20, 50))
    for _ in range(200):
        day = draw.choice([0, 1, 10, 45, 130])
        payments = [draw_payment(draw, day) for _ in range(draw.choice([1, 2, 5, 30]))]
        ledger = business.ledger(day, payments)

        rent_usd6 = sum(paid.net_usd6 for paid in payments if paid not in ledger.one_offs)
        dust_usd6 = rent_usd6 - ledger.earnings.usd6(range(10**7))
        assert 0 <= dust_usd6 < ledger.usual_usd6 * len(payments)
        assert Accruals(ledger).owed_usd6(ledger.life.stop) >= 0
        assert 0 <= Accruals(ledger).unearned_usd6(ledger.life.stop) <= rent_usd6
        assert describe_status(status_on(business, day, payments)).endswith(".")
        if estimate := ledger.estimate:
            assert 0 <= estimate.outside_rate <= estimate.direct_rate <= estimate.rate
