"""Defines the command `rackstream cluster outlook`, which projects a cluster's payouts."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from rackstream.features.clusters.commands import cluster
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.options import CLUSTER_ID, InputFile, token_options

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run


@click.argument("cluster_id", metavar="[CLUSTER]", type=CLUSTER_ID, required=False)
@click.option("--file", "path", type=InputFile(), help="A cluster file. No chain is needed.")
@click.option("--price", metavar="DOLLARS", help="Share price. Default: market or issue price.")
@click.option("--rent", metavar="DOLLARS", help="Today's rent for a sold GPU-hour.")
@click.option(
    "--utilisation",
    "--utilization",
    "utilisation",
    metavar="PERCENT",
    help="The part of the GPU-hours that is sold.",
)
@click.option(
    "--rent-change",
    metavar="PERCENT",
    help="Annual change in rent, such as -15%. Shows only this case.",
)
@click.option("--resale", metavar="DOLLARS", help="Price of a GPU at its end of life. Default: 0.")
@token_options
async def _show(run: Run, cluster_id: int, path: None, **typed: object) -> None:
    """Show the return on $1,000 if rents stay flat, or fall by 10 % or 20 % a year.

    For a live cluster, the outlook is based on its last 30 days. For one that is not live yet, it
    is based on the issuer's forecast. --json adds the cash flow of each month.
    """
    from rackstream.features.income.reader import newest_block
    from rackstream.features.income.sources import PayerReader
    from rackstream.features.outlooks import reader, schemas, tables

    at = await newest_block(run.platform)
    outlooks = reader.OutlookReader.of(run.platform, PayerReader(run.platform))
    found = await outlooks.read(at, cluster_id)
    outlook = found.outlook.assuming(**typed)
    trend_bps = await outlooks.rent_trend_bps(at, cluster_id)
    run.show(
        schemas.outlook_answer(outlook, found, trend_bps), *tables.outlook_parts(outlook, trend_bps)
    )


def _show_file(path: Path, is_json: bool, typed: dict[str, object]) -> None:
    from rackstream.features.clusters import cluster_file
    from rackstream.features.outlooks import schemas, tables
    from rackstream.kit.cli.json_output import plain
    from rackstream.kit.cli.tables import standard_output

    outlook = cluster_file.read(path, needs_gpus=False).outlook().assuming(**typed)
    if is_json:
        click.echo(json.dumps(plain(schemas.outlook_answer(outlook)), indent=2))
    else:
        standard_output().print(*tables.outlook_parts(outlook), sep="\n", highlight=False)


class _OutlookVerb(Verb[...]):
    """The outlook command. If `--file` is given, it does not connect to a chain."""

    def invoke(self, ctx: click.Context) -> None:
        from rackstream.kit.cli.failures import reported

        typed = {str(parameter.name): ctx.params[str(parameter.name)] for parameter in self.own}
        cluster_id = typed.pop("cluster_id")
        path = typed.pop("path")
        if (cluster_id is None) == (path is None):
            raise click.UsageError("name either a cluster or --file", ctx)
        if path is None:
            super().invoke(ctx)
            return
        with reported():
            _show_file(path, ctx.params["is_json"], typed)


show_outlook: Final = _OutlookVerb("outlook", _show, Needs())
cluster.add_command(show_outlook)
