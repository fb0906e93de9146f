"""Computes the annual return of a scenario's holders and lenders from its monthly results.

Times count from payday 0, when the GPUs are accepted and the loans are drawn. If the GPUs are not
sold, the holdings are valued at the end as `rackstream cluster returns` values them.
"""

from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.revenue.debt_service import first_floor_up, hardware_value_down
from rackstream.domain.revenue.rate_of_return import CashFlow, irr_bps
from rackstream.domain.types import DAY_SECONDS
from rackstream.simulate.scenario.offered_cluster import DELIVERY_DAYS, LATEST_DAYS, OPEN_DAYS
from rackstream.simulate.scenario.outcome import LifeOutcome
from rackstream.simulate.scenario.plan import LIFE_SECONDS, MONTH_SECONDS, TEST_DAYS, LifeEnding

_CLOSES_AT = -(DELIVERY_DAYS + TEST_DAYS) * DAY_SECONDS
_SUBSCRIBED_AT = _CLOSES_AT - (OPEN_DAYS - 1) * DAY_SECONDS


def holders_irr_bps(outcome: LifeOutcome) -> int | None:
    paid = sum(investor.paid for investor in outcome.investors)
    received = sum(investor.received for investor in outcome.investors)
    monthly = [CashFlow(month.number * MONTH_SECONDS, month.holders) for month in outcome.months]
    rest = received - sum(flow.usd6 for flow in monthly) + holders_value_usd6(outcome)
    return irr_bps([CashFlow(_SUBSCRIBED_AT, -paid), *monthly, CashFlow(_end(outcome), rest)])


def holders_value_usd6(outcome: LifeOutcome) -> int:
    """The lower of the shares' cost and their book value, or 0 if the cluster has ended."""
    if outcome.ending is not LifeEnding.RUNNING:
        return 0
    book = _balance_sheet(outcome).equity_usd6
    return min(book, sum(investor.paid for investor in outcome.investors))


def lender_irr_bps(outcome: LifeOutcome, index: int) -> int | None:
    lender = outcome.lenders[index]
    lent_at = 0
    payments = [
        CashFlow(month.number * MONTH_SECONDS, month.lenders[index]) for month in outcome.months
    ]
    if refinancing := outcome.plan.refinancing:
        refinanced_at = refinancing.month * MONTH_SECONDS
        if index == 0:
            payments.append(CashFlow(refinanced_at, outcome.refinanced))
        elif index == 1:
            lent_at = refinanced_at
    rest = lender.received - sum(flow.usd6 for flow in payments) + _loan_value_usd6(outcome, index)
    flows = [CashFlow(lent_at, -lender.lent), *payments, CashFlow(_end(outcome), max(rest, 0))]
    return irr_bps([flow for flow in flows if flow.time >= lent_at])


def _loan_value_usd6(outcome: LifeOutcome, index: int) -> int:
    if outcome.ending is not LifeEnding.RUNNING:
        return 0
    return _balance_sheet(outcome).covered_down(index, outcome.lenders[index].still_owed)


def _balance_sheet(outcome: LifeOutcome) -> BalanceSheet:
    price = outcome.plan.price_usd6
    age = _end(outcome) + TEST_DAYS * DAY_SECONDS
    hardware = hardware_value_down(
        price, accepted=1, planned=1, age_seconds=age, life_seconds=LIFE_SECONDS
    )
    return BalanceSheet(
        hardware_usd6=hardware,
        reserve_usd6=outcome.reserve,
        debts_usd6=[lender.still_owed for lender in outcome.lenders],
        unpaid_costs_usd6=outcome.months[-1].operator_short,
        forced_sale_usd6=first_floor_up(hardware, price) if outcome.months[-1].is_default else None,
    ).impaired()


def _end(outcome: LifeOutcome) -> int:
    if outcome.ending is LifeEnding.NOT_DELIVERED:
        return _CLOSES_AT + LATEST_DAYS * DAY_SECONDS
    return outcome.months[-1].number * MONTH_SECONDS
