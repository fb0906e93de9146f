"""The ledger's cross-check, for eight GPUs that earn $268.80 a day."""

import pytest

from rackstream.domain.revenue.ledger.cross_check import uneven_rates
from tests.support.features.businesses import Business, Customer, direct

DAILY_RENT = 268_800_000
NET_15 = Customer("monthly", net=15)
MONTHS = [range(start, start + 30) for start in range(0, 360, 30)]


def invoices(part=lambda month: 1):
    return [direct(days.stop + 15, 30 * DAILY_RENT * part(days), days) for days in MONTHS]


def range_over_rent(ledger):
    return [float(24 * rate / DAILY_RENT) for rate in uneven_rates(ledger)]


@pytest.mark.parametrize("billing", ["request", "daily", "weekly", "monthly", "quarterly"])
@pytest.mark.parametrize("is_dated", [True, False])
def test_uneven_rates__steady_business__finds_nothing(billing, is_dated):
    business = Business([Customer(billing, is_dated=is_dated)])

    assert [uneven_rates(business.ledger(day)) for day in (200, 310, 420)] == [None] * 3


def test_uneven_rates__half_of_an_invoice_is_late__spans_both_rents_until_it_comes():
    halved = invoices(lambda month: 0.5 if month.start == 60 else 1)
    payments = [*halved, direct(125, 15 * DAILY_RENT, range(60, 90))]
    business = Business([NET_15])

    assert range_over_rent(business.ledger(110, payments)) == pytest.approx([0.5, 1])
    assert uneven_rates(business.ledger(126, payments)) is None


def test_uneven_rates__a_tenant_works_less__spans_a_flat_fee_and_payment_by_use():
    """Since day 90, the GPUs have been half as busy. The last invoice ends on that day."""
    ledger = Business([NET_15], loads={0: 1, 90: 0.5}).ledger(121, invoices())

    assert range_over_rent(ledger) == pytest.approx([0.5, 1])


def test_uneven_rates__undated_invoices_have_halved__reaches_up_to_half_a_years_cash():
    """The last 182 days brought two whole invoices and four halved ones."""
    payments = [
        direct(days.stop + 15, (15 if days.start >= 180 else 30) * DAILY_RENT) for days in MONTHS
    ]

    found = range_over_rent(Business([NET_15]).ledger(330, payments))

    assert found == pytest.approx([0.5, (2 * 30 + 4 * 15) / 182], abs=0.01)


def test_uneven_rates__an_operator_inflates_an_earlier_month__stops_at_the_cap():
    """The cap is 25 % above the usual rent, which is the cluster's own."""
    payments = invoices(lambda month: 4 if month.start == 30 else 1)

    assert range_over_rent(Business([NET_15]).ledger(110, payments)) == pytest.approx([1, 1.25])
