"""Who paid in 30 days, for one GPU that is always busy."""

from dataclasses import replace

import pytest

from rackstream.domain.revenue.ledger.income_sources import income_sources, unrelated_payments
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.revenue_audit import Payment, Relation, Source
from rackstream.domain.telemetry.figures import ClusterFigures

NOW, DAY, USD = 24_000, 24, 10**6


def ledger(*payments, billable=0, first=0, relations=()):
    hour = ClusterFigures(1, 500, 3_600, 3_600, 3_600, billable)
    measured = dict.fromkeys(range(max(first, NOW - 200 * DAY), NOW), hour)
    unrelated = unrelated_payments(payments, relations, {"operator"})
    return Ledger(range(first, NOW), measured, unrelated, usual_usd6=2 * USD)


def sources(*payments, relations=(), **cluster):
    known = ledger(*payments, relations=relations, **cluster)
    return income_sources(known, payments, relations, {"operator"})


def invoice(usd, first_day, days, paid_on=0):
    start = NOW + first_day * DAY
    period = range(start, start + days * DAY)
    return Payment(NOW + paid_on * DAY, "any", usd * USD, Source.OUTSIDE, 0, True, period)


def test_income_sources__mixed_payments__totals_the_last_720_hours_by_source_and_payer():
    """Payments are rent unless marked. The one GPU is busy for 3,600 seconds of each hour."""
    found = sources(
        Payment(NOW - 720, "earlier", 999),  # Too old.
        Payment(NOW - 5, "friend", 10),  # Before the relation began.
        Payment(NOW - 1, "friend", 20),
        Payment(NOW, "operator", 40),  # Always related.
        Payment(NOW, "customer", 100, Source.INFERENCE, fees_usd6=4),
        Payment(NOW, None, 7, Source.INFERENCE),
        relations=[Relation("friend", first=NOW - 2, last=None)],
    )
    assert found.inference_usd6 == 100 + 7
    assert found.leases_usd6 == 10 + 20 + 40
    assert found.outside_usd6 == 0
    assert found.payers == len({"friend", "operator", "customer"})
    assert found.largest_bps == 10_000 * 100 // (10 + 20 + 40 + 100)
    assert found.related_usd6 == 20 + 40
    assert found.unknown_usd6 == 7


def test_income_sources__a_year_paid_long_ago__counts_with_its_30_days():
    """The year is paid at $10 a day."""
    found = sources(invoice(usd=3_650, first_day=-100, days=365, paid_on=-100))
    assert found.outside_usd6 == 0
    assert found.unpaid_gpu_seconds == 0
    assert found.direct_rate_usd6 == found.covered_usd6 == 30 * 10 * USD


def test_income_sources__a_year_paid_today__cannot_inflate_rate_or_yield():
    """The year is paid at $10 a day."""
    found = sources(invoice(usd=3_650, first_day=-30, days=365))
    assert found.outside_usd6 == 3_650 * USD
    assert found.payers == 0
    assert found.direct_rate_usd6 == 30 * 10 * USD
    assert found.excluded_usd6 == (3_650 - 30 * 10) * USD


def test_income_sources__the_next_statement_is_not_in__keeps_the_rate_and_shows_the_gap():
    """The statement pays $1 an hour, and ended 20 days ago."""
    found = sources(invoice(usd=720, first_day=-50, days=30, paid_on=-19))
    assert found.direct_rate_usd6 == 720 * USD
    assert found.covered_usd6 == (30 - 20) * 24 * USD
    assert found.outside_per_busy_hour_usd6 == USD
    assert found.unpaid_gpu_seconds == 20 * DAY * 3_600


def test_income_sources__the_next_statement_is_long_overdue__has_no_rate():
    assert sources(invoice(usd=720, first_day=-102, days=30, paid_on=-71)).direct_rate_usd6 == 0


def test_income_sources__an_operator_pays_its_young_cluster__is_for_its_hours_so_far():
    found = sources(Payment(NOW, "operator", 6 * USD, is_direct=True), first=NOW - 3)
    assert found.outside_usd6 == 6 * USD
    assert found.leases_usd6 == 0
    assert found.hours == 3
    assert found.direct_rate_usd6 == 6 * USD


def test_income_sources__paid_before_the_first_hour_ended__is_for_a_month():
    """$720 for a month is $1 an hour, and the cluster is three hours old."""
    found = sources(Payment(NOW - 3, "operator", 720 * USD, is_direct=True), first=NOW - 3)
    assert found.direct_rate_usd6 == 3 * USD
    assert found.per_busy_hour_usd6 == USD


@pytest.mark.parametrize(
    ("age", "every"), [(1, 1), (24, 24), (720, 24), (2_400, 24), (2_400, 240), (2_400, 720)]
)
def test_income_sources__two_dollars_an_hour_in_any_rhythm__shows_that_rent(age, every):
    first = NOW - age
    paydays = range(first + every, NOW + 1, every)
    paid = [Payment(epoch, "operator", 2 * USD * every, is_direct=True) for epoch in paydays]

    found = sources(*paid, first=first)

    assert found.direct_rate_usd6 == 2 * USD * found.hours
    assert found.per_busy_hour_usd6 == found.outside_per_busy_hour_usd6 == 2 * USD


def test_income_sources__paid_but_no_time_is_billed__unpaid_time_is_unknown():
    assert sources(Payment(NOW, "customer", amount_usd6=5), billable=0).unpaid_gpu_seconds is None


@pytest.mark.parametrize(("usd", "unpaid_hours"), [(0, 100), (1, 100), (200, 25)])
def test_income_sources__billed_time__is_unpaid_until_real_income_arrives(usd, unpaid_hours):
    """The cluster is 100 hours old, and its usual rent is $2 an hour. It bills three quarters."""
    payments = [Payment(NOW - 1, "customer", amount_usd6=usd * USD)] if usd else []
    found = sources(*payments, billable=2_700, first=NOW - 100)
    assert found.unpaid_gpu_seconds == unpaid_hours * 3_600


def test_income_sources__last_hours_rent_is_awaited__has_the_same_rate():
    """One missing hourly payment is still on its way. Two missing ones halve the rate."""
    hours = [range(start, start + 1) for start in range(NOW - 4, NOW)]
    rents = [Payment(hour.stop, "lessee", USD, lease_hours=hour) for hour in hours]

    rates = [ledger(*rents[:paid], first=NOW - 4).estimate.rate for paid in (4, 3, 2)]

    assert rates == [USD, USD, USD // 2]


def test_income_sources__inference_of_the_running_hour__does_not_raise_the_rate():
    collected = [Payment(NOW - ago, "user", USD, Source.INFERENCE) for ago in (2, 1, 0)]

    assert ledger(*collected, first=NOW - 2).estimate.rate == USD


@pytest.mark.parametrize(("payer", "related"), [("friend", 300), ("operator", 0)])
def test_income_sources__related_party_states_days__is_exempt_only_as_an_officer(payer, related):
    paid = replace(invoice(usd=300, first_day=-30, days=30), payer=payer)
    found = sources(paid, relations=[Relation(payer, first=0, last=None)])
    assert found.related_usd6 == related * USD
    assert found.direct_rate_usd6 == (300 - related) * USD
