"""Prints the demo's result on one screen. `report.py` has the full tables."""

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from rich.console import Console
from rich.markup import escape
from rich.table import Table

from rackstream.domain.formatting import dollars, exact_dollars, percent, rounding_down
from rackstream.domain.types import BPS
from rackstream.simulate.demo.equation import Equation
from rackstream.simulate.demo.market import BUYER, SELLER
from rackstream.simulate.demo.report import (
    DemoResult,
    earned_usd6,
    gpus_in_words,
    millions_of_tokens,
    paid_usd6,
    tenths,
    totals_of,
)
from rackstream.simulate.demo.share_loan import BORROWER
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.customers.request_plan import MAX_TOKENS
from rackstream.simulate.localnet.local_financing import PERIODS, RATE_BPS

WIDTH = 80
"""The maximum width of the output, in characters."""

_EARNERS = {
    "operator": ("operator", "power and running costs"),
    "escrowed": ("in escrow", "for the operator, until its costs are final"),
    "lenders": ("lenders", "interest and principal"),
    "reserve": ("reserve", "to replace hardware"),
    "platform": ("platform", "fee"),
    "modelOwner": ("model owner", "royalty"),
    "holders": ("holders", f"{len(dev_accounts.HOLDERS)} investors, paid by the second"),
    "undistributed": ("not distributed", ""),
}
_ONLY_IF_ANY = ("escrowed", "undistributed")


def print_overview(result: DemoResult, files: Mapping[str, Path], output: Console) -> None:
    """Print a summary of the demo and its accounting checks, then the paths of `files`."""
    width = min(output.width, WIDTH)
    opened = result.scenario.opened
    total = totals_of(result.end)
    hours = len(result.scenario.epochs)
    output.print(
        f"\n[bold]{escape(opened.spec.name)}[/]: {hours} hour{'s' * (hours != 1)} replayed in"
        f" {_duration(result.seconds)}\n",
        highlight=False,
    )
    _section("Who paid for the GPUs", _amounts(_raised(result), width), output)
    contracted = total.contracted_gpu_seconds
    measured = _table(width)
    for what, value in (
        ("hardware", f"{gpus_in_words(result)}, for {tenths(contracted, 3_600)} GPU-hours"),
        ("availability", percent(total.available_gpu_seconds, contracted)),
        ("utilisation", percent(total.busy_gpu_seconds, contracted)),
        ("energy", f"{tenths(total.energy_wh, 1_000)} kWh, modelled from utilisation"),
    ):
        measured.add_row(f"  {what}", value, "")
    _section(f"Measured by {len(dev_accounts.REPORTERS)} independent reporters", measured, output)
    _section("Paid by customers", _amounts(_paid(result), width), output)
    _section("Who earned it", _amounts(_earned(result), width), output)
    _print_equations(result.equations, output)
    for note in notes(result):
        output.print(note, highlight=False, width=width)
    output.print()
    for what, path in files.items():
        output.print(f"{what:9}{escape(str(path))}", soft_wrap=True, highlight=False)
    if all(equation.holds for equation in result.equations):
        command = "make up" if "MAKELEVEL" in os.environ else "rackstream up"
        output.print(f"Next: `{command}` keeps this system running, with web pages to invest on.")


def notes(result: DemoResult) -> Iterator[str]:
    """Yield the remarks printed below the summary, such as on skipped hours and repeated
    requests."""
    funding = result.end.funding
    if not funding.totals.accepted_gpus:
        yield (
            "In no hour were 95 % of the GPUs available, so they were not accepted: the holders got"
            f" {dollars(funding.holders_refunded_usd6)} back, and nothing was lent."
        )
    if result.end.wholesale:
        yield "Gateway requests are real. Wholesale tokens are computed from busy time."
    if market := result.end.market:
        yield (
            f"Lessees were refunded {dollars(market.refunded_usd6)} for outages of"
            f" {tenths(market.stated_gpu_seconds, 60)} GPU-minutes."
        )
        yield f"{SELLER.name} sold shares to {BUYER.name} for {dollars(market.traded_usd6)}."
        if loan := result.end.share_loan:
            yield (
                f"{BORROWER.name} borrowed {dollars(loan.principal_usd6)} on shares; their income"
                f" repaid {exact_dollars(loan.repaid_usd6)}."
            )
        else:
            yield "Nothing was borrowed against shares: they had too little income to repay it."
    if result.skipped_epochs:
        yield f"Hours of the trace left out, as asked: {result.skipped_epochs}."
    yield from result.trace.notes
    sales = result.end.sales
    yield from sales.plan.doubts
    if sales.plan.rows_without_tokens:
        yield f"Rows of requests without tokens: {sales.plan.rows_without_tokens:,}."
    if sales.plan.left_out:
        yield f"Requests left out for having over {MAX_TOKENS:,} tokens: {sales.plan.left_out:,}."
    repeats = sales.by_voucher.repeats + sales.by_x402.repeats
    if repeats:
        cut_off = sales.by_voucher.cut_off_usd6 + sales.by_x402.cut_off_usd6
        yield (
            f"Requests sent again after a refusal or an error: {repeats};"
            f" charged for interrupted answers: {exact_dollars(cut_off)}."
        )
    if result.restarts:
        restarts = ", ".join(f"{name} {count}×" for name, count in result.restarts.items())
        yield f"Processes that died and were restarted, without loss: {restarts}."


def _raised(result: DemoResult) -> list[tuple[str, str, int]]:
    funding = result.end.funding
    investors = funding.subscriptions.values()
    allotted = sum(investor.is_allotted for investor in investors)
    refused = sum(not investor.shares for investor in investors)
    refunded = len(investors) - allotted - refused
    return [
        (
            "shares",
            f"{allotted} investors; {refused} more refused, {refunded} refunded",
            funding.totals.released_usd6,
        ),
        (
            "loan",
            f"{percent(RATE_BPS, BPS)} a year, over {PERIODS} months",
            funding.loan.lent_usd6,
        ),
    ]


def _paid(result: DemoResult) -> list[tuple[str, str, int]]:
    sales = result.end.sales
    wholesale = result.end.wholesale
    amounts = paid_usd6(result)
    leases = ("leases", _leases_in_words(result), amounts["leases"])
    requests = f"{len(sales.bills):,} requests"
    if wholesale is None:
        tokens = f"{sales.tokens.input:,} tokens in, {sales.tokens.output:,} out"
        return [("inference", f"{requests}, {tokens}", amounts["inference"]), leases]
    invoiced = millions_of_tokens(wholesale.tokens.total)
    served = f"{sales.tokens.total:,} tokens"
    by_gateway_usd6 = amounts["inference"] - wholesale.income_usd6
    return [
        ("inference", f"wholesale: {invoiced}, by invoice", wholesale.income_usd6),
        ("inference", f"gateway: {served}, in {requests}", by_gateway_usd6),
        leases,
    ]


def _leases_in_words(result: DemoResult) -> str:
    end = result.end
    if market := end.market:
        gpu_hours = market.gpus * market.hours
        return f"{gpu_hours:,} GPU-hours at {_price(market.rent_usd6)}, less refunds"
    billable = totals_of(end).billable_gpu_seconds
    leased = end.wholesale.leased_gpu_seconds if end.wholesale else billable
    return f"{tenths(leased, 3_600)} busy GPU-hours at {_price(result.scenario.price_usd6)}"


def _earned(result: DemoResult) -> list[tuple[str, str, int]]:
    return [
        (*_EARNERS[who], amount)
        for who, amount in earned_usd6(result).items()
        if amount or who not in _ONLY_IF_ANY
    ]


def _amounts(rows: Sequence[tuple[str, str, int]], width: int) -> Table:
    table = _table(width)
    amounts = [amount for _, _, amount in rows]
    for what, explanation, amount in rows:
        table.add_row(f"  {what}", explanation, dollars(amount))
    if rest_usd6 := rounding_down(amounts):
        table.add_row("  rounding", "", dollars(rest_usd6))
    table.add_row("  [bold]total[/]", "", f"[bold]{dollars(sum(amounts))}[/]")
    return table


def _table(width: int) -> Table:
    table = Table.grid(padding=(0, 2, 0, 0))
    table.width = width
    table.add_column(width=17)
    table.add_column(ratio=1)
    table.add_column(justify="right", no_wrap=True)
    return table


def _section(title: str, table: Table, output: Console) -> None:
    output.print(f"[bold]{title}[/]", highlight=False)
    output.print(table)
    output.print()


def _print_equations(equations: Sequence[Equation], output: Console) -> None:
    """Print how many accounting equations hold or fail, and the values of each failing one."""
    failing = [equation for equation in equations if not equation.holds]
    if not failing:
        output.print(f"[bold green]All {len(equations)} equations hold.[/]", highlight=False)
        return
    output.print(
        f"[bold red]{len(failing)} of {len(equations)} equations do not hold:[/]", highlight=False
    )
    for row in failing:
        output.print(
            f"  {escape(row.text)}: {escape(row.actual)}, expected {escape(row.expected)}",
            highlight=False,
            soft_wrap=True,
        )


def _price(usd6: int) -> str:
    """Format a price, with a third decimal if it has one."""
    return dollars(usd6, decimals=3 if usd6 % 10_000 else 2)


def _duration(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes} min {rest} s" if minutes else f"{rest} s"
