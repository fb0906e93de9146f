"""Schedule the next set of reporters, or set the dispute window."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the oracle's admin; for --activate anybody")
@click.option(
    "--activate", is_flag=True, help="Activate the scheduled set and new keys that are due."
)
@click.option("--withdraw", is_flag=True, help="Withdraw the scheduled set.")
@click.option(
    "--dispute-window",
    type=click.IntRange(0, 86_400),
    metavar="SECONDS",
    help="How long figures can be disputed before they are final. 0: they cannot be.",
)
@click.argument("operators", type=Wallet(), nargs=-1)
def cli(
    account: str | None,
    activate: bool,
    withdraw: bool,
    dispute_window: int | None,
    operators: tuple[str, ...],
    deployments: Path | None,
) -> None:
    """Schedule the next set of reporters, or set the dispute window. Without an option: show both.

    OPERATORS are the accounts of registered operators, in the order in which their reporters
    propose reports. Anybody can activate the set a day later, the first set at once (--activate).
    """
    from rackstream.operations.reporting import reporters

    if activate + withdraw + bool(operators) > 1:
        raise click.UsageError("OPERATORS, --activate and --withdraw exclude each other")
    system = open_record(deployments).system()
    registry = system.reporter_registry
    if operators:
        reporters.schedule(system, operators, signer(account))
    elif withdraw:
        registry.withdrawSet(sender=signer(account))
    elif activate:
        registry.activate(sender=signer(account))
    if dispute_window is not None:
        system.oracle.setDisputeWindow(dispute_window, sender=signer(account))
    for line in reporters.describe(system):
        click.echo(line)
    click.echo(f"dispute window: {int(system.oracle.disputeWindowSeconds()):,} s")
