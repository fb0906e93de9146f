"""Forward a cluster's stuck payments to it, and fees to the treasury."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals, Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("anybody")
@click.option(
    "--cluster", "cluster_id", type=click.IntRange(1, 2**32 - 1), help="Id of the cluster."
)
@click.option(
    "--gateway",
    "gateways",
    type=Wallet(),
    multiple=True,
    help="Account of another gateway whose address for the cluster is searched. Repeatable."
    " Gateways that have settled or collected for the cluster are found by themselves.",
)
@click.option("--least", type=SixDecimals(), help="Skip payments of less than this, in dollars.")
@click.option("--treasury", is_flag=True, help="Pay the platform's fees to the treasury.")
@click.option("--dry-run", is_flag=True, help="Only list the payments; needs no account.")
def cli(
    account: str | None,
    cluster_id: int | None,
    gateways: tuple[str, ...],
    least: int | None,
    treasury: bool,
    dry_run: bool,
    deployments: Path | None,
) -> None:
    """Forward a cluster's stuck payments to it, and fees to the treasury.

    \b
    These payments can get stuck:
    - x402 payments at the cluster's address that its gateway did not settle
    - x402 payments whose gateway has not reported the usage for a day
    - income that the cluster's waterfall refused
    """
    from rackstream.operations import sweeps

    if cluster_id is None and not treasury:
        raise click.UsageError("--cluster or --treasury is required")
    if cluster_id is None and (gateways or least is not None):
        raise click.UsageError("--gateway and --least need --cluster")
    sender = None if dry_run else signer(account)
    record = open_record(deployments)
    found = [] if cluster_id is None else sweeps.find(record, cluster_id, gateways, least or 1)
    if treasury:
        found += sweeps.find_fees(record.system())
    if not found:
        click.echo("there are no stuck payments")
    if sender is None:
        for one in found:
            click.echo(str(one))
        return
    failed = 0
    for outcome in sweeps.forward(record, found, sender):
        click.echo(outcome.text)
        failed += outcome.has_failed
    if failed:
        raise click.ClickException(f"{failed} of {len(found)} payments could not be forwarded")
