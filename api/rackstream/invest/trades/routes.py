"""Defines the routes of offers and trades. For pages, see `host/web/market_pages.py`."""

import asyncio
import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final, Literal

from fastapi import Request, Response

from rackstream.chain.plan import Plan
from rackstream.chain.simulation import simulate_plan
from rackstream.domain.amounts import names_dollars, names_shares
from rackstream.domain.formatting import UNIT
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import UINT32_MAX, ClusterId
from rackstream.finance.loans.reader.cache import LoanCache
from rackstream.finance.offerings.reader.offerings import OfferingCache
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.trades.messages import TradeRefused, estimate, share_count
from rackstream.invest.trades.orders import Order, Take
from rackstream.invest.trades.plans.planner import (
    DEFAULT_HOURS,
    OfferDraft,
    TradePlanner,
)
from rackstream.invest.trades.plans.repricing import plan_new_price
from rackstream.invest.trades.reader import TradeCache
from rackstream.invest.trades.schemas import (
    ListedCollateral,
    ShareOffersAnswer,
    TradesAnswer,
    YieldAnswer,
    listed_offer,
    listed_trade,
    yield_answer,
)
from rackstream.invest.trades.yields import PricedCluster, read_prices
from rackstream.kit.web.api import AfterQuery, BeforeQuery, ClusterIdPath, LimitQuery
from rackstream.kit.web.fields import parse_dollars, parse_price, parse_shares, parse_whole
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import Site, site_of
from rackstream.kit.web.wallet import chosen, next_step, parse_clusters, typed
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader, ClusterReading
from rackstream.own.income.sources import PayerReader

_TAKE: Final = re.compile(r"([0-9a-f]{64}):([0-9]{1,20})")


def written_takes(takes: Iterable[Take]) -> str:
    """Encode the trades that a page shows, so that the page can send them back."""
    return ",".join(f"{take.offer.id.hex()}:{take.units}" for take in takes)


def parse_takes(text: str) -> dict[bytes, int]:
    """Decode the trades that a page sends back, as a number of shares for each offer id."""
    return {bytes.fromhex(offer): int(units) for offer, units in _TAKE.findall(text)}


async def priced_clusters(
    site: Site, reading: BlockReader, clusters: Sequence[ClusterReading]
) -> list[PricedCluster]:
    """Read the market prices of clusters, using the site's caches."""
    return await read_prices(site.get(TradeCache), site.get(PayerReader), None, reading, clusters)


async def priced_cluster(site: Site, reading: BlockReader, cluster_id: ClusterId) -> PricedCluster:
    cluster, _ = await asyncio.gather(
        reading.cluster(cluster_id), site.get(TradeCache).quotes(reading.block, cluster_id)
    )
    readers = site.get(TradeCache), site.get(PayerReader), site.get(LoanCache)
    (priced,) = await read_prices(*readers, reading, [cluster])
    return priced


routes: Final = Routes(
    Path(__file__).parent,
    "market",
    {"estimate": estimate, "share_count": share_count, "takes": written_takes},
)


@routes.order("/order", "Trade shares")
async def get_order(request: Request, replaces: str = "") -> Response:
    """Return the next transaction of a ticket's order, which is an offer if it has a `price`. The
    account's offer `replaces` is cancelled first.

    The response lists the remaining trades in `takes`. The page sends that list back, so that only
    trades that the user has reviewed are made.
    """
    plan, left = await plan_ticket(request)
    if replaces:
        return await next_step(request, plan, replaces="", takes=written_takes(left))
    left = left if plan.steps[0].is_approval else left[1:]
    return await next_step(request, plan, **({"takes": written_takes(left)} if left else {}))


async def plan_ticket(request: Request) -> tuple[Plan, list[Take]]:
    """Plan and simulate a ticket's order. Returns the plan and its trades; an offer has none."""
    field = defaultdict(str, request.query_params)
    taker = parse_address(request.path_params["address"], "address")
    replaces = field["replaces"]
    planner = _planner(request)
    left: list[Take] = []
    if field["takes"]:
        left = await planner.still_open(parse_takes(field["takes"]))
        plan = Plan(await planner.steps(taker, left))
    elif field["price"].strip():
        plan = await planner.post(taker, parse_draft(request), replaces=replaces)
    else:
        plan, left = await planner.order(taker, parse_order(request), replaces=replaces)
    if replaces:
        plan = await planner.after_cancelling(taker, replaces, plan)
    await simulate_plan(site_of(request).platform, plan, taker)
    return plan, left


def parse_order(request: Request) -> Order:
    """Parse an order from the trade form's fields. An amount such as "$500" overrides `unit`."""
    field = defaultdict(str, request.query_params)
    amount = field["amount"]
    is_in_dollars = names_dollars(amount) or (
        field["unit"] == "dollars" and not names_shares(amount)
    )
    if field["side"] not in ("buy", "sell"):
        raise TradeRefused("Choose whether to buy or to sell.", value=field["side"])
    with typed():
        return Order(
            parse_clusters(field["clusters"])[0],
            field["side"] == "buy",
            (parse_dollars if is_in_dollars else parse_shares)(amount, "The amount"),
            is_in_dollars,
            field["offer"],
        )


def parse_draft(request: Request) -> OfferDraft:
    """Parse an offer from a ticket that has a price."""
    order = parse_order(request)
    with typed():
        price_usd6 = parse_price(request.query_params["price"], "The price")
    units = order.amount * UNIT // max(price_usd6, 1) if order.is_in_dollars else order.amount
    return _draft(request, order.cluster_id, not order.is_purchase, units, price_usd6)


def _draft(
    request: Request, cluster_id: int, is_sale: bool, units: int, price_usd6: int
) -> OfferDraft:
    field = defaultdict(str, request.query_params)
    taker = field["taker"].strip()
    with typed():
        return OfferDraft(
            cluster_id=cluster_id,
            is_sale=is_sale,
            shares=units,
            price_usd6=price_usd6,
            hours=parse_whole(field["hours"] or str(DEFAULT_HOURS), "The number of hours"),
            min_shares=parse_shares(
                field["smallest"].strip() or "0", "The smallest trade", allows_zero=True
            ),
            taker=parse_address(taker, "The other party") if taker else None,
        )


@routes.order("/post-offer", "Post an offer")
async def get_post_offer(
    request: Request,
    address: str,
    clusters: str,
    side: Literal["sell", "buy"],
    shares: str,
    price: str,
) -> Response:
    """Return the transaction that posts an offer, or the token approval that must come first. The
    optional fields are those of a ticket."""
    maker = parse_address(address, "address")
    cluster_id = parse_clusters(clusters)[0]
    with typed():
        units = parse_shares(shares, "The number of shares")
        price_usd6 = parse_price(price, "The price")
    draft = _draft(request, cluster_id, side == "sell", units, price_usd6)
    return await next_step(request, await _planner(request).post(maker, draft))


@routes.order("/change-price", "Change your offer’s price")
async def get_change_price(
    request: Request, address: str, offer: str, price: str, left: int
) -> Response:
    """Return the next transaction of a change of price. The page showed `left` share units."""
    maker = parse_address(address, "address")
    with typed():
        price_usd6 = parse_price(price, "The price")
    plan = await plan_new_price(
        _planner(request), maker, offer, price_usd6=price_usd6, shown_units=left
    )
    return await next_step(request, plan)


@routes.order("/cancel-offer", "Cancel your offer")
async def get_cancel_offer(request: Request, address: str, offer: str = "") -> Response:
    maker = parse_address(address, "address")
    return await next_step(request, await _planner(request).cancel(maker, chosen(offer)))


@routes.api("/v1/clusters/{id}/offers", "List open offers", 404)
async def get_offers(
    request: Request, cluster_id: ClusterIdPath, after: AfterQuery = 0, limit: LimitQuery = 50
) -> ShareOffersAnswer:
    """Returns sell offers, then buy offers. On each side, public offers come first, then offers
    reserved for one account, then unfunded offers. Each group starts with the best price. If two
    pages are read at different blocks, an offer can be repeated or missed."""
    reading = await site_of(request).get(ChainReader).latest()
    cache = site_of(request).get(TradeCache)
    book = await cache.offers(reading.block, reading.known(cluster_id))
    collateral = await cache.collateral(reading.block, cluster_id)
    offering = await site_of(request).get(OfferingCache).offering(reading, cluster_id)
    return ShareOffersAnswer.from_record(
        block=reading.block,
        total=len(book),
        next=after + limit if after + limit < len(book) else None,
        offers=[listed_offer(offer) for offer in book[after : after + limit]],
        collateral=[ListedCollateral.from_record(sale) for sale in collateral],
        promises=offering.promises.holders if offering else (),
    )


@routes.api("/v1/clusters/{id}/trades", "List trades", 404)
async def get_trades(
    request: Request,
    cluster_id: ClusterIdPath,
    before: BeforeQuery = UINT32_MAX,
    limit: LimitQuery = 50,
) -> TradesAnswer:
    """Returns the trades of a cluster's shares, newest first."""
    cache = site_of(request).get(TradeCache)
    reading = await site_of(request).get(ChainReader).latest()
    trades = await cache.trades(reading.block, reading.known(cluster_id), limit, before)
    return TradesAnswer(
        block=reading.block,
        next=trades[-1].number if trades and trades[-1].number > 1 else None,
        trades=[listed_trade(trade) for trade in trades],
    )


@routes.api("/v1/clusters/{id}/yield", "Get a share's price and yield", 404)
async def get_yield(request: Request, cluster_id: ClusterIdPath) -> YieldAnswer:
    """Returns a share's price and yield. The yield is the holders' income of the last 30 days,
    scaled to a year and divided by the price of all shares. For a younger cluster, the period
    begins when it went live."""
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    priced = await priced_cluster(site, reading, reading.known(cluster_id))
    return yield_answer(reading.block, priced)


def _planner(request: Request) -> TradePlanner:
    site = site_of(request)
    return TradePlanner(site.platform, site.get(TradeCache).reader, site.get(NoticeReader))
