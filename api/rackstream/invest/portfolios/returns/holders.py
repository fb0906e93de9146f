"""Lists a holder's cash flows in one cluster: trades, daily income, and the proceeds of a sale."""

import asyncio
from collections.abc import Iterable, Sequence
from itertools import pairwise

from rackstream.chain.contracts import CapitalProceeds, ClusterShare, DecodedEvent, totals
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.views import Block
from rackstream.domain.revenue.rate_of_return import CashFlow
from rackstream.domain.revenue.stream.share_replay import LEDGER_EVENTS
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.earnings import HolderWallets, ShareLedger, Source
from rackstream.invest.portfolios.holdings.worth import Holding
from rackstream.invest.portfolios.ledger import SUBSCRIBING, EntryKind
from rackstream.invest.portfolios.positions import held_units
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.invest.portfolios.returns.investment import Ledger
from rackstream.own.clusters.reader.blocks import BlockReader


class HolderFlows:
    """Follows the events of one cluster's share. Raises Unavailable or ChainError."""

    def __init__(
        self, portfolios: PortfolioReader, cluster_id: ClusterId, share: ClusterShare
    ) -> None:
        platform = portfolios.platform
        self._platform = platform
        self._holdings = portfolios.holdings
        self._cluster_id = cluster_id
        self._share = share
        self._events = FollowedEvents(
            share, sorted(LEDGER_EVENTS), platform.block_of("ClusterRegistry")
        )
        self._proceeds = FollowedEvents.of(totals.proceeds(platform, cluster_id))

    async def share_ledger(self, block: Block) -> ShareLedger:
        ledger = ShareLedger(self._platform, self._cluster_id, self._share, block)
        ledger.events = await self._events.until(block.number)
        return ledger

    async def ledger(
        self,
        reading: BlockReader,
        shares: ShareLedger,
        account: AccountReading,
        wallets: HolderWallets,
    ) -> Ledger | None:
        """Return None if the account has never held or subscribed to these shares."""
        block = account.block
        family = wallets.family
        moves = [event for event in shares.events if _crosses(event, family)]
        entries = [
            entry
            for entry in account.entries
            if entry.cluster_id == self._cluster_id and entry.kind is not EntryKind.LOAN
        ]
        if not moves and all(entry.kind is EntryKind.SUPPORT for entry in entries):
            return None
        flows = [CashFlow(entry.time, entry.usd6) for entry in entries]
        for row in account.subscriptions:
            if row.reading.cluster_id == self._cluster_id:
                flows.append(CashFlow(block.time, row.reading.refundable_usd6))
        if moves:
            since = await self._events.time_of(moves[0])
            income, proceeds = await asyncio.gather(
                self._income(shares, wallets, since, block), self._sale_proceeds(family, block)
            )
            flows += income + proceeds
        holding = Holding()
        unpriced = SUBSCRIBING if account.is_token_issue(self._cluster_id) else ()
        if has_bought := any(entry.units > 0 for entry in entries if entry.kind not in unpriced):
            holding = await self._holdings.shares(
                reading, account, self._cluster_id, wallets=family, entries=entries
            )
        refunds = account.entries_in(self._cluster_id, EntryKind.WITHDRAWAL, EntryKind.REFUND)
        is_paid_out = bool(account.proceeds_usd6.get(self._cluster_id))
        return Ledger(
            payments=sorted(flow for flow in flows if flow.usd6),
            refunds=[CashFlow(entry.time, entry.usd6) for entry in refunds],
            transfers=holding.transfers,
            has_bought=has_bought,
            lots_by_day=holding.lots_by_day,
            is_open=held_units(account)[self._cluster_id] > 0 and not is_paid_out,
        )

    async def _income(
        self, shares: ShareLedger, wallets: HolderWallets, since: int, block: Block
    ) -> list[CashFlow]:
        """List each day's income in UTC. It streams by the second, so it is dated at midday."""
        midnight = since - since % DAY_SECONDS + DAY_SECONDS
        bounds = [since, *range(midnight, block.time, DAY_SECONDS), block.time]
        try:
            earned = await shares.earned(wallets, bounds)
        except MissingEvents:
            # The next call would find the same gap among the cached events.
            await self._events.read_again()
            raise
        sums = map(sum, zip(earned[Source.SHARES], earned[Source.COLLATERAL], strict=True))
        return flows_between(bounds, sums)

    async def _sale_proceeds(self, family: set[Address], block: Block) -> list[CashFlow]:
        """Spread the holder's proceeds, claimed or not, over the deposits that they came from."""
        deposits = await self._proceeds.until(block.number)
        if not deposits:
            return []
        capital = self._platform.get(CapitalProceeds)
        own_usd6 = 0
        for wallet in family:
            for figure in ("capitalPaidUsd6", "claimableCapitalUsd6"):
                own_usd6 += await capital.read(figure, self._cluster_id, wallet, block=block.number)
        flows = []
        before = 0
        for deposit in deposits:
            after = own_usd6 * deposit.fields["totalUsd6"] // deposits[-1].fields["totalUsd6"]
            flows.append(CashFlow(await self._proceeds.time_of(deposit), after - before))
            before = after
        return flows


def _crosses(event: DecodedEvent, family: set[Address]) -> bool:
    """Whether an event moves shares between the holder's wallets and those of others."""
    fields = event.fields
    return event.name == "Transfer" and (fields["from"] in family) != (fields["to"] in family)


def flows_between(times: Sequence[int], totals_usd6: Iterable[int]) -> list[CashFlow]:
    """Turn the running totals at these times into one flow in the middle of each period."""
    return [
        CashFlow((start + end) // 2, after - before)
        for (start, before), (end, after) in pairwise(zip(times, totals_usd6, strict=True))
    ]
