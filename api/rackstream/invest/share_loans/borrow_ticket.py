"""Works out what a visitor can borrow, and from which offer. A new loan repays the present one."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.share_loans.contract import ShareLoanId
from rackstream.invest.share_loans.reader.cache import ShareLoanCache
from rackstream.invest.share_loans.reader.positions import FundedLoanOffer


@dataclass(frozen=True, slots=True, kw_only=True)
class Borrower:
    """An account in one cluster. `units` includes the shares in its loan wallet. The cluster's
    `min_holding` does not count as collateral."""

    account: Address
    units: int
    min_holding: int
    debt_usd6: int

    def limit_down(self, funded: FundedLoanOffer) -> int:
        """The largest loan from this offer, including what repays the present debt."""
        return min(funded.covered_usd6, funded.offer.terms.limit_down(self.units, self.min_holding))


async def read_borrower(
    platform: Platform, cache: ShareLoanCache, block: Block, cluster_id: ClusterId, account: Address
) -> Borrower:
    share, book = await asyncio.gather(platform.share(cluster_id), cache.book(block))
    owed = (loan.id for loan in book.open_loans(cluster_id) if book.owner_of(loan.id) == account)
    free, limits, position = await asyncio.gather(
        share.read("availableBalanceOf", account, block=block.number),
        platform.identity.read("limitsOf", share.address, block=block.number),
        cache.position(block, next(owed, ShareLoanId(cluster_id, account))),
    )
    pledged = position.shares - position.frozen_shares if position else 0
    debt_usd6 = position.debt_usd6 if position else 0
    return Borrower(
        account=account, units=free + pledged, min_holding=limits[0], debt_usd6=debt_usd6
    )


def choose_offer(
    borrower: Borrower | None, offers: Sequence[FundedLoanOffer], offer_id: str
) -> FundedLoanOffer | None:
    """Find the offer with this id among those open to `borrower`, or else the cheapest that can
    repay its present debt."""
    account = borrower.account if borrower else None
    usable = [
        row
        for row in offers
        if row.offer.terms.maker != account and row.offer.terms.reserved_for in (None, account)
    ]
    named = (row for row in usable if row.offer.id.hex() == offer_id)
    funded = [row for row in usable if row.covered_usd6]
    if borrower:
        funded = [row for row in funded if borrower.limit_down(row) >= borrower.debt_usd6]
    return next(named, None) or min(funded, key=lambda row: row.offer.terms.rate_bps, default=None)
