"""Defines the legacy commands for income and for a cluster's money."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import click

from rackstream.cli import cluster_revenue
from rackstream.cli.legacy.spelling import old, same, yes_option
from rackstream.features.income import commands
from rackstream.features.portfolios import claim_command
from rackstream.kit.cli.options import Reference, SixDecimals, Wallet, cluster_option
from rackstream.types import ClusterId

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run
    from rackstream.types import Address

pay = same("pay", commands.pay)
claim = same("claim", claim_command.claim)
claim_capital = same("claim_capital", commands.claim_proceeds)
withdraw_operating_cost = same("withdraw_operating_cost", commands.withdraw_costs)


@old("deposit_proceeds", signer="the payer")
@cluster_option
@commands.dollars_option
@click.option("--kind", type=click.Choice(["sale", "insurance", "other"]), required=True)
@click.option("--reference", type=Reference(), required=True, help="Contract or policy.")
async def deposit_proceeds(run: Run, **options: object) -> None:
    """Deposit a retired cluster's sale or insurance proceeds, to be paid to its final holders."""
    await commands.deposit_proceeds.call(run, again=True, **options)


@old("distribute", signer="anybody")
@cluster_option
@click.option("--dry-run", is_flag=True, help="Only show what the holders would get.")
async def distribute(run: Run, cluster_id: int, dry_run: bool) -> None:
    """Split a cluster's income between operator, lenders, reserve and holders."""
    from rackstream.features.income.plans.waterfall import distribution_terms

    if dry_run:
        run.say("\n".join(await distribution_terms(run.platform, cluster_id)))
    else:
        await commands.distribute.call(run, cluster_id=cluster_id)


@old("draw_reserve", signer="the cluster's trustee")
@cluster_option
@click.option("--dollars", "amount", type=SixDecimals(), help="The amount.")
@click.option("--payee", type=Wallet(), help="Who is paid, such as the seller of a GPU.")
@click.option("--reference", type=Reference(), help="The purchase document's SHA-256, or a text.")
@yes_option
async def draw_reserve(
    run: Run, cluster_id: int, amount: int | None, payee: Address | None, reference: bytes | None
) -> None:
    """Pay for hardware from a cluster's reserve. Without an option: show what the reserve holds."""
    given = {"amount": amount, "payee": payee, "reference": reference}
    if all(value is None for value in given.values()):
        await commands.say_reserve(run, cluster_id)
    elif None in given.values():
        raise click.UsageError("--dollars, --payee and --reference are required together")
    else:
        await commands.draw_reserve.call(run, cluster_id=cluster_id, **given)


@old("quality")
@cluster_option
@cluster_revenue.hours_option
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
async def quality(run: Run, cluster_id: int, hours: int, as_json: bool) -> None:
    """Show unbilled GPU time and income from related parties, by the hour."""
    if as_json:
        from rackstream.audit.revenue_auditor import RevenueAuditor

        audited = await RevenueAuditor(run.platform, ClusterId(cluster_id)).hours(hours)
        click.echo(json.dumps([hour.to_json() for hour in audited], indent=2))
    else:
        await cluster_revenue.quality.call(run, cluster_id=cluster_id, hours=hours)
