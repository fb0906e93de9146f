"""Pledge shares to a module."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals, UtcTime, Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the owner of the shares")
@cluster_option
@click.option(
    "--taker", type=Wallet(), required=True, help="The module. It can deliver the shares to others."
)
@click.option("--shares", "amount", type=SixDecimals(), required=True, help="Number of shares.")
@click.option(
    "--until", type=UtcTime(), help="Expiry in UTC. Default: until the module releases the shares."
)
@click.option(
    "--assign", type=SixDecimals(), help="Number of these shares whose income goes to --payee."
)
@click.option("--payee", type=Wallet(), help="Who receives the assigned income.")
def cli(
    account: str | None,
    cluster_id: int,
    taker: str,
    amount: int,
    until: int | None,
    assign: int | None,
    payee: str | None,
    deployments: Path | None,
) -> None:
    """Pledge shares to a module. Their owner keeps their income and votes."""
    from rackstream.formatting import shares
    from rackstream.operations.clusters import share_of
    from rackstream.operations.encumbrances import assign_income, encumber

    if (assign is None) != (payee is None):
        raise click.UsageError("--assign and --payee need each other")
    owner = signer(account)
    share = share_of(open_record(deployments).system(), cluster_id)
    pledge = encumber(share, taker, amount, until, owner)
    click.echo(f"{shares(pledge.amount)} shares of {owner.address} are pledged to {taker}")
    if assign is not None and payee is not None:
        assign_income(share, taker, assign, payee, owner)
        click.echo(f"the income of {shares(assign)} of them goes to {payee} until the pledge ends")
