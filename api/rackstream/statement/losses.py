"""Reads the capital that a holder lost in the clusters that retired in a period."""

from __future__ import annotations

from rackstream.chain.views import Block
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.income.reader import newest_block
from rackstream.features.portfolios.reader import PortfolioReader
from rackstream.kit.caches import cached
from rackstream.statement.income_statement import Loss, Period
from rackstream.types import EPOCH_SECONDS, Address, ClusterId


class LossReader:
    def __init__(self, portfolios: PortfolioReader, to: Block, period: Period) -> None:
        self._portfolios = portfolios
        self._to = to
        self._period = period

    async def of(self, holder: Address) -> list[Loss]:
        """The amounts are the portfolio's, so they fall if more money arrives later."""
        accounts = self._portfolios.accounts
        period = self._period
        share_loans = await accounts.share_loans.book(self._to)
        invested = {entry.cluster_id for entry in await accounts.entries(self._to, holder)}
        invested |= {loan.cluster_id for loan in share_loans.parties.of(holder)}
        retired_at = {
            cluster_id: time
            for cluster_id in invested
            if period.contains(time := await self._retired_at(cluster_id))
        }
        if not retired_at:
            return []
        reading = await self._reading()
        account = await accounts.read(reading, holder)
        return [
            Loss(period.time(time).date(), position.cluster_id, position.kind, position.lost_usd6)
            for position in await self._portfolios.positions(reading, account)
            if position.lost_usd6 and (time := retired_at.get(position.cluster_id, 0))
        ]

    @cached()
    async def _retired_at(self, cluster_id: ClusterId) -> int:
        registry = self._portfolios.platform.registry
        cluster = await registry.cluster(cluster_id, block=self._to.number)
        return cluster.last_epoch * EPOCH_SECONDS

    @cached(1)
    async def _reading(self) -> BlockReader:
        return await newest_block(self._portfolios.platform)
