"""Defines `rackstream cluster outlook` and `sensitivity`, which project a cluster's payouts."""

import json
from collections.abc import Sequence
from itertools import count, repeat
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from rackstream.domain.types import EPOCH_SECONDS
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.options import CLUSTER_ID, InputFile, json_option, token_options
from rackstream.own.clusters.commands import cluster

if TYPE_CHECKING:
    from rackstream.kit.cli.parts import Part
    from rackstream.kit.cli.run import Run
    from rackstream.own.clusters.outlook import Outlook


@click.argument("cluster_id", metavar="[CLUSTER]", type=CLUSTER_ID, required=False)
@click.option("--file", "path", type=InputFile(), help="A cluster file. No chain is needed.")
@click.option("--price", metavar="DOLLARS", help="Share price. Default: market or issue price.")
@click.option("--rent", metavar="DOLLARS", help="Today's rent for a sold GPU-hour.")
@click.option(
    "--rents",
    metavar="DOLLARS",
    help='One rent for each year, such as "2.00 1.30 1.30". Shows only this case.',
)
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
@click.option("--csv", "csv_path", type=InputFile(), help="Write the middle case's accounts here.")
async def _show(
    run: Run, cluster_id: int, path: None, csv_path: Path | None = None, **typed: object
) -> None:
    """Show the return on $1,000 if rents stay flat, or fall by 10 % or 20 % a year.

    For a live cluster, the outlook is based on its last 30 days. For one that is not live yet, it
    is based on the issuer's forecast. --json adds the cash flow of each month.
    """
    from rackstream.invest.outlooks import reader, schemas, tables
    from rackstream.own.income.reader import newest_block
    from rackstream.own.income.sources import PayerReader

    at = await newest_block(run.platform)
    outlooks = reader.OutlookReader.of(run.platform, PayerReader(run.platform))
    found = await outlooks.read(at, cluster_id)
    outlook = found.outlook.assuming(**typed)
    trend_bps = await outlooks.rent_trend_bps(at, cluster_id)
    parts = [*tables.outlook_parts(outlook, trend_bps), *_write_accounts(outlook, csv_path)]
    run.show(schemas.outlook_answer(outlook, found, trend_bps), *parts)


def _show_file(path: Path, is_json: bool, csv_path: Path | None, **typed: object) -> None:
    from rackstream.invest.outlooks import schemas, tables
    from rackstream.own.clusters.deal import file as deal_file

    outlook = deal_file.read(path).outlook().assuming(**typed)
    parts = [*tables.outlook_parts(outlook), *_write_accounts(outlook, csv_path)]
    _print(schemas.outlook_answer(outlook), parts, is_json=is_json)


def _write_accounts(outlook: Outlook, path: Path | None) -> list[str]:
    """Write the middle case's months, if there is a file for them. Returns a line to print."""
    from rackstream.domain.revenue.outlook.assumptions import MONTH_HOURS
    from rackstream.invest.outlooks.accounts import write_accounts
    from rackstream.own.clusters.outlook import REPAID_SOONER, name_of

    if path is None:
        return []
    if outlook.missing:
        raise click.ClickException(f"{path} was not written. {outlook.missing}")
    case = outlook.middle_case
    now = case.deal.now
    starts = count(now, MONTH_HOURS * EPOCH_SECONDS) if now else repeat(None)
    write_accounts(path, zip(starts, case.accounts(), strict=False))
    written = f"The accounts of the case “{name_of(case)}” are in {path}."
    return [f"{written} {REPAID_SOONER}" if case.is_repaid_sooner else written]


def _print(document: object, parts: Sequence[Part], *, is_json: bool) -> None:
    from rich.console import Console

    from rackstream.kit.cli.json_output import plain
    from rackstream.kit.cli.screen import Screen

    if is_json:
        click.echo(json.dumps(plain(document), indent=2))
    else:
        Screen(Console()).print(*parts)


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
            _show_file(path, ctx.params["is_json"], **typed)


show_outlook: Final = _OutlookVerb("outlook", _show, Needs())
cluster.add_command(show_outlook)


@cluster.command("sensitivity")
@click.argument("path", metavar="FILE", type=InputFile())
@click.option(
    "--rent",
    metavar="DOLLARS",
    default="",
    help='Rents today, such as "1.50 2.00 2.50". Default: 60 to 140 % of the forecast.',
)
@click.option(
    "--utilisation",
    "--utilization",
    "utilisation",
    metavar="PERCENT",
    default="",
    help='Parts of the GPU-hours that are sold, such as "60 80". Default: 50 to 100 %.',
)
@click.option("--rent-change", metavar="PERCENT", help="Annual change in rent. Default: -10%.")
@click.option("--resale", metavar="DOLLARS", help="Price of a GPU at its end of life. Default: 0.")
@json_option
def show_sensitivity(
    path: Path, rent: str, utilisation: str, is_json: bool, **typed: object
) -> None:
    """Show a cluster file's return for each rent and utilisation, without a chain."""
    from rackstream.invest.outlooks.sensitivity import Grid
    from rackstream.own.clusters.deal import file as deal_file

    outlook = deal_file.read(path).outlook().assuming(**typed)
    grid = Grid.of(outlook, rent.split(), utilisation.split())
    _print(grid.rows(), grid.parts(), is_json=is_json)
