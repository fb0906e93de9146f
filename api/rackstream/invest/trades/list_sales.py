"""Compares a list of allocations with a seller's private offers: who has paid, and who has not."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.domain.formatting import cents_down, counted, share_count
from rackstream.domain.types import Address
from rackstream.invest.trades.reader import PostedShareOffer, TradeBook


class State(StrEnum):
    PAID = "paid"
    OFFERED = "offered"
    NOT_OFFERED = "not-offered"
    WITHDRAWN = "withdrawn"


@dataclass(frozen=True, slots=True, kw_only=True)
class Allocation:
    """One investor's row of a list. Quantities are in 10⁻⁶ shares.

    Attributes:
        units: All that the investor is to buy from the seller's private offers, past ones included.
        offers: All of these offers, oldest first.
    """

    row: int
    wallet: Address
    units: int
    bought: int
    paid_usd6: int
    offers: Sequence[PostedShareOffer]
    open_offers: Sequence[PostedShareOffer]

    @property
    def unpaid(self) -> int:
        return max(self.units - self.bought, 0)

    @property
    def state(self) -> State:
        if not self.unpaid:
            return State.PAID if self.bought else State.WITHDRAWN
        return State.OFFERED if self.open_offers else State.NOT_OFFERED

    @property
    def newest_open(self) -> PostedShareOffer | None:
        return self.open_offers[-1] if self.open_offers else None

    def right_offer(self, price_usd6: int) -> PostedShareOffer | None:
        """Find an open offer for exactly the unpaid shares, at this price."""
        wanted = self.unpaid, price_usd6
        fitting = (
            offer for offer in self.open_offers if (offer.left, offer.terms.price_usd6) == wanted
        )
        return next(fitting, None)


@dataclass(frozen=True, slots=True, kw_only=True)
class ListSale:
    """A seller's list. `units` and `rows` have each wallet's shares and the number of its row."""

    seller: Address
    cluster_id: int
    units: Mapping[Address, int]
    rows: Mapping[Address, int]
    price_usd6: int
    expires_at: int

    def unlisted(self, book: TradeBook, now: int) -> list[Allocation]:
        """Find the wallets without a row that have bought privately, or still can."""
        wallets = self._offers_by_taker(book).keys() - self.units.keys() - {ZERO_ADDRESS}
        nothing = dict.fromkeys(sorted(wallets), 0)
        found = replace(self, units=nothing, rows=nothing).allocations(book, now)
        return [row for row in found if row.bought or row.open_offers]

    def allocations(self, book: TradeBook, now: int) -> list[Allocation]:
        offers = self._offers_by_taker(book)
        paid_usd6: dict[bytes, int] = defaultdict(int)
        for trade in book.trades.of(self.cluster_id).values():
            paid_usd6[trade.fields["offerId"]] += trade.fields["amountUsd6"]
        return [
            Allocation(
                row=self.rows[wallet],
                wallet=wallet,
                units=units,
                bought=sum(offer.terms.shares - offer.left for offer in offers[wallet]),
                paid_usd6=sum(paid_usd6[offer.id] for offer in offers[wallet]),
                offers=offers[wallet],
                open_offers=[offer for offer in offers[wallet] if offer.is_open(now)],
            )
            for wallet, units in self.units.items()
        ]

    def _offers_by_taker(self, book: TradeBook) -> dict[Address, list[PostedShareOffer]]:
        offers = defaultdict(list)
        for offer in book.offers.values():
            terms = offer.terms
            if terms.is_sale and (terms.maker, terms.cluster_id) == (self.seller, self.cluster_id):
                offers[terms.taker].append(offer)
        return offers


def describe_progress(allocations: Sequence[Allocation]) -> str:
    paid = sum(row.state is State.PAID for row in allocations)
    listed = sum(row.state is not State.WITHDRAWN for row in allocations)
    text = f"Paid in full: {paid:,} of {counted(listed, 'investor')}."
    if bought := sum(row.bought for row in allocations):
        usd6 = sum(row.paid_usd6 for row in allocations)
        text += f" You have received {cents_down(usd6)} for {share_count(bought)}."
    return text
