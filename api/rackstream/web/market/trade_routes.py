"""What `static/wallet.js` asks for to post, take and cancel offers."""

from __future__ import annotations

from typing import Final, Literal

from fastapi import APIRouter, Request, Response

from rackstream.domain.signing.codec import parse_address
from rackstream.features.trades.messages import describe_outcome, describe_revert
from rackstream.features.trades.plans import DEFAULT_HOURS, OfferDraft
from rackstream.web.fields import parse_dollars, parse_shares
from rackstream.web.market.market_desk import market_of
from rackstream.web.market.wallet_steps import chosen, next_step, outcome_of, typed
from rackstream.web.wallet_routes import ProblemRoute, parse_clusters

router: Final = APIRouter(
    prefix="/portfolio/{address}", route_class=ProblemRoute, include_in_schema=False
)


@router.get("/post-offer")
async def get_post_offer(
    request: Request,
    address: str,
    clusters: str,
    side: Literal["sell", "buy"],
    shares: str,
    price: str,
    hours: int = DEFAULT_HOURS,
    smallest: str = "",
    taker: str = "",
) -> Response:
    """The transaction that posts an offer, or the approval that it needs first."""
    maker, cluster_id = parse_address(address, "address"), parse_clusters(clusters)[0]
    with typed():
        draft = OfferDraft(
            cluster_id,
            side == "sell",
            parse_shares(shares, "The number of shares"),
            parse_dollars(price, "The price"),
            hours,
            parse_shares(smallest.strip() or "0", "The smallest trade"),
            parse_address(taker.strip(), "The other party") if taker.strip() else None,
        )
    return next_step(await market_of(request).planner().post(maker, draft))


@router.get("/take-offer")
async def get_take_offer(request: Request, address: str, shares: str, offer: str = "") -> Response:
    """The transaction that takes an offer, or the approval that it needs first."""
    taker = parse_address(address, "address")
    with typed():
        units = parse_shares(shares, "The number of shares")
    return next_step(await market_of(request).planner().take(taker, chosen(offer), units))


@router.get("/cancel-offer")
async def get_cancel_offer(request: Request, address: str, offer: str = "") -> Response:
    """The transaction that cancels an offer."""
    maker = parse_address(address, "address")
    return next_step(await market_of(request).planner().cancel(maker, chosen(offer)))


@router.get("/trade/{tx_hash}")
async def get_trade(request: Request, address: str, tx_hash: str) -> Response:
    """What such a transaction did; an empty object while it is not mined."""
    account, market = parse_address(address, "address"), market_of(request).planner().market
    return await outcome_of(
        market, tx_hash, lambda events: describe_outcome(events, account), describe_revert
    )
