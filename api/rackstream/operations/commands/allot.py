"""Issue the shares of an offering to those who paid for them."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("anybody")
@cluster_option
def cli(account: str | None, cluster_id: int, deployments: Path | None) -> None:
    """Issue the shares of an offering to those who paid for them.

    Possible in the week after subscriptions close. Run it again for investors whom a holding rule
    refused and who have put that right.
    """
    from rackstream.operations.raising import sale
    from rackstream.operations.raising.offering_refusals import STATE_WORDS

    sender = signer(account)
    record = open_record(deployments)
    allotment = sale.allot(record, cluster_id, sender)
    for investor, count in allotment.issued.items():
        click.echo(f"{count:,} shares issued to {investor}")
    for reason in allotment.refused.values():
        click.echo(f"refused: {reason}")
    if not allotment.issued and not allotment.refused:
        click.echo("nothing sent: nobody is waiting for shares")
    click.echo(f"The offering is {STATE_WORDS[sale.state_of(record, cluster_id)]}.")
