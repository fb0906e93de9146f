"""Loans against shares for the pages and the API: each is read once for a block.

Lists are chosen and ordered from the events alone. Only the loans that are shown cost calls.
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.concurrency import map_concurrently
from rackstream.errors import ChainError, Unavailable, reason_of
from rackstream.features.share_loans.contract import ShareLoanId
from rackstream.features.share_loans.reader.book import LoanHistory, ShareLoanBook
from rackstream.features.share_loans.reader.positions import (
    ChainMoment,
    FundedLoanOffer,
    LoanPosition,
    ShareLoanReader,
)
from rackstream.features.share_loans.reader.share_value import ShareValue
from rackstream.features.trades.reader import ShareOfferReader
from rackstream.kit.caches import BLOCKS_KEPT, ENTRIES_KEPT, KeyedCache, Turns
from rackstream.types import Address, ClusterId

_log = structlog.get_logger("rackstream.web")
_PARALLEL: Final = 8
_ACCOUNTS_AT_A_TIME: Final = 4
_ACCOUNTS_WAITING: Final = 64
_PATIENCE_SECONDS: Final = 2.0


@dataclass(frozen=True, slots=True)
class AccountShareLoans:
    """`borrowed` includes the loans of the investor's other wallets, such as a lost one."""

    borrowed: tuple[LoanHistory, ...] = ()
    lent: tuple[LoanHistory, ...] = ()


@dataclass(frozen=True, slots=True)
class ClusterLending:
    """A cluster's open offers and loans. The rate is of the covered offers that anyone can take."""

    cluster_id: ClusterId
    offers: int
    loans: int
    lowest_rate_bps: int | None


class ShareLoanCache:
    """Reads at a visitor's block. A deployment without ShareLoans has no offers and no loans.

    Loans are ordered by urgency: auctions, called loans, those with a borrower's price, other open
    ones, repaid ones. All readings raise the errors of `ChainClient.request`.
    """

    def __init__(self, platform: Platform, market: ShareOfferReader) -> None:
        self.reader = ShareLoanReader(platform.client, platform.deployment, market)
        self._turns = Turns(_ACCOUNTS_AT_A_TIME, _ACCOUNTS_WAITING)
        self.book = KeyedCache(self._read_book, BLOCKS_KEPT).get
        self.offers = KeyedCache(self._read_offers, BLOCKS_KEPT).get
        self._positions = KeyedCache(self._read_position, ENTRIES_KEPT)
        self._accounts = KeyedCache(self._read_account, ENTRIES_KEPT)
        self._values = KeyedCache(self._read_value, ENTRIES_KEPT)

    async def offers_in(self, block: Block, cluster_id: int) -> list[FundedLoanOffer]:
        return [
            funded
            for funded in await self.offers(block)
            if funded.offer.terms.cluster_id == cluster_id
        ]

    async def loans_in(self, block: Block, cluster_id: int) -> list[LoanHistory]:
        loans = (await self.book(block)).loans.values()
        return _by_urgency((loan for loan in loans if loan.id.cluster_id == cluster_id), block.time)

    async def loans_of(self, block: Block, account: Address) -> AccountShareLoans:
        """Raises Busy if too many other accounts are being read."""
        if not (await self.book(block)).loans:
            return AccountShareLoans()
        return await self._accounts.get((block, account))

    async def position(self, block: Block, loan: ShareLoanId) -> LoanPosition | None:
        """None if the borrower never had a loan in the cluster."""
        is_known = loan in (await self.book(block)).loans
        return await self._positions.get((block, loan)) if is_known else None

    async def positions(self, block: Block, loans: Iterable[LoanHistory]) -> list[LoanPosition]:
        keys = [(block, loan.id) for loan in loans]
        return await map_concurrently(self._positions.get, keys, _PARALLEL)

    async def for_sale(
        self, block: Block, limit: int, cluster_id: int | None = None
    ) -> list[LoanPosition]:
        """At most `limit` loans whose collateral can be bought, by cluster, the cheapest first."""
        candidates = (
            loan
            for loan in (await self.book(block)).loans.values()
            if cluster_id in (None, loan.id.cluster_id)
            and (0 < loan.notice_ends_at <= block.time or block.time < loan.asked_until)
        )
        found = await self.positions(block, _by_urgency(candidates, block.time)[:limit])
        offered = (position for position in found if position.shares_for_sale)
        return sorted(
            offered, key=lambda position: (position.history.id.cluster_id, position.price_usd6)
        )

    async def lending(self, block: Block) -> list[ClusterLending]:
        """The clusters with open offers or loans, by id."""
        histories = (await self.book(block)).loans.values()
        loans = Counter(loan.id.cluster_id for loan in histories if loan.is_open)
        offers = Counter[ClusterId]()
        rates = defaultdict[ClusterId, list[int]](list)
        for funded in await self.offers(block):
            terms = funded.offer.terms
            offers[terms.cluster_id] += 1
            if funded.covered_usd6 and terms.reserved_for is None:
                rates[terms.cluster_id].append(terms.rate_bps)
        return [
            ClusterLending(
                cluster_id,
                offers[cluster_id],
                loans[cluster_id],
                min(rates[cluster_id], default=None),
            )
            for cluster_id in sorted(offers + loans)
        ]

    async def unsettled_in_time(self, block: Block, owner: Address) -> list[LoanPosition] | None:
        """An investor's loans with debt, or with anything left in the loan wallet.

        None if they cannot be read in time: holders see their income all the same.
        """
        try:
            async with asyncio.timeout(_PATIENCE_SECONDS):
                found = await self.positions(block, (await self.loans_of(block, owner)).borrowed)
        except (TimeoutError, Unavailable, ChainError) as error:
            _log.warning("loans against shares not shown", reason=reason_of(error))
            return None
        return [
            position
            for position in found
            if position.debt_usd6 or position.shares or position.uncollected_usd6
        ]

    async def value(self, block: Block, cluster_id: ClusterId) -> ShareValue | None:
        """None if the cluster has no shares, or one of its contracts cannot be read."""
        return await self._values.get((block, cluster_id))

    async def _read_book(self, block: Block) -> ShareLoanBook:
        return await self.reader.book(block.number)

    async def _read_offers(self, block: Block) -> list[FundedLoanOffer]:
        return await self.reader.offers(await self.book(block), ChainMoment.of(block))

    async def _read_position(self, key: tuple[Block, ShareLoanId]) -> LoanPosition:
        block, loan = key
        history = (await self.book(block)).loans[loan]
        return await self.reader.position(history, ChainMoment.of(block))

    async def _read_account(self, key: tuple[Block, Address]) -> AccountShareLoans:
        block, account = key
        book = await self.book(block)
        async with self._turns.take():
            found = await self.reader.loans_of(book, account, block.number)
        loans = _by_urgency(found, block.time)
        return AccountShareLoans(
            tuple(loan for loan in loans if loan.lender != account or loan.id.borrower == account),
            tuple(loan for loan in loans if loan.lender == account),
        )

    async def _read_value(self, key: tuple[Block, ClusterId]) -> ShareValue | None:
        block, cluster_id = key
        try:
            return await self.reader.values.read(cluster_id, block)
        except ChainError as error:
            # One broken Vehicle must not take the offers and loans with it.
            _log.warning("share's value left out", cluster=cluster_id, reason=error.message)
            return None


def _by_urgency(loans: Iterable[LoanHistory], now: int) -> list[LoanHistory]:
    def rank(loan: LoanHistory) -> tuple[int, ...]:
        ends_at = loan.notice_ends_at
        return not loan.is_open, not ends_at, ends_at, now >= loan.asked_until, -loan.borrowed_at

    return sorted(loans, key=rank)
