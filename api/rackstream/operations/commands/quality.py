"""Show unbilled GPU time and income from related parties, by the hour."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option
from rackstream.operations.command_line import command, open_record


@command
@cluster_option
@click.option(
    "--hours",
    type=click.IntRange(1, 24 * 366),
    default=24,
    show_default=True,
    help="Number of hours, up to the current one.",
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def cli(cluster_id: int, hours: int, as_json: bool, deployments: Path | None) -> None:
    """Show unbilled GPU time and income from related parties, by the hour."""
    import json

    from rackstream.cli.console import revenue_audit
    from rackstream.kit.cli.tables import standard_output

    audited = revenue_audit.read_hours(open_record(deployments), cluster_id, hours)
    if as_json:
        click.echo(json.dumps([hour.to_json() for hour in audited], indent=2))
    else:
        standard_output().print(revenue_audit.table(cluster_id, audited))
