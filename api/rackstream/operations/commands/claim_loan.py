"""Pay a lender what a cluster has repaid."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("anybody; the money always goes to the lender or its payee")
@cluster_option
@click.option("--owner", type=Wallet(), help="The lender. Default: the account that signs.")
def cli(account: str | None, cluster_id: int, owner: str | None, deployments: Path | None) -> None:
    """Pay a lender what a cluster has repaid, from all loans of the cluster."""
    from rackstream.deployment.financing_contracts import offered_vehicle_of
    from rackstream.formatting import exact_dollars
    from rackstream.operations.lending.loans import claim_loans

    sender = signer(account)
    who = owner or str(sender.address)
    record = open_record(deployments)
    vehicle = offered_vehicle_of(record, cluster_id)
    paid = list(claim_loans(record.system(), vehicle, who, sender))
    for claim in paid:
        click.echo(f"{exact_dollars(claim.amount_usd6)} paid to {claim.payee}")
    if not paid:
        click.echo(f"{who} has nothing to claim from loans of cluster {cluster_id}")
