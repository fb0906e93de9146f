"""Rent that is owed or paid early, in a cluster that earns $100 an hour."""

from itertools import pairwise

import pytest

from rackstream.domain.revenue.ledger.accruals import Accruals
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.revenue_audit import Payment, Source

USD, DAY, FIRST_EPOCH = 10**6, 24, 480_000


def invoices(every, now, *, is_dated=True, lag=0):
    return [
        Payment(
            end + lag,
            "operator",
            100 * USD * every,
            Source.OUTSIDE,
            period=range(end - every, end) if is_dated else None,
        )
        for end in range(FIRST_EPOCH + every, now - lag + 1, every)
    ]


def accruals(payments, now):
    return Accruals(Ledger(range(FIRST_EPOCH, now), {}, payments, 100 * USD))


def owed_usd6(payments, now):
    return accruals(payments, now).owed_usd6(now)


@pytest.mark.parametrize(("is_dated", "lag"), [(True, 0), (True, 10 * DAY), (False, 0)])
@pytest.mark.parametrize("every", [28 * DAY, 30 * DAY])
def test_owed__monthly_invoices__is_the_truth_on_every_day(every, is_dated, lag):
    for now in range(FIRST_EPOCH + every + lag, FIRST_EPOCH + 150 * DAY, DAY):
        hours = (now - lag - FIRST_EPOCH) % every + lag
        paid = invoices(every=every, now=now, is_dated=is_dated, lag=lag)

        assert owed_usd6(paid, now) == pytest.approx(100 * USD * hours, abs=USD)


def test_owed__past_epochs__is_the_truth_even_before_the_first_invoice():
    now = FIRST_EPOCH + 100 * DAY
    found = accruals(invoices(every=30 * DAY, now=now, lag=3 * DAY), now)

    for day in range(100):
        paid_days = max(day - 3, 0) // 30 * 30
        assert found.owed_usd6(FIRST_EPOCH + day * DAY) == 100 * USD * (day - paid_days) * DAY


@pytest.mark.parametrize("is_dated", [True, False])
def test_owed__the_invoice_never_comes__falls_gradually_to_nothing(is_dated):
    """The last invoice was paid on day 90."""
    paid = invoices(every=30 * DAY, now=FIRST_EPOCH + 90 * DAY, is_dated=is_dated)

    debts = [owed_usd6(paid, FIRST_EPOCH + day * DAY) for day in range(90, 171)]

    assert max(before - after for before, after in pairwise(debts)) <= max(debts) // 30 + 1
    assert debts[-1] == 0


@pytest.mark.parametrize("hours_ago", [1, 500])
def test_owed__a_stranger_pays_a_dollar__changes_nothing(hours_ago):
    now = FIRST_EPOCH + 85 * DAY
    paid = invoices(every=30 * DAY, now=now)
    period = range(now - hours_ago - 1, now - hours_ago)
    found = accruals([*paid, Payment(now, "stranger", USD, Source.OUTSIDE, period=period)], now)

    assert found.owed_usd6(now) == pytest.approx(owed_usd6(paid, now), rel=0.001)
    assert found.invoiced_until == FIRST_EPOCH + 60 * DAY


@pytest.mark.parametrize("is_dated", [True, False])
def test_accruals__the_customer_now_pays_in_advance__owes_nothing_but_is_owed_work(is_dated):
    start = FIRST_EPOCH + 30 * DAY
    now = start + 15 * DAY
    year = range(start, start + 365 * DAY)
    advance = Payment(start, "operator", 100 * USD * len(year), Source.OUTSIDE, period=year)

    found = accruals([*invoices(every=30 * DAY, now=start, is_dated=is_dated), advance], now)

    assert found.owed_usd6(now) == 0
    assert found.unearned_usd6(now) == 100 * USD * 350 * DAY


def test_unearned__first_payment_states_no_days__is_nothing():
    paid = Payment(FIRST_EPOCH, "operator", 1_000 * USD, Source.OUTSIDE)

    assert accruals([paid], FIRST_EPOCH + DAY).unearned_usd6(FIRST_EPOCH + DAY) == 0
