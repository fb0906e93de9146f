"""Split a cluster's income between operator, lenders, reserve and holders."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("anybody")
@cluster_option
@click.option("--dry-run", is_flag=True, help="Only show what the holders would get.")
def cli(account: str | None, cluster_id: int, dry_run: bool, deployments: Path | None) -> None:
    """Split a cluster's income between operator, lenders, reserve and holders.

    The operator gets the running cost up to now. Later cost is paid from later income.
    """
    from rackstream.formatting import dollars, exact_dollars
    from rackstream.operations.income import daily_cost, distribute, holders_part

    system = open_record(deployments).system()
    if dry_run:
        click.echo(f"holders would get {exact_dollars(holders_part(system, cluster_id))}")
        click.echo(
            f"After that, running cost of up to {dollars(daily_cost(system, cluster_id))} a day is"
            " paid only from new income"
        )
        return
    split = distribute(system, cluster_id, signer(account))
    click.echo(f"operator  {exact_dollars(split.operatorUsd6)}")
    click.echo(f"lenders   {exact_dollars(split.tranchesUsd6)}")
    click.echo(f"reserve   {exact_dollars(split.reserveUsd6)}")
    click.echo(f"holders   {exact_dollars(split.holdersUsd6)}")
    click.echo(f"operating cost not covered yet: {exact_dollars(split.shortfallUsd6)}")
