"""Shows what a payment reserve would change, by running a scenario in the Python model alone.

Such a reserve would hold money back for operating cost and loan payments. The contracts have none.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.exact_model import LifeModel, Month, Payday, paydays
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS
from rackstream.simulate.scenario.plan import MONTH_SECONDS, PERIOD_HOURS, TEST_DAYS, LifePlan

RESERVE_DAYS: Final = (0, 30, 60, 90)


@dataclass(frozen=True)
class ReserveResult:
    """A scenario's result with a payment reserve of a given number of days. Amounts are in 10⁻⁶
    dollars.

    Attributes:
        target: The reserve's full size, which is held back from the holders.
        operator_short, lenders_short: The largest amount that was due but unpaid on a payday.
        default_months: Months in which a loan was in default.
        holders: The total paid to the holders.
    """

    days: int
    target: int
    operator_short: int
    lenders_short: int
    default_months: int
    holders: int


def reserve_results(plan: LifePlan) -> tuple[ReserveResult, ...]:
    """Model the plan with a reserve of each size in RESERVE_DAYS."""
    return tuple(_life(plan, days) for days in RESERVE_DAYS)


def monthly_need_usd6(plan: LifePlan) -> int:
    """Return a month's maximum operating cost, plus the first monthly payment of each loan."""
    operator = LifeModel(plan.cost_terms, 0, (UNIT,)).operator_due(MONTH_SECONDS)
    return operator + sum(loan.lent_at(0).due(MONTH_SECONDS) for loan in plan.loans)


def projected(plan: LifePlan, cushion_usd6: int = 0) -> Iterator[tuple[Payday, LifeModel]]:
    """Yield each payday with the model's state after it. Ignores outages, refinancing and sales."""
    model = LifeModel(plan.cost_terms, 0, (plan.shares * UNIT,), cushion_usd6=cushion_usd6)
    model.report(TEST_DAYS * DAY_SECONDS // EPOCH_SECONDS, plan.energy_wh(0))
    model.loans = [loan.lent_at(TEST_DAYS * DAY_SECONDS) for loan in plan.loans]
    months = (
        Month(PERIOD_HOURS if n else 0, plan.energy_wh(n), plan.earned_usd6(n), plan.income_usd6(n))
        for n in range(plan.months + 1)
    )
    return ((payday, model) for payday in paydays(model, months, plan.coverage_bps))


def _life(plan: LifePlan, days: int) -> ReserveResult:
    target = monthly_need_usd6(plan) * days * DAY_SECONDS // MONTH_SECONDS
    shortest = (0, 0)
    defaults = 0
    holders = 0
    for month, (payday, model) in enumerate(projected(plan, target)):
        if month:
            short = model.short_usd6(model.hours * EPOCH_SECONDS)
            shortest = max(shortest[0], short[0]), max(shortest[1], short[1])
        defaults += payday.is_default
        holders += payday.holders_usd6
    return ReserveResult(days, target, *shortest, defaults, holders)
