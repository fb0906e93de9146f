"""Pay out a holder's income from one or more clusters."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("anybody; the income always goes to the holder or its payee")
@click.option(
    "--cluster",
    "cluster_ids",
    type=click.IntRange(1, 2**32 - 1),
    multiple=True,
    help="Id of a cluster. Repeatable; default: all clusters.",
)
@click.option("--owner", type=Wallet(), help="The holder. Default: the account that signs.")
@click.option(
    "--assigned-to",
    type=Wallet(),
    metavar="PAYEE",
    help="Pay out the income that the holder assigned to PAYEE instead.",
)
def cli(
    account: str | None,
    cluster_ids: tuple[int, ...],
    owner: str | None,
    assigned_to: str | None,
    deployments: Path | None,
) -> None:
    """Pay out a holder's income from one or more clusters."""
    from rackstream.formatting import exact_dollars
    from rackstream.operations.clusters import clusters_with_shares, share_of
    from rackstream.operations.encumbrances import claim_assigned
    from rackstream.operations.income import claim_many

    sender = signer(account)
    system = open_record(deployments).system()
    who = owner or str(sender.address)
    chosen = list(cluster_ids) or clusters_with_shares(system)
    if assigned_to is not None:
        for cluster_id in chosen:
            paid = claim_assigned(share_of(system, cluster_id), who, assigned_to, sender)
            click.echo(
                f"cluster {cluster_id}: {exact_dollars(paid)} paid to {assigned_to}, assigned by"
                f" {who}"
            )
        return
    claims = claim_many(system, chosen, who, sender)
    for claim in claims:
        click.echo(
            f"cluster {claim.cluster_id}: {exact_dollars(claim.amount_usd6)} paid to {claim.payee}"
        )
    if not claims:
        click.echo(f"{who} has no income to claim")
