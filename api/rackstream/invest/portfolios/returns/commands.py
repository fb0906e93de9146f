"""`rackstream cluster returns`."""

from typing import TYPE_CHECKING

import click

from rackstream.kit.cli.options import Wallet, cluster_argument
from rackstream.own.clusters.commands import cluster

if TYPE_CHECKING:
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run


@cluster.reads("returns", batches=True)
@cluster_argument
@click.option("--owner", type=Wallet(), help="Show only this account.")
async def show_returns(run: Run, cluster_id: int, owner: Address | None) -> None:
    """Show each holder's and lender's annual return (IRR)."""
    from rackstream.invest.portfolios.reader import PortfolioReader
    from rackstream.invest.portfolios.returns.reader import ReturnReader
    from rackstream.invest.portfolios.returns.schemas import returns_answer
    from rackstream.invest.portfolios.returns.tables import returns_tables
    from rackstream.own.income.reader import newest_block

    reading = await newest_block(run.platform)
    reader = ReturnReader(PortfolioReader(run.platform))
    investments = await reader.of_cluster(reading, cluster_id, owner)
    answer = returns_answer(reading.block, cluster_id, investments)
    run.show(answer, *returns_tables(answer))
