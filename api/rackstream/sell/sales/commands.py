"""`rackstream cluster sales`."""

from typing import TYPE_CHECKING, Final

import click

from rackstream.kit.cli.options import cluster_argument
from rackstream.own.clusters.commands import cluster

if TYPE_CHECKING:
    from collections.abc import Sequence

    from rackstream.kit.cli.run import Run

DAYS_SHOWN: Final = 30
DAY_LIMITS: Final = (1, 366)


@cluster.reads("sales")
@cluster_argument
@click.option(
    "--days",
    type=click.IntRange(*DAY_LIMITS),
    default=DAYS_SHOWN,
    show_default=True,
    help="Number of days (UTC), including today.",
)
@click.option(
    "--gateway",
    "gateways",
    metavar="URL",
    multiple=True,
    help="A gateway to ask, besides the announced ones and this machine's. Repeatable.",
)
async def show_sales(run: Run, cluster_id: int, days: int, gateways: Sequence[str]) -> None:
    """Show the requests, tokens and dollars that a cluster has sold, by day and model."""
    from rackstream.own.income.reader import newest_block
    from rackstream.own.platform.joining import directory_of
    from rackstream.sell.sales import own_gateways
    from rackstream.sell.sales.reader import SalesReader
    from rackstream.sell.sales.schemas import sales_answer
    from rackstream.sell.sales.tables import sales_tables

    urls = [*gateways, *own_gateways.running(run.platform)]
    reader = SalesReader(run.platform, directory_of(run.platform, run.connection), urls)
    found = await reader.read(await newest_block(run.platform), cluster_id, days)
    run.show(sales_answer(found), *sales_tables(found))
    for warning in found.warnings:
        run.warn(f"warning: {warning}")
