"""The income check, for eight H100s that went live on day 1,000 with a forecast of $2.40."""

from dataclasses import replace

import pytest

from rackstream.domain.revenue.income_check import (
    Basis,
    IncomeCheck,
    Result,
    Yardstick,
    check_income,
    income_days,
)
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.plausibility import MeteredHour
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.figures import ClusterFigures

USD, LIVE_DAY, ALL_GPU_SECONDS = 10**6, 1_000, 8 * 3_600
FORECAST = Yardstick(Basis.FORECAST, 2_400_000, LIVE_DAY, -2_000)
BUSY = ClusterFigures(1, 8 * 600, ALL_GPU_SECONDS, ALL_GPU_SECONDS, ALL_GPU_SECONDS, 0)
IDLE = ClusterFigures(1, 8 * 120, ALL_GPU_SECONDS, ALL_GPU_SECONDS, 0, 0)


def earned(days):
    """Rents fall by 20 % a year."""
    return sum(int(8 * 24 * 2.4 * USD * 0.8 ** (day / 365)) for day in days)


def pays_all(usd6, _day):
    return usd6


def pays_half(usd6, _day):
    return usd6 // 2


def monthly_payments(passed_on, first_month=31, earned=earned):
    """Months of 31 days, each imported in the last hour of the tenth day after it."""
    for end_day in range(first_month, 1_000, 31):
        days = range(end_day - 31, end_day)
        paid_at = (LIVE_DAY + end_day + 10) * 24 - 1
        usd6 = passed_on(earned(range(max(days.start, 0), end_day)), end_day)
        period = range((LIVE_DAY + days.start) * 24, (LIVE_DAY + end_day) * 24)
        yield Payment(paid_at, "operator", usd6, Source.OUTSIDE, period=period)


def check(age, payments, yardstick=FORECAST, figures=lambda _: BUSY):
    first = LIVE_DAY * 24
    now = (LIVE_DAY + age) * 24
    epochs = range(max(first, now - 102 * 24), now)
    hours = [MeteredHour(epoch, figures(epoch // 24 - LIVE_DAY), 700, 70) for epoch in epochs]
    paid = [payment for payment in payments if payment.epoch <= now]
    return checked(range(first, now), hours, paid, yardstick)


def checked(life, hours, payments, yardstick):
    ledger = Ledger(life, {hour.epoch: hour.figures for hour in hours}, payments, 16 * USD)
    return check_income(ledger, income_days(ledger, hours, payments), yardstick)


@pytest.mark.parametrize("first_month", [1, 14, 31])
@pytest.mark.parametrize(
    ("passed_on", "warned_from"),
    [(pays_all, 91), (pays_half, 44), (lambda *_: USD, 44)],
    ids=["honest", "keeps half", "keeps all but $1"],
)
def test_check_income__90_days__warns_only_of_those_who_keep_income(
    passed_on, warned_from, first_month
):
    """Income may be 41 days late, and at least 3 days are compared, so warnings start on day 44.
    Day 91 means never."""
    payments = list(monthly_payments(passed_on, first_month))
    warned = [age for age in range(91) if check(age, payments).is_warning]
    assert warned == list(range(warned_from, 91))


def test_check_income__half_is_kept__names_the_missing_half_of_the_stated_month():
    found = check(age=45, payments=monthly_payments(pays_half))
    assert found.result == Result.LOW
    assert found.days == range(LIVE_DAY, LIVE_DAY + 31)
    assert found.missing_usd6 == pytest.approx(earned(range(31)) / 2, rel=0.02)


def test_check_income__rents_have_fallen_for_years__matches():
    found = check(age=950, payments=monthly_payments(pays_all))
    assert found.result is Result.MATCHES
    assert round(found.received_usd6 / found.expected_usd6, 1) == 1


def test_check_income__a_later_start_of_the_skim__is_low_within_66_days():
    """The operator keeps half from day 93 on."""
    payments = list(monthly_payments(lambda usd6, end_day: usd6 // (2 if end_day > 93 else 1)))
    assert all(check(age, payments).result is Result.LOW for age in range(93 + 66, 200))


def test_check_income__the_month_starts_quietly__its_income_follows_the_work():
    """The GPUs work on twelve days, mostly late in the month, and the operator keeps half."""

    def figures(day):
        return BUSY if day in (0, *range(20, 31)) else IDLE

    half = monthly_payments(pays_half, earned=lambda _: earned(range(12)))
    assert check(age=45, payments=half, figures=figures).result is Result.LOW


def test_check_income__customers_pay_on_chain__matches_after_three_days_without_fees():
    paid = [Payment((LIVE_DAY + day) * 24, "a", 470 * USD, fees_usd6=9 * USD) for day in range(3)]
    found = check(age=3, payments=paid)
    assert check(age=1, payments=paid).result is Result.UNCHECKED
    assert found.result == Result.MATCHES
    assert found.received_usd6 == 3 * (470 - 9) * USD


def test_check_income__work_is_reported_as_idle__the_energy_shows_it():
    """Eight GPUs draw full power, but only a quarter of their time is reported and paid for."""
    lying = replace(BUSY, energy_wh=8 * 700, busy_gpu_seconds=ALL_GPU_SECONDS // 4)
    found = check(
        age=45, payments=monthly_payments(lambda usd6, _: usd6 // 4), figures=lambda _: lying
    )
    assert found.result == Result.LOW
    assert found.hidden_gpu_seconds == 31 * 24 * ALL_GPU_SECONDS * 3 // 4


@pytest.mark.parametrize(("yardstick", "figures"), [(None, BUSY), (FORECAST, IDLE)])
def test_check_income__no_yardstick_or_no_work__is_unchecked_and_in_doubt_after_45_days(
    yardstick, figures
):
    payments = list(monthly_payments(pays_all))
    young, old = (check(age, payments, yardstick, lambda _: figures) for age in (44, 45))
    assert young.result == Result.UNCHECKED
    assert old.result == Result.UNCHECKED
    assert young.is_in_doubt is False
    assert old.is_in_doubt is True
    assert not old.is_warning


def test_check_income__only_its_own_months__show_a_fall_but_no_match():
    """Without a forecast, income is compared with the cluster's own earlier months."""
    steady = check(age=135, payments=monthly_payments(lambda *_: 1_000 * USD), yardstick=None)
    fallen = check(
        age=135,
        # Income falls to a third after two months of 31 days.
        payments=monthly_payments(lambda usd6, end_day: usd6 // (3 if end_day > 2 * 31 else 1)),
        yardstick=None,
    )
    assert steady.result == Result.UNCHECKED
    assert steady.yardstick == Basis.HISTORY
    assert fallen.result == Result.LOW
    assert fallen.yardstick == Basis.HISTORY


def test_check_income__rented_gpus_are_mostly_idle__half_the_forecast_warns_from_day_120():
    """The GPUs are fully rented but 10 % busy, and the operator keeps half."""
    rented = replace(BUSY, energy_wh=8 * 150, busy_gpu_seconds=ALL_GPU_SECONDS // 10)
    forecast = FORECAST._replace(sold_bps=10_000)
    half = list(monthly_payments(pays_half))

    young = check(age=119, payments=half, yardstick=forecast, figures=lambda _: rented)
    old = check(age=120, payments=half, yardstick=forecast, figures=lambda _: rented)

    assert young.result == Result.UNCHECKED
    assert old.result == Result.UNCHECKED
    assert young.is_warning is False
    assert old.is_warning is True
    assert old.received_usd6 == pytest.approx(old.forecast_usd6 / 2, rel=0.05)


def test_income_check__unchecked__claims_no_income():
    check = IncomeCheck(Result.UNCHECKED, yardstick=None, age_days=0)

    assert check.received_usd6 == check.expected_usd6 == check.missing_usd6 == 0
