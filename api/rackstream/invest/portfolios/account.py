"""Reads an account's shares, subscriptions, loans, offers, leases and bids in all clusters."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import CapitalProceeds, InferencePayments
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.auctions.reader import Sale
from rackstream.finance.loans.reader.loans import LentReading, read_lent
from rackstream.finance.offerings.contract import first_block
from rackstream.finance.offerings.messages import OfferingPage, SubscriptionRow
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.portfolios import ledger
from rackstream.invest.portfolios.holdings.assigned_income import (
    AssignedIncome,
    AssignedIncomeReader,
)
from rackstream.invest.portfolios.investor_book import Investments, InvestorBook
from rackstream.invest.portfolios.market.offers import OpenOffer
from rackstream.invest.share_loans.contract import ShareLoanId
from rackstream.invest.share_loans.reader.cache import ShareLoanCache
from rackstream.invest.share_loans.reader.positions import LoanPhase, LoanPosition
from rackstream.invest.share_loans.reader.share_value import ShareValueReader
from rackstream.invest.trades.reader import TradeCache
from rackstream.kit.caches import Turns, cached
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.clusters.reader.figures import cluster_page
from rackstream.own.income.reader import PortfolioPage, portfolio_page
from rackstream.own.income.sources import PayerReader
from rackstream.own.shares.recoveries import Owner

_PARALLEL: Final = 32


class DueKind(StrEnum):
    """The kinds of money, other than the income of its own shares, that a claim pays."""

    ASSIGNED = "income assigned to you"
    PROCEEDS = "proceeds of the hardware"
    SURPLUS = "proceeds of pledged shares after their debt"
    COLLATERAL = "proceeds of shares that secure your loan"
    LOAN = "loan payments"
    REFUND = "a refund"
    BID = "an outbid bid"
    LEASE_REFUND = "refunds of rent"
    SHARE_LOAN = "repayments of loans against shares"
    ROYALTY = "royalties"


@dataclass(frozen=True, slots=True)
class Due:
    """An amount that a claim would pay. `cluster_id` is None for royalties, and for a transfer
    that the stablecoin refused before. `loan` is set only if `kind` is SURPLUS or COLLATERAL.
    `wallet` is the name under which assigned income, proceeds, a refund or a bid are owed. It can
    be a lost one. `assignor` is the holder who has assigned the income."""

    kind: DueKind
    cluster_id: ClusterId | None
    usd6: int
    loan: ShareLoanId | None = None
    wallet: Address | None = None
    assignor: Address | None = None


@dataclass(frozen=True)
class AccountReading:
    """Everything that an account holds or is owed at one block. In each cluster, that includes what
    stands in the names of the lost wallets that it has replaced there.

    Attributes:
        borrowed: The share loans taken by any wallet of the same investor, including repaid ones.
        lent: The open share loans in which the account is the lender, even of its own loan.
        offers: The account's open offers, by cluster.
        sales: The state of each Auction contract at which the account has ever bid.
        proceeds_usd6: The account's part of each retired cluster's proceeds, claimed or not.
        unclaimed_proceeds_usd6: What its own wallet has not claimed of them, frozen or not.
        assigned: The income that holders have assigned to the account.
        entries: The account's ledger, oldest first.
        dues: The amounts that a claim would pay, excluding frozen money.
        investor: The account with the lost wallets that it has replaced.
    """

    block: Block
    page: PortfolioPage
    subscriptions: Sequence[SubscriptionRow]
    loans: Sequence[LentReading]
    borrowed: Sequence[LoanPosition]
    lent: Sequence[LoanPosition]
    offers: Sequence[OpenOffer]
    leases: Sequence[GpuLease]
    sales: Sequence[Sale]
    proceeds_usd6: Mapping[ClusterId, int]
    unclaimed_proceeds_usd6: Mapping[ClusterId, int]
    assigned: Sequence[AssignedIncome]
    entries: Sequence[ledger.LedgerEntry]
    dues: Sequence[Due]
    investor: Owner

    @property
    def owner(self) -> Address:
        return self.page.owner

    @property
    def due_usd6(self) -> int:
        return sum(due.usd6 for due in self.dues)

    @property
    def claimable_usd6(self) -> int:
        """All that a claim pays: the income of shares, and the dues."""
        return sum(row.ready.usd6 for row in self.page.rows) + self.due_usd6

    def is_token_issue(self, cluster_id: int) -> bool:
        """Whether the account has subscribed to this cluster for a token sum. Its return is then
        unknown, as that of an issuer who has given itself the shares."""
        offerings = (row.offering.reading for row in self.subscriptions)
        return any(it.cluster_id == cluster_id and it.is_token_issue for it in offerings)

    @property
    def own_loans(self) -> list[LoanPosition]:
        return _own(self.borrowed, self.investor)

    @property
    def pledged_in(self) -> set[ClusterId]:
        """The clusters whose shares are collateral. Their income streams to the loan wallet."""
        return {loan.history.id.cluster_id for loan in self.own_loans if loan.shares}

    @property
    def lent_to_others(self) -> list[LoanPosition]:
        return [loan for loan in self.lent if loan not in self.own_loans]

    @property
    def wallets(self) -> set[Address]:
        """The account's own wallet and its loan wallets."""
        return {self.owner, *(loan.history.wallet for loan in self.own_loans)}

    def own_wallets(self, cluster_id: int) -> set[Address]:
        """The account's wallet, and those that it has replaced in this cluster."""
        return self.investor.wallets_in(cluster_id)

    def holding_wallets(self, cluster_id: int) -> set[Address]:
        """All wallets that have ever held this cluster's shares for the account."""
        return self.wallets | self.own_wallets(cluster_id)

    def has_bid_in(self, sale: Sale) -> bool:
        return any(map(sale.concerns, self.own_wallets(sale.cluster_id)))

    def entries_in(self, cluster_id: int, *kinds: ledger.EntryKind) -> list[ledger.LedgerEntry]:
        return [row for row in self.entries if row.cluster_id == cluster_id and row.kind in kinds]


class AccountReader:
    """Reads everything that an account holds. Pages also use the cached readers in its attributes.

    Its methods raise the errors of `ChainClient.request`, or Busy if too many reads run at once.
    """

    def __init__(self, platform: Platform, payers: PayerReader | None = None) -> None:
        self.platform = platform
        self.notices = NoticeReader(platform, payers)
        self.trades = TradeCache(platform)
        values = ShareValueReader(platform, self.trades.reader, self.notices)
        self.share_loans = ShareLoanCache(platform, values)
        self.leases = self.notices.leases
        offering = self.notices.offerings.reader.contract
        self._book = None if offering is None else InvestorBook(offering, first_block(platform))
        self._assigned = AssignedIncomeReader(platform, self.notices)
        self._turns = Turns()

    async def read(
        self, reading: BlockReader, owner: Address, only: ClusterId | None = None
    ) -> AccountReading:
        """With `only`, the reading is complete for that cluster alone, and the caller limits how
        many accounts it reads at once."""
        block = reading.block
        # With its investments at hand, an owner's offerings join the next batch of calls.
        investor, _ = await asyncio.gather(self.resolve(block, owner), self._invested(block, owner))
        holdings, financing, (borrowed, lent), leases, entries, royalty = await asyncio.gather(
            reading.holdings(owner) if only is None else reading.holdings_in(only, owner),
            self._financing(reading, investor, only),
            self._share_loans(reading, owner),
            self.leases.leases_of(block, owner),
            self.entries(block, investor),
            self._royalty(block, owner),
        )
        subscriptions, loans = financing
        page = portfolio_page(owner, holdings, block.time)
        held = {(row.cluster.reading.id, owner) for row in page.rows}
        held |= {(ClusterId(key), lost) for key, lost in investor.replaced}
        pledged = {loan.history.wallet: loan for loan in _own(borrowed, investor)}
        held |= {(loan.history.id.cluster_id, wallet) for wallet, loan in pledged.items()}
        clusters = await reading.by_id([*(key for key, _ in held), *(o.cluster_id for o in loans)])
        proceeds = dict[ClusterId, int]()
        dues = list(_financing_dues(subscriptions, loans))
        unclaimed = dict[ClusterId, int]()
        for cluster_id, wallet in sorted(held):
            if clusters[cluster_id].registered.status is ClusterStatus.RETIRED:
                paid, claimable = await self._proceeds(block, cluster_id, wallet)
                proceeds[cluster_id] = proceeds.get(cluster_id, 0) + paid + claimable
                if wallet not in pledged:
                    unclaimed[cluster_id] = unclaimed.get(cluster_id, 0) + claimable
                    dues.append(Due(DueKind.PROCEEDS, cluster_id, claimable, wallet=wallet))
                elif (loan := pledged[wallet]).holder == owner:
                    surplus = max(loan.uncollected_usd6 - loan.debt_usd6, 0)
                    dues.append(Due(DueKind.SURPLUS, cluster_id, surplus, loan.history.id))
        sales, offers, assigned = await asyncio.gather(
            self._sales(block, investor),
            self._offers(block, owner),
            self._assigned.read(reading, investor),
        )
        dues += _assigned_dues(assigned)
        dues += [*_collateral_dues(lent), *_bid_dues(sales, investor), royalty]
        dues += await self._deferred(block, owner)
        frozen = {row.cluster.reading.id for row in page.rows if row.is_frozen}
        ready = [due for due in dues if due.usd6 and due.cluster_id not in frozen]
        # A claim in a lost wallet's name still pays its dues, but it has no holdings left.
        is_gone = investor.is_replaced_in
        return AccountReading(
            block=block,
            page=page,
            subscriptions=[row for row in subscriptions if not is_gone(row.reading.cluster_id)],
            loans=[loan for loan in loans if not is_gone(loan.cluster_id)],
            borrowed=borrowed,
            lent=lent,
            offers=offers,
            leases=leases,
            sales=sales,
            proceeds_usd6=proceeds,
            unclaimed_proceeds_usd6=unclaimed,
            assigned=assigned,
            entries=entries,
            dues=ready,
            investor=investor,
        )

    async def resolve(self, block: Block, address: Address) -> Owner:
        """Find the lost wallets for which an address acts."""
        return Owner(address, await self.notices.orders.recoveries(block))

    @cached()
    async def entries(self, block: Block, owner: Owner) -> list[ledger.LedgerEntry]:
        """List the account's trades, subscriptions, refunds and loans to clusters, oldest first. In
        each cluster, a lost wallet's are those of the wallet that has replaced it."""
        own = await self._entries_in_name(block, owner.address)
        entries = [row for row in own if not owner.is_replaced_in(row.cluster_id)]
        for cluster_id, lost in owner.replaced:
            earlier = await self._entries_in_name(block, lost)
            entries += (row for row in earlier if row.cluster_id == cluster_id)
        return sorted(entries, key=lambda entry: entry.time)

    async def _entries_in_name(self, block: Block, wallet: Address) -> list[ledger.LedgerEntry]:
        trades, loans, financing = await asyncio.gather(
            self.trades.book(block), self.share_loans.book(block), self._invested(block, wallet)
        )
        entries = [
            *ledger.trade_entries(wallet, await self.trades.reader.trades_of(trades, wallet)),
            *ledger.collateral_entries(wallet, loans),
        ]
        for cluster_id, event, time in financing.events if financing else ():
            if offering := await self.notices.offerings.at(block, cluster_id):
                price_usd6 = offering.terms.price_usd6
                entries.append(ledger.financing_entry(event, time, cluster_id, price_usd6))
        return entries

    @cached()
    async def _invested(self, block: Block, owner: Address) -> Investments | None:
        return await self._book.of(owner, block) if self._book else None

    async def _invested_by_name(
        self, block: Block, owner: Owner
    ) -> list[tuple[Address, Investments]]:
        """Read the investments in the account's own name, and in those that it has replaced."""
        own = await self._invested(block, owner.address)
        found = [(owner.address, own)] if own else []
        for cluster_id, lost in owner.replaced:
            if earlier := await self._invested(block, lost):
                found.append((lost, earlier.in_cluster(cluster_id)))
        return found

    async def _financing(
        self, reading: BlockReader, owner: Owner, only: ClusterId | None
    ) -> tuple[list[SubscriptionRow], list[LentReading]]:
        block = reading.block
        offerings = self.notices.offerings

        async def subscription(key: tuple[ClusterId, Address]) -> SubscriptionRow | None:
            cluster_id, wallet = key
            offering, cluster, found = await asyncio.gather(
                offerings.at(block, cluster_id),
                cluster_page(reading, cluster_id),
                offerings.reader.subscription(cluster_id, wallet, block.number),
            )
            if offering is None or found is None:
                return None
            page = OfferingPage(offering, cluster, block.time)
            lost_wallet = None if wallet == owner.address else wallet
            return SubscriptionRow(page, found, lost_wallet=lost_wallet)

        async def lent(key: tuple[ClusterId, Address, Address]) -> LentReading:
            return await read_lent(self.platform, *key, block.number)

        by_name = await self._invested_by_name(block, owner)
        if only is not None:
            by_name = [(wallet, found.in_cluster(only)) for wallet, found in by_name]
        subscribed = [(key, wallet) for wallet, found in by_name for key in found.clusters]
        lent_to = [(*loan, wallet) for wallet, found in by_name for loan in found.facilities]
        async with self._turns.take() if only is None else nullcontext():
            subscriptions, loans = await asyncio.gather(
                map_concurrently(subscription, subscribed, _PARALLEL),
                map_concurrently(lent, lent_to, _PARALLEL),
            )
        return list(filter(None, subscriptions)), loans

    async def _share_loans(
        self, reading: BlockReader, owner: Address
    ) -> tuple[list[LoanPosition], list[LoanPosition]]:
        """Read the account's loans against shares: those it borrowed, and the open ones it lent."""
        block = reading.block
        cache = self.share_loans
        book = await cache.book(block)
        # The wallet's own loans are known from events. Prefetch them and their clusters while the
        # investor's other wallets are looked up, in the same batches of calls.
        own = {
            key.cluster_id: book.loans[key]
            for key in book.parties.of(owner)
            if book.owner_of(key) == owner
        }
        loans, *_ = await asyncio.gather(
            cache.loans_of(block, owner),
            cache.positions(block, own.values()),
            reading.by_id(own),
            map_concurrently(partial(self.notices.offerings.at, block), own, _PARALLEL),
        )
        lent = (loan for loan in loans.lent if loan.is_open)
        return await cache.positions(block, loans.borrowed), await cache.positions(block, lent)

    async def _offers(self, block: Block, owner: Address) -> list[OpenOffer]:
        trades, loans = await asyncio.gather(
            self.trades.offers_by(block, owner), self.share_loans.offers_by(block, owner)
        )
        offers = [*map(OpenOffer.to_trade, trades), *map(OpenOffer.to_lend, loans)]
        return sorted(offers, key=lambda offer: offer.cluster_id)

    async def _proceeds(self, block: Block, cluster_id: int, wallet: Address) -> tuple[int, int]:
        """Read a wallet's paid and claimable proceeds from a retired cluster."""
        read = partial(self.platform.get(CapitalProceeds).read, block=block.number)
        paid, claimable = await asyncio.gather(
            read("capitalPaidUsd6", cluster_id, wallet),
            read("claimableCapitalUsd6", cluster_id, wallet),
        )
        return paid, claimable

    async def _sales(self, block: Block, owner: Owner) -> list[Sale]:
        by_name = await self._invested_by_name(block, owner)
        cluster_ids = dict.fromkeys(key for _, found in by_name for key in found.auctioned)
        sales = await map_concurrently(partial(self.notices.sale, block), cluster_ids, _PARALLEL)
        return list(filter(None, sales))

    @cached()
    async def _royalty(self, block: Block, owner: Address) -> Due:
        payments = self.platform.find(InferencePayments)
        usd6 = await payments.royalty_owed_usd6(owner, block=block.number) if payments else 0
        return Due(DueKind.ROYALTY, None, usd6)

    async def _deferred(self, block: Block, owner: Address) -> list[Due]:
        rents = await self.leases.leases(block)
        loans = await self.share_loans.book(block)
        return [
            Due(DueKind.LEASE_REFUND, None, rents.owed_usd6.get(owner, 0)),
            Due(DueKind.SHARE_LOAN, None, loans.owed_usd6.get(owner, 0)),
        ]


def _own(loans: Sequence[LoanPosition], owner: Owner) -> list[LoanPosition]:
    """Filter the loans down to those of `owner`, and of the lost wallets that it replaces."""
    return [loan for loan in loans if owner.acts_for(*loan.history.id)]


def _assigned_dues(assigned: Sequence[AssignedIncome]) -> Iterator[Due]:
    for income in assigned:
        if not income.is_frozen:
            yield Due(
                DueKind.ASSIGNED,
                income.cluster_id,
                income.usd6,
                wallet=income.payee,
                assignor=income.holder,
            )


def _collateral_dues(lent: Sequence[LoanPosition]) -> Iterator[Due]:
    for loan in lent:
        if loan.phase is LoanPhase.RETIRED:
            usd6 = min(loan.debt_usd6, loan.uncollected_usd6)
            yield Due(DueKind.COLLATERAL, loan.history.id.cluster_id, usd6, loan.history.id)


def _bid_dues(sales: Sequence[Sale], owner: Owner) -> Iterator[Due]:
    for sale in sales:
        for bidder in sorted(owner.names_in(sale.cluster_id)):
            usd6 = sale.refundable_usd6.get(bidder, 0)
            yield Due(DueKind.BID, sale.cluster_id, usd6, wallet=bidder)


def _financing_dues(
    subscriptions: Sequence[SubscriptionRow], loans: Sequence[LentReading]
) -> Iterator[Due]:
    for row in subscriptions:
        usd6 = row.reading.refundable_usd6
        yield Due(DueKind.REFUND, row.reading.cluster_id, usd6, wallet=row.lost_wallet)
    for cluster_id in sorted({loan.cluster_id for loan in loans}):
        usd6 = sum(loan.claimable_usd6 for loan in loans if loan.cluster_id == cluster_id)
        yield Due(DueKind.LOAN, cluster_id, usd6)
