"""Offer a cluster's shares before its hardware is bought."""

from __future__ import annotations

import shlex
from pathlib import Path

import click

from rackstream.kit.cli.options import InputFile, Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the registrar")
@click.option(
    "--file",
    "path",
    type=InputFile(),
    required=True,
    help="Description of the cluster and its offering, in JSON or TOML.",
)
@click.option(
    "--sponsor",
    type=Wallet(),
    help="Account that fixes the terms. Default: the cluster's sponsor; for a new cluster the"
    " account that signs.",
)
@click.option(
    "--trustee",
    type=Wallet(),
    help="Account that acts for the holders. Default: the cluster's trustee; for a new cluster the"
    " account that signs.",
)
def cli(
    account: str | None,
    path: Path,
    sponsor: str | None,
    trustee: str | None,
    deployments: Path | None,
) -> None:
    """Offer a cluster's shares before its hardware is bought.

    Deploys the cluster's Vehicle, registers the cluster and its share, and appoints the trustee.
    The sponsor then fixes the terms with `constitute`. Run again, this command compares them with
    the file and opens the funding. The file is described in docs/raise.md.
    """
    from rackstream.features.clusters import cluster_file
    from rackstream.features.offerings.payment_options import require_nothing_pending
    from rackstream.operations.command_line import require_own
    from rackstream.operations.raising import sale

    registrar = signer(account)
    cluster = cluster_file.read(path)
    for warning in cluster.warnings():
        click.echo(f"warning: {warning}", err=True)
    plan = sale.plan_of(cluster)
    require_own(deployments)
    record = open_record(deployments, sources=True)
    click.echo(f"{cluster.name} ({cluster.symbol}):")
    for line in plan.describe():
        click.echo(f"  {line}")
    require_nothing_pending(str(registrar.address))
    offered = sale.offer(record, cluster, sponsor, trustee, registrar)
    click.echo(f"cluster {offered.cluster_id}: Vehicle {offered.vehicle}")
    click.echo(f"done: {', '.join(offered.done)}" if offered.done else "nothing was left to do")
    if not offered.is_constituted:
        click.echo(
            f"Next, the sponsor fixes the terms. Then run this command again:\n  rackstream run"
            f" constitute --cluster {offered.cluster_id} --file {shlex.quote(str(path))}"
        )
