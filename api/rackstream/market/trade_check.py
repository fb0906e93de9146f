"""Finds why a trade would be refused, and the nearest quantities that would pass.

Simulating the trade cannot do this: until the taker has approved, it fails for that reason alone.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

from rackstream.chain.contracts import ClusterShare, HolderDesk, IdentityRegistry, Stablecoin
from rackstream.chain.deployments import Deployment
from rackstream.errors import ContractReverted, UndecodableAnswer
from rackstream.formatting import price
from rackstream.market import trade_wording as words
from rackstream.market.plans import NEXT_BLOCK, holding_bounds, nearest_passing
from rackstream.market.share_offers import PostedShareOffer, covered_shares
from rackstream.market.trade_wording import TradeRefused, share_count
from rackstream.types import Address


class TradeCheck:
    """Checks one account's trade with one offer. For `makers_funds` see ShareOfferReader."""

    def __init__(
        self,
        deployment: Deployment,
        share: ClusterShare,
        offer: PostedShareOffer,
        taker: Address,
        makers_funds: int,
    ) -> None:
        client = share.client
        self._desk = HolderDesk(client, deployment.address_of("HolderDesk"))
        self._rules = IdentityRegistry(client, deployment.address_of("IdentityRegistry"))
        self._coin = Stablecoin(client, deployment.stablecoin_address())
        self._share = share
        self._offer = offer
        self._taker = taker
        self._covered = covered_shares(offer, makers_funds)
        self._seller, self._buyer = offer.terms.seller_and_buyer(taker)

    async def require_possible(self, units: int, now: int) -> None:
        """Raises TradeRefused unless the trade passes once the taker has approved it."""
        if reason := await self._obstacle_to_all(now):
            raise TradeRefused(reason, value=units)
        if reason := await self._obstacle(units):
            nearest = await self._nearest(units)
            others = " or ".join(map(share_count, nearest)) or "No other number of shares"
            raise TradeRefused(f"{reason} {others} would pass.", value=units, limit=nearest)

    async def _obstacle_to_all(self, now: int) -> str | None:
        terms = self._offer.terms
        if not self._offer.is_open(now):
            return words.EXPIRED if now >= terms.expires_at else words.NOT_OPEN
        if self._taker == terms.maker:
            return words.OWN_OFFER
        if terms.reserved_for not in (None, self._taker):
            return f"This offer is reserved for {terms.taker}."
        return await money_obstacle(self._coin, self._seller, self._buyer)

    async def _obstacle(self, units: int) -> str | None:
        terms, left = self._offer.terms, self._offer.left
        cost, smallest = terms.quote_usd6(units), min(terms.min_shares, left)
        if units > left:
            return f"The offer has {share_count(left)} left."
        if units < smallest:
            return f"The smallest trade of this offer is {share_count(smallest)}."
        if not cost:
            return f"The price of {share_count(units)} comes to zero."
        transfer = terms.cluster_id, self._seller, self._buyer, units
        if rule := await self._desk.read("whyNot", *transfer, block=NEXT_BLOCK):
            return words.describe_rule(rule)
        if cost > (held := await self._coin.balance_of(self._buyer)):
            return f"The trade costs {price(cost)}, and the buyer has {price(held)}."
        if units > self._covered:
            return f"The approval of the offer’s maker covers {share_count(self._covered)}."
        return None

    async def _nearest(self, units: int) -> list[int]:
        terms = self._offer.terms
        bounds, available, dollars = await asyncio.gather(
            holding_bounds(self._rules, self._share.address, self._seller, self._buyer),
            self._share.read("availableBalanceOf", self._seller),
            self._coin.balance_of(self._buyer),
        )
        bounds |= {terms.min_shares, terms.shares_for(0) + 1}
        bounds |= {available, terms.shares_for(dollars), self._covered}
        return await nearest_passing(units, bounds, self._obstacle)


async def money_obstacle(coin: Stablecoin, *parties: Address) -> str | None:
    """Why the stablecoin would not pay. Not every one can be paused or can block accounts."""
    with suppress(ContractReverted, UndecodableAnswer):
        if await coin.is_paused():
            return words.PAUSED
    with suppress(ContractReverted, UndecodableAnswer):
        for party in parties:
            if await coin.is_blacklisted(party):
                return words.BLOCKED
    return None
