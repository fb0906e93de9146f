"""Builds the terminal's tables of a cluster's specification and income, and of holdings."""

from collections.abc import Mapping, Sequence
from fractions import Fraction
from itertools import groupby
from operator import attrgetter
from typing import Final

from rackstream.chain.contracts.symbols import PLAIN_SYMBOL
from rackstream.chain.views import WaterfallState
from rackstream.domain.formatting import (
    ceil_cent,
    dollars,
    duration,
    in_region,
    one_line,
    percent,
    price,
    rounding_down,
    shares,
    significant_dollars,
    utc,
)
from rackstream.domain.revenue.revenue_audit import AuditedHour, is_billing_known
from rackstream.domain.revenue.stream.growing_amount import GrowingAmount
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.types import DAY_SECONDS, ClusterId, Epoch
from rackstream.kit.cli.tables import (
    Table,
    facts_of,
    gpu_hours,
    money,
    numbers,
    table_of,
    text_cell,
)
from rackstream.own.clusters.reader.blocks import ClusterReading
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.income.reader import HoldingRow, PortfolioPage

ESTIMATED_ENERGY: Final = (
    "~ marks energy that was wholly or partly estimated. Energy that is reported over a day late is"
    " left out."
)

BILLING_UNKNOWN: Final = (
    "Customers paid, but the agents report no billable time: it is not known which busy time was"
    " paid for. Agents of live GPUs report none, unless RACKSTREAM_AGENT_BILLABLE is busy."
)


def cluster_name(cluster: ClusterReading) -> str:
    """Name a cluster by its symbol, or by its id while it has no share."""
    return one_line(cluster.share.symbol) if cluster.share else f"Cluster {cluster.id}"


def name_in_sentence(cluster: ClusterReading) -> str:
    """Name a cluster by its id unless its symbol is a short word. Others could pose as our text."""
    name = cluster_name(cluster)
    return name if PLAIN_SYMBOL.fullmatch(name) else f"Cluster {cluster.id}"


def explain_rates(amount: GrowingAmount, expected_usd6: int | None) -> list[str]:
    """Say why a screen shows two amounts per day. Empty unless it has both."""
    if not (amount.a_second and expected_usd6):
        return []
    return [
        "The stream pays out rent that has already arrived. “Expected per day” forecasts the rent"
        " to come, so the two can differ."
    ]


def describe_stream(amount: GrowingAmount) -> str:
    """Say how fast an amount grows, and for how long. The rate falls as each payment ends. The
    rates and times in the sentence multiply to its amount, unless income is held back."""
    if not amount.a_second:
        held = f"; {_income(amount.to_come)} waits in instalments" if amount.to_come else ""
        return f"nothing at the moment{held}"
    if amount.held_back:
        rate = f"{significant_dollars(amount.lasting_rate)} a second, {_income(amount.a_day)} a day"
        return f"{rate}; {_income(amount.to_come)} still to stream, until {utc(amount.ends_at)}"
    steps = (next(alike) for _, alike in groupby(amount.rates, attrgetter("usd6")))
    _, *later, end = steps
    rate = f"{significant_dollars(amount.a_second)} a second"
    if (later[0] if later else end).since - amount.rates[0].since >= 2 * DAY_SECONDS:
        rate += f" ({_income(amount.a_day)} a day)"
    if later:
        falls_at = later[0].since
        rest_usd6 = GrowingAmount(0, (*later, end)).to_come
        mean = significant_dollars(Fraction(rest_usd6, end.since - falls_at))
        on_average = " on average" if len(later) > 1 else ""
        rate += f" until {utc(falls_at)}, then {mean}{on_average}"
    return f"{rate}; {_income(amount.to_come)} still to stream, until {utc(end.since)}"


def facts_table(page: ClusterPage, prices: tuple[str, str, str]) -> Table:
    cluster = page.reading
    share = page.reading.share
    spec = page.reading.spec
    pue = f"{spec.pue_bps // 10_000}.{spec.pue_bps % 10_000:04d}"
    issued = share.supply if share else 0
    authorised = cluster.registered.authorised_shares
    table = facts_of("Specification")
    for row in (
        ("status", cluster.registered.status.name.capitalize()),
        ("GPUs", text_cell(f"{spec.gpu_count:,} × {spec.gpu_model}{in_region(spec.region)}")),
        ("proof of the GPUs", str(cluster.assurance)),
        ("power", f"at most {spec.gpu_max_power_watts} W per GPU, PUE {pue}"),
        ("energy", f"{price(spec.tariff_usd6_per_kwh)} per kWh"),
        ("other cost", f"{price(spec.contracted_rate_usd6_per_gpu_hour)} per GPU-hour"),
        ("price paid", price(spec.price_paid_usd6)),
        ("depreciated over", duration(spec.depreciation_life_seconds)),
        ("reserve target", price(spec.reserve_target_usd6)),
        ("shares", f"{shares(issued)} issued of {shares(authorised)} authorised"),
        ("share contract", share.address if share else "–"),
        *zip(("expected per day", "price per share", "annual yield"), prices, strict=True),
    ):
        table.add_row(*row)
    return table


def waterfall_table(income: WaterfallState) -> Table:
    table = table_of("Income", "level")
    numbers(table, "amount")
    for name, usd6 in (
        ("received, after royalties and fees", income.received),
        ("not yet distributed", income.undistributed),
        ("operator’s running cost", income.operator_assigned),
        ("  of that in escrow", income.escrowed),
        ("  not covered", ceil_cent(income.operator_shortfall)),
        ("lenders", income.tranches_assigned),
        ("replacement reserve", income.reserve_assigned),
        ("  of that spent", income.reserve_drawn),
        ("holders", income.holders_assigned),
    ):
        table.add_row(name, _income(usd6))
    if income.holders_deferred:
        table.add_row("  of that not streaming yet", _income(income.holders_deferred))
    assigned = income.operator_assigned, income.tranches_assigned, income.reserve_assigned
    if rounding_usd6 := rounding_down([income.undistributed, *assigned, income.holders_assigned]):
        table.add_row("rounding", dollars(rounding_usd6))
    return table


def portfolio_table(page: PortfolioPage, per_day_usd6: Mapping[ClusterId, int]) -> Table:
    table = table_of(f"Shares of {page.owner}", "id", "share")
    numbers(
        table, "shares", "of supply", "claimed by\nthis wallet", "claimable", "expected per day"
    )
    for row in page.rows:
        cluster_id = row.cluster.reading.id
        table.add_row(
            str(cluster_id),
            text_cell(row.share.symbol),
            _shares_held(row),
            percent(row.account.balance, row.share.supply),
            money(row.account.claimed_usd6),
            money(row.ready.usd6),
            _income(per_day_usd6.get(cluster_id)),
        )
    return table


def quality_table(cluster_id: int, hours: Sequence[AuditedHour]) -> Table:
    shown = table_of(f"Quality of cluster {cluster_id}", "hour from (UTC)", "epoch")
    numbers(
        shown, "busy", "billable", "busy, not billed", "paid", "by related parties", "related share"
    )
    shown.optional = ("billable", "epoch")
    measured = [hour for hour in hours if hour.busy_gpu_seconds is not None]
    total = AuditedHour(
        epoch=Epoch(0),
        busy_gpu_seconds=sum(hour.busy_gpu_seconds or 0 for hour in measured),
        billable_gpu_seconds=sum(hour.billable_gpu_seconds or 0 for hour in measured),
        paid_usd6=sum(hour.paid_usd6 for hour in hours),
        related_usd6=sum(hour.related_usd6 for hour in hours),
        unknown_usd6=sum(hour.unknown_usd6 for hour in hours),
    )
    has_billing = is_billing_known(
        total.busy_gpu_seconds or 0, total.billable_gpu_seconds or 0, total.paid_usd6
    )
    if not has_billing:
        shown.caption = BILLING_UNKNOWN
    for hour in hours:
        cells = _quality_cells(hour, has_billing)
        shown.add_row(utc(epoch_start(hour.epoch))[:16], str(hour.epoch), *cells)
    shown.add_section()
    shown.add_row("total", "", *_quality_cells(total, has_billing))
    return shown


def _quality_cells(hour: AuditedHour, has_billing: bool) -> list[str]:
    related = money(hour.related_usd6)
    if hour.unknown_usd6:
        related += f"\n[dim]payer unknown: {price(hour.unknown_usd6)}[/dim]"
    billing = (hour.billable_gpu_seconds, hour.leaked_gpu_seconds)
    return [
        _gpu_hours(hour.busy_gpu_seconds),
        *(_gpu_hours(time) if has_billing else "–" for time in billing),
        money(hour.paid_usd6),
        related,
        percent(hour.related_usd6, hour.paid_usd6),
    ]


def _gpu_hours(gpu_seconds: int | None) -> str:
    return "not final" if gpu_seconds is None else gpu_hours(gpu_seconds)


def _income(usd6: int | None) -> str:
    """Format income in cents, or with more decimals if it is less than a cent."""
    if usd6 is None:
        return "–"
    return dollars(usd6) if usd6 >= 10_000 else price(usd6)


def _shares_held(row: HoldingRow) -> str:
    """Format the number of shares held, with extra lines for pledged and frozen shares."""
    account = row.account
    lines = [shares(account.balance)]
    if account.encumbered:
        lines.append(f"[dim]{shares(account.encumbered)} encumbered[/dim]")
    if account.frozen:
        lines.append(f"[dim]{'all' if row.is_frozen else shares(account.frozen)} frozen[/dim]")
    return "\n".join(lines)
