"""Defines the subcommands of `rackstream cluster` that show who paid for a cluster's GPUs."""

from typing import TYPE_CHECKING, Final

import click

from rackstream.domain.terms import grave_risk
from rackstream.domain.types import ClusterId
from rackstream.kit.cli.options import cluster_argument
from rackstream.own.clusters.commands import cluster

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

HOURS_SHOWN: Final = 24
COLLECTIONS_SHOWN: Final = 12

hours_option = click.option(
    "--hours",
    type=click.IntRange(1, 24 * 366),
    default=HOURS_SHOWN,
    show_default=True,
    help="Number of hours, up to the current one.",
)


@cluster.reads("quality")
@cluster_argument
@hours_option
async def quality(run: Run, cluster_id: int, hours: int) -> None:
    """Show a cluster's unbilled GPU time and its income from related parties, for each hour."""
    from rackstream.oracle.audit.revenue_auditor import RevenueAuditor
    from rackstream.own.income.tables import quality_table

    auditor = RevenueAuditor(run.platform, ClusterId(cluster_id))
    audited = await auditor.hours(hours)
    run.show([hour.to_json() for hour in audited], quality_table(cluster_id, audited))
    for doubt in await auditor.doubts(hours):
        click.echo(grave_risk(f"{doubt}."), err=True)


@cluster.reads("inference")
@cluster_argument
@click.option(
    "--limit",
    type=click.IntRange(1, 10_000),
    default=COLLECTIONS_SHOWN,
    show_default=True,
    help="Number of payments.",
)
async def inference(run: Run, cluster_id: int, limit: int) -> None:
    """List the most recent inference payments that a cluster has received."""
    from rackstream.sell.payments.allocations import allocations_table, read_allocations

    found = await read_allocations(run.platform, cluster_id, limit)
    none = f"Cluster {cluster_id} has received no payments for inference yet."
    run.show(found, allocations_table(cluster_id, found) if found else none)
