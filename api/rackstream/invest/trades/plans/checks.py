"""Checks whether a trade can succeed, and explains why not. Loans against shares use it too."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from typing import Final, Protocol

from rackstream.chain.contracts import (
    ClusterShare,
    IdentityRegistry,
    Stablecoin,
)
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, ContractReverted, UndecodableAnswer
from rackstream.domain.formatting import price
from rackstream.domain.types import Address
from rackstream.invest.trades import messages as words
from rackstream.invest.trades.lapsed_offers import LAPSED
from rackstream.invest.trades.messages import TradeRefused, share_count
from rackstream.invest.trades.reader import (
    ID_DIGITS,
    PostedShareOffer,
    covered_shares,
)
from rackstream.own.shares.reader import transfer_refusal

_OFFER_ID: Final = re.compile(rf"(?:0x)?([0-9a-f]{{{ID_DIGITS},64}})")

_MAX_NAMED_LIMIT: Final = 10**17
"""A higher maximum is only the size of a contract's field, and means nothing to a user."""


class Shortage(str):
    """An obstacle that more dollars in the buyer's wallet would remove."""


class TradeCheck:
    """Checks whether a taker can trade with one offer, and finds quantities that would pass.

    Set `is_later` for each trade of an order except the first. The taker's minimum holding is then
    not checked, and no other quantity is advised: the check cannot see the order's earlier trades.
    """

    def __init__(
        self,
        platform: Platform,
        share: ClusterShare,
        offer: PostedShareOffer,
        taker: Address,
        makers_funds: int,
        *,
        is_later: bool = False,
    ) -> None:
        self._is_later = is_later
        self._platform = platform
        self._coin = platform.stablecoin
        self._share = share
        self._offer = offer
        self._taker = taker
        self._covered = covered_shares(offer, makers_funds)
        self._seller, self._buyer = offer.terms.seller_and_buyer(taker)

    async def require_possible(self, units: int, now: int) -> None:
        """Raise TradeRefused if the trade would fail even with the taker's token approval."""
        if reason := await self._obstacle_to_all(now):
            raise TradeRefused(reason, value=units)
        if reason := await self._obstacle(units):
            nearest = [] if self._is_later else await self._nearest(units)
            others = (
                f" {' or '.join(map(share_count, nearest))} would be accepted." if nearest else ""
            )
            lacks_dollars = isinstance(reason, Shortage) and self._taker == self._buyer
            raise TradeRefused(
                reason + others, value=units, limit=nearest, lacks_dollars=lacks_dollars
            )

    async def _obstacle_to_all(self, now: int) -> str | None:
        terms = self._offer.terms
        if self._offer.is_lapsed:
            return LAPSED
        if not self._offer.is_open(now):
            return words.EXPIRED if now >= terms.expires_at else words.NOT_OPEN
        if self._taker == terms.maker:
            return words.OWN_OFFER
        if terms.reserved_for not in (None, self._taker):
            return f"This offer is reserved for {terms.taker}."
        return await money_obstacle(self._coin, self._seller, self._buyer)

    async def _obstacle(self, units: int) -> str | None:
        terms = self._offer.terms
        left = self._offer.left
        cost = terms.quote_usd6(units)
        smallest = min(terms.min_shares, left)
        if not units:
            return "The number of shares must be more than 0."
        if units > left:
            return f"The offer has {share_count(left)} left."
        if units < smallest:
            return f"The smallest trade of this offer is {share_count(smallest)}."
        if not cost:
            return f"The price of {share_count(units)} rounds to zero. Trade more shares."
        transfer = terms.cluster_id, self._seller, self._buyer, units
        rule = await transfer_refusal(self._platform, *transfer)
        is_takers = ("receiver" if terms.is_sale else "sender") in rule
        if rule and not (self._is_later and is_takers and "least holding" in rule):
            return words.describe_rule(rule)
        if cost > (held := await self._coin.balance_of(self._buyer)):
            return Shortage(f"The trade costs {price(cost)}, but the buyer has only {price(held)}.")
        if units > self._covered:
            return (
                "The account that made this offer has a token allowance for only"
                f" {share_count(self._covered)}."
            )
        return None

    async def _nearest(self, units: int) -> list[int]:
        """Find the amounts nearest to `units` that can be traded. The candidates are the bounds at
        which a rule or a balance begins to prevent the trade."""
        terms = self._offer.terms
        bounds, available, dollars = await asyncio.gather(
            holding_bounds(self._platform.identity, self._share.address, self._seller, self._buyer),
            self._share.read("availableBalanceOf", self._seller),
            self._coin.balance_of(self._buyer),
        )
        min_with_a_price = terms.shares_for(0) + 1
        max_affordable = terms.shares_for(dollars)
        bounds |= {terms.min_shares, min_with_a_price}
        bounds |= {available, max_affordable, self._covered}
        return await nearest_passing(units, bounds, self._obstacle)


async def money_obstacle(coin: Stablecoin, *parties: Address) -> str | None:
    """Return a reason if the stablecoin is paused or has blocked a party, else None."""
    if await coin.is_known_paused():
        return words.PAUSED
    with suppress(ContractReverted, UndecodableAnswer):
        for party in parties:
            if await coin.is_blacklisted(party):
                return words.BLOCKED
    return None


class _Identified(Protocol):
    @property
    def id(self) -> bytes: ...


def find_offer[Offer: _Identified](
    text: str, offers: Iterable[Offer], refusal: type[Conflict]
) -> Offer:
    """Find the offer whose id starts with `text`. Raises `refusal` unless exactly one matches."""
    digits = _OFFER_ID.fullmatch(text.strip().lower())
    if digits is None:
        raise refusal(f"An offer’s id must have {ID_DIGITS} to 64 hex digits.", value=text)
    found = [offer for offer in offers if offer.id.hex().startswith(digits[1])]
    if len(found) != 1:
        raise refusal(f"{len(found) or 'No'} offers have the id {digits[0]}.", value=text)
    return found[0]


def require_ranges(
    refusal: type[Conflict], *fields: tuple[str, int, int, int, Callable[[int], str]]
) -> None:
    """Raise `refusal` for a field out of range. A field is (name, value, min, max, format)."""
    for name, value, minimum, maximum, in_words in fields:
        if minimum <= value <= maximum:
            continue
        if maximum <= _MAX_NAMED_LIMIT:
            rule = f"It must be between {in_words(minimum)} and {in_words(maximum)}."
        elif value < minimum:
            rule = f"It must be at least {in_words(minimum)}."
        else:
            rule = "That is too large."
        text = f"The {name} is {in_words(value)}. {rule}"
        raise refusal(text, value=value, limit=[minimum, maximum])


async def holding_bounds(
    rules: IdentityRegistry, share: Address, seller: Address, buyer: Address
) -> set[int]:
    """Return the quantities at which a sale reaches a holding limit of the buyer or seller."""
    min_holding, max_holding, *_ = await rules.read("limitsOf", share)
    sellers = await rules.read("investorHolding", share, seller)
    buyers = await rules.read("investorHolding", share, buyer)
    return {min_holding - buyers, max_holding - buyers, sellers - min_holding, sellers}


async def nearest_passing(
    units: int, bounds: Iterable[int], obstacle: Callable[[int], Awaitable[str | None]]
) -> list[int]:
    """Find the nearest quantities below and above `units` for which `obstacle` finds no problem.

    Only the quantities in `bounds` are tried. Each starts or ends a range that the rules allow.
    """
    passing = [bound for bound in sorted(bounds) if bound > 0 and not await obstacle(bound)]
    smaller = [bound for bound in passing if bound < units]
    return smaller[-1:] + passing[len(smaller) :][:1]
