"""Reads offers of loans against shares, and the current state of each loan."""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import partial
from typing import Final, NamedTuple

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import At, CapitalProceeds, ClusterShare, DecodedEvent
from rackstream.chain.followed_events import FollowedBook, FollowedEvents
from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.errors import ContractReverted
from rackstream.domain.formatting import UNIT
from rackstream.domain.signing.eip712 import address_word
from rackstream.domain.types import Address
from rackstream.invest.share_loans.contract import ShareLoans, StoredShareLoan
from rackstream.invest.share_loans.reader.book import (
    LENDER_EVENTS,
    LOAN_EVENTS,
    OFFER_EVENTS,
    LoanEntry,
    LoanHistory,
    PostedLoanOffer,
    ShareLoanBook,
)
from rackstream.invest.share_loans.reader.share_value import ShareValueReader
from rackstream.invest.trades.lapsed_offers import read_lapsed

_PARALLEL: Final = 8


class ChainMoment(NamedTuple):
    """The moment to read at. Events are read up to `head`, and state at the block tag `at`."""

    head: Block
    time: int
    at: At

    @classmethod
    def of(cls, block: Block) -> ChainMoment:
        return cls(block, block.time, block.number)

    @classmethod
    async def next(cls, platform: Platform) -> ChainMoment:
        """Return the moment of the pending block, in which a transaction sent now would run."""
        return cls(await platform.client.scanned_head(), await platform.now(), NEXT_BLOCK)

    @property
    def block(self) -> int:
        return self.head.number


class LoanPhase(StrEnum):
    """A loan's phase. RETIRED means that the cluster has retired, so only the proceeds of the
    cluster's sale can repay the loan."""

    RUNNING = "running"
    CALLED = "called"
    AUCTION = "auction"
    RETIRED = "retired"
    REPAID = "repaid"


@dataclass(frozen=True, slots=True)
class FundedLoanOffer:
    """An open loan offer, with the amount that its lender's balance and allowance cover now.
    `share_cover_usd6` is a whole share's value as collateral; None if it is unknown."""

    offer: PostedLoanOffer
    covered_usd6: int
    share_cover_usd6: int | None = None


@dataclass(frozen=True, slots=True)
class LoanPosition:
    """A borrower's newest loan in a cluster.

    Attributes:
        holder: The borrower's current wallet; None while that wallet is frozen or blocked.
        shares: The shares in the loan wallet; `frozen_shares` of them cannot move.
        uncollected_usd6: The money to collect: the loan wallet's claimable income, its part of
            any sale proceeds, and its dollar balance.
        earned_usd6: All income of the loan wallet, collected or not.
        price_usd6: The present price of each of the `shares_for_sale`; 0 if there are none.
        share_cover_usd6: A whole share's value as collateral; None if it is unknown.
        is_retired: Whether the cluster has retired, after which its shares cannot move.
    """

    history: LoanHistory
    stored: StoredShareLoan
    phase: LoanPhase
    holder: Address | None
    debt_usd6: int
    shares: int
    frozen_shares: int
    uncollected_usd6: int
    earned_usd6: int
    price_usd6: int
    shares_for_sale: int
    share_cover_usd6: int | None = None
    is_retired: bool = False

    @property
    def awaits_release(self) -> bool:
        """Whether the loan is repaid, and shares can go back to the borrower. A retired cluster's
        shares stay in the loan wallet, and a claim collects their money."""
        return not (self.debt_usd6 or self.is_retired) and self.shares > self.frozen_shares

    @property
    def is_unsettled(self) -> bool:
        """Whether there is still debt, or shares or money in the loan wallet."""
        return bool(self.debt_usd6 or self.shares or self.uncollected_usd6)

    @property
    def cover_usd6(self) -> int | None:
        """The value of all that secures the loan, rounded down; None if it is unknown."""
        if self.shares and self.share_cover_usd6 is None:
            return None
        return self.uncollected_usd6 + self.shares * (self.share_cover_usd6 or 0) // UNIT

    @property
    def shortfall_usd6(self) -> int:
        """The part of the debt that exceeds the cover; 0 if the cover is unknown."""
        return 0 if self.cover_usd6 is None else max(self.debt_usd6 - self.cover_usd6, 0)

    @property
    def floor_usd6(self) -> int:
        """The lowest price at which a share can be sold now; 0 if there are no unfrozen shares."""
        held = self.shares - self.frozen_shares
        min_holding = self.stored.least_holding
        counted = held - min_holding if held > min_holding else held
        return -(-self.debt_usd6 * UNIT // counted) if counted else 0


class ShareLoanReader:
    """Reads loans against shares. Finds none if the platform has no ShareLoans contract.

    Its methods raise Unavailable or ChainError.
    """

    def __init__(self, platform: Platform, values: ShareValueReader | None = None) -> None:
        self.values = values or ShareValueReader(platform)
        self._platform = platform
        self.contract = platform.find(ShareLoans)
        self._books: FollowedBook[ShareLoanBook] | None = None
        if self.contract is not None:
            names = OFFER_EVENTS + LENDER_EVENTS + LOAN_EVENTS
            events = FollowedEvents(self.contract, names, platform.block_of(ShareLoans.ABI))
            self._books = FollowedBook(events, ShareLoanBook(), partial(_after, events))

    async def book(self, block: Block) -> ShareLoanBook:
        if self._books is None or self.contract is None:
            return ShareLoanBook()
        book = await self._books.at(block.number)
        if book.loans:
            book = book.with_recoveries(await self.values.notices.orders.recoveries(block))
        lapsed = await read_lapsed(self._platform, self.contract, book.standing, block.number)
        return book.with_lapsed(lapsed)

    async def funded(self, posted: Iterable[PostedLoanOffer], at: At) -> list[FundedLoanOffer]:
        """Read how much of each offer its lender can fund now. The result is sorted by cluster.
        Within a cluster, funded offers precede unfunded ones, public offers precede reserved ones,
        and the interest rate breaks ties."""
        offers = list(posted)
        makers = {offer.terms.maker for offer in offers}
        found = await map_concurrently(lambda maker: self.funds_of(maker, at), makers, _PARALLEL)
        funds = dict(zip(makers, found, strict=True))
        funded = []
        for offer in offers:
            max_usd6 = min(offer.left_usd6, funds[offer.terms.maker])
            funded.append(
                FundedLoanOffer(offer, max_usd6 if max_usd6 >= offer.smallest_usd6 else 0)
            )
        return sorted(funded, key=_rank)

    async def with_share_cover(
        self, offers: Iterable[FundedLoanOffer], block: Block
    ) -> list[FundedLoanOffer]:
        async def valued(funded: FundedLoanOffer) -> FundedLoanOffer:
            usd6 = await self.values.cover_down(block, funded.offer.terms.cluster_id)
            return replace(funded, share_cover_usd6=usd6)

        return await map_concurrently(valued, offers, _PARALLEL)

    async def funds_of(self, lender: Address, at: At) -> int:
        """Return the smaller of a lender's stablecoin balance and its allowance."""
        assert self.contract is not None, "a lender has posted an offer there"
        coin = self._platform.stablecoin
        held, approved = await asyncio.gather(
            coin.balance_of(lender, block=at),
            coin.allowance(lender, self.contract.address, block=at),
        )
        return min(held, approved)

    async def loans_of(self, book: ShareLoanBook, account: Address, at: At) -> list[LoanHistory]:
        """List the loans in which `account` is the lender, or any wallet of its owner the
        borrower."""
        if not book.loans:
            return []
        identity = self._platform.identity
        known = await identity.attestation_of(account, block=at)
        wallets = await identity.wallets_of(known.investor_id, block=at) if known else ()
        ids = {loan_id for party in (account, *wallets) for loan_id in book.parties.of(party)}
        loans = sorted(
            (book.loans[loan_id] for loan_id in ids), key=lambda loan: (-loan.borrowed_at, loan.id)
        )
        return [loan for loan in loans if loan.lender == account or loan.id.borrower in wallets]

    async def positions(
        self, loans: Iterable[LoanHistory], moment: ChainMoment
    ) -> list[LoanPosition]:
        return await map_concurrently(lambda loan: self.position(loan, moment), loans, _PARALLEL)

    async def position(self, loan: LoanHistory, moment: ChainMoment) -> LoanPosition:
        return await self.with_cover(await self.state(loan, moment), moment.head)

    async def with_cover(self, position: LoanPosition, block: Block) -> LoanPosition:
        if not position.shares:
            return position
        usd6 = await self.values.cover_down(block, position.history.id.cluster_id)
        return replace(position, share_cover_usd6=usd6)

    async def lowered_price(self, loan: LoanHistory, block: Block) -> int | None:
        """Return the price to which a loan's auction can be lowered; None if it cannot."""
        assert self.contract is not None, "the loan is from its events"
        try:
            return int(await self.contract.read("lower", *loan.id, block=block.number))
        except ContractReverted:
            return None

    async def is_price_lapsed(self, loan: LoanHistory, block: Block) -> bool:
        """Whether an auction of the cluster has ended the holder's price. That price is in the
        offer book under its loan wallet's address, since contract release 0.10.0."""
        assert self.contract is not None, "the loan is from its events"
        if self._platform.deployment.last_release is not None:
            return False
        offer_id = address_word(loan.wallet)
        return bool(await self.contract.read("isLapsed", offer_id, block=block.number))

    async def state(self, loan: LoanHistory, moment: ChainMoment) -> LoanPosition:
        """Read a loan without its cover, which takes many more requests."""
        contract = self.contract
        platform = self._platform
        assert contract is not None, "the loan is from its events"
        cluster_id, _ = loan.id
        wallet = loan.wallet
        at = moment.at
        cluster = await platform.registry.cluster(cluster_id, block=at)
        assert cluster.share is not None, "the cluster was Live"
        share = ClusterShare(platform.client, cluster.share)
        capital = platform.get(CapitalProceeds)
        waiting_parts = asyncio.gather(
            share.claimable_usd6(wallet, block=at),
            capital.read("claimableCapitalUsd6", cluster_id, wallet, block=at),
            platform.stablecoin.balance_of(wallet, block=at),
        )
        stored, holder, debt, sale, account, waiting = await asyncio.gather(
            contract.loan_of(loan.id, block=at),
            contract.holder_of(loan.id, block=at),
            contract.debt_usd6(loan.id, block=at),
            contract.read("saleOf", *loan.id, block=at),
            share.account_state(wallet, block=at),
            waiting_parts,
        )
        if not debt:
            phase = LoanPhase.REPAID
        elif cluster.status is ClusterStatus.RETIRED:
            phase = LoanPhase.RETIRED
        elif not stored.notice_ends_at:
            phase = LoanPhase.RUNNING
        elif moment.time < stored.notice_ends_at:
            phase = LoanPhase.CALLED
        else:
            phase = LoanPhase.AUCTION
        income_usd6, proceeds_usd6, balance_usd6 = waiting
        price_usd6, shares_for_sale = sale
        return LoanPosition(
            history=loan,
            stored=stored,
            phase=phase,
            holder=holder,
            debt_usd6=debt,
            shares=account.balance,
            frozen_shares=min(account.frozen, account.balance),
            uncollected_usd6=income_usd6 + proceeds_usd6 + balance_usd6,
            earned_usd6=account.claimed_usd6 + income_usd6,
            price_usd6=price_usd6,
            shares_for_sale=shares_for_sale,
            is_retired=cluster.status is ClusterStatus.RETIRED,
        )


async def _after(
    source: FollowedEvents, book: ShareLoanBook, events: Sequence[DecodedEvent]
) -> ShareLoanBook:
    last_of_block = {event.log.block_number: event for event in events}
    times = {number: await source.time_of(event) for number, event in last_of_block.items()}
    return book.after([LoanEntry(event, times[event.log.block_number]) for event in events])


def _rank(funded: FundedLoanOffer) -> tuple[int, ...]:
    terms = funded.offer.terms
    is_reserved = terms.reserved_for is not None
    return terms.cluster_id, not funded.covered_usd6, is_reserved, terms.rate_bps
