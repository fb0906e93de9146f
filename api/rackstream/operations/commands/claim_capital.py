"""Pay out a holder's part of a retired cluster's proceeds."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("anybody; the money always goes to the holder or its payee")
@cluster_option
@click.option("--owner", type=Wallet(), help="The holder. Default: the account that signs.")
def cli(account: str | None, cluster_id: int, owner: str | None, deployments: Path | None) -> None:
    """Pay out a holder's part of a retired cluster's proceeds."""
    from rackstream.formatting import exact_dollars
    from rackstream.operations.lifecycle.retirement import claim_capital

    sender = signer(account)
    who = owner or str(sender.address)
    paid = claim_capital(open_record(deployments).system(), cluster_id, who, sender)
    click.echo(
        f"{exact_dollars(paid)} of the proceeds paid out for {who}"
        if paid
        else f"{who} has no proceeds to claim from cluster {cluster_id}"
    )
