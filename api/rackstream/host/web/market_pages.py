"""Defines the market's pages. Each combines share trades, leases and loans against shares."""

import asyncio
from pathlib import Path
from typing import Any, Final

from fastapi import Request, Response

from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import ClusterId
from rackstream.finance.offerings.delivery_risks import refund_warnings
from rackstream.finance.offerings.reader.offerings import OfferingCache
from rackstream.host.web.cards import read_cards
from rackstream.host.web.overviews import CLUSTERS_A_PAGE, Overviews
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.share_loans.reader.cache import ShareLoanCache
from rackstream.invest.trades.book_value import read_book_value
from rackstream.invest.trades.order_book import OrderBook
from rackstream.invest.trades.plans.planner import DEFAULT_HOURS, MAX_HOURS, is_far
from rackstream.invest.trades.plans.repricing import repriceable
from rackstream.invest.trades.reader import Quotes, TradeCache
from rackstream.kit.web.routes import FIRST_ROWS, ROWS, Routes
from rackstream.kit.web.site import Site, parse_id, since_block, site_of, visitor_of
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.sell.leases.reader.cache import LeaseCache
from rackstream.sell.leases.reader.price_index import METHOD, gpu_prices

TRADES: Final = 20

routes: Final = Routes(Path(__file__).parent)


@routes.page("/market")
async def get_market(request: Request, after: str = "0") -> Response:
    """Show the market: clusters with share offers or open loans, GPUs for rent, and GPU prices."""
    site = site_of(request)
    values = await site.get(Overviews).values(site, read_market, parse_id(after))
    return site.page("market.html", **values)


async def read_market(site: Site, reading: BlockReader, after: int) -> dict[str, Any]:
    block = reading.block
    leases = site.get(LeaseCache)
    loans = site.get(ShareLoanCache)
    book = await site.get(TradeCache).book(block)
    offered = [cluster_id for cluster_id in book.offered_clusters(block.time) if cluster_id > after]
    lending = await loans.lending(block, after, CLUSTERS_A_PAGE + 1)
    listed = sorted({*offered, *(row.cluster_id for row in lending)})
    shown = listed[:CLUSTERS_A_PAGE]
    clusters = await reading.by_id(shown)
    rentals = (await leases.offers(block))[:ROWS]
    renting = await reading.by_id(posted.offer.cluster_id for posted in rentals)
    traded = [clusters[cluster_id] for cluster_id in offered if cluster_id in clusters]
    borrowing = await reading.by_id(await _borrowing(site, reading, after))
    cards, borrowers = await asyncio.gather(
        read_cards(site, reading, traded), read_cards(site, reading, list(borrowing.values()))
    )
    return {
        "cards": cards,
        "borrowers": [card for card in borrowers if card.loans],
        "notices": await site.get(NoticeReader).read_many(reading, [*clusters, *renting]),
        "lending": [
            (ClusterPage(clusters[row.cluster_id], block.time), row)
            for row in lending
            if row.cluster_id in clusters
        ],
        "after": shown[-1] if len(listed) > len(shown) else None,
        "collateral": await loans.for_sale(block, ROWS),
        "rentals": rentals,
        "renting": renting,
        "prices": gpu_prices(await leases.new_leases(block)),
        "method": METHOD,
    }


async def _borrowing(site: Site, reading: BlockReader, after: int) -> list[ClusterId]:
    """List the newest offered clusters, which may need lenders. Empty after the first page."""
    return [] if after else (await site.get(OfferingCache).offered(reading))[-CLUSTERS_A_PAGE:]


@routes.page("/cluster/{cluster_id}/market")
async def get_cluster_market(request: Request, cluster_id: str, offer: str = "") -> Response:
    """Show a cluster's order book and trades, the visitor's offers, and a ticket with `offer`
    chosen. If that offer is the visitor's own, the ticket changes its price."""
    visitor = visitor_of(request)
    shows_all = "all" in request.query_params
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    trades = site.get(TradeCache)
    number = reading.known(parse_id(cluster_id))
    (card,), offers, collateral = await asyncio.gather(
        read_cards(site, reading, [await reading.cluster(number)]),
        trades.offers(reading.block, number),
        trades.collateral(reading.block, number),
    )
    offering = card.offering.reading if card.offering else None
    whole = OrderBook.of(offers, collateral)
    quotes = card.priced.quotes
    is_party = visitor and any(row.concerns(visitor) for row in whole.rows)
    own_quotes = await trades.quotes(reading.block, number, visitor) if is_party else quotes
    latest = await trades.trades(reading.block, number, TRADES)
    shown_trades = latest if shows_all else latest[:FIRST_ROWS]
    return site.page(
        "cluster_market.html",
        reading=reading,
        cluster=card.priced.cluster,
        priced=card.priced,
        visitor=visitor,
        chosen=next((posted for posted in offers if posted.id.hex() == offer), None),
        repriced=repriceable(await trades.book(reading.block), offer, visitor, reading.block.time),
        prices_now=_prices_now(own_quotes, quotes),
        notices=card.notices,
        protections=card.protections,
        outlook=card.outlook,
        ending=card.ending,
        trouble=card.trouble,
        book=await read_book_value(site.get(NoticeReader), reading, number),
        warnings=refund_warnings(offering),
        offering=offering,
        whole=whole,
        shown=whole.best(ROWS if shows_all else FIRST_ROWS, visitor),
        own_offers=[posted for posted in offers if posted.terms.maker == visitor][:ROWS],
        trades=shown_trades,
        has_more_trades=shown_trades != latest,
        shows_all=shows_all,
        default_hours=DEFAULT_HOURS,
        max_hours=MAX_HOURS,
    )


def _prices_now(own: Quotes, market: Quotes) -> dict[str, int | None]:
    """Return the visitor's price for each side on which it can trade at once. The price is None if
    too little is on offer to set one. Nobody can take their own offer."""
    prices = {}
    for side, best, own_usd6, market_usd6 in (
        ("buy", own.ask, own.ask_usd6, market.ask_usd6),
        ("sell", own.bid, own.bid_usd6, market.bid_usd6),
    ):
        if best is None:
            continue
        if not (market_usd6 and is_far(best.terms.price_usd6, market_usd6, buys=side == "buy")):
            prices[side] = own_usd6
    return prices


@routes.page("/portfolio/{address}/market")
async def get_account_market(request: Request, address: str) -> Response:
    owner = parse_address(address, "address")
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    trades = site.get(TradeCache)
    leases = site.get(LeaseCache)
    return site.page(
        "account_market.html",
        reading=reading,
        owner=owner,
        offers=await trades.offers_by(reading.block, owner),
        leases=await leases.leases_of(reading.block, owner),
    )
