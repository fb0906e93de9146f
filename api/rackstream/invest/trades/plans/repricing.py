"""Changes the price of an offer, and nothing else.

The market has no call for that. So the offer is cancelled, and what was left of it is posted again.
The two steps are never sent together: until the cancellation is mined, others can take shares.
"""

from dataclasses import replace

from rackstream.chain.plan import Plan
from rackstream.domain.formatting import price, share_count
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import UINT64_MAX, Address
from rackstream.invest.trades import messages as words
from rackstream.invest.trades.lapsed_offers import LAPSED
from rackstream.invest.trades.messages import TradeRefused
from rackstream.invest.trades.plans.checks import find_offer, require_ranges
from rackstream.invest.trades.plans.planner import TradePlanner
from rackstream.invest.trades.reader import PostedShareOffer, TradeBook


def _next_salt(offer: PostedShareOffer) -> int:
    """The salt that marks an offer as this one at a new price."""
    return int.from_bytes(offer.id[:4])


def _newest_version(book: TradeBook, offer: PostedShareOffer) -> PostedShareOffer:
    """Follow an offer through its changes of price."""
    for later in book.offers.values():
        is_successor = (later.terms.maker, later.terms.salt) == (
            offer.terms.maker,
            _next_salt(offer),
        )
        if offer.is_cancelled and is_successor:
            offer = later
    return offer


def repriceable(
    book: TradeBook, offer_id: str, maker: Address | None, now: int
) -> PostedShareOffer | None:
    """Find the newest version of the maker's offer, unless it was taken, has expired or has lapsed.
    If it is cancelled, a change of price may have stopped halfway."""
    own = (offer for offer in book.offers.values() if offer.terms.maker == maker)
    named = next((offer for offer in own if offer.id.hex() == offer_id), None)
    if named is None:
        return None
    offer = _newest_version(book, named)
    return offer if offer.left and not offer.is_lapsed and now < offer.terms.expires_at else None


async def plan_new_price(
    planner: TradePlanner, maker: Address, offer_id: str, *, price_usd6: int, shown_units: int
) -> Plan:
    """Plan the next step of a change of price. `shown_units` is what the maker believes to be left.

    Raises TradeRefused if the offer is gone, or if it could not be posted again.
    """
    require_ranges(TradeRefused, ("price", price_usd6, 1, UINT64_MAX, price))
    book = await planner.book()
    old = find_offer(offer_id, book.offers.values(), TradeRefused)
    if old.terms.maker != maker:
        raise TradeRefused(f"Only {old.terms.maker} can change this offer.", value=maker)
    if (newest := _newest_version(book, old)) != old:
        raise TradeRefused(
            f"You have already changed the price to {price(newest.terms.price_usd6)}."
        )
    if old.is_lapsed:
        raise TradeRefused(f"{LAPSED} Post a new one.")
    if not old.left:
        raise TradeRefused("All of this offer has been taken.")
    if not old.is_cancelled and price_usd6 == old.terms.price_usd6:
        raise TradeRefused(f"The price is already {price(price_usd6)}.", value=price_usd6)
    new = replace(
        old.terms,
        shares=old.left,
        min_shares=min(old.terms.min_shares, old.left),
        price_usd6=price_usd6,
        salt=_next_salt(old),
    )
    plan = await planner.post_offer(new, replaces=old.id.hex())
    plan = replace(plan, terms=[*_warn_taken(old, shown_units), *plan.terms])
    if old.is_cancelled:
        assert plan.summary is not None, "every offer has a summary"
        facts = [("Your old offer", "is cancelled"), *plan.summary.facts]
        return replace(plan, summary=replace(plan.summary, facts=facts))
    plan = await planner.after_cancelling(maker, old.id.hex(), plan)
    return replace(plan, steps=plan.steps[:1], later=[words.describe_offer(new)])


def _warn_taken(offer: PostedShareOffer, shown_units: int) -> list[Risk]:
    """A page stops for another review when a step brings a new warning."""
    if offer.left >= shown_units:
        return []
    text = (
        f"Somebody has taken {share_count(shown_units - offer.left)} at"
        f" {price(offer.terms.price_usd6)}. The new price applies to the remaining"
        f" {share_count(offer.left)}."
    )
    return [grave_risk(text, heading="Partly taken meanwhile", cluster_id=offer.terms.cluster_id)]
