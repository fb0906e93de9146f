"""Defines the old names of the commands `rackstream platform` and `rackstream dev`."""

from __future__ import annotations

from copy import copy
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

import click
from ape import chain

from rackstream.cli import dev
from rackstream.cli.legacy.spelling import old, run_with_ape, same, yes_option
from rackstream.cli.scripting import AFTER_REHEARSAL, rehearsed
from rackstream.cli.scripting import REHEARSAL as REHEARSAL
from rackstream.cli.scripting import deploy_script as deploy_script  # for earlier copies
from rackstream.cli.status import status as status_verb
from rackstream.features.platform import commands
from rackstream.features.platform.deploy_command import deploy as deploy_verb

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run


status = same("status", status_verb)
mint_test_usd = same("mint_test_usd", commands.mint)

export_abis = copy(dev.export_abis)
export_abis.name, export_abis.params = "export_abis", list(export_abis.params)


@deploy_script
def deploy(account: str | None, deployments: str | None, **options: Any) -> None:
    """Deploy the contracts, or continue and verify a recorded deployment. Without --network, the
    command only rehearses on a temporary chain."""
    if getattr(chain.provider, "process", None) is None:
        run_with_ape(deploy_verb.action, deploy_verb.needs, deployments, account, **options)
        return
    from rackstream.library import connecting

    # A node that ape started ends with this command.
    click.echo(REHEARSAL)
    with (
        TemporaryDirectory() as scratch,
        connecting.deploy(
            chain.provider, account=account, deployments=scratch, **options
        ) as platform,
    ):
        click.echo(f"{rehearsed(platform, scratch)}\n{AFTER_REHEARSAL}")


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
