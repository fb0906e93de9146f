"""Keeps the old names of the `rackstream cluster` commands working."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import click

from rackstream.cli.legacy.spelling import old, same, yes_option
from rackstream.features.clusters import commands
from rackstream.features.loans.commands import specs
from rackstream.kit.cli.options import UtcTime, cluster_option

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

register_cluster = same("register_cluster", commands.register)
appoint = same("appoint", commands.appoint)
go_live = same("go_live", commands.go_live)
retire = same("retire", commands.retire, asks=True)
apply_spec = same("apply_spec", commands.apply_spec)


@old("suspend", signer="the registrar")
@cluster_option
@click.option("--resume", is_flag=True, help="End the suspension.")
@yes_option
async def suspend(run: Run, cluster_id: int, resume: bool) -> None:
    """Suspend a cluster, or end its suspension."""
    if resume:
        run.asks = False
    await (commands.resume if resume else commands.suspend).call(run, cluster_id=cluster_id)


@old("schedule_spec", signer=commands.ISSUER_OR_TRUSTEE)
@cluster_option
@commands.manifest_option
@commands.replace_option
@commands.set_option
@click.option(
    "--from", "start", type=UtcTime(), help="The start, in UTC. Default: as soon as allowed."
)
@commands.reporter_option
@click.option("--withdraw", is_flag=True, help="Withdraw the scheduled change.")
@click.option("--dry-run", is_flag=True, help="Only show what would change, and from when on.")
async def schedule_spec(
    run: Run, cluster_id: int, withdraw: bool, dry_run: bool, **wanted: Any
) -> None:
    """Change a cluster's specification. If no option is given, show the scheduled change."""
    if withdraw:
        if dry_run or any(wanted.values()):
            raise click.UsageError(
                "--withdraw cancels the scheduled change, so it cannot be combined with new"
                " values or --dry-run"
            )
        await commands.cancel_spec.call(run, cluster_id=cluster_id)
    elif not any(wanted.values()):
        await commands.view_spec.call(run, cluster_id=cluster_id)
    elif not dry_run:
        await specs.schedule_spec.call(run, cluster_id=cluster_id, **wanted)
    elif (change := await specs.wanted_change(run, cluster_id, **wanted)).fields:
        run.say("\n".join(change.describe("changes" if change.is_scheduled else "would change")))
    else:
        run.say(f"cluster {cluster_id} has this specification already")


@old("relate", signer="issuer, registrar or the customer itself; for --end the registrar")
@cluster_option
@commands.wallet_option
@commands.since_option
@commands.document_option
@click.option("--end", "is_over", is_flag=True, help="End the relation with the next hour.")
async def relate(run: Run, since: int | None, is_over: bool, **options: Any) -> None:
    """Declare or end a customer's relation to a cluster's issuer or operator."""
    if not is_over:
        await commands.add_related_party.call(run, since=since, **options)
    elif since is None:
        await commands.end_related_party.call(run, **options)
    else:
        raise click.UsageError("--end always takes effect at the next hour, so leave out --since")
