"""Defines `rackstream backtest`."""

from pathlib import Path
from typing import Any

import click

from rackstream.kit.cli.nouns import SETTINGS, PlainCommand
from rackstream.kit.cli.options import InputFile, json_option


@click.command(cls=PlainCommand, context_settings=SETTINGS)
@click.argument("file", type=InputFile())
@click.option("--prometheus", metavar="URL", help="A Prometheus with the GPUs' metrics.")
@click.option("--days", type=int, help="How many days to read from it. Default: 30.")
@click.option("--until", metavar="DATE", help="The end of the period, in UTC. Default: now.")
@click.option(
    "--selector",
    default="",
    metavar="LABELS",
    help="""Labels that select the GPUs: 'cluster="a"'.""",
)
@click.option("--token-file", type=InputFile(), help="A file with a bearer token for Prometheus.")
@click.option("--tenant", metavar="ID", help="For Mimir or Cortex: the header X-Scope-OrgID.")
@click.option("--trace", type=InputFile(), help="Instead of Prometheus: saved telemetry.")
@click.option("--trace-layout", default="", metavar="KEY=VALUE,…", help="See docs/files.md.")
@click.option(
    "--rent", metavar="DOLLARS", help="Rent per busy GPU-hour. Default: the file's forecast."
)
@click.option(
    "--input-price",
    metavar="DOLLARS",
    help="Price per million input tokens (vLLM or SGLang); replaces --rent.",
)
@click.option("--output-price", metavar="DOLLARS", help="Price per million output tokens.")
@click.option(
    "--vllm-selector",
    metavar="LABELS",
    help="Labels that select the token counters. Default: --selector.",
)
@click.option(
    "--picture",
    type=InputFile(),
    default="backtest.png",
    show_default=True,
    help="The chart's file: .png, .svg or .pdf.",
)
@json_option
def cli(file: Path, token_file: Path | None, picture: Path, is_json: bool, **options: Any) -> None:
    """Show what a cluster would have paid its holders, from its own monitoring.

    FILE has the cluster's costs and loans: `rackstream cluster template` prints one. The command
    needs no chain, database or key.
    """
    from rich.console import Console
    from rich.progress import Progress

    from rackstream.base.files.config import read_text
    from rackstream.base.option_names import spelled_as
    from rackstream.simulate.backtesting.run import backtest

    token = read_text(token_file).strip() if token_file else None
    with spelled_as("flags"), Progress(console=Console(stderr=True), transient=True) as display:
        task = display.add_task("Measuring", total=1)
        result = backtest(
            file, token=token, progress=lambda done: display.update(task, completed=done), **options
        )
    click.echo(result.model_dump_json(by_alias=True, indent=2) if is_json else result)
    result.plot(picture)
    click.echo(f"Drew {picture}", err=True)
