"""Fix the terms of an offering for good, as its sponsor."""

from __future__ import annotations

import shlex
from pathlib import Path

import click

from rackstream.kit.cli.options import InputFile, cluster_option
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)


@command
@account_option("the sponsor")
@cluster_option
@click.option(
    "--file",
    "path",
    type=InputFile(),
    required=True,
    help="The file that the cluster was registered with.",
)
@yes_option
def cli(
    account: str | None, cluster_id: int, path: Path, yes: bool, deployments: Path | None
) -> None:
    """Fix the terms of an offering for good, as its sponsor.

    Deploys the file's loans with their highest terms. Investors can subscribe once the registrar
    has opened the funding (`offer`, once more).
    """
    from rackstream.features.clusters import cluster_file
    from rackstream.operations.raising import sale

    sponsor = signer(account)
    cluster = cluster_file.read(path)
    plan = sale.plan_of(cluster)
    record = open_record(deployments)
    if sale.is_constituted(record, cluster_id):
        click.echo("nothing sent: the terms were fixed before")
        return
    sale.require_same_cluster(record, cluster_id, cluster)
    click.echo(f"Terms of cluster {cluster_id} ({cluster.name}), which cannot be changed later:")
    for line in plan.describe():
        click.echo(f"  {line}")
    confirm("Fix these terms for good?", yes)
    sale.constitute(record, cluster_id, plan, sponsor)
    click.echo(
        "The terms are fixed. Next, the registrar opens the funding:\n  rackstream run offer --file"
        f" {shlex.quote(str(path))} --sponsor {sponsor.address}"
    )
