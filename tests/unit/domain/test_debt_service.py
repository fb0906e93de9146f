"""A loan's schedule and covenants, by figures that can be checked by hand."""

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
LINEAR_LOAN = DebtService(1_000 * USD, 0, START, (7_500, 5_000, 2_500, 0))
BULLET_LOAN = DebtService(1_000 * USD, 3_650, START, (10_000, 10_000, 0))


def test_scheduled_down__between_two_points__is_a_straight_line():
    """The table has the basis points still owed after each 30 days."""
    loan = DebtService(1_000 * USD, rate_bps=0, starts_at=START, table=(7_500, 5_000, 2_500, 0))

    owed = {day: loan.scheduled_down(START + day * DAY) // USD for day in (-5, 0, 15, 30, 120, 500)}

    assert owed == {-5: 1_000, 0: 1_000, 15: 875, 30: 750, 120: 0, 500: 0}


def test_instalments__bullet_loan__are_interest_and_at_last_the_principal():
    """A tenth of a per cent a day: $30 for each 30 days, and half of it while it is repaid."""
    loan = DebtService(1_000 * USD, rate_bps=3_650, starts_at=START, table=(10_000, 10_000, 0))

    amounts = [instalment.amount_usd6 for instalment in loan.instalments()]

    assert amounts == [30 * USD, 30 * USD, (1_000 + 15) * USD]
    assert loan.instalments()[-1].due_at == START + 3 * PERIOD_SECONDS


@pytest.mark.parametrize(("paid", "late_days"), [(500, 0), (250, 30), (0, 60)])
def test_late_seconds__after_two_periods__is_the_age_of_the_debt(paid, late_days):
    """`LINEAR_LOAN` repays $250 of $1,000 every 30 days."""
    now = START + 2 * PERIOD_SECONDS

    assert LINEAR_LOAN.late_seconds((1_000 - paid) * USD, now) == late_days * DAY


def test_ratios__known_figures__are_rounded_against_the_borrower():
    assert coverage_down(for_debt_usd6=85_960 * USD, due_usd6=42_414 * USD) == 20_266  # 2.02669
    assert coverage_down(for_debt_usd6=1, due_usd6=0) is None
    assert loan_to_value_up(debt_usd6=1, value_usd6=3) == 3_334
    assert loan_to_value_up(debt_usd6=1, value_usd6=0) is None


def test_hardware_value_down__half_accepted_and_a_fifth_of_its_life_old__is_two_fifths():
    value = hardware_value_down(
        1_000 * USD, accepted=4, planned=8, age_seconds=365 * DAY, life_seconds=5 * 365 * DAY
    )

    assert value == 400 * USD


@pytest.mark.parametrize("service", [LINEAR_LOAN, BULLET_LOAN])
def test_cure_up__paid__ends_the_default_for_a_day_and_a_dollar_less_does_not(service):
    debt = 1_100 * USD
    now = START + 75 * DAY
    grace = 10 * DAY

    def late_tomorrow(paid):
        left = debt - paid
        return service.late_seconds(left + interest_up(left, service.rate_bps, DAY), now + DAY)

    cure = service.cure_up(debt, now, grace, lasting=DAY)

    assert late_tomorrow(cure) <= grace < late_tomorrow(cure - USD)


def test_burden_up__before_a_large_last_payment__is_the_mean():
    """After 30 days, payments of $30 and $1,015 remain. After 90, none does."""
    assert BULLET_LOAN.largest().amount_usd6 == 1_015 * USD
    assert BULLET_LOAN.burden_up(START + 30 * DAY) == (30 + 1_015) * USD // 2
    assert BULLET_LOAN.burden_up(START + 90 * DAY) == 0


def test_debt_replay__repayments__go_to_interest_first():
    """Ten days' interest is $10. `repay` returns the part that paid interest."""
    debt = DebtReplay(rate_bps=3_650, principal=1_000 * USD)
    debt.advance(10 * DAY)

    assert debt.repay(4 * USD) == 4 * USD
    assert debt.repay(506 * USD) == (10 - 4) * USD
    debt.advance(10 * DAY + 1)
    assert debt.owed_up == 500 * USD + 6  # A second's interest on $500 is 5.8 units.
