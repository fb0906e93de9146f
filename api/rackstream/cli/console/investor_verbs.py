"""The console's verbs, as listed by `help()`.

Each verb prints its result and returns None. Expected errors are printed as messages, without a
traceback. Each verb reads the deployment record again and verifies it, so that it never shows data
of a deployment that is gone.
"""

from __future__ import annotations

import builtins
import os
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import wraps
from itertools import islice
from pathlib import Path
from typing import ParamSpec

import click
from rich.console import Console
from rich.table import Table

from rackstream.chain.views import ClusterStatus
from rackstream.cli.console import revenue_audit, statements, views
from rackstream.cli.console.loan_verbs import LoanVerbs
from rackstream.cli.console.offering_verbs import OfferingVerbs
from rackstream.cli.console.share_loan_verbs import ShareLoanVerbs
from rackstream.cli.console.share_verbs import ShareVerbs
from rackstream.cli.console.trade_verbs import TradeVerbs
from rackstream.cli.console.wallets import account_of, address_of, sender_for
from rackstream.domain.revenue.revenue_audit import is_billing_known
from rackstream.errors import NotFound, UnknownCluster
from rackstream.features.payments.commands import payments
from rackstream.features.share_loans.messages import describe_phase
from rackstream.features.share_loans.reader.positions import LoanPosition
from rackstream.features.shares.contract import WHOLE
from rackstream.formatting import dollars, percent, shares, units
from rackstream.kit.cli.ape_bridge import call_verb
from rackstream.kit.cli.failures import describe_error
from rackstream.kit.cli.tables import (
    gpu_hours,
    money,
    money_in_line,
    numbers,
    standard_output,
    table_of,
)
from rackstream.operations.command_line import open_record
from rackstream.operations.income import claim_many
from rackstream.statement.files import kind_of, write
from rackstream.types import Address

DEPLOYMENTS_VARIABLE = "RACKSTREAM_DEPLOYMENTS_DIR"
EPOCHS_SHOWN = 12
COLLECTIONS_SHOWN = 12

Arguments = ParamSpec("Arguments")


class NothingToClaim(NotFound):
    """The account has earned less than $0.000001 since its last claim, in every cluster."""

    code = "nothing-to-claim"


class InvestorConsole:
    """The verbs. They use the deployment records in one folder and print to one rich console."""

    def __init__(self, directory: Path | None = None, output: Console | None = None) -> None:
        named = os.environ.get(DEPLOYMENTS_VARIABLE)
        self._directory = directory or named or None
        self._output = output or standard_output()
        self._groups = (
            ShareVerbs(self._directory, self._output),
            OfferingVerbs(self._directory, self._output),
            LoanVerbs(self._directory, self._output),
            TradeVerbs(self._directory, self._output),
            ShareLoanVerbs(self._directory, self._output),
        )

    def verbs(self) -> Mapping[str, Callable[..., None]]:
        """The functions by their names in the console."""
        return {
            "clusters": self._verb(self.clusters),
            "cluster": self._verb(self.cluster),
            "portfolio": self._verb(self.portfolio),
            "claim": self._verb(self.claim),
            "statement": self._verb(self.statement),
            "sweep": self._verb(self.sweep),
            "uptime": self._verb(self.uptime),
            "quality": self._verb(self.quality),
            "inference": self._verb(self.inference),
            "trace": self._verb(self.trace),
            **{
                name: self._verb(verb) for one in self._groups for name, verb in one.verbs().items()
            },
            "help": self._verb(self.help),
        }

    def clusters(self) -> None:
        """All clusters: hardware, status, income of their holders, availability."""
        table = table_of("Clusters", "id", "share", "GPUs", "region", "status")
        numbers(table, "shares issued", "to holders a day", "availability")
        for view in views.read_clusters(open_record(self._directory)):
            table.add_row(
                str(view.cluster_id),
                f"{view.name}\n[dim]{view.symbol}[/dim]" if view.share else "–",
                f"{view.gpu_count:,} × {view.gpu_model}",
                view.region,
                view.status.name.capitalize(),
                shares(view.supply),
                money(view.usd6_per_day),
                percent(view.meters.available, view.meters.contracted),
            )
        self._output.print(table)
        if not table.row_count:
            self._output.print(
                "No cluster is registered yet. `rackstream run register_cluster` registers one."
            )

    def cluster(self, cluster_id: int) -> None:
        """One cluster: its specification, and where its income went."""
        record = open_record(self._directory)
        view = views.read_cluster(record, cluster_id)
        spec = views.spec_of(record, cluster_id)
        facts = table_of(
            f"Cluster {cluster_id}: {view.name or 'no share yet'}", "property", "value"
        )
        for name, value in (
            ("status", view.status.name.capitalize()),
            ("GPUs", f"{view.gpu_count:,} × {view.gpu_model}, {view.region}"),
            ("power", f"at most {spec.gpu_max_power_watts} W a GPU, PUE {_pue(spec.pue_bps)}"),
            ("energy", f"{money_in_line(spec.tariff_usd6_per_kwh)} a kWh"),
            ("other cost", f"{money_in_line(spec.contracted_rate_usd6_per_gpu_hour)} a GPU-hour"),
            ("price paid", money_in_line(spec.price_paid_usd6)),
            ("reserve target", money_in_line(spec.reserve_target_usd6)),
            ("shares", f"{shares(view.supply)} issued of {shares(view.authorised)} authorised"),
            ("share contract", view.share or "–"),
            ("to holders a day", money_in_line(view.usd6_per_day)),
        ):
            facts.add_row(name, value)
        self._output.print(facts)
        split = views.read_income(record, cluster_id)
        levels = table_of("Income", "level")
        numbers(levels, "dollars", "units")
        for name, amount in (
            ("received from customers", split.received),
            ("not yet distributed", split.undistributed),
            ("operator: running cost", split.operator),
            ("  of that in escrow", split.escrowed),
            ("  not yet covered", split.shortfall),
            ("tranches", split.tranches),
            ("replacement reserve", split.reserve),
            ("holders", split.holders),
        ):
            levels.add_row(name, dollars(amount), units(amount))
        self._output.print(levels)

    def portfolio(self, who: object = None) -> None:
        """An account's shares, and its earned, claimed and claimable income."""
        owner = address_of(who)
        record = open_record(self._directory)
        holdings, loans = views.read_portfolio(record, owner), views.read_collateral(record, owner)
        if holdings:
            self._print_holdings(owner, holdings)
        if loans:
            self._output.print(_collateral_table(loans))
        if not holdings and not loans:
            self._output.print(f"{owner} has no shares and no income on this chain.")

    def _print_holdings(self, owner: str, holdings: Sequence[views.Holding]) -> None:
        table = table_of(f"Portfolio of {owner}", "cluster", "share")
        numbers(table, "shares", "of supply", "earned", "claimed", "claimable", "a day")
        for holding in holdings:
            table.add_row(
                str(holding.cluster_id),
                holding.symbol,
                _shares_held(holding),
                percent(holding.shares, holding.supply),
                money(holding.earned),
                money(holding.claimed),
                money(holding.claimable),
                money(holding.usd6_per_day),
            )
        if len(holdings) > 1:
            table.add_section()
            table.add_row(
                "all",
                "",
                "",
                "",
                money(sum(holding.earned for holding in holdings)),
                money(sum(holding.claimed for holding in holdings)),
                money(sum(holding.claimable for holding in holdings)),
                money(sum(holding.usd6_per_day for holding in holdings)),
            )
        self._output.print(table)

    def claim(self, who: object = None, sender: object = None) -> None:
        """Pay out an account's income from all clusters, to it or the payee that it has set.

        `sender` sends the transaction and pays the gas. Default: the account itself if it is in
        ape; on a local chain otherwise TEST::0.
        """
        owner = address_of(who)
        record = open_record(self._directory)
        account = sender_for(who, owner, sender)
        symbols = {line.cluster_id: line.symbol for line in views.read_portfolio(record, owner)}
        table = table_of(f"Claimed for {owner}", "cluster", "share", "paid to")
        numbers(table, "dollars", "units")
        for claim in claim_many(record.system(), list(symbols), owner, account):
            amount = claim.amount_usd6
            table.add_row(
                str(claim.cluster_id),
                symbols[claim.cluster_id],
                claim.payee,
                dollars(amount),
                units(amount),
            )
        if not table.row_count:
            raise NothingToClaim(f"{owner} has nothing to claim now", value=owner)
        self._output.print(table)

    def statement(
        self, who: object, year: int, zone: str = "UTC", file: str | Path | None = None
    ) -> None:
        """What an account earned in a year and what was paid out, by month; `file` gets every day.

        `file` ends in .xlsx, .csv or .json. Days begin at midnight of `zone`.
        """
        owner = address_of(who)
        path = None if file is None else Path(file).expanduser()
        kind = None if path is None else kind_of(path)
        statement = statements.read(open_record(self._directory), Address(owner), year, zone)
        self._output.print(statements.table(statement))
        if path is not None and kind is not None:
            names = " and ".join(map(str, write(statement, kind, path)))
            self._output.print(f"Written to {names}", markup=False, highlight=False)

    def sweep(self, cluster_id: int, who: object = None) -> None:
        """Forward a cluster's stuck payments to it. Anybody can do this.

        `who` sends the transactions and pays the gas. Default on a local chain: TEST::0.
        """
        account = None if who is None else account_of(who)
        call_verb(payments.sweep, self._directory, self._output, account, cluster_id=cluster_id)

    def uptime(self, cluster_id: int, epochs: int = EPOCHS_SHOWN) -> None:
        """A cluster's availability and utilisation, in total and in its last hours."""
        record = open_record(self._directory)
        view = views.read_cluster(record, cluster_id)
        meters = view.meters
        total = table_of(f"Uptime of cluster {cluster_id}", "figure")
        numbers(total, "value")
        total.add_row("availability", percent(meters.available, meters.contracted))
        has_billing = is_billing_known(
            meters.contracted, meters.billable, views.read_income(record, cluster_id).received
        )
        total.add_row(
            "billable utilisation",
            percent(meters.billable, meters.contracted) if has_billing else "not reported",
        )
        total.add_row("energy, before PUE", _kwh(meters.energy_wh))
        total.add_row("last final hour", _hour(meters.epoch * 3_600) if meters.epoch else "none")
        age = f"{meters.age_seconds:,} s" + (" [red]stale[/red]" if meters.is_stale else "")
        total.add_row("age of the reading", age)
        self._output.print(total)
        rows = list(islice(views.read_epochs(record, cluster_id), max(0, epochs)))
        if not rows:
            self._output.print(_explain_no_hours(view))
            return
        table = table_of(f"Last {len(rows)} measured hours", "hour from (UTC)", "epoch")
        numbers(table, "availability", "busy", "billable", "busy, not billed", "energy")
        for row in rows:
            table.add_row(
                _hour(row.start),
                str(row.epoch),
                percent(row.available, row.contracted),
                percent(row.busy, row.contracted),
                percent(row.billable, row.contracted) if has_billing else "–",
                gpu_hours(row.busy - row.billable) if has_billing else "–",
                _kwh(row.energy_wh),
            )
        self._output.print(table)
        if not has_billing:
            self._output.print(revenue_audit.BILLING_UNKNOWN)

    def quality(self, cluster_id: int, hours: int = revenue_audit.HOURS_SHOWN) -> None:
        """By the hour: GPU time that was busy but not billed, and income from related parties."""
        record = open_record(self._directory)
        self._output.print(
            revenue_audit.table(cluster_id, revenue_audit.read_hours(record, cluster_id, hours))
        )

    def inference(self, cluster_id: int, collections: int = COLLECTIONS_SHOWN) -> None:
        """A cluster's last payments for inference."""
        newest = views.read_collections(open_record(self._directory), cluster_id)
        rows = list(islice(newest, max(0, collections)))
        if not rows:
            self._output.print(f"Cluster {cluster_id} has received no payments for inference yet.")
            return
        table = table_of(
            f"Last {len(rows)} payments for inference to cluster {cluster_id}",
            "time (UTC)",
            "transaction",
            "gateway, receipts root",
        )
        numbers(table, "income", "royalties", "platform's fee")
        for row in rows:
            table.add_row(
                f"{datetime.fromtimestamp(row.at, UTC):%Y-%m-%d %H:%M:%S}",
                row.tx_hash,
                f"{row.gateway}\n[dim]{row.root}[/dim]",
                money(row.income),
                money(row.royalty),
                money(row.fee),
            )
        self._output.print(table)

    def trace(self, receipt_id: str, gateway: str) -> None:
        """Where the dollars of one request are now, by its receipt id and gateway's URL."""
        call_verb(payments.trace, self._directory, self._output, receipt_id=receipt_id, url=gateway)

    def help(self, thing: object = None) -> None:
        """This list. `help(object)` is Python's help."""
        if thing is not None and getattr(thing, "__name__", None) not in self.verbs():
            builtins.help(thing)
            return
        table = table_of("Verbs", "example", "what it does")
        for usage, function in (
            ("clusters()", self.clusters),
            ("cluster(1)", self.cluster),
            ("portfolio('0x…')", self.portfolio),
            ("claim('0x…')", self.claim),
            ("statement('0x…', 2026, 'Europe/Berlin')", self.statement),
            ("sweep(1, who='alias')", self.sweep),
            ("uptime(1)", self.uptime),
            ("quality(1)", self.quality),
            ("inference(1)", self.inference),
            ("trace('…', 'http://…')", self.trace),
            *(usage for one in self._groups for usage in one.usages()),
            ("help()", self.help),
        ):
            table.add_row(usage, (function.__doc__ or "").partition("\n")[0])
        self._output.print(table)
        self._output.print(
            "Replace '0x…' by an address or an account's alias. Amounts are in dollars and, below,"
            " in units of $0.000001."
        )

    def _verb(self, function: Callable[Arguments, None]) -> Callable[Arguments, None]:
        @wraps(function)
        def guarded(*arguments: Arguments.args, **options: Arguments.kwargs) -> None:
            try:
                function(*arguments, **options)
            except UnknownCluster as error:
                self._fail(f"{error.message}: clusters() lists all clusters")
            except click.ClickException as error:
                self._fail(error.format_message())
            except Exception as error:
                message = describe_error(error)
                if message is None:
                    raise
                self._fail(message)

        return guarded

    def _fail(self, message: str) -> None:
        # Without markup, because the message can contain user input.
        self._output.print(message, style="red", markup=False, highlight=False)


def _explain_no_hours(view: views.ClusterView) -> str:
    if view.status in (ClusterStatus.PROPOSED, ClusterStatus.FUNDING):
        return "The cluster is not live yet. Measuring begins after `rackstream run go_live`."
    start = _hour(view.first_epoch * 3_600)
    return f"No hour is final yet. The first measured hour begins at {start} UTC."


def _pue(bps: int) -> str:
    return f"{bps // 10_000}.{bps % 10_000:04d}"


def _kwh(watt_hours: int) -> str:
    return f"{watt_hours // 1_000:,}.{watt_hours % 1_000:03d} kWh"


def _hour(timestamp: int) -> str:
    return f"{datetime.fromtimestamp(timestamp, UTC):%Y-%m-%d %H:%M}"


def _collateral_table(loans: Sequence[LoanPosition]) -> Table:
    table = table_of("Shares in loan wallets", "cluster")
    numbers(table, "shares", "debt", "income to collect")
    table.add_column("state", overflow="fold")
    for one in loans:
        table.add_row(
            str(one.history.id.cluster_id),
            shares(one.shares),
            money(one.debt_usd6),
            money(one.uncollected_usd6),
            describe_phase(one),
        )
    return table


def _shares_held(holding: views.Holding) -> str:
    """The number of shares, and below it how many are encumbered or frozen."""
    lines = [shares(holding.shares)]
    if holding.encumbered:
        lines.append(f"[dim]{shares(holding.encumbered)} encumbered[/dim]")
    if holding.frozen:
        everything = holding.frozen == WHOLE
        lines.append(
            f"[dim]{'all frozen' if everything else shares(holding.frozen) + ' frozen'}[/dim]"
        )
    return "\n".join(lines)
