"""Issue a cluster's shares to one admitted investor, or to a list of them."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import InputFile, SixDecimals, Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer
from rackstream.tables.layout import Layout
from rackstream.tables.options import layout_option


@command
@account_option("the cluster's issuer")
@cluster_option
@click.option("--to", "wallet", type=Wallet(), help="One investor's wallet; needs --shares.")
@click.option("--shares", "amount", type=SixDecimals(), help="The investor's total allocation.")
@click.option(
    "--csv",
    "path",
    type=InputFile(),
    help="A list of allocations instead, CSV or .xlsx, with the columns wallet and shares.",
)
@layout_option("wallet=NAME,shares=NAME")
def cli(
    account: str | None,
    cluster_id: int,
    wallet: str | None,
    amount: int | None,
    path: Path | None,
    layout: Layout,
    deployments: Path | None,
) -> None:
    """Issue a cluster's shares to one admitted investor, or to a list of them.

    Numbers are totals: shares that a wallet already received are subtracted. The same list can be
    used again, also with new lines or higher numbers.
    """
    from rackstream.formatting import shares
    from rackstream.operations.allocations import read_allocations
    from rackstream.operations.clusters import issue_shares

    issuer = signer(account)
    if path is not None and wallet is None and amount is None:
        allocations = read_allocations(path, layout)
    elif path is None and wallet is not None and amount is not None:
        allocations = {wallet: amount}
    else:
        raise click.UsageError("either --to and --shares are required, or --csv")
    record = open_record(deployments)
    issued = issue_shares(record, record.system(), cluster_id, allocations, issuer)
    for who, units in issued.items():
        click.echo(f"issued {shares(units)} shares of cluster {cluster_id} to {who}")
    if not issued:
        click.echo(f"nothing to issue: all allocations ({len(allocations)}) are already issued")
