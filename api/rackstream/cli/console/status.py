"""The output of `rackstream run status`: verified contracts, role holders, oracle, clusters.

All tables fit a terminal of 80 columns.
"""

from __future__ import annotations

from rich.console import Console

from rackstream.chain import roles
from rackstream.chain.verification import Finding, OtherLocalChain
from rackstream.cli.console import views
from rackstream.deployment.record import Record
from rackstream.deployment.role_holders import holders_by_role
from rackstream.formatting import dollars, percent, shares
from rackstream.kit.cli.tables import numbers, table_of
from rackstream.operations.reporting.reporters import next_step


def show(record: Record, output: Console | None = None) -> bool:
    """Print the status; returns whether the record matches the chain and the sources.

    Raises DeploymentMissing if there is no record, OtherLocalChain if none of its contracts exist.
    """
    output = output or Console()
    record.system()
    if record.is_of_another_local_chain():
        raise OtherLocalChain(record.path, len(record.contracts()))
    findings = record.findings()
    _show_contracts(record, findings, output)
    for finding in findings:
        output.print(str(finding), style="red", markup=False, highlight=False)
    if any(finding.what == "code" for finding in findings):
        # A contract without the expected code cannot be queried.
        return False
    _show_powers(record, output)
    _show_oracle(record, output)
    _show_clusters(record, output)
    return not findings


def _show_contracts(record: Record, findings: list[Finding], output: Console) -> None:
    table = table_of(f"Chain {record.chain_id}: {record.path}", "contract", "address", "release")
    released = record.contracts()
    differing = {finding.key for finding in findings}
    for key, entry in {**record.deployment.singletons, **released}.items():
        release = record.release_of(key).name if key in released else "preview"
        table.add_row(
            key,
            str(entry.address),
            f"{release}\n[red]differs[/red]" if key in differing else release,
        )
    output.print(table)
    if record.deployment.money_note is not None:
        output.print(record.deployment.money_note, style="yellow")
    if not findings:
        output.print("All contracts have the recorded code and sources.")
    if record.deployment.pending is not None:
        output.print(
            "A deployment was interrupted. `rackstream run deploy` continues it.", style="yellow"
        )


def _show_powers(record: Record, output: Console) -> None:
    table = table_of("Roles", "role", "held by")
    for role, accounts in holders_by_role(record).items():
        table.add_row(roles.name_of(role) or f"role {role}", "\n".join(accounts))
    output.print(table)


def _show_oracle(record: Record, output: Console) -> None:
    oracle = record.system().oracle
    members = [str(account) for account in oracle.reporters()]
    window = int(oracle.disputeWindowSeconds())
    table = table_of("Oracle", "property", "value")
    table.add_row("reporters", "\n".join(members) or "none")
    table.add_row("quorum", str(oracle.quorum()) if members else "–")
    table.add_row("dispute window", f"{window:,} s")
    output.print(table)
    step = next_step(record)
    if step is not None:
        output.print(step, style="yellow", markup=False, highlight=False, soft_wrap=True)


def _show_clusters(record: Record, output: Console) -> None:
    table = table_of("Clusters", "id", "status", "share")
    numbers(table, "issued", "availability", "last reading")
    money = table_of("Income of the clusters", "id")
    numbers(money, "received", "escrowed", "holders", "holders a day")
    for view in views.read_clusters(record):
        income = views.read_income(record, view.cluster_id)
        table.add_row(
            str(view.cluster_id),
            view.status.name.capitalize(),
            view.symbol or "none",
            f"{shares(view.supply)}\n[dim]of {shares(view.authorised)}[/dim]",
            percent(view.meters.available, view.meters.contracted),
            f"{view.meters.age_seconds:,} s"
            + ("\n[red]stale[/red]" if view.meters.is_stale else ""),
        )
        money.add_row(
            str(view.cluster_id),
            dollars(income.received),
            dollars(income.escrowed),
            dollars(income.holders),
            dollars(view.usd6_per_day),
        )
    output.print(table)
    output.print(money)
