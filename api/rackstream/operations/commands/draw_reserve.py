"""Pay for hardware from a cluster's replacement reserve."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Reference, SixDecimals, Wallet, cluster_option
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)


@command
@account_option("the cluster's trustee")
@cluster_option
@click.option("--dollars", "amount", type=SixDecimals(), help="The amount.")
@click.option("--payee", type=Wallet(), help="Who is paid, such as the seller of a GPU.")
@click.option(
    "--reference",
    type=Reference(),
    help="The purchase document's SHA-256, or a text of up to 32 bytes.",
)
@yes_option
def cli(
    account: str | None,
    cluster_id: int,
    amount: int | None,
    payee: str | None,
    reference: bytes | None,
    yes: bool,
    deployments: Path | None,
) -> None:
    """Pay for hardware from a cluster's reserve. Without an option: show what the reserve holds.

    The same amount is paid to a payee once for each reference.
    """
    from rackstream.formatting import exact_dollars
    from rackstream.operations.income import draw_reserve, reserve_of

    record = open_record(deployments)
    system = record.system()
    if amount is not None or payee is not None or reference is not None:
        if amount is None or payee is None or not reference:
            raise click.UsageError("--dollars, --payee and --reference are required together")
        trustee = signer(account)
        confirm(f"Pay {exact_dollars(amount)} from cluster {cluster_id}'s reserve to {payee}?", yes)
        was_new = draw_reserve(record, cluster_id, amount, payee, reference, trustee)
        click.echo(
            f"{exact_dollars(amount)} paid to {payee}"
            if was_new
            else f"nothing sent: {payee} already got {exact_dollars(amount)} for this reference"
        )
    click.echo(f"reserve of cluster {cluster_id}: {exact_dollars(reserve_of(system, cluster_id))}")
