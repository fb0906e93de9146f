"""Add to a reporter operator's bond or withdraw it."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the operator")
@click.option("--add", type=SixDecimals(), help="Dollars to add to the bond.")
@click.option(
    "--leave", is_flag=True, help="Request the bond back. It stays liable for another 14 days."
)
@click.option("--withdraw", is_flag=True, help="Withdraw the bond after these 14 days.")
def cli(
    account: str | None, add: int | None, leave: bool, withdraw: bool, deployments: Path | None
) -> None:
    """Add to a reporter operator's bond or withdraw it. Without an option: show it."""
    from rackstream.operations.reporting import reporters

    if (add is not None) + leave + withdraw > 1:
        raise click.UsageError("--add, --leave and --withdraw exclude each other")
    operator = signer(account)
    system = open_record(deployments).system()
    if add is not None:
        reporters.add_bond(system, operator, add)
    elif leave:
        system.reporter_registry.requestExit(sender=operator)
    elif withdraw:
        system.reporter_registry.withdrawBond(sender=operator)
    click.echo(reporters.describe_operator(system, str(operator.address)))
