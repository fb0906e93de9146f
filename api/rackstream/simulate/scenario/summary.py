"""Prints a scenario's result on one screen, and converts it to JSON."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict
from itertools import groupby
from pathlib import Path
from typing import Any, Final

from rich.console import Console
from rich.markup import escape
from rich.table import Table

from rackstream.domain.formatting import counted, dollars, yearly
from rackstream.kit.cli.json_output import camel_case
from rackstream.simulate.scenario.outcome import LifeOutcome, MonthResult
from rackstream.simulate.scenario.payment_reserve import ReserveResult
from rackstream.simulate.scenario.plan import LifeEnding
from rackstream.simulate.scenario.returns import holders_irr_bps, holders_value_usd6, lender_irr_bps

WIDTH: Final = 88
"""The maximum width of the output, in characters."""

_MONTHS_A_YEAR: Final = 12


def print_summary(
    outcome: LifeOutcome,
    reserves: Sequence[ReserveResult],
    files: Mapping[str, Path],
    output: Console,
) -> None:
    """Print who paid and received what, a table by year, notes, and the result of the checks."""
    width = min(output.width, WIDTH)
    plan = outcome.plan
    output.print(f"\n[bold]{escape(plan.name)}[/]", highlight=False, width=width)
    output.print(_facts(outcome), highlight=False, width=width)
    output.print()
    output.print(_people(outcome))
    if outcome.months:
        output.print()
        output.print(_years(outcome))
    output.print()
    for note in notes(outcome):
        output.print(f"• {note}", highlight=False, width=width)
    if reserves:
        output.print()
        output.print(_reserves(reserves))
    output.print(
        f"\n[bold green]Contracts and exact model agree in all {outcome.compared:,} figures, to"
        " $0.000001.[/]",
        highlight=False,
        width=width,
    )
    for what, path in files.items():
        output.print(f"{what:9}{escape(str(path))}", soft_wrap=True, highlight=False)


def ratio(bps: int) -> str:
    """Format basis points as a ratio with two decimals, rounded towards zero."""
    whole, part = divmod(abs(bps) // 100, 100)
    return f"{'-' if bps < 0 else ''}{whole}.{part:02d}"


def _short(usd6: int) -> str:
    """Format an amount in whole dollars, in millions (from $100m), or in billions (from $10bn)."""
    whole = usd6 // 10**6
    if whole >= 10**10:
        return f"${whole / 10**9:,.2f}bn"
    return f"${whole / 10**6:,.1f}m" if whole >= 10**8 else f"${whole:,}"


def _rate(bps: int | None) -> str:
    return "–" if bps is None else yearly(bps)


def _facts(outcome: LifeOutcome) -> str:
    plan = outcome.plan
    months = max(len(outcome.months) - 1, 0)
    facts = [
        f"{counted(plan.gpus, 'GPU')} for {_short(plan.price_usd6)}",
        counted(plan.shares, "share"),
    ]
    if months:
        facts += [f"{months} months", f"{outcome.reports:,} hourly reports"]
    return ", ".join(facts)


def _table(title: str, columns: Sequence[str]) -> Table:
    table = Table(title=title, title_justify="left", title_style="bold", box=None, pad_edge=False)
    for number, column in enumerate(columns):
        table.add_column(column, justify="right" if number else "left", no_wrap=number > 0)
    return table


def _people(outcome: LifeOutcome) -> Table:
    paid = sum(investor.paid for investor in outcome.investors)
    received = sum(investor.received for investor in outcome.investors)
    table = _table(
        "Who paid and who got what",
        ("", "paid", "got", "per share", "paid back", "IRR", "still owed"),
    )
    table.add_row(
        "holders",
        _short(paid),
        _short(received),
        dollars(outcome.per_share(received)),
        f"{outcome.paid_back_bps // 100} %",
        _rate(holders_irr_bps(outcome)),
        "",
    )
    for number, lender in enumerate(outcome.lenders, 1):
        if not lender.lent:
            continue
        name = "lender" if len(outcome.lenders) == 1 else f"lender {number}"
        owed = _short(lender.still_owed)
        share = f"{lender.received * 100 // lender.lent} %"
        irr = _rate(lender_irr_bps(outcome, number - 1))
        table.add_row(name, _short(lender.lent), _short(lender.received), "", share, irr, owed)
    if outcome.ending is LifeEnding.NOT_DELIVERED:
        table.add_row("supplier", "", _short(outcome.supplier))
        return table
    table.add_row("operator", "", _short(outcome.operator))
    if outcome.reserve:
        table.add_row("reserve", "", _short(outcome.reserve))
    return table


def _years(outcome: LifeOutcome) -> Table:
    columns = (
        "",
        "rent paid",
        "operator",
        "lenders",
        "holders",
        "per share",
        "debt left",
        "coverage",
    )
    table = _table("Year by year", columns)
    paid = [month for month in outcome.months if month.number or month.income]
    is_ahead = outcome.plan.months_in_advance > 0

    def year(month: MonthResult) -> int:
        """Return the scenario's year in which the rent that is paid in `month` is earned."""
        first = min(month.number, paid[-1].number - 1) if is_ahead else max(month.number - 1, 0)
        return first // _MONTHS_A_YEAR + 1

    for number, group in groupby(paid, key=year):
        months = list(group)
        holders = sum(month.holders for month in months)
        is_last = months[-1] is outcome.months[-1]
        debt = (
            sum(loan.still_owed for loan in outcome.lenders) if is_last else sum(months[-1].debts)
        )
        coverages = [month.coverage_bps for month in months if month.coverage_bps is not None]
        table.add_row(
            f"year {number}",
            _short(sum(month.income for month in months)),
            _short(sum(month.operator for month in months)),
            _short(sum(sum(month.lenders) for month in months)),
            _short(holders),
            dollars(outcome.per_share(holders)),
            _short(debt),
            ratio(min(coverages)) if coverages else "–",
        )
    return table


def notes(outcome: LifeOutcome) -> Iterator[str]:
    """Yield a sentence for each notable event of the scenario, such as a default or a sale."""
    months = outcome.months
    if outcome.ending is LifeEnding.NOT_DELIVERED:
        yield (
            f"The GPUs never came. The supplier kept {_short(outcome.supplier)} of its deposit; all"
            " other money went back to the subscribers."
        )
        return
    if value := holders_value_usd6(outcome):
        yield f"The IRR counts the shares at {_short(value)}, the lower of cost and book value."
    lowest = outcome.lowest_coverage_bps
    if lowest is not None:
        when = next(month.number for month in months if month.coverage_bps == lowest)
        yield (
            f"Coverage is rent after operating cost ÷ debt service; the table shows each year's"
            f" lowest. Overall it was {ratio(lowest)}, in month {when}."
        )
    yield from _decisions(outcome)
    swept = [month.number for month in months if month.is_swept]
    if swept:
        yield f"Cash sweep in {_span(swept)}: all income after operating cost repaid the loans."
    late = max(months, key=lambda month: month.operator_short + month.lenders_short)
    if late.number and late.operator_short + late.lenders_short:
        yield (
            f"Most behind in month {late.number}: the operator lacked"
            f" {_short(late.operator_short)}, the lenders {_short(late.lenders_short)}."
        )
    defaults = [month.number for month in months if month.is_default]
    if defaults:
        yield f"A loan was in default in {_span(defaults)}."
    if outcome.floors:
        floors = ", ".join(map(_short, outcome.floors))
        yield f"Each auction’s floor, below which nothing is sold: {floors}."
    if outcome.sale is not None:
        sale = outcome.sale
        yield (
            f"Sold in month {sale.month} for {_short(sale.price)}: lenders {_short(sale.lenders)},"
            f" operator {_short(sale.operator)}, holders {_short(sale.holders)}."
        )
        if rivals := [bid for bid in outcome.plan.rival_bids_usd6 if bid >= outcome.floors[-1]]:
            yield f"Outbid and refunded: {', '.join(map(_short, rivals))}."
        if sale.prepaid_rent:
            yield (
                f"Still owed to customers: {_short(sale.prepaid_rent)} of rent that they had paid"
                " for months after the sale."
            )


def _decisions(outcome: LifeOutcome) -> Iterator[str]:
    """Yield sentences about the outage, the holders' votes and the refinancing."""
    plan = outcome.plan
    if down := [month.number for month in outcome.months if plan.is_down(month.number)]:
        yield f"No GPU ran in {_span(down)}. The operator earned nothing for that time."
    for vote in outcome.votes:
        verb = "voted" if vote.shares_for > vote.shares_against else "refused"
        yield (
            f"In month {vote.month} the holders {verb} to {vote.subject}: {vote.shares_for:,}"
            f" shares for, {vote.shares_against:,} against."
        )
    if outcome.dismissed_operator is not None:
        yield (
            "The sponsor objected, but has no veto. The old operator got"
            f" {_short(outcome.dismissed_operator)} in all, the new one"
            f" {_short(outcome.operator - outcome.dismissed_operator)}."
        )
    if plan.refinancing and outcome.refinanced:
        yield (
            f"Lender 2 lent {_short(outcome.refinanced)} at the end of month"
            f" {plan.refinancing.month}, at {ratio(plan.refinancing.rate_bps * 100)} %."
            " That repaid lender 1."
        )


def _span(months: Sequence[int]) -> str:
    """Format month numbers as ranges, such as "months 3–5, 9"."""
    ranges = []
    for _, group in groupby(enumerate(months), key=lambda pair: pair[1] - pair[0]):
        numbers = [number for _, number in group]
        ranges.append(f"{numbers[0]}–{numbers[-1]}" if numbers[1:] else str(numbers[0]))
    return ("month " if len(months) == 1 else "months ") + ", ".join(ranges)


def _reserves(results: Sequence[ReserveResult]) -> Table:
    table = _table(
        "With a reserve for operating cost and debt service",
        ("", "held back", "operator lacks", "lenders lack", "months in default"),
    )
    for reserve in results:
        table.add_row(
            f"{reserve.days} days" if reserve.days else "none, as today",
            _short(reserve.target),
            _short(reserve.operator_short),
            _short(reserve.lenders_short),
            str(reserve.default_months),
        )
    return table


def as_json(outcome: LifeOutcome, reserves: Sequence[ReserveResult]) -> dict[str, Any]:
    """Convert all figures to JSON. Amounts are strings in 10⁻⁶ dollars, because many JSON parsers
    round large numbers."""
    document = {
        **asdict(outcome),
        "reserves": [asdict(reserve) for reserve in reserves],
        "paidBack": ratio(outcome.paid_back_bps),
        "holders_irr_bps": holders_irr_bps(outcome),
        "lenders_irr_bps": [
            lender_irr_bps(outcome, index) for index in range(len(outcome.lenders))
        ],
    }
    del document["seconds"]
    converted = _converted(document)
    assert isinstance(converted, dict)
    return converted


_COUNTS: Final = frozenset(
    {"number", "month", "months", "gpus", "shares", "payments", "compared", "reports", "days"}
    | {"watts", "idleWatts", "monthsInAdvance", "prepaidMonths", "defaultMonths"}
    | {"voteMonth", "refusedSaleMonth", "sharesFor", "sharesAgainst"}
)


def _converted(value: object, name: str = "") -> object:
    if isinstance(value, dict):
        return {camel_case(key): _converted(item, camel_case(key)) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_converted(item, name) for item in value]
    if isinstance(value, bool) or value is None or not isinstance(value, int):
        return value
    return value if name in _COUNTS or name.endswith("Bps") else str(value)
