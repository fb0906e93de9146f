"""Release shares that were pledged to the account, or an expired pledge to another taker."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals, Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the taker; for --expired anybody")
@cluster_option
@click.option("--owner", type=Wallet(), required=True, help="Owner of the shares.")
@click.option("--shares", "amount", type=SixDecimals(), help="Number of shares. Default: all.")
@click.option(
    "--expired", type=Wallet(), metavar="TAKER", help="Release an expired pledge to TAKER instead."
)
def cli(
    account: str | None,
    cluster_id: int,
    owner: str,
    amount: int | None,
    expired: str | None,
    deployments: Path | None,
) -> None:
    """Release shares that were pledged to the account, or an expired pledge to another taker."""
    from rackstream.formatting import shares
    from rackstream.operations.clusters import share_of
    from rackstream.operations.encumbrances import release, release_expired

    if expired is not None and amount is not None:
        raise click.UsageError(
            "--expired releases all shares of the pledge, so it excludes --shares"
        )
    sender = signer(account)
    share = share_of(open_record(deployments).system(), cluster_id)
    if expired is None:
        released = release(share, owner, amount, sender)
    else:
        released = release_expired(share, owner, expired, sender)
    click.echo(f"{shares(released)} shares of {owner} released")
