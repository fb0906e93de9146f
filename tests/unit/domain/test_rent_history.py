"""The measured rent does not depend on when, or how often, the same work is paid for."""

from types import SimpleNamespace

import pytest

from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.work import GpuTime
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.revenue.track_record import annual_change_bps, is_disrupted, is_down, outages
from rackstream.invest.history.messages import describe_outages

RENT = 2 * 10**6
FIRST = 24 * 20_000
MONTH = 31 * 24
BUSY = GpuTime(
    energy_wh=700,
    contracted_gpu_seconds=3_600,
    available_gpu_seconds=3_600,
    busy_gpu_seconds=3_600,
    billable_gpu_seconds=0,
)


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
        pytest.param({"every": 24, "is_dated": False}, id="daily, undated"),
        pytest.param({"every": MONTH, "is_dated": False}, id="monthly, undated"),
        pytest.param({"every": 7 * 24}, id="weekly"),
        pytest.param({"every": MONTH}, id="monthly"),
        pytest.param({"every": MONTH, "delay": 10 * 24}, id="monthly, ten days late"),
    ],
)
@pytest.mark.parametrize("day", [62, 71, 92])
def test_rent__any_billing_on_any_day__is_the_same(billing, day):
    now = FIRST + 24 * day + 12
    measured = dict.fromkeys(range(FIRST, now), BUSY)
    payments = invoices(until=now, **billing)

    ledger = Ledger(range(FIRST, now), measured, payments, RENT)
    rents = [ledger.rent_down_usd6(range(start, start + 500)) for start in ledger.life[::500]]

    assert set(rents) - {None} == {RENT}
    assert ledger.estimate.rate == RENT


def test_rent__invoices_have_stopped__is_zero_in_the_months_that_are_due():
    """The first month is paid, the second is overdue, and the third is not due yet."""
    bounds = range(FIRST, FIRST + 4 * MONTH, MONTH)
    measured = dict.fromkeys(range(FIRST, bounds[-1]), BUSY)

    ledger = Ledger(range(FIRST, bounds[-1]), measured, invoices(MONTH, until=bounds[1]), RENT)

    rents = [ledger.rent_down_usd6(range(start, start + MONTH)) for start in bounds[:-1]]
    assert rents == [RENT, 0, None]


def test_annual_change_bps__a_month_without_rent__is_skipped():
    rents = [round(RENT * 0.75 ** (month / 12)) for month in range(5)]
    rents[2] = None

    assert annual_change_bps(rents) == -2_500
    assert annual_change_bps(rents[:4]) is None, "three known months are too few"


def test_annual_change_bps__a_fixed_price__ignores_an_outage_and_shows_the_renewal():
    rents = [RENT] * 12 + [RENT * 8 // 10] * 6
    rents[4] = RENT * 12 // 10

    assert annual_change_bps(rents[:11]) == 0
    assert annual_change_bps(rents[-15:]) == -2_000


def test_describe_outages__one_is_partial_but_long__ranks_by_lost_gpu_time():
    """One GPU is down for three single hours, and then half down for 100."""
    available = [*[0, 3_600] * 3, *[1_800] * 100]
    hours = [BUSY._replace(available_gpu_seconds=seconds) for seconds in available]

    lines = describe_outages(list(outages(dict(enumerate(hours, FIRST)), is_disrupted)))

    assert lines[2:] == [
        "Partial outage of 4 days: 4 Oct 2024 to 8 Oct 2024. 50 GPU-hours lost.",
        "And 1 other outage, none of them worse.",
    ]


@pytest.mark.parametrize(("available", "expected"), [(1_799, True), (1_800, False)])
def test_is_down__half_of_the_hour__is_the_least_that_counts_as_up(available, expected):
    hour = SimpleNamespace(contracted_gpu_seconds=3_600, available_gpu_seconds=available)

    assert is_down(hour) == expected
