"""Reads what an account paid for its shares and loans, and what its transfers were worth."""

from collections.abc import Sequence
from dataclasses import replace

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.contracts.totals import MissingEvents, shares_held
from rackstream.chain.platform import Platform
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.finance.loans.reader.loans import LentReading
from rackstream.invest.history.books import BooksReader
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.holdings.lending import LendingReader
from rackstream.invest.portfolios.holdings.loan_position import LoanPart
from rackstream.invest.portfolios.holdings.movements import MovementKind, movements_of
from rackstream.invest.portfolios.holdings.position import allotted_lot
from rackstream.invest.portfolios.holdings.worth import Holding, ValuedTransfer
from rackstream.invest.portfolios.ledger import SUBSCRIBING, LedgerEntry
from rackstream.own.clusters.reader.blocks import BlockReader


class HoldingReader:
    """Its methods raise Unavailable or ChainError, including MissingEvents."""

    def __init__(self, platform: Platform, books: BooksReader) -> None:
        self.lendings = LendingReader(platform)
        self._platform = platform
        self._books = books

    async def check_transfers(
        self, reading: BlockReader, cluster_id: ClusterId, wallets: set[Address]
    ) -> None:
        """Compare the wallets' transfers with their balances. Trades have no total, so a missing
        transfer is the only sign that one is missing."""
        share = (await reading.cluster(cluster_id)).share
        if share is None:
            return
        platform = self._platform
        contract = platform.contract("ClusterShare", share.address)
        total = shares_held(contract, wallets, platform.block_of("ClusterRegistry"))
        dated = await self._books.transfers_of(share.address, wallets, reading.block)
        transfers = [transfer.event for transfer in dated]
        complete = await total.completed(transfers, reading.block.number)
        listed = sum(map(total.change, transfers))
        if listed != (held := sum(map(total.change, complete))):
            # The transfer has turned up, but the account was read without its trade.
            platform.client.note_gap()
            raise MissingEvents(f"cluster {cluster_id}", total.what, listed, held, show=total.show)

    async def shares(
        self,
        reading: BlockReader,
        account: AccountReading,
        cluster_id: ClusterId,
        *,
        wallets: set[Address],
        entries: Sequence[LedgerEntry],
        at_true_cost: bool = False,
    ) -> Holding:
        """Replay the shares of an account's `wallets`, whose trades here are `entries`. Unless
        `at_true_cost`, the shares of a token issue count as received."""
        holding = Holding()
        share = (await reading.cluster(cluster_id)).share
        if share is None:
            return holding
        transfers = await self._books.transfers_of(share.address, wallets, reading.block)
        if account.is_token_issue(cluster_id) and not at_true_cost:
            entries = [entry for entry in entries if entry.kind not in SUBSCRIBING]
        movements = list(movements_of(wallets, transfers, entries))
        priced = MovementKind.TRADE, MovementKind.ALLOTMENT
        times = [movement.time for movement in movements if movement.kind not in priced]
        sheets = await self._books.balance_sheets(reading, cluster_id, times)
        allotted = allotted_lot(account, cluster_id)
        last_of_day = {movement.time // DAY_SECONDS: movement for movement in movements}
        for movement in movements:
            time = movement.time
            units = movement.units
            if movement.kind is MovementKind.ALLOTMENT:
                holding.trade(time, units, -allotted.part_down(units).usd6)
            elif movement.kind is MovementKind.ISSUE:
                # Otherwise, the first holder on an issuer's list would own the whole cluster.
                holding.receive(time, units, replace(sheets[time], supply=share.supply))
            elif movement.kind is MovementKind.TRADE or movement.counterparty == ZERO_ADDRESS:
                holding.trade(time, units, movement.usd6)
            else:
                holding.transfer(time, units, sheets[time])
            if movement is last_of_day[time // DAY_SECONDS]:
                holding.lots_by_day[time // DAY_SECONDS] = list(holding.lots)
        return holding

    async def loan(
        self, reading: BlockReader, lent: LentReading, index: int, wallets: set[Address]
    ) -> LoanPart:
        """Replay a wallet's part of the cluster's loan at `index`. A move between the lender's own
        `wallets` is no transfer."""
        lending = await self.lendings.read(lent, reading.block)
        moved = [
            flow
            for flow, (_, move) in zip(lending.transfers, lending.moves, strict=True)
            if not {move.fields["from"], move.fields["to"]} <= wallets
        ]
        times = [time for time, _ in moved]
        sheets = await self._books.balance_sheets(reading, lent.cluster_id, times)
        transfers = [
            ValuedTransfer(time, sheets[time].impaired().covered_down(index, owed_usd6))
            for time, owed_usd6 in moved
        ]
        return LoanPart(lent, index, lending, transfers)
