"""Values a holding of shares cautiously, and keeps transfers out of its gain.

Shares are worth what others bid for all of them. Without such bids, each purchase counts at the
lower of its cost and its book value. Buying below book value is therefore no gain.

A transfer has no price, so it must not change the gain. Shares that were sent away count at their
worth at that moment. Shares that were received are left out, together with their income. A sale or
a transfer takes the same part of every purchase, and of the received shares.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple

from rackstream.domain.revenue.earned_income import INDEX_BITS, EarnedIncome
from rackstream.features.clusters.reader.figures import apportion
from rackstream.features.trades.reader import REAL_USD6
from rackstream.formatting import UNIT

_LOWBALL_FACTOR: Final = 10
"""Bids for less than REAL_USD6 are ignored if they are this many times below the other value."""


class Basis(StrEnum):
    """What a holding is valued at."""

    BIDS = "open bids"
    PARTLY_BIDS = "open bids for a part"
    COST = "cost"
    BOOK = "book value"
    COST_AND_BOOK = "the lower of cost and book value"
    DUE = "the amount still due"


class Lot(NamedTuple):
    """Share units, and the dollars that were paid or are bid for all of them."""

    units: int
    usd6: int

    def part_down(self, units: int) -> Lot:
        return Lot(units, self.usd6 * units // self.units)


class Prices(NamedTuple):
    """The book value of a whole share, and the bids of others, best first."""

    book_usd6: int
    bids: Sequence[Lot] = ()

    def at_book(self, units: int) -> Lot:
        return Lot(units, units * self.book_usd6 // UNIT)

    def worth_down(self, lots: Sequence[Lot]) -> tuple[int, Basis]:
        """Value purchases, which are listed oldest first."""
        held = _sum(lots)
        lower = [min(lot, self.at_book(lot.units)) for lot in lots]
        usd6 = _sum(lower).usd6
        bid = _first(self.bids, held.units)
        is_deep = _sum(self.bids).usd6 >= REAL_USD6
        if 0 < bid.units == held.units and (is_deep or bid.usd6 * _LOWBALL_FACTOR > usd6):
            return bid.usd6, Basis.BIDS
        # Otherwise, buying one share more than the bids take would lift all shares to book value.
        discount_usd6 = _first(lower, bid.units).usd6 - bid.usd6
        if is_deep and discount_usd6 > 0:
            return usd6 - discount_usd6, Basis.PARTLY_BIDS
        if all(lot == self.at_book(lot.units) for lot in lower):
            return self.at_book(held.units).usd6, Basis.BOOK
        return usd6, Basis.COST if usd6 == held.usd6 else Basis.COST_AND_BOOK


@dataclass
class Holding:
    """Replays an account's trades and transfers in one cluster.

    Attributes:
        lots: The bought shares that are still held.
        received_units: The shares of unknown cost that are still held.
        sold_usd6: The proceeds from selling bought shares.
        sent_usd6, sent_book_usd6: The worth and the book value of bought shares when they were
            sent away.
    """

    lots: list[Lot] = field(default_factory=list)
    received_units: int = 0
    has_received: bool = False
    sold_usd6: int = 0
    sent_usd6: int = 0
    sent_book_usd6: int = 0
    _income: EarnedIncome = field(default_factory=EarnedIncome)

    @property
    def bought_units(self) -> int:
        return _sum(self.lots).units

    @property
    def income_usd6(self) -> int:
        """The income of the bought shares, up to the last `accrue`."""
        return self._income.earned >> INDEX_BITS

    def accrue(self, index: int) -> None:
        """Credit the bought shares with their income up to this `IncomeIndex`."""
        self._income.units = self.bought_units
        self._income.change(index, 0)

    def trade(self, units: int, usd6: int) -> None:
        """Buy or sell. What leaves the account is negative."""
        if units > 0:
            self.lots.append(Lot(units, -usd6))
        elif units:
            self.sold_usd6 += usd6 * self._remove(-units) // -units

    def receive(self, units: int) -> None:
        self.received_units += units
        self.has_received = True

    def send(self, units: int, prices: Prices) -> None:
        before_usd6, _ = prices.worth_down(self.lots)
        self.sent_book_usd6 += prices.at_book(self._remove(units)).usd6
        after_usd6, _ = prices.worth_down(self.lots)
        self.sent_usd6 += before_usd6 - after_usd6

    def worth_down(self, prices: Prices) -> tuple[int, Basis]:
        """Value all shares. Received ones have no cost, so book value takes its place."""
        received = [prices.at_book(self.received_units)] if self.received_units else []
        return prices.worth_down([*self.lots, *received])

    def _remove(self, units: int) -> int:
        """Remove shares pro rata. Returns how many of them were bought."""
        bought = self.bought_units
        left = max(bought + self.received_units - units, 0)
        *kept, self.received_units = apportion(
            left, [*(lot.units for lot in self.lots), self.received_units]
        )
        self.lots = [lot.part_down(rest) for lot, rest in zip(self.lots, kept, strict=True) if rest]
        return bought - self.bought_units


def _sum(lots: Sequence[Lot]) -> Lot:
    return Lot(sum(lot.units for lot in lots), sum(lot.usd6 for lot in lots))


def _first(lots: Sequence[Lot], units: int) -> Lot:
    """Add up the first `units` of these lots, or all if there are fewer."""
    parts = []
    for lot in lots:
        parts.append(lot.part_down(min(lot.units, units)))
        units -= parts[-1].units
    return _sum(parts)
