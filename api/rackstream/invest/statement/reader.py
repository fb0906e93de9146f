"""Reads a holder's income statement from the chain.

1. Find the share tokens that the holder ever held, or from which it was assigned income.
2. For each one, replay the events that change its income stream or the holder's part of it, and
   note what had been earned at each midnight (`invest/portfolios/earnings.py`). Shares in
   the holder's loan wallets count as the holder's, and so do its lost wallets (`Recoveries.taxed`).
3. Compare the result with the share contract's own figures, to detect a node that lacks old events.
4. List the trades and the payments, including loan payments (`loans.py`, `share_loans.py`).
5. Follow each cluster's money to the holder, month by month (`cluster_reader.py`).

All contract state is read as of one block, so no archive node is needed.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts import ClusterShare, DecodedEvent, InferencePayments, totals
from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import price
from rackstream.domain.signing.eip712 import address_word, word
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.invest.history.dated import Dated
from rackstream.invest.portfolios.earnings import HolderWallets, ShareLedger
from rackstream.invest.portfolios.holdings.movements import Movement, movements_of
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.invest.share_loans.contract import ShareLoans
from rackstream.invest.statement.balances import balance_of, month_totals, transfers_of
from rackstream.invest.statement.cluster_reader import ClusterMonthsReader
from rackstream.invest.statement.income_statement import (
    Balance,
    ClusterMonths,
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
from rackstream.invest.statement.loans import LoanPayouts, OwnWallets
from rackstream.invest.statement.losses import LossReader
from rackstream.invest.statement.share_loans import ShareLoanPayments
from rackstream.invest.trades.contract import ShareMarket
from rackstream.kit.caches import cached
from rackstream.own.clusters.reader.blocks import MAX_CLUSTERS
from rackstream.own.shares.recoveries import Owner, Recoveries

_PARALLEL: Final = 8

_Payment = tuple[DecodedEvent, PaymentKind, Address]
"""The event of a payment, its kind, and its recipient."""


class StatementReader:
    def __init__(self, platform: Platform) -> None:
        self._platform = platform

    async def read(self, holder: Address, period: Period) -> IncomeStatement:
        """Read a holder's statement for a period, as of the newest block.

        Raises:
            NotFound: The holder never had shares or loans here, or its wallet was lost and
                replaced.
            MissingEvents: The node's events do not add up to the contracts' figures.
            Unavailable, ChainError: A request to the node failed.
        """
        books = PeriodBooks(self._platform, period, await self._platform.client.scanned_head())
        wallets = [holder, *(await books.recoveries()).lost_by(holder)]
        shares = {share for wallet in wallets for share in await books.shares_of(wallet)}
        return await books.finish(await books.draft(holder, shares))


@dataclass(frozen=True, slots=True)
class Draft:
    """A statement that lacks only its daily income, which is large and needs no contract state."""

    statement: IncomeStatement
    holdings: Mapping[Share, HolderWallets]


class PeriodBooks(EventReader):
    """Reads statements for one period at the block `to`. All holders share the events that it
    reads. Its methods raise the errors of `StatementReader.read`."""

    def __init__(self, platform: Platform, period: Period, to: Block) -> None:
        super().__init__(platform.client)
        self._platform = platform
        self._period = period
        self._to = to
        self._start = platform.block_of("ClusterRegistry")
        self._midnights = [period.begin_of(day) for day in period.days()]
        portfolios = PortfolioReader(platform)
        self._accounts = portfolios.accounts
        self._losses = LossReader(portfolios, to, period)
        self._clusters = ClusterMonthsReader(platform, portfolios.books, period, to)
        self.lent = LoanPayouts(platform, to)
        self.pledged = None
        if platform.find(ShareLoans):
            self.pledged = ShareLoanPayments(platform, period, to.number, self._recipient)

    async def recoveries(self) -> Recoveries:
        return await self._accounts.notices.orders.recoveries(self._to)

    async def draft(
        self, holder: Address, shares: Collection[Share], lenders: set[Address] | None = None
    ) -> Draft:
        """Read and check the figures of a holder of `shares`. If all `lenders` are known, other
        wallets' loans are not looked for."""
        period = self._period
        to = self._to
        recoveries = await self.recoveries()
        own = cache(partial(recoveries.taxed_with, holder=holder))
        holdings = {
            share: await (await self.ledger(share)).wallets_of(holder, own(share.cluster_id))
            for share in sorted(shares, key=lambda share: share.cluster_id)
        }
        wallets = {holder, *recoveries.lost_by(holder)}.union(
            *(held.own for held in holdings.values())
        )
        paid = list[Payout]()
        interest = list[Payout]()
        transfers = list[Transfer]()
        balances = list[Balance]()
        clusters = list[ClusterMonths]()
        for share, held in holdings.items():
            ledger = await self.ledger(share)
            at_ends = await ledger.earned(held, [self._midnights[0], self._midnights[-1]])
            events = ledger.events_of(held.family)
            payouts = await self._payments(share, held.family, events)
            paid += (payout for payout in payouts if period.contains(int(payout.at.timestamp())))
            movements = await self._movements(share, held, events)
            transfers += transfers_of(period, share, movements)
            if period.seconds.start <= to.time:
                balance = balance_of(
                    period, share, movements=movements, payouts=payouts, earned=at_ends.values()
                )
                balances.append(balance)
                has_moved = any(period.contains(movement.time) for movement in movements)
                if has_moved or not balance.is_empty:
                    clusters.append(await self._clusters.read(share, ledger, held, payouts))
            for loan in held.loans.values():
                assert self.pledged is not None, "it has found the loan"
                sales, charged = await self.pledged.read_borrower(loan)
                paid += sales
                interest += charged
        lending = wallets if lenders is None else wallets & lenders
        loans = await self._loan_payouts(lending, own)
        transfers += await self.lent.transfers(lending, own, period)
        entries = [
            entry
            for wallet in sorted(wallets)
            for entry in await self._accounts.entries(to, Owner(wallet, recoveries))
            if wallet in own(entry.cluster_id)
        ]
        lent_to = await self.lent.clusters_of(lending)
        losses = [
            loss
            for wallet in sorted(wallets)
            for loss in await self._losses.of(wallet, lent_to)
            if wallet in own(loss.cluster_id)
        ]
        if not shares and not loans and not entries:
            raise NotFound(await self._why_empty(holder), value=holder)
        paid += (payout for payouts in loans for payout in payouts)
        statement = IncomeStatement(
            holder=holder,
            wallets=sorted(wallets, key=lambda wallet: (wallet != holder, wallet)),
            year=period.first.year,
            days=(period.first, period.last),
            transfers=sorted(transfers, key=lambda transfer: transfer.movement.time),
            balances=balances,
            clusters=clusters,
            losses=losses,
            zone=period.zone.key,
            chain_id=self._platform.chain_id,
            block=to.number,
            block_at=period.time(to.time),
            earned=(),
            paid=sorted(paid, key=lambda payout: payout.at),
            loan_wallets=[wallet for held in holdings.values() for wallet in held.loans],
            interest_paid=sorted(interest, key=lambda payout: payout.at),
            trades=[
                Trade(period.time(entry.time), entry, (await self.share(entry.cluster_id)).symbol)
                for entry in sorted(entries, key=lambda entry: entry.time)
                if period.contains(entry.time)
            ],
        )
        return Draft(statement, holdings)

    async def _why_empty(self, holder: Address) -> str:
        if payments := self._platform.find(InferencePayments):
            topics = None, None, address_word(holder)
            names = ("RoyaltyAllocated",)
            if events := await self._events(payments, names, self._start, self._to.number, *topics):
                earned = price(sum(event.fields["amountUsd6"] for event in events))
                return (
                    f"{holder} has earned {earned} of royalties, but a statement covers only shares"
                    " and loans: `rackstream model view` shows a model's royalties"
                )
        return f"{holder} never had shares or income on this platform: check the address"

    async def finish(self, draft: Draft) -> IncomeStatement:
        earned = list[EarnedDay]()
        for share, held in draft.holdings.items():
            ledger = await self.ledger(share)
            for source, sums in (await ledger.earned_again(held, self._midnights)).items():
                earned += days_of(self._period, share, source, sums) if any(sums) else ()
        return replace(
            draft.statement,
            earned=sorted(earned, key=lambda day: (day.day, day.share.cluster_id)),
            months=month_totals(earned, draft.statement.paid, draft.statement.clusters),
        )

    @cached(MAX_CLUSTERS)
    async def share(self, cluster_id: ClusterId) -> Share:
        contract = await self._platform.share(cluster_id)
        return Share(cluster_id, await contract.symbol(), contract.address)

    @cached(MAX_CLUSTERS)
    async def ledger(self, share: Share) -> ShareLedger:
        contract = ClusterShare(self._client, share.address)
        return await ShareLedger.read(self._platform, share.cluster_id, contract, self._to)

    async def _loan_payouts(self, wallets: set[Address], own: OwnWallets) -> list[list[Payout]]:
        """List what these wallets received as lenders. The result is empty if none has lent."""
        loans = []
        for wallet in sorted(wallets):
            received = await self.lent.of(wallet, self._period)
            if self.pledged and (payouts := await self.pledged.read_lender(wallet)) is not None:
                received.append(payouts)
            loans += [
                [row for row in rows if wallet in own(row.share.cluster_id)] for rows in received
            ]
        return loans

    async def _recipient(self, share: Share, creditor: Address, payment: DecodedEvent) -> Address:
        """Return the wallet that got a payment. Its event names the creditor, even a lost one."""
        if (await self.recoveries()).current(share.cluster_id, creditor) == creditor:
            return creditor
        ledger = await self.ledger(share)
        return ledger.recoveries(before=payment).current(share.cluster_id, creditor)

    async def _movements(
        self, share: Share, wallets: HolderWallets, events: Iterable[DecodedEvent]
    ) -> list[Movement]:
        """List all changes of the holder's shares. Raises MissingEvents."""
        family = wallets.family
        contract = ClusterShare(self._client, share.address)
        recoveries = await self.recoveries()
        trades = [
            entry
            for wallet in sorted(wallets.own)
            for entry in await self._accounts.entries(self._to, Owner(wallet, recoveries))
            if entry.cluster_id == share.cluster_id
        ]
        own = [
            Dated(await self._time_of(event), event)
            for event in events
            if event.name == "Transfer" and family & {event.fields["from"], event.fields["to"]}
        ]
        movements = list(movements_of(family, own, trades))
        moved = sum(movement.units for movement in movements)
        held = sum([await contract.balance_of(wallet, block=self._to.number) for wallet in family])
        if moved != held:
            raise totals.MissingEvents(
                f"share {share.address}", "shares", moved, held, show=totals.IN_SHARES
            )
        return movements

    async def clusters_by_share(self) -> dict[Address, ClusterId]:
        registry = self._platform.registry
        block = self._to.number
        clusters = await map_concurrently(
            lambda cluster_id: registry.cluster(cluster_id, block=block),
            range(1, await registry.cluster_count(block=block) + 1),
            _PARALLEL,
        )
        return {
            cluster.share: ClusterId(number)
            for number, cluster in enumerate(clusters, 1)
            if cluster.share is not None
        }

    async def shares_of(self, holder: Address) -> list[Share]:
        """Find the share tokens that the holder ever held, or from which it was assigned income."""
        to = self._to
        by_address = await self.clusters_by_share()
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
        return [await self.share(by_address[share]) for share in by_address if share in found]

    @cached(MAX_CLUSTERS)
    async def _capital_and_sales(self, cluster_id: ClusterId) -> dict[Address, list[_Payment]]:
        """Read all claims of a cluster's proceeds, and all sales of its shares, by owner."""
        found = defaultdict[Address, list[_Payment]](list)
        block = self._to.number
        for event in await totals.capital_claims(self._platform, cluster_id).events(block):
            found[event.fields["owner"]].append((event, PaymentKind.CAPITAL, event.fields["payee"]))
        if market := self._platform.find(ShareMarket):
            topics = None, word(cluster_id)
            for trade in await self._events(market, ("Traded",), self._start, block, *topics):
                seller = trade.fields["seller"]
                found[seller].append((trade, PaymentKind.SALE, seller))
        return found

    async def _payments(
        self, share: Share, family: set[Address], events: Iterable[DecodedEvent]
    ) -> list[Payout]:
        ledger = await self.ledger(share)
        claims = list[_Payment]()
        for event in events:
            if kind := _kind_of(event, family):
                payee = event.fields["payee"]
                if kind is PaymentKind.ASSIGNED:
                    payee = ledger.recoveries(before=event).current(share.cluster_id, payee)
                claims.append((event, kind, payee))
        others = await self._capital_and_sales(share.cluster_id)
        claims += (payment for wallet in sorted(family) for payment in others.get(wallet, ()))
        times = await map_concurrently(lambda claim: self._time_of(claim[0]), claims, _PARALLEL)
        return [
            Payout(
                at=self._period.time(at),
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
