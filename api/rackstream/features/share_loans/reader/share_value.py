"""Estimates a share's value in three ways, to help lenders decide how much to lend on it."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from rackstream.chain.contracts import ClusterShare
from rackstream.chain.platform import Platform
from rackstream.chain.views import (
    Block,
    Cluster,
    ClusterSpec,
    ClusterStatus,
    WaterfallState,
)
from rackstream.domain.revenue.debt_service import hardware_value_down
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.income.sources import PayerReader
from rackstream.features.loans.reader.cache import LoanCache
from rackstream.features.loans.reader.loans import LoanReader, LoansReading
from rackstream.features.trades.holder_income import read_holder_income
from rackstream.features.trades.reader import ShareOfferReader, ShareTrade
from rackstream.formatting import UNIT
from rackstream.types import ClusterId, Epoch


@dataclass(frozen=True, slots=True)
class ShareValue:
    """Measures of the value of one whole share, rounded down.

    Attributes:
        last_trade: The newest trade of at least REAL_USD6. Smaller trades do not set a price.
        book_usd6: The book value; see `book_value_down`.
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
        book_usd6 = book_value_down(cluster, spec, income, loans, supply, block.time)
        return ShareValue(last_trade, book_usd6)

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
        return income.per_day_usd6 * units // cluster.share.supply if income else None


def book_value_down(
    cluster: Cluster,
    spec: ClusterSpec,
    income: WaterfallState,
    loans: LoansReading | None,
    supply: int,
    now: int,
) -> int:
    """Compute a share's book value: depreciated hardware plus reserve minus loans, per share.

    Loan money not yet drawn counts as debt. Returns 0 if the cluster has no shares or is retired.
    """
    if not supply or cluster.status is ClusterStatus.RETIRED:
        return 0
    equity = income.reserve_assigned - income.reserve_drawn
    if loans:
        equity += loans.value_usd6 - loans.financing.debt_usd6 - loans.undrawn_usd6
    else:
        first = cluster.first_epoch
        equity += hardware_value_down(
            spec.price_paid_usd6,
            accepted=1,
            planned=1,
            age_seconds=now - epoch_start(Epoch(first)) if first else 0,
            life_seconds=spec.depreciation_life_seconds,
        )
    return max(equity, 0) * UNIT // supply
