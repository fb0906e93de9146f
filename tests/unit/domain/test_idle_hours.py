"""GPUs count as idle if they have hardly worked for days, and nobody has paid for that time."""

import pytest

from rackstream.domain.revenue.track_record import idle_hours
from tests.support.features.businesses import FIRST, USD, Business, Customer, direct

DAILY = Customer("daily")
LEFT_ON_DAY_100 = {0: 1, 100: 0.02}


@pytest.mark.parametrize("customer", [DAILY, Customer("request"), Customer("monthly", net=30)])
def test_idle_hours__customer_has_left__keep_their_start_for_weeks(customer):
    business = Business([customer], loads=LEFT_ON_DAY_100)

    starts = {idle_hours(business.ledger(day)).start for day in (104, 107, 121)}

    assert starts == {FIRST + 24 * 100}


HARMLESS = {
    "a long weekend": Business([DAILY], loads={0: 1, 104: 0}),
    "half the work": Business([DAILY], loads={0: 1, 100: 0.5}),
    "always quiet": Business([DAILY], loads={0: 0.1}),
    "busy again today": Business([DAILY], loads={**LEFT_ON_DAY_100, 107: 1}),
    "down, which has its own notice": Business([DAILY], outage=range(100, 110)),
    "paid in advance": Business([Customer("quarterly", in_advance=True)], loads=LEFT_ON_DAY_100),
}


@pytest.mark.parametrize("name", HARMLESS)
def test_idle_hours__harmless_quiet__are_none(name):
    assert idle_hours(HARMLESS[name].ledger(107)) is None


def test_idle_hours__fixed_rent_is_paid_daily__are_none():
    payments = [direct(day + 1, 270 * USD, range(day, day + 1)) for day in range(107)]

    assert idle_hours(Business([DAILY], loads=LEFT_ON_DAY_100).ledger(107, payments)) is None
