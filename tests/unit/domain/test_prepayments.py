"""The hours that releases pay for, and how the readers of income count them."""

import random
from dataclasses import replace
from itertools import pairwise

import pytest

from rackstream.domain.revenue.income_check import income_days
from rackstream.domain.revenue.prepayments import Prepaid, Prepayment
from rackstream.domain.revenue.revenue_audit import Payment, Relation, Source
from rackstream.domain.revenue.sales import reconcile
from tests.unit.domain.test_income_sources import DAY, NOW, USD, invoice, ledger, sources

HOUR = 3_600
FIRST = NOW - 100 * DAY
PREPAID_YEAR = Prepayment(
    number=1,
    payer="customer",
    ref=bytes(32),
    amount_usd6=360 * DAY * USD,
    starts_at=FIRST * HOUR,
    ends_at=(FIRST + 360 * DAY) * HOUR,
    deposited_at=FIRST * HOUR,
    refund_to=None,
)
"""It earns a dollar an hour."""


def releases(epochs):
    for before, epoch in pairwise([FIRST, *epochs]):
        total = PREPAID_YEAR.earned_down_usd6(epoch * HOUR)
        usd6 = total - PREPAID_YEAR.earned_down_usd6(before * HOUR)
        period = PREPAID_YEAR.epochs_of(usd6=usd6, total_usd6=total, at=epoch * HOUR)
        yield Payment(epoch, "customer", usd6, Source.OUTSIDE, 0, True, period, prepaid_in=FIRST)


@pytest.mark.parametrize("count", [0, 3, 100, 2_000])
def test_releases__whenever_they_happen__count_for_the_days_that_earned_them(count):
    """The prepayment earns $1 an hour, and began 100 days ago."""
    epochs = sorted(random.Random(count).sample(range(FIRST + 1, NOW), count))
    paid = list(releases([*epochs, NOW]))

    # The sales report has $24 on each day, all from one payer.
    sales = reconcile(range(FIRST // DAY, NOW // DAY), paid, [], [])
    assert [row.income_usd6 for row in sales.rows] == [DAY * USD] * 100
    assert sources(*paid).payers == 1

    # The income check spreads releases over whole days, so a month may be off by almost a day.
    month = income_days(ledger(PREPAID_YEAR.as_payment(NOW * HOUR), first=FIRST), [], paid)[30:60]
    assert sum(day.received_usd6 for day in month) == pytest.approx(30 * DAY * USD, rel=0.03)
    assert sum(day.arrived_usd6 for day in month) == pytest.approx(30 * DAY * USD, rel=0.03)


def test_income_sources__prepayment_beside_monthly_invoices__has_the_rate_of_both():
    """In 30 days, the prepayment earns $720 and the invoices $300."""
    prepaid = PREPAID_YEAR.as_payment(NOW * HOUR)
    assert (
        sources(prepaid, invoice(usd=300, first_day=-55, days=30, paid_on=-25)).direct_rate_usd6
        == (720 + 300) * USD
    )


@pytest.mark.parametrize(("days", "is_prepaid"), [(20, True), (30, False)])
def test_is_prepaid_since__invoices_ended_25_days_ago__holds_only_after_them(days, is_prepaid):
    found = ledger(
        PREPAID_YEAR.as_payment(NOW * HOUR),
        invoice(usd=300, first_day=-55, days=30, paid_on=-10),
        first=FIRST,
    )
    assert found.is_prepaid_since(NOW - days * DAY) is is_prepaid


def test_income_sources__relation_ends_after_the_deposit__its_releases_stay_related():
    """The prepayment has earned $1 an hour for 100 days."""
    found = sources(*releases([NOW]), relations=[Relation("customer", first=0, last=FIRST)])
    assert found.related_usd6 == 100 * 24 * USD
    assert found.direct_rate_usd6 == 0


def test_epochs_of__the_rest_after_a_sale__is_not_in_the_future():
    hours = PREPAID_YEAR.epochs_of(
        usd6=260 * DAY * USD, total_usd6=PREPAID_YEAR.amount_usd6, at=NOW * HOUR
    )
    assert hours == range(NOW, NOW + 1)


def test_ends_at__a_small_prepayment_for_later__does_not_move_it():
    large = replace(PREPAID_YEAR, amount_usd6=10**6 * USD)
    small = replace(PREPAID_YEAR, amount_usd6=100 * USD, ends_at=2 * PREPAID_YEAR.ends_at)
    assert Prepaid([small, large], NOW * HOUR).ends_at == PREPAID_YEAR.ends_at
