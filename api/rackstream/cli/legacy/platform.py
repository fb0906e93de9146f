"""Old spellings of `rackstream platform` and `rackstream dev`."""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING

import click

from rackstream.cli.legacy.spelling import old, same, yes_option
from rackstream.features.platform import commands

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

mint_test_usd = same("mint_test_usd", commands.mint)

export_abis = copy(commands.export_abis)
export_abis.name, export_abis.params = "export_abis", list(export_abis.params)


@old("pause", signer="the guardian")
@click.option("--hours", type=click.IntRange(1, 168), help="How long to pause: at most 168.")
@click.option("--resume", is_flag=True, help="End the pause.")
@yes_option
async def pause(run: Run, hours: int | None, resume: bool) -> None:
    """Pause incoming money, or end the pause. Without an option: show what is paused."""
    if resume and hours is not None:
        raise click.UsageError("--hours and --resume exclude each other")
    if hours is not None:
        await commands.pause.call(run, hours=hours)
    elif resume:
        run.asks = False
        await commands.resume.call(run)
    else:
        await commands.say_pauses(run)
