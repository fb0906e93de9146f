"""Subscribe to the shares of an offered cluster."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet, cluster_option
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)


@command
@account_option("who pays")
@cluster_option
@click.option(
    "--shares", type=click.IntRange(1, 2**48 - 1), required=True, help="Number of whole shares."
)
@click.option(
    "--investor", type=Wallet(), help="Who gets the shares, and any refund. Default: who pays."
)
@click.option(
    "--in-all",
    is_flag=True,
    help="--shares includes the investor's earlier subscriptions. Only the rest is paid for, so the"
    " command is safe to repeat.",
)
@yes_option
def cli(
    account: str | None,
    cluster_id: int,
    shares: int,
    investor: str | None,
    yes: bool,
    deployments: Path | None,
    in_all: bool = False,
) -> None:
    """Subscribe to the shares of an offered cluster.

    The money stays in the offering until the shares are sold and the hardware is ordered. A refusal
    names the holding rule and what would pass; it costs nothing. If the investor has subscribed
    before, the command asks whether these shares come on top.
    """
    from rackstream.features.offerings.payment_options import require_nothing_pending
    from rackstream.formatting import exact_dollars
    from rackstream.operations.raising import offering_views, subscriptions

    payer = signer(account)
    record = open_record(deployments)
    view = offering_views.read_offering(record, cluster_id)
    for line in view.describe():
        click.echo(line)
    for line in offering_views.read_prior_claims(record, view).describe():
        click.echo(f"  {line}")
    for line in offering_views.read_lock_up(record, view):
        click.echo(f"  lock-up: {line}")
    who = investor or str(payer.address)
    if who != str(payer.address):
        click.echo(f"The shares, and any refund, go to {who}, not to the account that pays.")
    if in_all:
        require_nothing_pending(str(payer.address))
    if before := subscriptions.subscribed(record, cluster_id, who):
        click.echo(f"{who} has already subscribed to {before:,} shares.")
        if in_all:
            shares -= before
            if shares <= 0:
                click.echo("nothing sent")
                return
        confirm(f"Subscribe to {shares:,} more, {before + shares:,} in all?", yes)
    paid = subscriptions.subscribe(record, cluster_id, shares, who, payer)
    click.echo(f"{exact_dollars(paid)} paid for {shares:,} shares of {who}")
