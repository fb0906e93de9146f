"""Allow owners to encumber (pledge) their shares to a module."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the admin of the Authority")
@click.option(
    "--taker", type=Wallet(), required=True, help="The module, such as a lending contract."
)
def cli(account: str | None, taker: str, deployments: Path | None) -> None:
    """Allow owners to encumber (pledge) their shares to a module.

    The module can deliver pledged shares to others.
    """
    from rackstream.operations.encumbrances import admit_taker

    admin = signer(account)
    was_new = admit_taker(open_record(deployments).system(), taker, admin)
    click.echo(f"shares {'can now' if was_new else 'could already'} be encumbered to {taker}")
