"""Values a holding of shares: each purchase counts at the lower of its cost and its book value.

Buying below book value is therefore no gain, and nobody can move the value with a bid. The accrued
income that the shares have earned since their purchase counts on top of their cost.

A transfer has no price on chain, and does not change the gain:

1. Shares that leave count as sold at that day's value. Received shares leave before bought ones.
2. Shares that arrive undo the latest outgoing transfer, and get their old cost back.
3. Only an excess counts as bought, at that day's book value.

A sale takes the same part of every purchase.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.own.clusters.reader.figures import apportion


class Basis(StrEnum):
    """What a holding is valued at."""

    COST = "cost"
    BOOK = "book value"
    COST_AND_BOOK = "the lower of cost and book value"
    DUE = "the amount still due"


class Lot(NamedTuple):
    """Share units, and the dollars that were paid or are bid for all of them. They are held since
    the Unix time `since`."""

    units: int
    usd6: int
    since: int = 0
    is_received: bool = False

    def part_down(self, units: int) -> Lot:
        return self._replace(units=units, usd6=self.usd6 * units // (self.units or 1))


class ValuedTransfer(NamedTuple):
    """A transfer's worth at its Unix time. What left the account is negative."""

    time: int
    usd6: int


def at_book_down(units: int, sheet: BalanceSheet) -> int:
    return units * sheet.per_share_down // UNIT


class _Departure(NamedTuple):
    """The part of an outgoing transfer that has not returned. `lots` has its part of each lot, and
    `usd6` is what it has counted for."""

    lots: list[Lot]
    sheet: BalanceSheet
    usd6: int


def _parts_down(lots: Sequence[Lot], units: int) -> list[Lot]:
    """Take `units` from the lots, in proportion to their sizes."""
    sizes = [lot.units for lot in lots]
    if units >= sum(sizes):
        return list(lots)
    return [lot.part_down(part) for lot, part in zip(lots, apportion(units, sizes), strict=True)]


def _add(lots: Sequence[Lot], parts: Sequence[Lot], sign: int) -> list[Lot]:
    """Add or subtract a part of each of the first lots."""
    changed = [
        lot._replace(units=lot.units + sign * part.units, usd6=lot.usd6 + sign * part.usd6)
        for lot, part in zip(lots, parts, strict=False)
    ]
    return [*changed, *lots[len(parts) :]]


@dataclass
class Holding:
    """Replays an account's trades and transfers in one cluster. `lots` are still held. While shares
    are away, an empty lot keeps its place for them."""

    lots: list[Lot] = field(default_factory=list)
    transfers: list[ValuedTransfer] = field(default_factory=list)
    lots_by_day: dict[int, list[Lot]] = field(default_factory=dict)
    """The lots at the end of each day on which they changed. Days count from 1970."""
    _departures: list[_Departure] = field(default_factory=list)

    @property
    def units(self) -> int:
        return sum(lot.units for lot in self.lots)

    @property
    def cost_usd6(self) -> int:
        return sum(lot.usd6 for lot in self.lots)

    def trade(self, time: int, units: int, usd6: int) -> None:
        """Buy or sell. What leaves the account is negative."""
        if units > 0:
            self.lots.append(Lot(units, -usd6, time))
            return
        kept = _parts_down(self.lots, max(self.units + units, 0))
        places = max((len(departure.lots) for departure in self._departures), default=0)
        self.lots = [*kept[:places], *(lot for lot in kept[places:] if lot.units)]

    def transfer(self, time: int, units: int, sheet: BalanceSheet) -> None:
        """Receive or send shares. What leaves the account is negative."""
        if units < 0:
            self._send(time, -units, sheet)
        while units > 0 and self._departures:
            units -= self._take_back(time, units)
        if units > 0:
            self.receive(time, units, sheet)

    def receive(self, time: int, units: int, sheet: BalanceSheet) -> None:
        """Add shares that were never here. Book value takes the place of their cost."""
        book_usd6 = at_book_down(units, sheet)
        self.lots.append(Lot(units, book_usd6, time, is_received=True))
        usd6 = at_book_down(units, sheet.impaired())
        self.transfers.append(ValuedTransfer(time, usd6))

    def _send(self, time: int, units: int, sheet: BalanceSheet) -> None:
        before_usd6, _ = self.worth_down(sheet)
        received = [lot if lot.is_received else Lot(0, 0) for lot in self.lots]
        parts = _parts_down(received, units)
        if rest := units - sum(part.units for part in parts):
            parts = _add(parts, _parts_down(_add(self.lots, parts, -1), rest), 1)
        self.lots = _add(self.lots, parts, -1)
        after_usd6, _ = self.worth_down(sheet)
        sent = ValuedTransfer(time, after_usd6 - before_usd6)
        self.transfers.append(sent)
        self._departures.append(_Departure(parts, sheet, -sent.usd6))

    def _take_back(self, time: int, max_units: int) -> int:
        """Undo the latest outgoing transfer, or a part of it. Returns the units that came back."""
        away, sheet, usd6 = self._departures.pop()
        parts = _parts_down(away, max_units)
        units = sum(part.units for part in parts)
        before_usd6, _ = self.worth_down(sheet)
        self.lots = _add(self.lots, parts, 1)
        back = ValuedTransfer(time, usd6)
        if parts != away:
            after_usd6, _ = self.worth_down(sheet)
            back = ValuedTransfer(time, after_usd6 - before_usd6)
            rest = _add(away, parts, -1)
            self._departures.append(_Departure(rest, sheet, usd6 - back.usd6))
        self.transfers.append(back)
        return units

    def accrued_down(self, sheet: BalanceSheet) -> int:
        """Return the part of the worth that is income, earned while the shares were held here."""
        return sum(sheet.earned_down(lot.units, lot.since) for lot in self.lots)

    def worth_down(self, sheet: BalanceSheet) -> tuple[int, Basis]:
        impaired = sheet.impaired()
        at_book = [at_book_down(lot.units, impaired) for lot in self.lots]
        at_cost = [lot.usd6 + sheet.earned_down(lot.units, lot.since) for lot in self.lots]
        lower = list(map(min, at_cost, at_book, strict=True))
        if lower == at_book:
            return at_book_down(self.units, impaired), Basis.BOOK
        return sum(lower), Basis.COST if lower == at_cost else Basis.COST_AND_BOOK
