"""Propose to sell a cluster with its debts, and retire it."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import DOCUMENT_HELP, Reference, SixDecimals, Wallet, cluster_option
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)


@command
@account_option("sponsor, trustee or the lenders' lead agent; the others agree with `consent`")
@cluster_option
@click.option("--price", type=SixDecimals(), required=True, help="Dollars that the payer pays.")
@click.option("--payer", type=Wallet(), required=True, help="The buyer, or the insurer.")
@click.option(
    "--kind",
    type=click.Choice(["sale", "insurance", "other"]),
    default="sale",
    show_default=True,
    help="Where the money comes from.",
)
@click.option("--document", type=Reference(), required=True, help=DOCUMENT_HELP)
@yes_option
def cli(
    account: str | None,
    cluster_id: int,
    price: int,
    payer: str,
    kind: str,
    document: bytes,
    yes: bool,
    deployments: Path | None,
) -> None:
    """Propose to sell a cluster with its debts and retire it for good, and agree to that.

    Once all have agreed and 14 days have passed, the payer runs `act`. Lenders are repaid first.
    """
    from rackstream.deployment.financing_contracts import vehicle_of
    from rackstream.operations.lending import borrowing, consents
    from rackstream.operations.lifecycle.retirement import ProceedsKind

    office = signer(account)
    record = open_record(deployments)
    vehicle = vehicle_of(record, cluster_id)
    division = borrowing.divide(record.system(), vehicle, price)
    call = borrowing.winding_up(vehicle, payer, price, ProceedsKind[kind.upper()], document)
    click.echo("\n".join(call.describe(record, vehicle)))
    click.echo("If it were done now:")
    for line in division.describe():
        click.echo(f"  {line}")
    confirm("Agree to this?", yes)
    click.echo(consents.say(record, vehicle, call, office))
