"""Reads the capital that a holder lost in the clusters that retired in a period."""

from __future__ import annotations

from rackstream.chain.views import Block
from rackstream.features.income.reader import newest_block
from rackstream.features.portfolios.reader import PortfolioReader
from rackstream.statement.income_statement import Loss, Period
from rackstream.types import EPOCH_SECONDS, Address


async def read_losses(
    portfolios: PortfolioReader, to: Block, holder: Address, period: Period
) -> list[Loss]:
    """The amounts are the portfolio's, so they fall if more money arrives later."""
    platform = portfolios.platform
    share_loans = await portfolios.accounts.share_loans.book(to)
    invested = {entry.cluster_id for entry in await portfolios.accounts.entries(to, holder)}
    invested |= {loan.cluster_id for loan in share_loans.parties.of(holder)}
    retired_at = {}
    for cluster_id in invested:
        cluster = await platform.registry.cluster(cluster_id, block=to.number)
        if period.contains(time := cluster.last_epoch * EPOCH_SECONDS):
            retired_at[cluster_id] = time
    if not retired_at:
        return []
    reading = await newest_block(platform)
    account = await portfolios.accounts.read(reading, holder)
    return [
        Loss(period.time(time).date(), position.cluster_id, position.kind, position.lost_usd6)
        for position in await portfolios.positions(reading, account)
        if position.lost_usd6 and (time := retired_at.get(position.cluster_id, 0))
    ]
