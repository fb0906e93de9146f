"""Defines the verbs of `rackstream dev` that need more than the features: the library, or ape."""

from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

import click

import rackstream.library.shortcuts.commands  # noqa: F401
from rackstream.domain.terms import grave_risk
from rackstream.kit.cli.options import InputFile, cluster_argument, token_options
from rackstream.own.platform.commands import dev

__all__ = ["dev", "export_abis"]

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run


@dev.reads("simulate")
@cluster_argument
@click.option("--days", type=int, help="Default: 30.")
@click.option("--uptime", default="100%", show_default=True, help="Share of GPU time in service.")
@click.option("--utilisation", default="70%", show_default=True, help="Share of GPU time in use.")
@click.option("--watts", help="One GPU's mean power. Default: estimated from utilisation.")
@click.option("--rent", metavar="DOLLARS", help="Rent per busy GPU-hour.")
@click.option("--revenue", metavar="DOLLARS", help="Revenue per day, instead of a rent.")
@token_options
@click.option("--model", help="The name under which `cluster sales` shows the tokens.")
@click.option(
    "--plot", type=InputFile(), help="Save a daily chart to this .png, .svg or .pdf file."
)
async def simulate(
    run: Run, /, cluster_id: int, days: int | None, plot: Path | None, **daily: str | None
) -> None:
    """Run days of a cluster on `rackstream local`: report each hour, and pay out each day."""
    from rackstream.library.simulating import run as simulation
    from rackstream.library.simulating.daily_values import DailyValues, count_days

    given = {cluster_id: DailyValues(daily)}
    (result,) = await simulation.simulate(run.platform, given, count_days(days, ()), run.warn)
    run.show(result, *(grave_risk(text) for text in result.warnings), *result.printout.parts)
    if plot is not None:
        result.plot(plot)


@dev.command("export-abis")
@click.option("--check", is_flag=True, help="Only check; exit status 1 if the file is out of date.")
@click.option("--release", metavar="NAME", help="Start a new release with this name, as 1.2.0.")
def export_abis(check: bool, release: str | None) -> None:
    """Compile the contracts and write them to the file of the release in development.

    Services and installed packages read these files instead of compiling. The files of finished
    releases never change.
    """
    if find_spec("ape") is None:
        raise click.ClickException(
            "this command compiles the contracts, so it needs a checkout of the repository"
        )
    from rackstream.chain import contract_releases
    from rackstream.kit.deployment import contract_build
    from rackstream.kit.deployment.artifacts import compiled, is_fresh

    newest = contract_releases.path_of(contract_releases.newest_name())
    if release is None and is_fresh():
        click.echo(f"{newest} is up to date")
    elif check:
        raise click.ClickException(
            f"{newest} differs from the compiled contracts: `rackstream dev export-abis` updates it"
        )
    else:
        click.echo(f"wrote {contract_releases.save(compiled(), release)}")
        click.echo(f"wrote {contract_build.save_sources(contract_releases.newest_name())}")
    if not check:
        contract_build.SOURCES_DIGEST.write_text(f"{contract_build.sources_digest()}\n")
