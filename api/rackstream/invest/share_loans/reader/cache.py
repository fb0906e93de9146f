"""Caches loans against shares by block, for the pages and the REST API.

Lists are filtered and sorted from events alone. Only the loans that are shown cost RPC calls.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from itertools import accumulate
from typing import Final

import structlog

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import ChainError
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.share_loans.contract import ShareLoanId
from rackstream.invest.share_loans.reader.book import LoanHistory, ShareLoanBook
from rackstream.invest.share_loans.reader.positions import (
    ChainMoment,
    FundedLoanOffer,
    LoanPosition,
    ShareLoanReader,
)
from rackstream.invest.share_loans.reader.share_value import ShareValue, ShareValueReader
from rackstream.invest.trades.reader import REAL_USD6
from rackstream.kit.caches import BLOCKS_KEPT, Turns, cached, in_time

_log = structlog.get_logger("rackstream.web")
_PARALLEL: Final = 8


@dataclass(frozen=True, slots=True)
class AccountShareLoans:
    """An account's loans. `borrowed` also has the loans of the same investor's other wallets."""

    borrowed: tuple[LoanHistory, ...] = ()
    lent: tuple[LoanHistory, ...] = ()


@dataclass(frozen=True, slots=True)
class ClusterLending:
    """A summary of the lending against one cluster's shares. `lowest_rate_bps` is the lowest rate
    at which anybody can borrow REAL_USD6, from one or several offers."""

    cluster_id: ClusterId
    offers: int
    loans: int
    lowest_rate_bps: int | None


class ShareLoanCache:
    """Caches offers and loans per block. A deployment without ShareLoans has neither.

    Loans are ordered by urgency. Loans in auction come first, then called loans, then loans that
    the borrower offers for sale, then other open loans, and finally repaid loans. All methods raise
    the errors of `ChainClient.request`.
    """

    def __init__(self, platform: Platform, values: ShareValueReader) -> None:
        self.reader = ShareLoanReader(platform, values)
        self._turns = Turns()

    @cached(BLOCKS_KEPT)
    async def book(self, block: Block) -> ShareLoanBook:
        return await self.reader.book(block)

    async def offers_in(self, block: Block, cluster_id: int) -> list[FundedLoanOffer]:
        return await self.reader.with_share_cover(await self._funded(block, cluster_id), block)

    async def offers_by(self, block: Block, maker: Address) -> list[FundedLoanOffer]:
        offers = (await self.book(block)).open_offers(block.time)
        own = (offer for offer in offers if offer.terms.maker == maker)
        funded = await self.reader.funded(own, block.number)
        return await self.reader.with_share_cover(funded, block)

    async def open_loans_in(self, block: Block, cluster_id: int) -> list[LoanHistory]:
        return _by_urgency((await self.book(block)).open_loans(cluster_id), block.time)

    async def loans_in(self, block: Block, cluster_id: int) -> list[LoanHistory]:
        loans = (await self.book(block)).loans.values()
        return _by_urgency((loan for loan in loans if loan.id.cluster_id == cluster_id), block.time)

    async def loans_of(self, block: Block, account: Address) -> AccountShareLoans:
        """Read an account's loans. Raises Busy if too many other accounts are being read."""
        if not (await self.book(block)).loans:
            return AccountShareLoans()
        return await self._account(block, account)

    async def position(self, block: Block, loan: ShareLoanId) -> LoanPosition | None:
        """Read a borrower's newest loan. Returns None if it never borrowed in the cluster."""
        is_known = loan in (await self.book(block)).loans
        return await self._position(block, loan) if is_known else None

    async def positions(self, block: Block, loans: Iterable[LoanHistory]) -> list[LoanPosition]:
        return await map_concurrently(lambda loan: self._position(block, loan.id), loans, _PARALLEL)

    async def for_sale(
        self, block: Block, limit: int, cluster_id: int | None = None
    ) -> list[LoanPosition]:
        """List up to `limit` loans whose collateral is for sale, sorted by cluster, then price."""
        candidates = (
            loan
            for loan in (await self.book(block)).open_loans(cluster_id)
            if 0 < loan.notice_ends_at <= block.time or block.time < loan.asked_until
        )
        urgent = _by_urgency(candidates, block.time)[:limit]
        found = await map_concurrently(lambda loan: self._state(block, loan.id), urgent, _PARALLEL)
        offered = (position for position in found if position.shares_for_sale)
        return sorted(
            offered, key=lambda position: (position.history.id.cluster_id, position.price_usd6)
        )

    async def lending(self, block: Block, after: int, limit: int) -> list[ClusterLending]:
        """Summarise open offers and loans for up to `limit` clusters with ids above `after`."""
        book = await self.book(block)
        offered = (id_ for id_ in book.standing.names() if any(book.open_offers(block.time, id_)))

        async def summary(cluster_id: int) -> ClusterLending:
            offers = await self._funded(block, cluster_id)
            public = [row for row in offers if row.offer.terms.reserved_for is None]
            depths = zip(public, accumulate(row.covered_usd6 for row in public), strict=True)
            rates = (row.offer.terms.rate_bps for row, depth in depths if depth >= REAL_USD6)
            loans = len(book.running.of(cluster_id))
            return ClusterLending(ClusterId(cluster_id), len(offers), loans, next(rates, None))

        clusters = sorted(id_ for id_ in {*offered, *book.running.names()} if id_ > after)[:limit]
        return await map_concurrently(summary, clusters, _PARALLEL)

    async def unsettled_in_time(self, block: Block, owner: Address) -> list[LoanPosition] | None:
        """List an investor's loans that still have debt, or shares or income in the loan wallet.

        Returns None on a timeout, so that the page can still show the holder's income.
        """

        async def unsettled() -> list[LoanPosition]:
            found = await self.positions(block, (await self.loans_of(block, owner)).borrowed)
            return [loan for loan in found if loan.is_unsettled]

        return await in_time("loans against shares", unsettled())

    async def value(self, block: Block, cluster_id: ClusterId) -> ShareValue | None:
        """A share's value; None if the cluster has no shares, or a contract cannot be read."""
        try:
            return await self.reader.values.read(cluster_id, block)
        except ChainError as error:
            # A broken Vehicle must not hide the offers and loans.
            _log.warning("share's value left out", cluster=cluster_id, reason=error.message)
            return None

    @cached()
    async def _funded(self, block: Block, cluster_id: int) -> list[FundedLoanOffer]:
        offers = (await self.book(block)).open_offers(block.time, cluster_id)
        return await self.reader.funded(offers, block.number)

    async def _position(self, block: Block, loan: ShareLoanId) -> LoanPosition:
        # A cover that was not ready in time must not be cached as unknown.
        return await self.reader.with_cover(await self._state(block, loan), block)

    @cached()
    async def _state(self, block: Block, loan: ShareLoanId) -> LoanPosition:
        history = (await self.book(block)).loans[loan]
        return await self.reader.state(history, ChainMoment.of(block))

    @cached()
    async def _account(self, block: Block, account: Address) -> AccountShareLoans:
        book = await self.book(block)
        async with self._turns.take():
            found = await self.reader.loans_of(book, account, block.number)
        loans = _by_urgency(found, block.time)
        return AccountShareLoans(
            tuple(
                loan
                for loan in loans
                if loan.lender != account or book.owner_of(loan.id) == account
            ),
            tuple(loan for loan in loans if loan.lender == account),
        )


def _by_urgency(loans: Iterable[LoanHistory], now: int) -> list[LoanHistory]:
    def rank(loan: LoanHistory) -> tuple[int, ...]:
        ends_at = loan.notice_ends_at
        return not loan.is_open, not ends_at, ends_at, now >= loan.asked_until, -loan.borrowed_at

    return sorted(loans, key=rank)
