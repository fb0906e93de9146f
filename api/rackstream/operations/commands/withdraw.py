"""Cancel a subscription to the shares of an offered cluster."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the investor")
@cluster_option
def cli(account: str | None, cluster_id: int, deployments: Path | None) -> None:
    """Cancel a subscription to the shares of an offered cluster. The whole price is paid back.

    Possible until two days before subscriptions close.
    """
    from rackstream.formatting import exact_dollars
    from rackstream.operations.raising import subscriptions

    investor = signer(account)
    shares, amount = subscriptions.withdraw(open_record(deployments), cluster_id, investor)
    click.echo(f"subscription to {shares:,} shares cancelled, {exact_dollars(amount)} paid back")
