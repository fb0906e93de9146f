"""A loan's schedule and covenants, by figures that can be checked by hand."""

from __future__ import annotations

import pytest

from rackstream.domain.revenue.debt_replay import DebtReplay
from rackstream.domain.revenue.debt_service import (
    PERIOD_SECONDS,
    DebtService,
    coverage_down,
    hardware_value_down,
    interest_up,
    loan_to_value_up,
)

USD = 10**6
DAY = 86_400
START = 1_800_000_000
LINEAR = DebtService(1_000 * USD, 0, START, (7_500, 5_000, 2_500, 0))
BULLET = DebtService(1_000 * USD, 3_650, START, (10_000, 10_000, 0))


def test_scheduled_down__between_two_points__is_a_straight_line():
    """`LINEAR` repays $1,000 in four equal parts, one every 30 days."""
    days = (-5, 0, 15, 30, 120, 500)
    amounts = [LINEAR.scheduled_down(START + day * DAY) // USD for day in days]

    assert amounts == [1_000, 1_000, 875, 750, 0, 0]


def test_instalments__bullet_loan__are_interest_and_at_last_the_principal():
    """A tenth of a per cent a day: $30 for each 30 days, and half of it while it is repaid."""
    amounts = [instalment.amount_usd6 for instalment in BULLET.instalments()]

    assert amounts == [30 * USD, 30 * USD, 1_015 * USD]
    assert BULLET.instalments()[-1].due_at == START + 3 * PERIOD_SECONDS


@pytest.mark.parametrize(("paid", "late_days"), [(500, 0), (250, 30), (0, 60)])
def test_late_seconds__after_two_periods__is_the_age_of_the_debt(paid, late_days):
    """`LINEAR` repays $250 of $1,000 every 30 days."""
    now = START + 2 * PERIOD_SECONDS

    assert LINEAR.late_seconds((1_000 - paid) * USD, now) == late_days * DAY


def test_ratios__known_figures__are_rounded_against_the_borrower():
    assert coverage_down(85_960 * USD, 42_414 * USD) == 20_266
    assert coverage_down(for_debt_usd6=1, due_usd6=0) is None
    assert loan_to_value_up(debt_usd6=1, value_usd6=3) == 3_334
    assert loan_to_value_up(debt_usd6=1, value_usd6=0) is None


def test_hardware_value_down__half_accepted_and_a_fifth_of_its_life_old__is_two_fifths():
    value = hardware_value_down(
        1_000 * USD, accepted=4, planned=8, age_seconds=365 * DAY, life_seconds=5 * 365 * DAY
    )

    assert value == 400 * USD


@pytest.mark.parametrize("service", [LINEAR, BULLET])
def test_cure_up__paid__ends_the_default_for_a_day_and_a_dollar_less_does_not(service):
    debt = 1_100 * USD
    now = START + 75 * DAY
    grace = 10 * DAY

    def late_tomorrow(paid):
        left = debt - paid
        return service.late_seconds(left + interest_up(left, service.rate_bps, DAY), now + DAY)

    cure = service.cure_up(debt, now, grace, DAY)

    assert late_tomorrow(cure) <= grace < late_tomorrow(cure - USD)


def test_burden_up__before_a_large_last_payment__is_the_mean():
    """After 30 days, payments of $30 and $1,015 remain. After 90, none does."""
    assert BULLET.largest().amount_usd6 == 1_015 * USD
    assert [BULLET.burden_up(START + day * DAY) for day in (30, 90)] == [522_500_000, 0]


def test_debt_replay__repayments__go_to_interest_first():
    """Ten days' interest is $10. `repay` returns the part that paid interest."""
    debt = DebtReplay(rate_bps=3_650, principal=1_000 * USD)
    debt.advance(10 * DAY)

    assert [debt.repay(4 * USD), debt.repay(506 * USD)] == [4 * USD, 6 * USD]
    debt.advance(10 * DAY + 1)
    assert debt.owed_up == 500 * USD + 6
