"""Formats the demo's full report as tables, and the same figures as JSON (`summary.json`)."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.table import Table

from rackstream.domain.formatting import dollars, exact_dollars, percent, shares
from rackstream.domain.revenue.payment_trace import PaymentTrace
from rackstream.domain.signing.codec import json_integer
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Epoch
from rackstream.oracle.recordings.gpu_trace import Trace
from rackstream.oracle.recordings.synthetic import SELF_MADE
from rackstream.sell.payments.tables import trace_tables
from rackstream.simulate.demo.equation import Equation
from rackstream.simulate.demo.equations import Ending
from rackstream.simulate.demo.sales import summary_of_sales
from rackstream.simulate.demo.scenario import DemoScenario
from rackstream.simulate.demo.share_loan import BORROWER
from rackstream.simulate.demo.share_loan_result import ShareLoanResult
from rackstream.simulate.demo.wholesale import WholesaleResult
from rackstream.simulate.localnet.cluster_setup import MODEL
from rackstream.simulate.localnet.customers.wholesale import (
    TOKENS_PER_GPU_SECOND,
    WHOLESALE_MODEL,
    WHOLESALE_PRICE,
)

REPORT_WIDTH = 160
"""Width of the written report, enough for an id, a hash and an amount in one row."""


@dataclass(frozen=True)
class DemoResult:
    """The result of a demo run, from which all reports are made."""

    scenario: DemoScenario
    trace: Trace
    skipped_epochs: int
    end: Ending
    equations: Sequence[Equation]
    way: PaymentTrace
    restarts: Mapping[str, int]
    seconds: float

    @property
    def succeeded(self) -> bool:
        return all(equation.holds for equation in self.equations)

    @property
    def trace_words(self) -> str:
        """The name of the GPU trace for display, or "synthetic"."""
        return _words(self.trace.name)

    @property
    def requests_words(self) -> str:
        """The name of the request trace for display, or "synthetic"."""
        return _words(self.end.sales.plan.name)


def _words(name: str) -> str:
    return "synthetic" if name == SELF_MADE else name


def hour(at: int) -> str:
    """Format a Unix timestamp as a date and time in UTC."""
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%d %H:%M")


def totals_of(end: Ending) -> ClusterFigures:
    first = next(iter(end.figures.values()))
    every = list(end.figures.values())
    return ClusterFigures(
        cluster_id=first.cluster_id,
        energy_wh=sum(figures.energy_wh for figures in every),
        contracted_gpu_seconds=sum(figures.contracted_gpu_seconds for figures in every),
        available_gpu_seconds=sum(figures.available_gpu_seconds for figures in every),
        busy_gpu_seconds=sum(figures.busy_gpu_seconds for figures in every),
        billable_gpu_seconds=sum(figures.billable_gpu_seconds for figures in every),
    )


def print_report(result: DemoResult, output: Console) -> None:
    output.print(_financing_table(result))
    output.print(_epoch_table(result))
    output.print(_inference_table(result))
    if result.end.wholesale is not None:
        output.print(_wholesale_table(result.end.wholesale))
    output.print(_waterfall_table(result))
    output.print(_loan_table(result))
    output.print(_holder_table(result))
    if result.end.share_loan is not None:
        output.print(_share_loan_table(result.end.share_loan))
    for table in trace_tables(result.way):
        output.print(table)
    output.print(_equation_table(result.equations))
    output.print(conservation(result), soft_wrap=True)


def conservation(result: DemoResult) -> str:
    """Write the equation that shows where every unit of the received income went."""
    state = result.end.waterfall
    end = result.end
    claimed = sum(holder.claimed_usd6 for holder in end.holders)
    rest = end.stream.funded_usd6 - claimed
    return (
        f"Conservation, in 10⁻⁶ dollars: received {state.received:,}"
        f" = operator paid {state.operator_paid:,}"
        f" + operator owed {state.operator_earned - state.operator_paid:,}"
        f" + escrowed {state.escrowed:,} + lenders {state.tranches_assigned:,}"
        f" + reserve {state.reserve_assigned:,} + claimed by holders {claimed:,}"
        f" + fractions of a unit still theirs {rest:,} + undistributed {state.undistributed:,}"
    )


def _financing_table(result: DemoResult) -> Table:
    table = Table(title="Offering and loan", title_justify="left")
    table.add_column("time (UTC)", no_wrap=True)
    table.add_column("step")
    for at, words in result.scenario.financing_steps:
        table.add_row(hour(at)[5:], words)
    return table


def _loan_table(result: DemoResult) -> Table:
    funding = result.end.funding
    last = next(state for state in reversed(result.scenario.snapshots) if state.epoch is not None)
    table = Table(title="Loan", title_justify="left", show_header=False)
    table.add_column("what")
    table.add_column("dollars", justify="right")
    for what, amount in (
        ("lent", funding.loan.lent_usd6),
        ("interest and principal due by the end of the trace", last.loan_due_usd6),
        ("of that paid by the waterfall", funding.loan.booked_usd6),
        ("of that claimed by the lenders", funding.loan.claimed_usd6),
        ("interest, with the two days without income", funding.loan.interest_usd6),
        ("debt after these days", funding.debt_usd6),
    ):
        table.add_row(what, exact_dollars(amount))
    return table


def _share_loan_table(loan: ShareLoanResult) -> Table:
    table = Table(title="Loan against shares", title_justify="left", caption_justify="left")
    table.caption = f"{BORROWER.name}'s figures under Holders include its loan wallet {loan.wallet}"
    table.add_column("step")
    table.add_column("time (UTC), dollars", justify="right", no_wrap=True)
    for at, words in loan.steps:
        table.add_row(words, hour(at)[5:])
    table.add_section()
    for what, amount in (
        ("income of the loan wallet", loan.repaid_usd6 + loan.surplus_usd6),
        ("of that interest, paid to the lender", loan.interest_usd6),
        ("of that principal, paid to the lender", loan.repaid_usd6 - loan.interest_usd6),
        ("of that paid to the holder", loan.surplus_usd6),
    ):
        table.add_row(what, exact_dollars(amount))
    return table


def _epoch_table(result: DemoResult) -> Table:
    title = f"Measured by four reporters: {result.trace_words}"
    table = Table(title=title, title_justify="left", caption_justify="left")
    table.caption = "energy is modelled from utilisation (idle to peak power), before PUE"
    for name in ("hour (UTC)", "GPUs", "available", "utilised", "kWh", "leases", "inference"):
        is_text = name.startswith("hour")
        table.add_column(name, justify="left" if is_text else "right", no_wrap=is_text)
    leased = sold = 0
    for snapshot in result.scenario.snapshots:
        if snapshot.epoch is None:
            continue
        figures = result.end.figures[snapshot.epoch]
        table.add_row(
            hour(epoch_start(Epoch(snapshot.epoch)))[5:],
            tenths(figures.contracted_gpu_seconds, 3_600),
            percent(figures.available_gpu_seconds, figures.contracted_gpu_seconds),
            percent(figures.busy_gpu_seconds, figures.contracted_gpu_seconds),
            tenths(figures.energy_wh, 1_000),
            dollars(snapshot.leased_usd6 - leased),
            dollars(snapshot.inference_usd6 - sold),
        )
        leased = snapshot.leased_usd6
        sold = snapshot.inference_usd6
    total = totals_of(result.end)
    table.add_section()
    table.add_row(
        "all",
        tenths(total.contracted_gpu_seconds, 3_600 * len(result.end.figures)),
        percent(total.available_gpu_seconds, total.contracted_gpu_seconds),
        percent(total.busy_gpu_seconds, total.contracted_gpu_seconds),
        tenths(total.energy_wh, 1_000),
        dollars(leased),
        dollars(sold),
    )
    return table


def _inference_table(result: DemoResult) -> Table:
    sales = result.end.sales
    plan = sales.plan
    income = sales.income
    by_voucher = sales.by_voucher
    by_x402 = sales.by_x402
    median, most = sales.prices_usd6
    table = Table(
        title=f"Inference through the gateway: {result.requests_words}",
        title_justify="left",
        caption_justify="left",
        show_header=False,
    )
    table.caption = (
        f"{len(plan.requests):,} of {plan.recorded:,} requests, taken evenly, their time stretched"
        f" over {len(plan.hours)} hours"
    )
    table.add_column("what")
    table.add_column("is", justify="right")
    for what, value in (
        ("requests answered and paid", f"{len(sales.bills):,}"),
        ("of them by vouchers, by x402", f"{by_voucher.requests:,}, {by_x402.requests:,}"),
        ("tokens in", f"{sales.tokens.input:,}"),
        ("tokens out", f"{sales.tokens.output:,}"),
        (
            "price of a million tokens, in and out",
            f"{dollars(sales.price.input)}, {dollars(sales.price.output)}",
        ),
        ("billed", exact_dollars(sales.billed_usd6)),
        ("paid by x402", exact_dollars(income.transferred_usd6)),
        ("of that credited, not used", exact_dollars(income.transferred_usd6 - income.used_usd6)),
        ("income of the cluster", exact_dollars(income.inference_usd6)),
        ("the platform's fee", exact_dollars(income.fee_usd6)),
        (f"the royalty of {MODEL}'s owner", exact_dollars(income.royalty_usd6)),
        ("price of a request, median", exact_dollars(median)),
        ("price of a request, largest", exact_dollars(most)),
        ("batches of vouchers, of x402", f"{by_voucher.batches:,}, {by_x402.batches:,}"),
        ("gas a request by voucher", f"{by_voucher.gas_per_request:,}"),
        ("gas a request by x402", f"{by_x402.gas_per_request:,}"),
    ):
        table.add_row(what, value)
    return table


def _wholesale_table(wholesale: WholesaleResult) -> Table:
    table = Table(
        title=f"Inference sold wholesale: {WHOLESALE_MODEL}",
        caption="tokens are computed from busy time; no request is sent",
        title_justify="left",
        caption_justify="left",
        show_header=False,
    )
    table.add_column("what")
    table.add_column("value", justify="right")
    throughput = f"{TOKENS_PER_GPU_SECOND.input:,}, {TOKENS_PER_GPU_SECOND.output:,}"
    price = f"{dollars(WHOLESALE_PRICE.input)}, {dollars(WHOLESALE_PRICE.output)}"
    table.add_row("tokens of a busy GPU-second, in and out", throughput)
    table.add_row("price of a million tokens, in and out", price)
    table.add_row("tokens in", f"{wholesale.tokens.input:,}")
    table.add_row("tokens out", f"{wholesale.tokens.output:,}")
    table.add_row("invoices", f"{wholesale.invoices:,}")
    table.add_row("income of the cluster", exact_dollars(wholesale.income_usd6))
    return table


def tenths(value: int, unit: int) -> str:
    """Format `value` as a multiple of `unit`, rounded down to a tenth."""
    scaled = value * 10 // unit
    return f"{scaled // 10:,}.{scaled % 10}"


def millions_of_tokens(count: int) -> str:
    return f"{tenths(count, 10**6)} million tokens"


def gpus_in_words(result: DemoResult) -> str:
    """Format the GPU count: "8 GPUs", or "12 GPUs, 8 at once" if not all ran at the same time."""
    count = result.scenario.opened.term("gpuCount")
    recorded = len(result.trace.series)
    return f"{count:,} GPUs" if count == recorded else f"{recorded:,} GPUs, {count:,} at once"


def paid_usd6(result: DemoResult) -> dict[str, int]:
    """Return the customers' net payments for inference and for leases, in 10⁻⁶ dollars."""
    sales = result.end.sales
    by_gateway_usd6 = sales.by_voucher.taken_usd6 + sales.by_x402.taken_usd6
    return {
        "inference": by_gateway_usd6 + result.end.wholesale_usd6,
        "leases": sales.income.leases_usd6,
    }


def earned_usd6(result: DemoResult) -> dict[str, int]:
    """Break down the customers' payments by recipient. The parts add up to `paid_usd6`."""
    state = result.end.waterfall
    income = result.end.sales.income
    return {
        "operator": state.operator_earned,
        "escrowed": state.escrowed,
        "lenders": state.tranches_assigned,
        "reserve": state.reserve_assigned,
        "platform": income.fee_usd6,
        "modelOwner": income.royalty_usd6,
        "holders": state.holders_assigned,
        "undistributed": state.undistributed,
    }


def waterfall_lines(result: DemoResult) -> dict[str, int]:
    """Return the income received, followed by the parts into which the waterfall split it."""
    state = result.end.waterfall
    return {
        "received": state.received,
        "operatorEarned": state.operator_earned,
        "escrowed": state.escrowed,
        "tranches": state.tranches_assigned,
        "reserve": state.reserve_assigned,
        "holders": state.holders_assigned,
        "undistributed": state.undistributed,
    }


_LINE_WORDS = {
    "received": "in: leases and inference, paid by customers",
    "operatorEarned": "operator: power and running costs that are final",
    "escrowed": "escrowed: for the operator, until costs are final",
    "tranches": "lenders: interest and principal",
    "reserve": "replacement reserve",
    "holders": "holders, streamed by the second",
    "undistributed": "not yet distributed",
}


def _waterfall_table(result: DemoResult) -> Table:
    table = Table(title="Waterfall", title_justify="left", caption_justify="left")
    table.add_column("line")
    table.add_column("dollars", justify="right")
    table.add_column("units (10⁻⁶)", justify="right")
    for key, amount in waterfall_lines(result).items():
        table.add_row(_LINE_WORDS[key], dollars(amount), f"{amount:,}")
    short = result.scenario.shortfall_usd6
    if short:
        table.caption = (
            f"At the end of the trace the operator's costs were {dollars(short)} above what its"
            " income had left for them: later income goes there first."
        )
    return table


def _holder_table(result: DemoResult) -> Table:
    table = Table(title="Holders", title_justify="left")
    for name in ("holder", "shares", "earned", "claimed", "claimable"):
        table.add_column(name, justify="left" if name == "holder" else "right")
    for holder in result.end.holders:
        table.add_row(
            holder.name,
            shares(holder.shares),
            exact_dollars(holder.earned_usd6),
            exact_dollars(holder.claimed_usd6),
            exact_dollars(holder.claimable_usd6),
        )
    return table


def _equation_table(equations: Sequence[Equation]) -> Table:
    table = Table(title="Equations", title_justify="left")
    table.add_column("what must hold")
    table.add_column("value", justify="right", overflow="fold")
    table.add_column("")
    for row in equations:
        if row.holds:
            table.add_row(row.text, row.actual, "[green]holds[/]")
        else:
            table.add_row(
                row.text,
                f"{row.actual}, expected {row.expected}",
                "[bold red]FAILS[/]",
            )
    return table


def summary_of(result: DemoResult) -> dict[str, Any]:
    """Build the content of `summary.json`. Ratios are in basis points, rounded down. Integers above
    2^53 − 1 are written as strings."""
    scenario = result.scenario
    end = result.end
    total = totals_of(result.end)
    contracted = max(total.contracted_gpu_seconds, 1)
    return {
        "succeeded": result.succeeded,
        "seconds": round(result.seconds, 1),
        "trace": _trace_summary(result),
        "cluster": {
            "id": scenario.opened.cluster_id,
            "gpuCount": scenario.opened.term("gpuCount"),
            "priceUsd6PerBusyGpuHour": scenario.price_usd6,
        },
        **end.funding.to_json(),
        **({"market": end.market.to_json()} if end.market else {}),
        **({"shareLoan": end.share_loan.to_json()} if end.share_loan else {}),
        **({"wholesale": end.wholesale.to_json()} if end.wholesale else {}),
        "financingSteps": [{"at": at, "text": words} for at, words in scenario.financing_steps],
        "availabilityBps": total.available_gpu_seconds * 10_000 // contracted,
        "meanUtilisationBps": total.busy_gpu_seconds * 10_000 // contracted,
        "energy": {"wattHours": total.energy_wh, "source": "modelled"},
        "gpuSeconds": {
            "contracted": total.contracted_gpu_seconds,
            "available": total.available_gpu_seconds,
            "busy": total.busy_gpu_seconds,
            "billable": total.billable_gpu_seconds,
        },
        "waterfallUsd6": {
            **{key: json_integer(value) for key, value in waterfall_lines(result).items()},
            "operatorPaid": json_integer(end.waterfall.operator_paid),
            "operatorShortfallAtEndOfTrace": json_integer(scenario.shortfall_usd6),
            "operatingCost": json_integer(scenario.final_cost_usd6),
        },
        "incomeUsd6": {
            "leases": json_integer(end.sales.income.leases_usd6),
            "inference": json_integer(end.sales.income.inference_usd6 + end.wholesale_usd6),
        },
        "inference": {
            **summary_of_sales(end.sales),
            "selfMade": end.sales.plan.name == SELF_MADE,
            "way": result.way.to_json(),
        },
        "paidUsd6": {who: json_integer(amount) for who, amount in paid_usd6(result).items()},
        "earnedUsd6": {who: json_integer(amount) for who, amount in earned_usd6(result).items()},
        "distributions": end.distributions,
        "holders": _holder_summaries(result),
        "epochs": _epoch_summaries(result),
        "snapshots": _snapshot_summaries(result),
        "acts": scenario.acts,
        "restarts": dict(result.restarts),
        "equations": [
            {
                "text": equation.text,
                "expected": equation.expected,
                "actual": equation.actual,
                "holds": equation.holds,
            }
            for equation in result.equations
        ],
    }


def write_report(result: DemoResult, path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w") as file:
        print_report(result, Console(file=file, width=REPORT_WIDTH))


def write_summary(result: DemoResult, path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(summary_of(result), indent=2, ensure_ascii=False) + "\n")


def _trace_summary(result: DemoResult) -> dict[str, Any]:
    return {
        "name": result.trace.name,
        "selfMade": result.trace.name == SELF_MADE,
        "gpus": len(result.trace.series),
        "samples": result.trace.samples,
        "leftOut": list(result.trace.left_out),
        "repeatedRows": result.trace.repeated_rows,
        "rowsWithoutValue": result.trace.rows_without_value,
        "epochsReplayed": len(result.scenario.epochs),
        "epochsSkipped": result.skipped_epochs,
    }


def _holder_summaries(result: DemoResult) -> list[dict[str, Any]]:
    return [
        {
            "name": holder.name,
            "address": holder.address,
            "shares": json_integer(holder.shares),
            "earnedUsd6": json_integer(holder.earned_usd6),
            "claimedUsd6": json_integer(holder.claimed_usd6),
            "claimableUsd6": json_integer(holder.claimable_usd6),
        }
        for holder in result.end.holders
    ]


def _epoch_summaries(result: DemoResult) -> list[dict[str, Any]]:
    plan = result.end.sales.plan
    return [
        {
            "epoch": epoch,
            "startsAt": epoch_start(Epoch(epoch)),
            "energyWh": figures.energy_wh,
            "contractedGpuSeconds": figures.contracted_gpu_seconds,
            "availableGpuSeconds": figures.available_gpu_seconds,
            "busyGpuSeconds": figures.busy_gpu_seconds,
            "billableGpuSeconds": figures.billable_gpu_seconds,
            "requests": len(plan.hours[number]),
            "tokens": {
                "in": sum(request.context_tokens for request in plan.hours[number]),
                "out": sum(request.generated_tokens for request in plan.hours[number]),
            },
        }
        for number, (epoch, figures) in enumerate(sorted(result.end.figures.items()))
    ]


def _snapshot_summaries(result: DemoResult) -> list[dict[str, Any]]:
    return [
        {
            "at": snapshot.at,
            "epoch": snapshot.epoch,
            "leasesUsd6": json_integer(snapshot.leased_usd6),
            "inferenceUsd6": json_integer(snapshot.inference_usd6),
            "loanDueUsd6": json_integer(snapshot.loan_due_usd6),
            "loanPaidUsd6": json_integer(snapshot.waterfall.tranches_assigned),
            "streamedUsd6PerHour": json_integer(snapshot.rate_usd6_per_hour),
            "earnedUsd6": [json_integer(amount) for amount in snapshot.earned_usd6],
        }
        for snapshot in result.scenario.snapshots
    ]
