"""Show the price of a GPU-hour: the median of new leases."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.operations.command_line import command, open_record


@command
@click.option("--model", help="A GPU model, such as H100-SXM5-80GB. Default: each one.")
@click.option("--region", help="A region, such as eu-north-1. Default: all together.")
@click.option("--leases", "with_leases", is_flag=True, help="List the leases behind each price.")
def cli(model: str | None, region: str | None, with_leases: bool, deployments: Path | None) -> None:
    """Show the price of a GPU-hour: the median of new leases.

    Every input is an event on chain, so anybody can compute it again.
    """
    from rackstream.cli.console import index_tables
    from rackstream.features.leases.reader.price_index import METHOD, gpu_prices
    from rackstream.kit.cli.tables import standard_output

    output = standard_output()
    block, leases = index_tables.read_new_leases(open_record(deployments))
    prices = gpu_prices(leases, model, region)
    output.print(index_tables.prices_table(block, prices) if prices else "There are no new leases.")
    click.echo(METHOD)
    if leases and not any(one.leases for one in prices):
        known = sorted({f"{one.gpu_model} in {one.region}" for one in leases})
        click.echo(f"There are leases of {', '.join(known)}.")
    if with_leases:
        output.print(*(index_tables.leases_table(one) for one in prices if one.leases))
