"""Reads which of an account's shares were bought at which price, and which were transferred."""

from __future__ import annotations

from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.history.books import BooksReader
from rackstream.features.loans.reader.loans import LentReading
from rackstream.features.portfolios.account import AccountReading
from rackstream.features.portfolios.holdings.movements import Movement, MovementKind, movements_of
from rackstream.features.portfolios.holdings.position import allotted_lot, trades_in
from rackstream.features.portfolios.holdings.transfers import LoanTransfers, replay_transfers
from rackstream.features.portfolios.holdings.worth import Holding, Lot, Prices
from rackstream.features.portfolios.positions import held_units, loans_in
from rackstream.features.trades.reader import ShareOfferReader
from rackstream.kit.caches import cached
from rackstream.types import Address, ClusterId


class HoldingReader:
    """Its methods raise Unavailable or ChainError."""

    def __init__(self, books: BooksReader, offers: ShareOfferReader) -> None:
        self._books = books
        self._offers = offers

    async def read(
        self, reading: BlockReader, account: AccountReading, cluster_id: ClusterId
    ) -> Holding:
        """The cluster's past is read only if the account has both purchases and transfers."""
        allotted = allotted_lot(account, cluster_id)
        trades = trades_in(account, cluster_id)
        held = held_units(account)[cluster_id]
        holding = Holding()
        if not allotted.units and all(trade.units < 0 for trade in trades):
            if held:
                holding.receive(held)
            return holding
        if held != allotted.units + sum(trade.units for trade in trades):
            return await self._replay(reading, account, cluster_id)
        holding.trade(allotted.units, -allotted.usd6)
        for trade in trades:
            holding.trade(trade.units, trade.usd6)
        if holding.bought_units != held:
            # Transfers that cancel out have let the account sell shares before it bought them.
            return await self._replay(reading, account, cluster_id)
        return holding

    async def loan_transfers(
        self, account: AccountReading, cluster_id: ClusterId
    ) -> dict[LentReading, LoanTransfers]:
        """The result is empty if the account holds as many vault shares as it paid for."""
        loans, deposits = loans_in(account, cluster_id)
        if sum(lent.vault_shares for lent in loans) == sum(entry.units for entry in deposits):
            return {}
        transfers = {}
        for lent in loans:
            rate_bps, events = await self._books.loan(lent.loan, account.block.number)
            transfers[lent] = replay_transfers(
                account.owner, events, rate_bps=rate_bps, unbooked_usd6=lent.unbooked_usd6
            )
        return transfers

    async def _replay(
        self, reading: BlockReader, account: AccountReading, cluster_id: ClusterId
    ) -> Holding:
        books = await self._books.read(reading, cluster_id)
        wallets = {account.owner, *(loan.history.wallet for loan in account.own_loans)}
        entries = [entry for entry in account.entries if entry.cluster_id == cluster_id]
        movements = list(movements_of(wallets, books.transfers, entries))
        times = [movement.time for movement in movements]
        *indexes, present_index = books.income_indexes([*times, reading.block.time])
        allotted = allotted_lot(account, cluster_id)
        holding = Holding()
        for movement, index, book_usd6 in zip(
            movements, indexes, books.book_values_down(times), strict=True
        ):
            holding.accrue(index)
            units = movement.units
            if movement.kind is MovementKind.TRADE:
                holding.trade(units, movement.usd6)
            elif movement.kind is MovementKind.ALLOTMENT and allotted.units:
                holding.trade(units, -allotted.part_down(units).usd6)
            elif units > 0:
                holding.receive(units)
            else:
                bids = await self._bids_at(movement, cluster_id, account.owner)
                holding.send(-units, Prices(book_usd6, bids))
        holding.accrue(present_index)
        return holding

    @cached()
    async def _bids_at(
        self, movement: Movement, cluster_id: ClusterId, owner: Address
    ) -> list[Lot]:
        """List the bids that were open to `owner`. Only an archive node could tell whether their
        makers had the money, so that is assumed."""
        book = await self._offers.history(movement.block)
        bids = [
            offer
            for offer in book.open_offers(movement.time, cluster_id)
            if not offer.terms.is_sale
            and offer.terms.maker != owner
            and offer.terms.reserved_for in (None, owner)
        ]
        bids.sort(key=lambda bid: -bid.terms.price_usd6)
        return [Lot(bid.left, bid.terms.quote_usd6(bid.left)) for bid in bids]
