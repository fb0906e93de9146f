"""Reads the capital that a holder lost in a period: in retired clusters, and as advances."""

from collections.abc import Collection

from rackstream.chain.views import Block
from rackstream.domain.types import EPOCH_SECONDS, Address, ClusterId
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.ledger import SUBSCRIBING, TRADING
from rackstream.invest.portfolios.positions import Position, PositionKind
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.invest.statement.income_statement import Loss, Period
from rackstream.kit.caches import cached
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.income.reader import newest_block


class LossReader:
    def __init__(self, portfolios: PortfolioReader, to: Block, period: Period) -> None:
        self._portfolios = portfolios
        self._to = to
        self._period = period

    async def of(self, holder: Address, lent_to: Collection[ClusterId]) -> list[Loss]:
        """The amounts fall if more money arrives later. `lent_to` are the clusters whose loans the
        holder has held, even by transfer."""
        accounts = self._portfolios.accounts
        period = self._period
        share_loans = await accounts.share_loans.book(self._to)
        entries = await accounts.entries(self._to, await accounts.resolve(self._to, holder))
        invested = {entry.cluster_id for entry in entries}
        invested |= {loan.cluster_id for loan in share_loans.parties.of(holder)}
        invested.update(lent_to)
        retired_at = {
            cluster_id: time
            for cluster_id in invested
            if period.contains(time := await self._retired_at(cluster_id))
        }
        ended_at = {
            cluster_id: time
            for cluster_id in invested
            if period.contains(time := await self._ended_badly_at(cluster_id))
        }
        if not (retired_at or ended_at):
            return []
        reading = await self._reading()
        account = await accounts.read(reading, holder)
        advances = [
            Loss(period.time(time).date(), row.reading.cluster_id, PositionKind.SUBSCRIPTION, usd6)
            for row in account.subscriptions
            if (time := ended_at.get(row.reading.cluster_id, 0)) and (usd6 := row.lost_advance_usd6)
        ]
        return advances + [
            Loss(period.time(time).date(), position.cluster_id, position.kind, usd6)
            for position in await self._portfolios.positions(reading, account)
            if (time := retired_at.get(position.cluster_id, 0))
            and (usd6 := await self._lost_usd6(account, position))
        ]

    async def _lost_usd6(self, account: AccountReading, position: Position) -> int:
        """Only shares that were paid for count. The portfolio adds others at their book value."""
        if position.kind is not PositionKind.SHARES:
            return position.lost_usd6
        cluster_id = position.cluster_id
        holding = await self._portfolios.holdings.shares(
            await self._reading(),
            account,
            cluster_id,
            wallets=account.holding_wallets(cluster_id),
            entries=account.entries_in(cluster_id, *SUBSCRIBING, *TRADING),
            at_true_cost=True,
        )
        bought = [lot for lot in holding.lots if not lot.is_received]
        units = sum(lot.units for lot in bought)
        proceeds_usd6 = account.proceeds_usd6.get(cluster_id, 0) * units // (holding.units or 1)
        return max(sum(lot.usd6 for lot in bought) - proceeds_usd6, 0)

    @cached()
    async def _ended_badly_at(self, cluster_id: ClusterId) -> int:
        offerings = self._portfolios.accounts.notices.offerings
        offering = await offerings.at(self._to, cluster_id)
        if offering is None or not offering.has_ended_badly:
            return 0
        return await offerings.reader.ended_at(offering, self._to)

    @cached()
    async def _retired_at(self, cluster_id: ClusterId) -> int:
        registry = self._portfolios.platform.registry
        cluster = await registry.cluster(cluster_id, block=self._to.number)
        return cluster.last_epoch * EPOCH_SECONDS

    @cached(1)
    async def _reading(self) -> BlockReader:
        return await newest_block(self._portfolios.platform)
