"""Formats the table rows of a cluster's outlook and income sources, for pages and commands."""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from rackstream.domain.formatting import cents, counted, dollars, percent, price, utc, whole_dollars
from rackstream.domain.revenue.outlook.case import Case
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.own.clusters.outlook import RENT_CHANGES_BPS, Outlook, return_of
from rackstream.own.income.check import describe_check, title_of

if TYPE_CHECKING:
    from rackstream.invest.outlooks.reader import Prospects


def case_rows(outlook: Outlook, invested_usd6: int) -> dict[str, list[str]]:
    """Format an outlook as table rows. Maps each figure's name to its value in each of its
    `named_cases`."""

    def dscr(case: Case) -> str:
        bps = case.lowest_dscr_bps
        return "–" if bps is None else f"{bps // 100 / 100:.2f}"

    def break_even(case: Case) -> str:
        return "none" if case.break_even_rent_usd6 is None else dollars(case.break_even_rent_usd6)

    def token_break_even(kind: str, case: Case) -> str:
        prices = outlook.break_even_prices_usd6(case) or {}
        return _token_price(prices.get(kind))

    def unbacked(case: Case) -> str:
        return return_of(outlook.without_outside(case))

    rows: dict[str, Callable[[Case], str]] = {
        "Money back": lambda case: dollars(case.back_usd6(invested_usd6)),
        "Annual return (IRR)": return_of,
    }
    if outlook.outside_usd6 and not outlook.is_all_outside:
        rows["Return without income from outside"] = unbacked
    rows["Paid back in"] = lambda case: _month(case.payback_month)
    rows["Break-even rent today"] = break_even
    if outlook.tokens:
        for kind in outlook.tokens.flows:
            rows[f"A million {kind} tokens break even at"] = partial(token_break_even, kind)
        income = _token_price(outlook.income_per_million_tokens_usd6)
        cost = _token_price(outlook.cost_per_million_tokens_usd6)
        rows["Income per million tokens today"] = lambda _: income
        rows["Running cost per million tokens"] = lambda _: cost
    if outlook.deal.debts:
        rows["Lowest income ÷ loan payment (DSCR)"] = dscr
        rows["A loan defaults in"] = lambda case: _month(case.default_month)
    cases = outlook.named_cases.values()
    if any(case.is_repaid_sooner for case in cases):
        rows["Holders’ figures assume loans are repaid"] = _assumed_payments
    for rank in range(len(outlook.deal.debts)):
        loan = f" on loan {rank + 1}" if len(outlook.deal.debts) > 1 else ""
        rows[f"Lenders’ annual return{loan}"] = partial(_lenders_return, rank)
        if any(case.lenders[rank].lost_usd6 for case in cases):
            rows[f"Lenders’ loss{loan}"] = partial(_lenders_loss, rank)
    return {name: [show(case) for case in cases] for name, show in rows.items()}


def _month(number: int | None) -> str:
    return f"month {number}" if number else "never"


def _assumed_payments(case: Case) -> str:
    return "sooner than agreed" if case.is_repaid_sooner else "as agreed"


def _lenders_return(rank: int, case: Case) -> str:
    return return_of(case.lenders[rank])


def _lenders_loss(rank: int, case: Case) -> str:
    usd6 = case.lenders[rank].lost_usd6
    return whole_dollars(usd6) if usd6 else "none"


def return_percents(outlook: Outlook) -> list[int]:
    """Return the lowest, the middle and the highest annual return, in whole per cent."""
    returns_bps = [case.return_bps for case in outlook.cases]
    chosen_bps = min(returns_bps), outlook.middle_case.return_bps, max(returns_bps)
    return [(bps + 50) // 100 for bps in chosen_bps]


def describe_trend(trend_bps: int) -> str:
    """Describe the rent's measured change, and compare it with the outlook's worst case."""
    change = (abs(trend_bps) + 50) // 100
    if not change:
        return "In most months, the measured rent has not changed."
    verb = "falling" if trend_bps < 0 else "rising"
    text = f"The measured rent has been {verb} {change:,}% a year"
    if trend_bps + 50 <= min(RENT_CHANGES_BPS):
        return f"{text}, faster than the lowest estimate assumes."
    return f"{text}."


def payer_rows(found: Prospects) -> list[tuple[str, str, str]]:
    """Format a cluster's income sources as rows of (name, value, explanation)."""
    income = found.income
    until = found.contracted_until
    unpaid = found.income.unpaid_gpu_seconds

    related = percent(income.related_usd6, income.total_usd6 or 1, decimals=1)
    outside = "reported by the operator"
    if income.covered_gpu_seconds:
        outside += (
            f"; {dollars(income.covered_usd6)}, whenever it arrived, is for"
            f" {_hours(income.covered_gpu_seconds)} busy GPU-hours of this period,"
            f" {_cents(income.outside_per_busy_hour_usd6)} each"
        )
    elif income.outside_usd6:
        outside += "; none of it is for busy hours of this period"
    largest = ""
    if income.payers:
        largest = f"the largest brings {income.largest_bps // 100} % of what they paid"
        if income.outside_usd6:
            largest += "; payers of forwarded invoices are unknown, and left out"
    rent_note = "in the period that the outlook is based on, without related parties"
    if found.outlook.is_rough:
        rent_note = f"a rough estimate, {rent_note}"
    rent_note += _assumed_instead(found.outlook, income.per_busy_hour_usd6)
    booked = f"until {utc(until)}" if until else "no lease is booked ahead"
    if unpaid is None:
        unpaid_hours = "Unknown"
        unpaid_note = "the operator does not report which GPU time was paid for"
    elif not income.busy_gpu_seconds:
        unpaid_hours = "–"
        unpaid_note = "no busy hour is measured in this period"
    else:
        unpaid_hours = _hours(unpaid)
        unpaid_note = f"of {_hours(income.busy_gpu_seconds)} busy GPU-hours"
    return [
        ("Income check", title_of(found.income_check), describe_check(found.income_check)),
        (
            "Through gateways",
            dollars(income.inference_usd6),
            "inference, before fees and royalties",
        ),
        ("Leases", dollars(income.leases_usd6), "rent for whole GPUs"),
        ("From outside", dollars(income.outside_usd6), outside),
        ("Payers", f"{income.payers:,}", largest),
        (
            "Related parties",
            dollars(income.related_usd6),
            f"{related} of the income, left out of yield and outlook",
        ),
        ("Unknown payers", dollars(income.unknown_usd6), "they paid through a contract"),
        ("Rent under contract", dollars(found.contracted_usd6), booked),
        ("Busy, but not paid for yet", unpaid_hours, unpaid_note),
        ("Revenue per busy GPU-hour", _cents(income.per_busy_hour_usd6), rent_note),
    ]


def _assumed_instead(outlook: Outlook, earned_usd6: int | None) -> str:
    """Name the outlook's rent if it differs from the revenue per busy GPU-hour by over 2 %."""
    rent_usd6 = outlook.assumed.rent_usd6
    if not (outlook.based_on and earned_usd6) or 50 * abs(rent_usd6 - earned_usd6) <= earned_usd6:
        return ""
    text = f"; the outlook assumes {cents(rent_usd6)}"
    if outlook.is_capped:
        return f"{text}, its cap"
    return f"{text}, from the pace at which cash arrives" if outlook.is_rough else text


def period_of(found: Prospects) -> str:
    days = found.income.hours // 24
    hours = found.income.hours
    return f"the last {counted(days, 'day') if days > 1 else counted(hours or 1, 'hour')}"


def _hours(gpu_seconds: int) -> str:
    return f"{gpu_seconds / EPOCH_SECONDS:,.1f}"


def _token_price(usd6: int | None) -> str:
    return "none" if usd6 is None else price(round(usd6, -2) or usd6)


def _cents(usd6: int | None) -> str:
    return "–" if usd6 is None else cents(usd6)
