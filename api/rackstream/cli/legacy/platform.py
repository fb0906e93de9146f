"""Defines the old names of the commands `rackstream platform` and `rackstream dev`."""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from functools import wraps
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

import click
from ape import chain

from rackstream.cli import dev
from rackstream.cli.legacy.spelling import NetworkCommand, old, run_with_ape, same, yes_option
from rackstream.cli.status import status as status_verb
from rackstream.errors import InvalidInput
from rackstream.features.platform import commands
from rackstream.features.platform.deploy_command import deploy as deploy_verb
from rackstream.features.platform.deploy_command import deploy_options
from rackstream.option_names import spelled_as

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

REHEARSAL = (
    "Rehearsal on a temporary chain, which ends with this command; nothing is recorded. For a"
    " chain that stays, start `anvil` and add --network ethereum:local:http://127.0.0.1:8545"
)

status = same("status", status_verb)
mint_test_usd = same("mint_test_usd", commands.mint)

export_abis = copy(dev.export_abis)
export_abis.name, export_abis.params = "export_abis", list(export_abis.params)


def deploy_script(function: Callable[..., None]) -> click.Command:
    """Make a command with the options of `ape run deploy`."""

    @wraps(function)
    def script(**options: object) -> None:
        try:
            with spelled_as("flags"):
                function(**options)
        except InvalidInput as error:
            # Unwrap click's usage error, which names the flags and exits with status 2.
            if isinstance(error.__cause__, click.UsageError):
                raise error.__cause__ from None
            raise

    decorated: Callable[..., None] = script
    account = "The deployer. Default on a local chain: TEST::0."
    folder = "Folder of the deployment records (default: deployments/)."
    for decorate in (
        click.option(
            "--deployments", metavar="FOLDER", envvar="RACKSTREAM_DEPLOYMENTS_DIR", help=folder
        ),
        deploy_options,
        click.option("--account", metavar="ALIAS", help=account),
    ):
        decorated = decorate(decorated)
    return click.command("deploy", cls=NetworkCommand)(decorated)


@deploy_script
def deploy(account: str | None, deployments: str | None, **options: Any) -> None:
    """Deploy the contracts, or continue and verify a recorded deployment. Without --network, the
    command only rehearses on a temporary chain."""
    with TemporaryDirectory() as scratch:
        # A node that ape started ends with this command.
        if getattr(chain.provider, "process", None) is not None:
            click.echo(REHEARSAL)
            deployments = scratch
        run_with_ape(deploy_verb.action, deploy_verb.needs, deployments, account, **options)


@old("pause", signer="the guardian")
@click.option("--hours", type=click.IntRange(1, 168), help="How long to pause: at most 168.")
@click.option("--resume", is_flag=True, help="End the pause.")
@yes_option
async def pause(run: Run, hours: int | None, resume: bool) -> None:
    """Pause incoming money, or end the pause. Without an option, show what is paused."""
    if resume and hours is not None:
        raise click.UsageError("--hours and --resume exclude each other")
    if hours is not None:
        await commands.pause.call(run, hours=hours)
    elif resume:
        run.asks = False
        await commands.resume.call(run)
    else:
        await commands.say_pauses(run)
