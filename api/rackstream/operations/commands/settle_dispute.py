"""Settle a dispute of posted figures, or collect penalties."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option, epoch_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the arbiter; for --lapse and --penalise anybody")
@cluster_option
@epoch_option
@click.option("--stand", is_flag=True, help="Rule that the posted figures are correct.")
@click.option(
    "--figures",
    metavar="NAME=NUMBER,…",
    help="Rule that these figures are wrong and correct them: energyWh=4900,billableGpuSeconds=0.",
)
@click.option(
    "--blame", is_flag=True, help="With --figures: the reporters that signed are at fault."
)
@click.option("--lapse", is_flag=True, help="Settle the dispute after the arbiter's deadline.")
@click.option("--penalise", is_flag=True, help="Collect the penalty from reporters at fault.")
def cli(
    account: str | None,
    cluster_id: int,
    epoch: int,
    stand: bool,
    figures: str | None,
    blame: bool,
    lapse: bool,
    penalise: bool,
    deployments: Path | None,
) -> None:
    """Settle a dispute of posted figures, or collect penalties. Without an option: show it."""
    from rackstream.formatting import exact_dollars
    from rackstream.operations.reporting import disputes
    from rackstream.operations.reporting.posted_reports import ClusterEpoch

    if stand + (figures is not None) + lapse + penalise > 1:
        raise click.UsageError("--stand, --figures, --lapse and --penalise exclude each other")
    if blame and figures is None:
        raise click.UsageError("--blame needs --figures")
    record = open_record(deployments)
    system = record.system()
    subject = ClusterEpoch(cluster_id, epoch, record.deployment.contracts["MetricsOracle"].block)
    if stand:
        disputes.uphold(system, subject, signer(account))
    elif figures is not None:
        changes = disputes.parse_changes(figures)
        disputes.correct(system, subject, changes, blame, signer(account))
    elif lapse:
        disputes.lapse(system, subject, signer(account))
    elif penalise:
        for penalty in disputes.penalise(system, subject, signer(account)):
            click.echo(f"{penalty.signer} paid a penalty of {exact_dollars(penalty.amount_usd6)}")
    for line in disputes.describe(system, subject):
        click.echo(line)
