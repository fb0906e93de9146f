"""Computes a share's price and yield. Amounts are in 10⁻⁶ dollars.

1. The income is what the waterfall assigned to the holders in the last 30 days. If the cluster is
   younger, or the database index is unavailable, the period begins when the cluster went live.
   Income from related parties is deducted. Income from outside the platform is capped at its latest
   hourly rate × the period's hours, so that a prepayment does not inflate the yield.
2. The price is the ask price for $1,000 of shares. Without enough offers there is no price and no
   yield. Past trades are ignored, because anybody can stage a trade for the cost of gas.
3. The yield is the income for a year ÷ the price of all shares.
4. The write-off assumes that the shares' value falls evenly to zero over the rest of the hardware's
   life. It ignores the cluster's reserve and the hardware's resale value.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from rackstream.chain.views import ClusterStatus
from rackstream.domain.revenue.income_sources import IncomeSources
from rackstream.errors import NotStarted, StoreUnavailable
from rackstream.features.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.features.clusters.reader.figures import ClusterPage
from rackstream.features.income.sources import PayerReader
from rackstream.features.trades.reader import Quotes, TradeCache
from rackstream.formatting import SECONDS_A_DAY, UNIT
from rackstream.types import BPS, EPOCH_SECONDS, ClusterId

if TYPE_CHECKING:
    from rackstream.index.queries import IndexQueries

PERIOD_SECONDS: Final = 30 * SECONDS_A_DAY
YEAR_SECONDS: Final = 365 * SECONDS_A_DAY


@dataclass(frozen=True, slots=True)
class ShareYield:
    """A share's yield: the holders' income over `seconds`, relative to the price of all shares."""

    income_usd6: int
    seconds: int
    until: int
    supply: int
    price_usd6: int
    life_left_seconds: int

    @property
    def is_too_short(self) -> bool:
        return self.seconds < PERIOD_SECONDS

    @property
    def value_usd6(self) -> int:
        """The price of all shares, rounded up."""
        return -(-self.supply * self.price_usd6 // UNIT)

    @property
    def bps(self) -> int:
        """The yearly yield in basis points, rounded down."""
        return self.income_usd6 * YEAR_SECONDS * BPS // (self.seconds * self.value_usd6)

    @property
    def write_off_bps(self) -> int | None:
        """The yearly write-off, in basis points of the price; None once the hardware's life is
        over."""
        left = self.life_left_seconds
        return -(-YEAR_SECONDS * BPS // left) if left > 0 else None

    @property
    def after_write_off_bps(self) -> int | None:
        return None if self.write_off_bps is None else self.bps - self.write_off_bps


@dataclass(frozen=True, slots=True)
class PricedCluster:
    """A cluster with its market prices, and the income figures needed for its yield.

    `earlier_usd6` is the holders' total income up to 30 days ago. If it is None, the yield covers
    the whole time since the cluster went live. `income` is None while it is still being loaded.
    """

    cluster: ClusterPage
    quotes: Quotes
    earlier_usd6: int | None
    income: IncomeSources | None

    @property
    def price_usd6(self) -> int | None:
        return self.quotes.ask_usd6

    @property
    def share_yield(self) -> ShareYield | None:
        return self.yield_at(self.price_usd6)

    def yield_at(self, price_usd6: int | None) -> ShareYield | None:
        """The yield at a share price. None without a price, or in the cluster's first hour."""
        reading = self.cluster.reading
        now = self.cluster.now
        age = _age(reading, now)
        if not (price_usd6 and reading.share and reading.share.supply and age >= EPOCH_SECONDS):
            return None
        if self.income is None:
            return None
        assigned_usd6 = reading.income.holders_assigned - (self.earlier_usd6 or 0)
        return ShareYield(
            income_usd6=max(assigned_usd6 - self.income.excluded_usd6, 0),
            seconds=age if self.earlier_usd6 is None else PERIOD_SECONDS,
            until=now,
            supply=reading.share.supply,
            price_usd6=price_usd6,
            life_left_seconds=reading.spec.depreciation_life_seconds - age,
        )


async def read_prices(
    trades: TradeCache,
    payers: PayerReader,
    index: IndexQueries | None,
    reading: BlockReader,
    clusters: Sequence[ClusterReading],
) -> list[PricedCluster]:
    """Read the clusters' prices and yields. Raises the errors of `ChainClient.request`."""
    now = reading.block.time
    old = [cluster.id for cluster in clusters if _age(cluster, now) > PERIOD_SECONDS]
    earlier, quotes, paid = await asyncio.gather(
        _assigned_before(index, old, now - PERIOD_SECONDS),
        asyncio.gather(*(trades.quotes(reading.block, cluster.id) for cluster in clusters)),
        asyncio.gather(*(payers.find(reading, cluster.id) for cluster in clusters)),
    )
    return [
        PricedCluster(
            ClusterPage(cluster, now),
            quoted,
            earlier.get(cluster.id),
            found.income if found else None,
        )
        for cluster, quoted, found in zip(clusters, quotes, paid, strict=True)
    ]


def _age(cluster: ClusterReading, now: int) -> int:
    """Return the seconds since the cluster went live; 0 if it is not yet live or is retired."""
    if cluster.registered.status not in (ClusterStatus.LIVE, ClusterStatus.SUSPENDED):
        return 0
    return now - cluster.registered.first_epoch * EPOCH_SECONDS


async def _assigned_before(
    queries: IndexQueries | None, clusters: Sequence[ClusterId], second: int
) -> Mapping[ClusterId, int]:
    if queries is not None and clusters:
        with suppress(StoreUnavailable, NotStarted):
            return await queries.holders_assigned_before(clusters, second)
    return {}
