"""Declare that a customer is related to a cluster's issuer or operator, or end that."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Reference, UtcTime, Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("issuer, registrar or the customer itself; for --end the registrar")
@cluster_option
@click.option("--wallet", type=Wallet(), required=True, help="Wallet with which the customer pays.")
@click.option("--since", type=UtcTime(), help="Start of the relation, in UTC. Default: now.")
@click.option(
    "--document",
    type=Reference(),
    default=bytes(32),
    help="Document about the relation: its SHA-256, or a text of up to 32 bytes.",
)
@click.option("--end", "is_over", is_flag=True, help="End the relation with the next hour.")
def cli(
    account: str | None,
    cluster_id: int,
    wallet: str,
    since: int | None,
    document: bytes,
    is_over: bool,
    deployments: Path | None,
) -> None:
    """Declare that a customer is related to a cluster's issuer or operator, or end that.

    `rackstream run quality` shows payments of related customers separately.
    """
    from rackstream.deployment.network import newest_time
    from rackstream.domain.telemetry.epochs import epoch_at
    from rackstream.operations.clusters import require_cluster

    if is_over and since is not None:
        raise click.UsageError("--end always acts from the next hour on, so it excludes --since")
    sender = signer(account)
    system = open_record(deployments).system()
    require_cluster(system, cluster_id)
    if is_over:
        system.related.end(cluster_id, wallet, document, sender=sender)
        click.echo(f"{wallet} is no longer related to cluster {cluster_id} from the next hour on")
        return
    epoch = epoch_at(newest_time() if since is None else since)
    system.related.declare(cluster_id, wallet, epoch, document, sender=sender)
    click.echo(f"{wallet} is related to cluster {cluster_id} from epoch {epoch} on")
