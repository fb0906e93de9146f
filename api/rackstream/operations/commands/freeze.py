"""Freeze a wallet's shares, or confirm, lift or end a freeze."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import DOCUMENT_HELP, Reference, SixDecimals, Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the transfer agent; for confirm the trustee; for lapse anybody")
@cluster_option
@click.option("--wallet", type=Wallet(), required=True, help="The holder's wallet.")
@click.option("--shares", "amount", type=SixDecimals(), help="Total number of frozen shares.")
@click.option("--whole", is_flag=True, help="Freeze all shares, also later ones, and their income.")
@click.option("--reference", type=Reference(), help=DOCUMENT_HELP)
@click.option(
    "--act",
    type=click.Choice(["freeze", "confirm", "lift", "lapse"]),
    default="freeze",
    show_default=True,
    help="confirm: until lifted. lift: lower to --shares (default 0). lapse: end a freeze that was"
    " not confirmed in time.",
)
def cli(
    account: str | None,
    cluster_id: int,
    wallet: str,
    amount: int | None,
    whole: bool,
    reference: bytes | None,
    act: str,
    deployments: Path | None,
) -> None:
    """Freeze a wallet's shares, or confirm, lift or end a freeze.

    A freeze takes effect at once and expires unless the trustee confirms it in time.
    """
    from rackstream.formatting import shares, utc
    from rackstream.operations import orders

    office = signer(account)
    system = open_record(deployments).system()
    if act == "freeze":
        if (amount is None) != whole or not reference:
            raise click.UsageError("--reference is required, and either --shares or --whole")
        until = orders.freeze(
            system,
            cluster_id,
            wallet,
            orders.WHOLE if amount is None else amount,
            reference,
            office,
        )
        what = "all shares and income" if amount is None else f"{shares(amount)} shares"
        click.echo(
            f"{what} of {wallet} are frozen until {utc(until)}, or until lifted if the trustee"
            " confirms the freeze"
        )
    elif act == "confirm":
        orders.confirm_freeze(system, cluster_id, wallet, office)
        click.echo(f"the freeze of {wallet} is confirmed and lasts until it is lifted")
    elif act == "lift":
        orders.unfreeze(system, cluster_id, wallet, amount or 0, office)
        click.echo(f"{shares(amount or 0)} shares of {wallet} remain frozen")
    else:
        orders.lapse_freeze(system, cluster_id, wallet, office)
        click.echo(f"the unconfirmed freeze of {wallet} has ended")
