"""Builds user-facing sentences about trades: summaries, price warnings and refusals."""

import re
from collections.abc import Sequence
from typing import Final

from rackstream.base.option_names import uses_keywords
from rackstream.chain.explain import HOW_TO_APPLY, Reverts
from rackstream.chain.plan import Summary
from rackstream.domain.errors import Conflict
from rackstream.domain.formatting import UNIT, at_least, cents, cents_down, price, shares, utc
from rackstream.domain.formatting import share_count as share_count
from rackstream.domain.terms import Risk, grave_risk, restatement
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.invest.trades.contract import ShareOffer
from rackstream.invest.trades.orders import Order, Take, average_of, cost_of, units_of
from rackstream.invest.trades.reader import PostedShareOffer, Quotes, short_id
from rackstream.kit.review import Proceeds
from rackstream.own.shares.contract import NOT_ADMITTED

RETIRED: Final = "The cluster is retired: its shares are no longer traded."
OWN_OFFER: Final = "You cannot trade with yourself."
NOT_OPEN: Final = "This offer was taken or cancelled."
EXPIRED: Final = "This offer has expired."
OUT_OF_DATE: Final = "This plan is out of date. Reload the page to plan the rest."
BLOCKED: Final = "The stablecoin’s issuer has blocked the buyer or the seller."
PAUSED: Final = "The stablecoin’s issuer has paused all payments."

FAR_PERCENT: Final = 20
"""A price this far from the market price gets a warning. Market orders skip offers that are worse
than the market price by more than this."""

REVERTS: Final[Reverts] = {
    "ShareMarket_Retired": RETIRED,
    "ShareMarket_OwnOffer": OWN_OFFER,
    "ShareMarket_NoShare": "Cluster {clusterId} has no shares yet.",
    "ShareMarket_TooFewShares": lambda error: (
        f"The smallest trade of this offer is {share_count(error['minimum'])}."
    ),
    "ShareMarket_ZeroAmount": lambda error: (
        f"The price of {share_count(error['shares'])} rounds to zero. Trade more shares."
    ),
    "OfferBook_OutOfRange": lambda error: _out_of_range(**error),
    "OfferBook_NotOpen": lambda error: _offer_is_gone(error["offerId"], "was taken or cancelled"),
    "OfferBook_Expired": lambda error: _offer_is_gone(error["offerId"], "has expired"),
    "OfferBook_AuctionSince": lambda error: _offer_is_gone(
        error["offerId"], "has lapsed, because an auction of its cluster has opened or ended since"
    ),
    "OfferBook_NotEnoughLeft": (
        "The offer has fewer shares left than you asked for. Somebody may have traded first."
    ),
    "OfferBook_NotTheTaker": "This offer is reserved for {taker}.",
    "OfferBook_NotTheMaker": "Only its maker can cancel an offer.",
    "OfferBook_AlreadyPosted": "This offer was already posted.",
}


class TradeRefused(Conflict):
    """The trade would fail now. `limit` is the closest quantity that would work, if any."""

    code = "trade-refused"


def estimate(usd6: int) -> str:
    """Format an estimated value in cents, or with four decimals if it is below a dollar."""
    return cents(usd6) if usd6 >= UNIT else price(round(usd6, -2))


def total(usd6: int, *, buys: bool) -> str:
    """Format a trade's total, which a buyer pays and a seller receives."""
    return at_least(usd6) if buys else cents_down(usd6)


def describe_offer(offer: ShareOffer) -> str:
    text = (
        f"You offer to {'sell' if offer.is_sale else 'buy'} {_lot(offer, offer.shares)}, until"
        f" {utc(offer.expires_at)}."
    )
    if offer.min_shares:
        text += f" The smallest trade is {share_count(offer.min_shares)}."
    if offer.reserved_for:
        text += f" Only {offer.taker} can take it."
    return text


def describe_remainder(offer: PostedShareOffer) -> str:
    """Describe what is left of an offer, as in "sell 400 shares at $30.40"."""
    verb = "sell" if offer.terms.is_sale else "buy"
    return f"{verb} {share_count(offer.left)} at {price(offer.terms.price_usd6)}"


def describe_take(offer: ShareOffer, units: int) -> str:
    verb = "buy" if offer.is_sale else "sell"
    return f"You {verb} {_lot(offer, units)}."


def warn_maker(offer: ShareOffer, quotes: Quotes) -> list[Risk]:
    """Warn if the maker could trade at once at that price or better by taking an existing offer."""
    best = quotes.bid if offer.is_sale else quotes.ask
    if best is None or best.terms.maker == offer.maker:
        return []
    if offer.is_sale:
        verb = "sell"
        is_as_good = best.terms.price_usd6 >= offer.price_usd6
    else:
        verb = "buy"
        is_as_good = best.terms.price_usd6 <= offer.price_usd6
    text = (
        f"You can {verb} now for {price(best.terms.price_usd6)} per share, up to"
        f" {share_count(best.covered)}. Offers are not matched: yours would wait until somebody"
        " takes it."
    )
    return [grave_risk(text)] if is_as_good else []


def warn_unfilled(order: Order, takes: Sequence[Take], obstacle: str | None) -> list[Risk]:
    """`obstacle` says why a further offer cannot be taken, if there is one."""
    if not order.rest(takes):
        return []
    reason = "No other offer is near the market’s price."
    if obstacle:
        reason = f"The next offer cannot be taken. {obstacle}"
    return [grave_risk(f"{_unfilled(order, takes)} {reason}")]


def describe_no_trade(order: Order, taker: str, *, has_no_shares: bool) -> str:
    if not has_no_shares:
        return f"{describe_order(order, ())} To post your own offer, give a price."
    text = f"{taker} has no shares of cluster {order.cluster_id} to sell."
    if uses_keywords():
        text += " To sell the hardware on a local chain, use sell_cluster."
    return text


def describe_order(order: Order, takes: Sequence[Take]) -> str:
    if not takes:
        other_side = "sell" if order.is_purchase else "buy"
        return f"No offer to {other_side} fits this order now."
    verb = "buy" if order.is_purchase else "sell"
    units = units_of(takes)
    usd6 = cost_of(takes)
    return restatement(
        f"In total you {verb} {share_count(units)} for {total(usd6, buys=order.is_purchase)},"
        f" at an average of {price(average_of(units, usd6))} per share."
    )


def summarise_trade(cluster_id: int, units: int, usd6: int, *, buys: bool) -> Summary:
    lot = f"{share_count(units)} at {price(average_of(units, usd6))}"
    if buys:
        return Summary("Buy", "shares of", usd6, [("You get", lot)], cluster_id)
    return Proceeds("Sell", "shares of", usd6, [("You sell", lot)], cluster_id)


def summarise_offer(offer: ShareOffer) -> Summary:
    facts = [
        ("If it is taken", f"{share_count(offer.shares)} at {price(offer.price_usd6)}"),
        ("Open until", utc(offer.expires_at)),
    ]
    if offer.min_shares:
        facts.append(("Smallest trade", share_count(offer.min_shares)))
    if offer.reserved_for:
        facts.append(("Only for", offer.taker))
    subject = f"to {'sell' if offer.is_sale else 'buy'} shares of"
    kind = Proceeds if offer.is_sale else Summary
    return kind("Offer", subject, offer.quote_usd6(offer.shares), facts, offer.cluster_id)


def describe_quote(order: Order, takes: Sequence[Take]) -> str:
    """Describe the total of an order while the user types it."""
    if not takes:
        return describe_order(order, takes)
    quantity = share_count(units_of(takes))
    money = total(cost_of(takes), buys=order.is_purchase)
    if order.is_purchase:
        text = f"You get {quantity} for {money}."
    else:
        text = f"You get {money} for {quantity}."
    if order.rest(takes):
        text += f" {_unfilled(order, takes)}"
    return text


def _unfilled(order: Order, takes: Sequence[Take]) -> str:
    rest = (cents_down if order.is_in_dollars else share_count)(order.rest(takes))
    return f"This leaves {rest} of your order unfilled."


def _lot(offer: ShareOffer, units: int) -> str:
    return (
        f"{share_count(units)} of cluster {offer.cluster_id} at {price(offer.price_usd6)} each,"
        f" {price(offer.quote_usd6(units))} in all"
    )


def _offer_is_gone(offer_id: str, reason: str) -> str:
    """Name the offer, since an order can use many."""
    return f"Offer {short_id(bytes.fromhex(offer_id.removeprefix('0x')))} {reason}."


def describe_rule(
    why_not: str,
    sender: str = "seller",
    receiver: str = "buyer",
    *,
    if_not_admitted: str = HOW_TO_APPLY,
) -> str:
    """Reword the contract's reason for refusing a transfer in terms of seller and buyer."""
    text = why_not.replace("sender", sender).replace("receiver", receiver)
    if NOT_ADMITTED in why_not and receiver == "buyer":
        text += f" {if_not_admitted}"
    return re.sub(r"(\d+)\.(\d{6})", lambda found: shares(int(found[1] + found[2])), text)


def _out_of_range(name: str, value: int, minimum: int, maximum: int) -> str:
    def written(number: int) -> str:
        if name.endswith("Epoch"):
            return utc(number * EPOCH_SECONDS)
        return utc(number) if name.endswith("At") else f"{number:,}"

    limits = f"between {written(minimum)} and {written(maximum)}"
    return f"The value of {name} is {written(value)}. It must be {limits}."
