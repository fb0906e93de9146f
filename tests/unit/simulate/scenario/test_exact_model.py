"""The exact model by itself: against the rational models of the contract tests, and sums."""

from dataclasses import replace

from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.exact_model import LifeModel
from rackstream.domain.types import DAY_SECONDS
from rackstream.simulate.scenario.payment_reserve import reserve_results
from rackstream.simulate.scenario.plan import MONTH_SECONDS, LoanPlan
from rackstream.simulate.scenario.presets import PRESETS
from tests.model.facility import FacilityModel, Terms, level_payments

STARTER = PRESETS["starter"]
LOAN = LoanPlan(1_000_001 * UNIT + 7, 1_234, 7)


def test_loan__with_uneven_payments_and_a_sweep__follows_the_agreement_in_fractions():
    exact = LOAN.lent_at(0)
    table = level_payments(LOAN.rate_bps, LOAN.payments)
    rational = FacilityModel(
        Terms(LOAN.principal_usd6, LOAN.rate_bps, 1, 60 * DAY_SECONDS, table), now=0, full_since=0
    )
    rational.lend("lender", LOAN.principal_usd6)
    now = 0
    for seconds, income, is_swept in (
        (MONTH_SECONDS, 10**11, False),
        (MONTH_SECONDS + 1, 0, False),
        (MONTH_SECONDS, 0, False),
        (12_345, 3 * 10**11 + 1, True),
        (DAY_SECONDS, 17, False),
        (6 * MONTH_SECONDS, 10**13, False),
    ):
        now += seconds
        rational.wait(now)
        exact.is_swept = rational.swept = is_swept
        assert exact.due(now) == rational.due(now)
        assert exact.is_in_default(now) == rational.in_default
        taken = income - rational.assign(income)
        exact.assigned += taken
        rational.book()
        exact.book(now)
        assert exact.owed(now) == rational.owed
        assert exact.principal == rational.principal
    assert exact.owed(now) == 0


def test_distribute__any_income__assigns_every_unit():
    model = LifeModel(STARTER.cost_terms, starts_at=0, holdings=(7 * UNIT, 3 * UNIT))
    model.loans = [loan.lent_at(0) for loan in STARTER.loans]
    for day, income in enumerate((0, 1, 10**9 + 1, 5, 10**12 + 3), 1):
        model.report(hours=24, energy_wh=STARTER.energy_wh(1))
        model.receive(income)
        model.distribute(day * DAY_SECONDS)
        parts = model.operator + model.lenders + model.reserve + model.holders
        assert parts == model.received
    assert model.holders - 2 <= model.holder_usd6(0) + model.holder_usd6(1) <= model.holders


def test_reserve_results__rent_by_quarter__thirty_days_prevent_the_default():
    no_reserve, month_reserve, _, quarter_reserve = reserve_results(PRESETS["rent-by-quarter"])
    assert no_reserve.default_months == 4
    assert month_reserve.default_months == 0
    assert month_reserve.operator_short > 0
    assert quarter_reserve.operator_short == quarter_reserve.lenders_short == 0
    # What is held back is the holders', and nothing else changes for long.
    assert no_reserve.holders - quarter_reserve.holders <= quarter_reserve.target


def test_reserve_results__rent_by_month__changes_nothing_but_what_is_held_back():
    no_reserve, *_, quarter_reserve = reserve_results(replace(STARTER, months=12))
    assert no_reserve.default_months == quarter_reserve.default_months == 0
    assert no_reserve.holders > quarter_reserve.holders
