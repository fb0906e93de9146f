"""Reads a holder's income statement from the chain.

1. Find the share tokens that the holder ever held, or from which it was assigned income.
2. For each one, replay the events that change its income stream or the holder's part of it, and
   note what had been earned at each midnight (`features/portfolios/earnings.py`). Shares in
   the holder's loan wallets count as the holder's.
3. Compare the result with the share contract's own figures, to detect a node that lacks old events.
4. List the trades and the payments, including loan payments (`loans.py`, `share_loans.py`).

All contract state is read as of one block, so no archive node is needed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts import ClusterShare, DecodedEvent, totals
from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.concurrency import map_concurrently
from rackstream.domain.signing.eip712 import address_word, word
from rackstream.errors import NotFound
from rackstream.features.history.books import Dated
from rackstream.features.offerings.contract import Offering
from rackstream.features.portfolios.earnings import ShareLedger
from rackstream.features.portfolios.holdings.movements import Movement, movements_of
from rackstream.features.portfolios.ledger import LedgerEntry
from rackstream.features.portfolios.reader import PortfolioReader
from rackstream.features.share_loans.contract import ShareLoans
from rackstream.features.trades.contract import ShareMarket
from rackstream.statement.balances import balance_of, month_totals, transfers_of
from rackstream.statement.income_statement import (
    Balance,
    EarnedDay,
    IncomeStatement,
    PaymentKind,
    Payout,
    Period,
    Share,
    Trade,
    Transfer,
    days_of,
)
from rackstream.statement.loans import LoanPayouts
from rackstream.statement.losses import read_losses
from rackstream.statement.share_loans import ShareLoanPayments
from rackstream.types import Address, ClusterId, Digest

_PARALLEL: Final = 8


class StatementReader(EventReader):
    def __init__(self, platform: Platform) -> None:
        super().__init__(platform.client)
        self._platform = platform
        self._registry = platform.registry
        self._market = platform.find(ShareMarket)
        self._start = platform.block_of("ClusterRegistry")

    async def read(self, holder: Address, period: Period) -> IncomeStatement:
        """Read a holder's statement for a period, as of the newest block.

        Raises:
            NotFound: The holder never had shares or loans here, or its wallet was lost and
                replaced.
            MissingEvents: The node's events do not add up to the contracts' figures.
            Unavailable, ChainError: A request to the node failed.
        """
        to = await self._client.block()
        shares = await self._shares_of(holder, to)
        wallets = {holder}
        earned = list[EarnedDay]()
        paid = list[Payout]()
        loan_wallets = list[Address]()
        interest = list[Payout]()
        transfers = list[Transfer]()
        balances = list[Balance]()
        portfolios = PortfolioReader(self._platform)
        accounts = portfolios.accounts
        pledged = None
        if self._platform.deployment.find(ShareLoans.ABI) is not None:
            pledged = ShareLoanPayments(self._platform, period, to.number)
        for share in shares:
            contract = ClusterShare(self._client, share.address)
            ledger = await ShareLedger.read(self._platform, share.cluster_id, contract, to)
            events = ledger.events
            held = await ledger.wallets_of(holder)
            wallets |= held.own
            loan_wallets += held.loans
            midnights = [period.begin_of(day) for day in period.days()]
            totals_by_source = await ledger.earned(held, midnights)
            for source, sums in totals_by_source.items():
                earned += days_of(period, share, source, sums)
            payouts = await self._payments(share, held.family, events, period, to)
            paid += (payout for payout in payouts if period.contains(int(payout.at.timestamp())))
            trades = [
                entry
                for wallet in held.own
                for entry in await accounts.entries(to, wallet)
                if entry.cluster_id == share.cluster_id
            ]
            movements = await self._movements(contract, held.family, events, trades=trades, to=to)
            transfers += transfers_of(period, share, movements)
            if period.seconds.start <= to.time:
                balance = balance_of(
                    period,
                    share,
                    movements=movements,
                    payouts=payouts,
                    earned=totals_by_source.values(),
                )
                balances.append(balance)
            for loan in held.loans.values():
                assert pledged is not None, "it has found the loan"
                sales, charged = await pledged.read_borrower(loan)
                paid += sales
                interest += charged
        loans = list[list[Payout]]()
        if self._platform.deployment.find(Offering.ABI) is not None:
            lent = LoanPayouts(self._platform, to)
            loans = [payouts async for payouts in lent.of(wallets, period)]
        if pledged is not None:
            received = [await pledged.read_lender(wallet) for wallet in sorted(wallets)]
            loans += (payouts for payouts in received if payouts is not None)
        entries = [row for wallet in sorted(wallets) for row in await accounts.entries(to, wallet)]
        if not shares and not loans and not entries:
            raise NotFound(f"{holder} never had shares or income here", value=holder)
        paid += (payout for payouts in loans for payout in payouts)
        symbols = {
            cluster_id: await (await self._platform.share(cluster_id)).symbol()
            for cluster_id in {entry.cluster_id for entry in entries}
        }
        return IncomeStatement(
            holder=holder,
            wallets=sorted(wallets, key=lambda wallet: (wallet != holder, wallet)),
            year=period.first.year,
            days=(period.first, period.last),
            transfers=sorted(transfers, key=lambda transfer: transfer.movement.time),
            balances=balances,
            months=month_totals(earned, paid),
            losses=await read_losses(portfolios, to, holder, period),
            zone=period.zone.key,
            chain_id=self._platform.chain_id,
            block=to.number,
            block_at=period.time(to.time),
            earned=sorted(earned, key=lambda day: (day.day, day.share.cluster_id)),
            paid=sorted(paid, key=lambda payout: payout.at),
            loan_wallets=loan_wallets,
            interest_paid=sorted(interest, key=lambda payout: payout.at),
            trades=[
                Trade(period.time(entry.time), entry, symbols[entry.cluster_id])
                for entry in sorted(entries, key=lambda entry: entry.time)
                if period.contains(entry.time)
            ],
        )

    async def _movements(
        self,
        share: ClusterShare,
        family: set[Address],
        events: Iterable[DecodedEvent],
        *,
        trades: Sequence[LedgerEntry],
        to: Block,
    ) -> list[Movement]:
        """List all changes of the holder's shares. Raises MissingEvents."""
        own = [
            Dated(await self._time_of(event), event)
            for event in events
            if event.name == "Transfer" and family & {event.fields["from"], event.fields["to"]}
        ]
        movements = list(movements_of(family, own, trades))
        moved = sum(movement.units for movement in movements)
        held = sum([await share.balance_of(wallet, block=to.number) for wallet in family])
        if moved != held:
            raise totals.MissingEvents(f"share {share.address}", "shares", moved, held)
        return movements

    async def _shares_of(self, holder: Address, to: Block) -> list[Share]:
        """Find the share tokens that the holder ever held, or from which it was assigned income."""
        count = await self._registry.cluster_count(block=to.number)
        clusters = await map_concurrently(
            lambda cluster_id: self._registry.cluster(cluster_id, block=to.number),
            range(1, count + 1),
            _PARALLEL,
        )
        by_address = {
            cluster.share: ClusterId(number)
            for number, cluster in enumerate(clusters, 1)
            if cluster.share is not None
        }
        if not by_address:
            return []
        events = contract_abi(ClusterShare.ABI).events
        me = address_word(holder)
        found = set[Address]()
        for topics in (
            [events["Transfer"].topic, None, me],
            [events["IncomeAssigned"].topic, None, None, me],
        ):
            logs = self._client.past_logs(
                addresses=list(by_address),
                topics=topics,
                from_block=self._start,
                to_block=to.number,
            )
            found |= {log.address async for log in logs}
        # Also check balances, which a node still knows after it has deleted old events.
        accounts = await map_concurrently(
            lambda share: ClusterShare(self._client, share).account_state(holder, block=to.number),
            by_address,
            _PARALLEL,
        )
        for share, account in zip(by_address, accounts, strict=True):
            if account.balance or account.earned or account.claimed_usd6:
                found.add(share)
        chosen = sorted(found, key=lambda address: by_address[address])
        return [
            Share(by_address[address], await ClusterShare(self._client, address).symbol(), address)
            for address in chosen
        ]

    async def _payments(
        self,
        share: Share,
        family: set[Address],
        events: Iterable[DecodedEvent],
        period: Period,
        to: Block,
    ) -> list[Payout]:
        claims = list[tuple[DecodedEvent, PaymentKind, Address]]()
        successors = {}
        for event in events:
            if event.name == "HolderRecovered":
                successors[event.fields["lost"]] = event.fields["replacement"]
            elif kind := _kind_of(event, family):
                payee = event.fields["payee"]
                while kind is PaymentKind.ASSIGNED and payee in successors:
                    payee = successors[payee]
                claims.append((event, kind, payee))
        for event in await totals.capital_claims(self._platform, share.cluster_id).events(
            to.number
        ):
            if event.fields["owner"] in family:
                claims.append((event, PaymentKind.CAPITAL, event.fields["payee"]))
        if self._market is not None:
            async for trade in self._events_oldest_first(
                self._market, ("Traded",), self._start, to.number, None, word(share.cluster_id)
            ):
                if trade.fields["seller"] in family:
                    claims.append((trade, PaymentKind.SALE, trade.fields["seller"]))
        times = await map_concurrently(
            lambda claim: self._block_time(claim[0].log.block_number), claims, _PARALLEL
        )
        return [
            Payout(
                at=period.time(at),
                share=share,
                kind=kind,
                amount_usd6=event.fields["amountUsd6"],
                paid_to=payee,
                tx_hash=Digest(event.log.tx_hash),
            )
            for (event, kind, payee), at in zip(claims, times, strict=True)
        ]


def _kind_of(event: DecodedEvent, family: set[Address]) -> PaymentKind | None:
    """Return the kind of payment that the event makes to the holder's wallets, or None."""
    if event.name == "IncomeClaimed" and event.fields["owner"] in family:
        return PaymentKind.INCOME
    if event.name == "AssignedIncomeClaimed" and event.fields["payee"] in family:
        return PaymentKind.ASSIGNED
    return None
