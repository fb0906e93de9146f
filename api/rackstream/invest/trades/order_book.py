"""Lays out a cluster's offers and its collateral for sale as one order book."""

from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.domain.formatting import UNIT
from rackstream.domain.types import Address
from rackstream.invest.trades.collateral import CollateralSale
from rackstream.invest.trades.reader import REAL_USD6, CoveredOffer


@dataclass(frozen=True, slots=True)
class BookRow:
    """Shares at one price, from either an `offer` or a loan's `collateral`."""

    price_usd6: int
    units: int
    offer: CoveredOffer | None = None
    collateral: CollateralSale | None = None

    @property
    def total_usd6(self) -> int:
        return self.units * self.price_usd6 // UNIT

    @property
    def is_open_to_all(self) -> bool:
        offer = self.offer
        return offer is None or (offer.covered > 0 and offer.terms.reserved_for is None)

    def concerns(self, account: Address | None) -> bool:
        """Whether the account has made this offer, or the offer is reserved for it."""
        offer = self.offer
        return offer is not None and account in (offer.terms.maker, offer.terms.taker)


@dataclass(frozen=True, slots=True)
class OrderBook:
    """Both sides, best row first. Rows that not everybody can take come last."""

    asks: Sequence[BookRow]
    bids: Sequence[BookRow]

    @classmethod
    def of(cls, offers: Sequence[CoveredOffer], collateral: Sequence[CollateralSale]) -> OrderBook:
        asks = [BookRow(sale.price_usd6, sale.units, collateral=sale) for sale in collateral]
        bids = list[BookRow]()
        for offer in offers:
            side = asks if offer.terms.is_sale else bids
            side.append(BookRow(offer.terms.price_usd6, offer.left, offer))
        return cls(
            asks=sorted(asks, key=lambda row: (not row.is_open_to_all, row.price_usd6)),
            bids=sorted(bids, key=lambda row: (not row.is_open_to_all, -row.price_usd6)),
        )

    def best(self, depth: int, account: Address | None) -> OrderBook:
        """Keep `depth` rows on each side, and as many more of those that concern `account`."""

        def cut(rows: Sequence[BookRow]) -> list[BookRow]:
            own = [row for row in rows[depth:] if row.concerns(account)]
            return [*rows[:depth], *own[:depth]]

        return OrderBook(cut(self.asks), cut(self.bids))

    @property
    def rows(self) -> list[BookRow]:
        return [*self.asks, *self.bids]

    def units_at(self, price_usd6: int, *, buys: bool) -> int:
        """Count the shares that anybody can buy, or sell, at this price or a better one."""
        if buys:
            rows = [row for row in self.asks if row.price_usd6 <= price_usd6]
        else:
            rows = [row for row in self.bids if row.price_usd6 >= price_usd6]
        return sum(
            row.offer.covered if row.offer else row.units for row in rows if row.is_open_to_all
        )

    def best_beyond(self, price_usd6: int, *, buys: bool) -> int | None:
        """Return the best price at which anybody can trade, if it is better than this one."""
        rows = self.asks if buys else self.bids
        best_usd6 = next((row.price_usd6 for row in rows if row.is_open_to_all), price_usd6)
        is_better = best_usd6 < price_usd6 if buys else best_usd6 > price_usd6
        return best_usd6 if is_better else None

    def collateral_below(self, ask_usd6: int | None) -> BookRow | None:
        """Return the cheapest collateral that undercuts the ask, and is enough to set a price."""
        large = (row for row in self.asks if row.collateral and row.total_usd6 >= REAL_USD6)
        return next((row for row in large if not ask_usd6 or row.price_usd6 < ask_usd6), None)
