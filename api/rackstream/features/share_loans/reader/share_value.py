"""Estimates a share's value in three ways, to help lenders decide how much to lend on it."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from rackstream.chain.contracts import ClusterShare
from rackstream.chain.platform import Platform
from rackstream.chain.views import (
    Block,
)
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.income.sources import PayerReader
from rackstream.features.loans.reader.cache import LoanCache
from rackstream.features.loans.reader.loans import LoanReader
from rackstream.features.trades.book_value import balance_sheet
from rackstream.features.trades.holder_income import read_holder_income
from rackstream.features.trades.reader import ShareOfferReader, ShareTrade
from rackstream.formatting import UNIT
from rackstream.types import ClusterId


@dataclass(frozen=True, slots=True)
class ShareValue:
    """Measures of the value of one whole share, rounded down.

    Attributes:
        last_trade: The newest trade of at least REAL_USD6. Smaller trades do not set a price.
        book_usd6: The book value; see `BalanceSheet`.
    """

    last_trade: ShareTrade | None
    book_usd6: int


class ShareValueReader:
    """Reads estimates of a share's value. Raises Unavailable or ChainError."""

    def __init__(
        self,
        platform: Platform,
        offers: ShareOfferReader | None = None,
        payers: PayerReader | None = None,
        loans: LoanCache | None = None,
    ) -> None:
        self._payers = payers or PayerReader(platform)
        self._loans = loans or LoanCache(platform)
        self._client = platform.client
        self._offers = offers or ShareOfferReader(platform)
        self._facilities = LoanReader(platform)
        self._registry = platform.registry
        self._waterfall = platform.waterfall

    async def read(self, cluster_id: ClusterId, block: Block) -> ShareValue | None:
        """Estimate the value of a cluster's share; None if the cluster has no shares."""
        at = block.number
        cluster = await self._registry.cluster(cluster_id, block=at)
        if cluster.share is None:
            return None
        share = ClusterShare(self._client, cluster.share)
        supply, last_trade, (spec, _), income, loans = await asyncio.gather(
            share.total_supply(block=at),
            self._offers.last_real_trade(cluster_id, at),
            self._registry.spec_at(cluster_id, epoch_at(block.time), block=at),
            self._waterfall.state(cluster_id, block=at),
            self._facilities.read(cluster_id, block),
        )
        if not supply:
            return None
        sheet = balance_sheet(cluster, spec, income, loans, supply, block.time)
        return ShareValue(last_trade, sheet.per_share_down)

    async def income_per_day_down(
        self, reading: BlockReader, cluster_id: int, units: int = UNIT
    ) -> int | None:
        """Return these units' part of the cluster's income per day; None if that is unknown."""
        cluster = await reading.cluster(cluster_id)
        if not (cluster.share and cluster.share.supply):
            return None
        payers = await self._payers.find(reading, cluster_id)
        income = await self._payers.unless_slow(
            "income per day", read_holder_income(reading, cluster, payers, self._loans)
        )
        if income is None or income.per_day_usd6 is None:
            return None
        return income.per_day_usd6 * units // cluster.share.supply
