"""Computes a share's price and yield. Amounts are in 10⁻⁶ dollars.

1. The income is the holders' income of 30 days, without related parties (`holder_income.py`).
2. The price is the ask price for $1,000 of shares. Without enough offers there is no price and no
   yield. Past trades are ignored, because anybody can stage a trade for the cost of gas.
3. The yield is the income for a year ÷ the price of all shares.
4. The write-off assumes that the shares' value falls evenly to zero over the rest of the hardware's
   life. It ignores the cluster's reserve and the hardware's resale value.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.ledger.income_sources import IncomeSources
from rackstream.domain.types import BPS, EPOCH_SECONDS, YEAR_SECONDS
from rackstream.finance.loans.reader.cache import LoanCache
from rackstream.invest.trades.holder_income import (
    PERIOD_SECONDS,
    HolderIncome,
    operating_seconds,
    read_holder_income,
)
from rackstream.invest.trades.reader import Quotes, TradeCache
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.income.sources import PayerReader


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

    `holders` and `income` are None if they are unknown, or still being loaded.
    """

    cluster: ClusterPage
    quotes: Quotes
    holders: HolderIncome | None
    income: IncomeSources | None

    @property
    def price_usd6(self) -> int | None:
        return self.quotes.ask_usd6

    @property
    def income_per_day_usd6(self) -> int | None:
        return self.holders.per_day_usd6 if self.holders else None

    @property
    def last_paid_at(self) -> int | None:
        return self.holders.last_paid_at if self.holders else None

    @property
    def is_rough(self) -> bool:
        return self.holders is not None and self.holders.is_rough

    @property
    def share_yield(self) -> ShareYield | None:
        return self.yield_at(self.price_usd6)

    @property
    def recent_yield_bps(self) -> int | None:
        return self.share_yield.bps if self.share_yield else None

    def yield_at(self, price_usd6: int | None) -> ShareYield | None:
        """The yield at a share price. None without a price, or in the cluster's first hour."""
        holders = self.holders
        if holders is None:
            return None
        return self._yield_of(
            holders.lasting_usd6, price_usd6, seconds=holders.seconds, until=holders.until
        )

    def _yield_of(
        self, income_usd6: int, price_usd6: int | None, *, seconds: int, until: int
    ) -> ShareYield | None:
        reading = self.cluster.reading
        age = operating_seconds(reading, self.cluster.now)
        if not (price_usd6 and reading.share and reading.share.supply and age >= EPOCH_SECONDS):
            return None
        return ShareYield(
            income_usd6=income_usd6,
            seconds=seconds,
            until=until,
            supply=reading.share.supply,
            price_usd6=price_usd6,
            life_left_seconds=reading.spec.depreciation_life_seconds - age,
        )


async def read_prices(
    trades: TradeCache,
    payers: PayerReader,
    loans: LoanCache | None,
    reading: BlockReader,
    clusters: Sequence[ClusterReading],
) -> list[PricedCluster]:
    """Read the clusters' prices and yields. A list that shows no yields passes no `loans`, which
    saves reading past distributions. Raises the errors of `ChainClient.request`."""

    async def read(cluster: ClusterReading) -> PricedCluster:
        quotes, paid = await asyncio.gather(
            trades.quotes(reading.block, cluster.id), payers.find(reading, cluster.id)
        )
        holders = read_holder_income(reading, cluster, paid, loans)
        return PricedCluster(
            cluster=ClusterPage(cluster, reading.block.time),
            quotes=quotes,
            holders=await payers.unless_slow("yield", holders),
            income=paid.income if paid else None,
        )

    return await asyncio.gather(*map(read, clusters))
