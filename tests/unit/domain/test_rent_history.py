"""The measured rent does not depend on when, or how often, the same work is paid for."""

import pytest

from rackstream.domain.revenue.income_sources import income_sources
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.revenue.track_record import GpuTime, Work, annual_change_bps

RENT = 2 * 10**6
FIRST = 24 * 20_000
MONTH = 31 * 24
BUSY = GpuTime(3_600, 3_600, 3_600, 0, 700)


def invoices(every, *, until, is_dated=True, delay=0):
    return [
        Payment(
            end + delay,
            None,
            every * RENT,
            Source.OUTSIDE,
            period=range(end - every, end) if is_dated else None,
        )
        for end in range(FIRST + every, until - delay + 1, every)
    ]


@pytest.mark.parametrize(
    "billing",
    [
        {"every": 24, "is_dated": False},
        {"every": MONTH, "is_dated": False},
        {"every": 7 * 24},
        {"every": MONTH},
        {"every": MONTH, "delay": 10 * 24},
    ],
)
@pytest.mark.parametrize("day", [62, 71, 92])
def test_rent__any_billing_on_any_day__is_the_same(billing, day):
    now = FIRST + 24 * day + 12
    measured = dict.fromkeys(range(FIRST, now), BUSY)
    payments = invoices(until=now, **billing)

    rents = Work(FIRST, measured, payments).rents_down(range(FIRST, now + 500, 500))
    recent = income_sources(FIRST, now, measured, payments, [], [])

    assert set(rents) - {None} == {RENT}
    assert recent.outside_rate_usd6 == 720 * RENT


def test_rents_down__invoices_have_stopped__shows_the_unpaid_months():
    bounds = range(FIRST, FIRST + 4 * MONTH, MONTH)
    measured = dict.fromkeys(range(FIRST, bounds[-1]), BUSY)

    work = Work(FIRST, measured, invoices(MONTH, until=bounds[1]))

    assert work.rents_down(bounds) == [RENT, 0, 0]


def test_annual_change_bps__a_month_without_rent__is_skipped():
    rents = [round(RENT * 0.75 ** (month / 12)) for month in range(5)]
    rents[2] = None

    assert annual_change_bps(rents) == -2_500
    assert annual_change_bps(rents[:4]) is None
