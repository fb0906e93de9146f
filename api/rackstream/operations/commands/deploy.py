"""Deploy the contracts, or continue and verify a recorded deployment."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet
from rackstream.operations.command_line import Function, account_option, command, signer
from rackstream.types import DISPUTE_WINDOW_SECONDS

_SYSTEM_ROLES = ("admin", "registrar", "guardian", "compliance", "oracle-admin", "arbiter")


def _role_options(function: Function) -> Function:
    for role in reversed(_SYSTEM_ROLES):
        function = click.option(
            f"--{role}",
            type=Wallet(),
            help=f"Account with the {role} role. Default on a local chain: the deployer.",
        )(function)
    return function


@command
@account_option("the deployer")
@click.option(
    "--stablecoin",
    type=Wallet(),
    help="Stablecoin with 6 decimals. Default on a local chain: a new TestUsd.",
)
@click.option(
    "--test-dollar",
    is_flag=True,
    help="On a test network: deploy a stablecoin without value, which the deployer can mint.",
)
@click.option(
    "--kyc-provider",
    "kyc_providers",
    type=Wallet(),
    multiple=True,
    help="Account that admits investors. Repeatable. Default on a local chain: the deployer.",
)
@click.option(
    "--dispute-window",
    "dispute_window_seconds",
    type=click.IntRange(0, 86_400),
    default=DISPUTE_WINDOW_SECONDS,
    show_default=True,
    metavar="SECONDS",
    help="How long the hourly figures can be disputed. Only for a new deployment; later:"
    " `rackstream run set_reporters --dispute-window`.",
)
@click.option(
    "--discard-record", is_flag=True, help="Delete the record of a local chain that is gone."
)
@click.option(
    "--unreleased",
    is_flag=True,
    help="Allow contracts that belong to no release on a chain that is not local.",
)
@_role_options
def cli(
    account: str | None,
    stablecoin: str | None,
    test_dollar: bool,
    kyc_providers: tuple[str, ...],
    dispute_window_seconds: int,
    discard_record: bool,
    unreleased: bool,
    deployments: Path | None,
    **holders: str | None,
) -> None:
    """Deploy the contracts, or continue and verify a recorded deployment.

    A new deployment uses the newest contract release. Recorded contracts are compared with the
    chain and their own release, and are never deployed again. Roles that somebody holds need not be
    named again.
    """
    from rackstream.chain.deployments import DIRECTORY
    from rackstream.deployment.record import Record
    from rackstream.deployment.role_holders import granted_so_far
    from rackstream.deployment.rollout import (
        holders_of,
        is_temporary_chain,
        rehearse,
        roll_out,
    )
    from rackstream.operations.command_line import require_own

    if test_dollar and stablecoin is not None:
        raise click.UsageError("--stablecoin and --test-dollar exclude each other")
    require_own(deployments)
    deployer = signer(account)
    known = {} if is_temporary_chain() else granted_so_far(Record(deployments or DIRECTORY))
    chosen = holders_of(
        deployer,
        {role: who or next(iter(known.get(role, ())), None) for role, who in holders.items()},
        kyc_providers or tuple(known.get("kyc_provider", ())),
    )
    if is_temporary_chain():
        lines = rehearse(deployer, chosen, stablecoin)
    else:
        lines = roll_out(
            deployer,
            chosen,
            stablecoin,
            deployments,
            discard=discard_record,
            unreleased=unreleased,
            test_dollar=test_dollar,
            dispute_window_seconds=dispute_window_seconds,
        )
    for line in lines:
        click.echo(line)
