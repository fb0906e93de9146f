"""Pay investors back what an offering owes them."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("anybody")
@cluster_option
@click.option("--investor", type=Wallet(), help="Who is paid. Default: who signs.")
@click.option("--all", "everybody", is_flag=True, help="Pay every investor to whom money is due.")
def cli(
    account: str | None,
    cluster_id: int,
    investor: str | None,
    everybody: bool,
    deployments: Path | None,
) -> None:
    """Pay investors back what an offering owes them.

    That is the price of shares that were not issued. If the offering failed or not all hardware was
    delivered, it is also the rest of what the supplier did not get.
    """
    from rackstream.formatting import exact_dollars
    from rackstream.operations.raising import subscriptions

    if everybody and investor is not None:
        raise click.UsageError("--all and --investor exclude each other")
    sender = signer(account)
    record = open_record(deployments)
    if not everybody:
        who = investor or str(sender.address)
        amount, payee = subscriptions.refund(record, cluster_id, who, sender)
        click.echo(f"{exact_dollars(amount)} paid to {payee}")
        return
    count, failed = 0, []
    for one in subscriptions.refund_all(record, cluster_id, sender):
        count += 1
        if one.has_failed:
            failed.append(one.text)
        else:
            click.echo(one.text)
    if not count:
        click.echo("nothing sent: nobody is owed money now")
    if failed:
        listed = "\n".join(failed)
        raise click.ClickException(f"{len(failed)} of {count} refunds failed:\n{listed}")
