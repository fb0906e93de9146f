"""What `static/wallet.js` asks for to post, take and cancel offers."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, Literal

from fastapi import APIRouter, Request, Response

from rackstream.domain.amounts import parse_amount
from rackstream.domain.signing.codec import parse_address, parse_digest
from rackstream.errors import Malformed
from rackstream.market.plans import DEFAULT_HOURS, TradePlan
from rackstream.market.trade_planner import OfferDraft
from rackstream.market.trade_wording import TradeRefused, describe_outcome, describe_revert
from rackstream.web.market.market_desk import market_of
from rackstream.web.wallet_actions import NO_REASON, Outcome, PreparedTransaction, revert_of
from rackstream.web.wallet_routes import ProblemRoute, followed, parse_clusters, prepared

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
    with _typed():
        draft = OfferDraft(
            cluster_id,
            side == "sell",
            parse_amount(shares, "The number of shares"),
            parse_amount(price, "The price"),
            hours,
            parse_amount(smallest.strip() or 0, "The smallest trade"),
            parse_address(taker.strip(), "The other party") if taker.strip() else None,
        )
    return _next_step(await market_of(request).planner().post(maker, draft))


@router.get("/take-offer")
async def get_take_offer(request: Request, address: str, shares: str, offer: str = "") -> Response:
    """The transaction that takes an offer, or the approval that it needs first."""
    taker = parse_address(address, "address")
    with _typed():
        units = parse_amount(shares, "The number of shares")
    return _next_step(await market_of(request).planner().take(taker, _chosen(offer), units))


@router.get("/cancel-offer")
async def get_cancel_offer(request: Request, address: str, offer: str = "") -> Response:
    """The transaction that cancels an offer."""
    maker = parse_address(address, "address")
    return _next_step(await market_of(request).planner().cancel(maker, _chosen(offer)))


@router.get("/trade/{tx_hash}")
async def get_trade(request: Request, address: str, tx_hash: str) -> Response:
    """What such a transaction did; an empty object while it is not mined."""
    account, market = parse_address(address, "address"), market_of(request).planner().market
    receipt = await market.client.receipt(parse_digest(tx_hash, "transaction"))
    if receipt is None:
        return followed(None)
    if receipt.succeeded:
        text = describe_outcome(market.decode_logs(receipt.logs), account)
    else:
        refusal = await revert_of(market.client, receipt)
        text = NO_REASON if refusal is None else describe_revert(refusal)
    return followed(Outcome(receipt.block_number, receipt.succeeded, text))


def _next_step(plan: TradePlan) -> Response:
    step = plan.approval or plan.action
    texts = plan.done_before, plan.action.text, plan.approval.text if plan.approval else None
    text = " ".join(filter(None, texts))
    return prepared(PreparedTransaction(step.to, step.data, text, step is plan.approval))


def _chosen(offer: str) -> str:
    if not offer:
        raise TradeRefused("Choose an offer first.")
    return offer


@contextmanager
def _typed() -> Iterator[None]:
    """Reports a mistake in a form's field as a sentence."""
    try:
        yield
    except Malformed as error:
        raise TradeRefused(f"{error.message}.", value=error.value, limit=error.limit) from error
