"""Values a share as collateral, to help lenders decide how much to lend on it.

A share's *cover* is its book value without estimated rent, or a year's income if that is more: GPUs
that are written off still earn. If a default has lowered the book value, only that counts. Trades
do not move the cover.
"""

import asyncio
from dataclasses import dataclass

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import ChainError, Unavailable
from rackstream.domain.formatting import UNIT
from rackstream.domain.types import YEAR_SECONDS, ClusterId
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.trades.book_value import BookValue, read_balance_sheet, read_book_value
from rackstream.invest.trades.holder_income import PERIOD_SECONDS, read_holder_income
from rackstream.invest.trades.reader import ShareOfferReader, ShareTrade
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader
from rackstream.own.income.sources import PayerReader


@dataclass(frozen=True, slots=True)
class ShareValue:
    """Measures of the value of one whole share, rounded down.

    Attributes:
        last_trade: The newest trade of at least REAL_USD6. Smaller trades do not set a price.
        book_usd6: The book value, after any write-down in a default; see `BalanceSheet`.
        cover_usd6: The share's value as collateral; None if it is unknown.
    """

    last_trade: ShareTrade | None
    book_usd6: int
    cover_usd6: int | None


class ShareValueReader:
    """Reads estimates of a share's value. Raises Unavailable or ChainError."""

    def __init__(
        self,
        platform: Platform,
        offers: ShareOfferReader | None = None,
        notices: NoticeReader | None = None,
    ) -> None:
        self._platform = platform
        self._offers = offers or ShareOfferReader(platform)
        self.notices = notices or NoticeReader(platform, PayerReader(platform))
        # The cover leaves out what related parties pay, so its reader must identify all payers.
        shared = self.notices.payers
        self._payers = shared if shared.finds_payers else PayerReader(platform)

    async def read(self, cluster_id: ClusterId, block: Block) -> ShareValue | None:
        """Estimate the value of a cluster's share; None if the cluster has no shares."""
        reading = await self._reading(block)
        share = (await reading.cluster(cluster_id)).share
        if not (share and share.supply):
            return None
        last_trade, sheet, cover_usd6 = await asyncio.gather(
            self._offers.last_real_trade(cluster_id, block.number),
            read_balance_sheet(self.notices, reading, cluster_id),
            self.cover_down(block, cluster_id),
        )
        return ShareValue(last_trade, sheet.impaired().per_share_down, cover_usd6)

    async def cover_down(self, block: Block, cluster_id: int) -> int | None:
        """Return the cover of a whole share, or None if it is unknown. A failed reading raises no
        error, because it must not hold up a repayment or a claim."""
        try:
            book = await self._book_value(block, cluster_id)
            if book is None or book.is_lowered:
                return book.usd6 if book else None
            year_usd6 = await self._payers.unless_slow(
                "cover", self._yearly_income_down(block, cluster_id)
            )
        except ChainError, Unavailable:
            return None
        return None if year_usd6 is None else max(book.usd6, year_usd6)

    async def income_per_day_down(
        self, reading: BlockReader, cluster_id: int, units: int = UNIT
    ) -> int | None:
        """Return these units' part of the cluster's income per day; None if that is unknown."""
        cluster = await reading.cluster(cluster_id)
        if not (cluster.share and cluster.share.supply):
            return None
        payers = await self.notices.payers.find(reading, cluster_id)
        income = await self.notices.payers.unless_slow(
            "income per day", read_holder_income(reading, cluster, payers, self.notices.loans)
        )
        if income is None or income.per_day_usd6 is None:
            return None
        return income.per_day_usd6 * units // cluster.share.supply

    @cached()
    async def _book_value(self, block: Block, cluster_id: int) -> BookValue | None:
        book = await read_book_value(self.notices, await self._reading(block), cluster_id)
        return BookValue(book.unimpaired.without_estimate()) if book else None

    @cached()
    async def _yearly_income_down(self, block: Block, cluster_id: int) -> int | None:
        """Scale a share's lasting income of the last 30 days to a year. A younger cluster's few
        days count as all 30, so that they are not extrapolated."""
        reading = await self._reading(block)
        cluster = await reading.cluster(cluster_id)
        payers = await self._payers.read(reading, cluster_id)
        income = await read_holder_income(reading, cluster, payers, self.notices.loans)
        if income is None or not (cluster.share and cluster.share.supply):
            return None
        return income.lasting_usd6 * YEAR_SECONDS * UNIT // (PERIOD_SECONDS * cluster.share.supply)

    @cached(BLOCKS_KEPT)
    async def _reading(self, block: Block) -> BlockReader:
        return await ChainReader(self._platform, depth=0, cache_seconds=0).at(block)
