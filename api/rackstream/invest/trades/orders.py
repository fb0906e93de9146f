"""Defines market orders, which buy or sell shares immediately at the best offered prices."""

from collections.abc import AsyncIterable, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass

from rackstream.domain.formatting import CENT, UNIT
from rackstream.invest.trades.reader import CoveredOffer


@dataclass(frozen=True, slots=True)
class Take:
    """A planned trade that takes `units` (millionths of a share) from one offer."""

    offer: CoveredOffer
    units: int

    @property
    def cost_usd6(self) -> int:
        return self.offer.terms.quote_usd6(self.units)


def cost_of(takes: Iterable[Take]) -> int:
    return sum(take.cost_usd6 for take in takes)


def units_of(takes: Iterable[Take]) -> int:
    return sum(take.units for take in takes)


@dataclass(frozen=True, slots=True)
class Order:
    """A market order. `amount` is in millionths of a share, or of a dollar if `is_in_dollars`. If
    `offer_id` is set, the order uses only the offer whose id begins with those digits."""

    cluster_id: int
    is_purchase: bool
    amount: int
    is_in_dollars: bool = False
    offer_id: str = ""

    def rest(self, takes: Sequence[Take]) -> int:
        """Return the part of the order that these trades do not fill. In a partly filled order for
        dollars, a remainder under a cent counts as 0."""
        if not self.is_in_dollars:
            return self.amount - units_of(takes)
        rest = self.amount - cost_of(takes)
        return 0 if takes and rest < CENT else rest

    async def fill(
        self,
        offers: AsyncIterable[CoveredOffer],
        accepts: Callable[[Take, Sequence[Take]], Awaitable[bool]] | None = None,
    ) -> list[Take]:
        """Trade with the offers, in order, until the order is filled. The callback `accepts` gets
        each trade and the earlier ones, and can reject the trade."""
        takes: list[Take] = []
        async for offer in offers:
            if not offer.id.hex().startswith(self.offer_id):
                continue
            terms = offer.terms
            rest = self.rest(takes)
            wanted = terms.shares_for(rest) if self.is_in_dollars else rest
            take = Take(offer, min(offer.covered, wanted))
            is_large_enough = take.cost_usd6 and take.units >= min(terms.min_shares, offer.left)
            if await accepts(take, takes) if accepts else is_large_enough:
                takes.append(take)
            if not self.rest(takes):
                break
        return takes


def average_of(units: int, usd6: int) -> int:
    """Return the price per share, rounded to the nearest unit."""
    return (usd6 * UNIT + units // 2) // units
