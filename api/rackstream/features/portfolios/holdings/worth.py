"""Values a holding of shares: each purchase counts at the lower of its cost and its book value.

Buying below book value is therefore no gain, and nobody can move the value with a bid.

A transfer has no price on chain. It counts as a purchase or a sale at that day's value, so it does
not change the gain. A sale or a transfer takes the same part of every purchase.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.features.clusters.reader.figures import apportion
from rackstream.formatting import UNIT


class Basis(StrEnum):
    """What a holding is valued at. Only earlier releases use the two kinds of bids."""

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


class ValuedTransfer(NamedTuple):
    """A transfer's worth and book value at its Unix time. What left the account is negative."""

    time: int
    usd6: int
    book_usd6: int


def at_book_down(units: int, sheet: BalanceSheet) -> int:
    return units * sheet.per_share_down // UNIT


@dataclass
class Holding:
    """Replays an account's trades and transfers in one cluster. `lots` are still held."""

    lots: list[Lot] = field(default_factory=list)
    transfers: list[ValuedTransfer] = field(default_factory=list)

    @property
    def units(self) -> int:
        return sum(lot.units for lot in self.lots)

    @property
    def cost_usd6(self) -> int:
        return sum(lot.usd6 for lot in self.lots)

    def trade(self, units: int, usd6: int) -> None:
        """Buy or sell. What leaves the account is negative."""
        if units > 0:
            self.lots.append(Lot(units, -usd6))
        elif self.lots:
            kept = apportion(max(self.units + units, 0), [lot.units for lot in self.lots])
            lots = zip(self.lots, kept, strict=True)
            self.lots = [lot.part_down(rest) for lot, rest in lots if rest]

    def transfer(self, time: int, units: int, sheet: BalanceSheet) -> None:
        """Receive or send shares. Book value takes the place of the received shares' cost."""
        book_usd6 = at_book_down(units, sheet)
        if units > 0:
            self.trade(units, -book_usd6)
            usd6 = at_book_down(units, sheet.impaired())
        else:
            before_usd6, _ = self.worth_down(sheet)
            self.trade(units, 0)
            after_usd6, _ = self.worth_down(sheet)
            usd6 = after_usd6 - before_usd6
        self.transfers.append(ValuedTransfer(time, usd6, book_usd6))

    def worth_down(self, sheet: BalanceSheet) -> tuple[int, Basis]:
        impaired = sheet.impaired()
        at_book = [at_book_down(lot.units, impaired) for lot in self.lots]
        lower = [min(lot.usd6, usd6) for lot, usd6 in zip(self.lots, at_book, strict=True)]
        if lower == at_book:
            return at_book_down(self.units, impaired), Basis.BOOK
        return sum(lower), Basis.COST if sum(lower) == self.cost_usd6 else Basis.COST_AND_BOOK
