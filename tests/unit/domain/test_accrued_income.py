"""Accrued income, against a cluster that earns $100 an hour, costs $20, and has 1,000 shares."""

import pytest

from rackstream.domain.revenue.accrued_income import Deductions, accrued_income
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.revenue_audit import Payment, Source

USD, DAY, FIRST_EPOCH = 10**6, 24, 480_000
SHARE_PRICE = 100 * USD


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


def accrued(payments, now, *, unpaid_hours=0, streaming=0, waiting=0, reserve_room=0):
    deductions = Deductions(
        owed_usd6=20 * USD * unpaid_hours, reserve_bps=1_000, reserve_room_usd6=reserve_room * USD
    )
    return accrued_income(
        Ledger(range(FIRST_EPOCH, now), {}, payments, 100 * USD),
        supply=1_000 * USD,
        streaming_usd6=streaming * USD,
        waiting_usd6=waiting * USD,
        deductions=deductions,
    )


@pytest.mark.parametrize(("is_dated", "lag"), [(True, 0), (True, 10 * DAY), (False, 0)])
@pytest.mark.parametrize("every", [28 * DAY, 30 * DAY])
def test_accrued_income__monthly_invoices__is_the_truth_on_every_day(every, is_dated, lag):
    """The cluster earns $100 an hour, costs $20, and has 1,000 shares. `hours` are not invoiced
    yet, and more than a week of them is material."""
    for now in range(FIRST_EPOCH + every + lag, FIRST_EPOCH + 150 * DAY, DAY):
        hours = (now - lag - FIRST_EPOCH) % every + lag
        found = accrued(
            invoices(every=every, now=now, is_dated=is_dated, lag=lag), now, unpaid_hours=hours
        )

        assert found.uninvoiced_usd6 == pytest.approx((100 - 20) * USD * hours // 1_000, abs=1)
        assert found.is_material(SHARE_PRICE) or hours <= 7 * DAY


@pytest.mark.parametrize(("every", "lag"), [(1, 0), (DAY, 0), (DAY, 2 * DAY)])
def test_is_material__hourly_or_daily_payments__is_false_even_at_a_low_price(every, lag):
    """The cluster earns $100 an hour, or $80 after costs. A stream holds up to 28 hours of that,
    and one payment waits. Under a week's income is never material."""
    for now in range(FIRST_EPOCH + every + lag, FIRST_EPOCH + 40 * DAY, 7):
        found = accrued(
            invoices(every=every, now=now, lag=lag), now, streaming=80 * 28, waiting=100 * every
        )
        assert not found.is_material(price_usd6=USD)


def test_accrued_income__invoice_is_paid_and_distributed__stays_material_until_it_has_streamed():
    """Income per share under 0.5 % of the price is not material. `SHARE_PRICE` is $100."""
    now = FIRST_EPOCH + 60 * DAY
    paid = invoices(every=30 * DAY, now=now)

    # The month's $72,000 wait. Costs of $20 an hour and the reserve leave $56.60 per share.
    waiting = accrued(paid, now, unpaid_hours=720, waiting=72_000, reserve_room=1_000)

    assert waiting.waiting_usd6 == (72_000 - 720 * 20 - 1_000) * USD // 1_000
    assert waiting.uninvoiced_usd6 == 0
    assert waiting.is_material(SHARE_PRICE)
    assert not waiting.is_material(20_000 * USD)

    # It stays material while $9 per share are streaming, but not once all has streamed.
    assert accrued(paid, now + 20, streaming=9_000).is_material(SHARE_PRICE)
    assert not accrued(paid, now + 2 * DAY, unpaid_hours=48).is_material(SHARE_PRICE)


@pytest.mark.parametrize("hours_ago", [1, 500])
def test_accrued_income__a_stranger_pays_a_dollar__changes_nothing(hours_ago):
    now = FIRST_EPOCH + 85 * DAY
    paid = invoices(every=30 * DAY, now=now)
    period = range(now - hours_ago - 1, now - hours_ago)
    found = accrued([*paid, Payment(now, "stranger", USD, Source.OUTSIDE, period=period)], now)

    assert found.uninvoiced_usd6 == pytest.approx(accrued(paid, now).uninvoiced_usd6, rel=0.001)
    assert found.invoiced_until == FIRST_EPOCH + 60 * DAY


def test_accrued_income__the_customer_has_left__expects_nothing():
    """The last invoice was paid on day 90."""
    paid = invoices(every=30 * DAY, now=FIRST_EPOCH + 90 * DAY)
    assert accrued(paid, FIRST_EPOCH + 156 * DAY).total_usd6 == 0


@pytest.mark.parametrize("is_dated", [True, False])
def test_accrued_income__the_customer_now_prepays__expects_no_invoice(is_dated):
    start = FIRST_EPOCH + 30 * DAY
    year = range(start, start + 365 * DAY)
    prepaid = Payment(start, "operator", 100 * USD * len(year), Source.OUTSIDE, period=year)
    paid = [*invoices(every=30 * DAY, now=start, is_dated=is_dated), prepaid]

    assert accrued(paid, start + 15 * DAY).total_usd6 == 0
