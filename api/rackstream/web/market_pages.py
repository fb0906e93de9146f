"""The pages of the market, which show trades, leases and loans against shares together."""

from __future__ import annotations

from itertools import groupby
from pathlib import Path
from typing import Final

from fastapi import Request, Response

from rackstream.domain.signing.codec import parse_address
from rackstream.features.clusters.reader.blocks import ChainReader
from rackstream.features.clusters.reader.figures import cluster_page
from rackstream.features.leases.reader.cache import LeaseCache
from rackstream.features.leases.reader.price_index import METHOD, gpu_prices
from rackstream.features.share_loans.reader.cache import ShareLoanCache
from rackstream.features.trades.plans import DEFAULT_HOURS, MAX_HOURS
from rackstream.features.trades.reader import TradeCache, best_price, of_cluster
from rackstream.kit.web.routes import ROWS, Routes
from rackstream.kit.web.site import parse_id, since_block, site_of

TRADES: Final = 20

routes: Final = Routes(Path(__file__).parent)


@routes.page("/market")
async def get_market(request: Request) -> Response:
    """The clusters whose shares are on offer, GPUs to rent, and what GPUs cost."""
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    trades, leases, block = site.get(TradeCache), site.get(LeaseCache), reading.block
    books = [
        (cluster_id, list(offers))
        for cluster_id, offers in groupby(await trades.offers(block), lambda o: o.terms.cluster_id)
    ]
    loans = site.get(ShareLoanCache)
    return site.page(
        "market.html",
        reading=reading,
        books=[
            (
                await cluster_page(reading, cluster_id),
                len(book),
                best_price(book, is_sale=True),
                best_price(book, is_sale=False),
            )
            for cluster_id, book in books
        ],
        collateral=await loans.for_sale(block, ROWS),
        lending=[
            (await cluster_page(reading, one.cluster_id), one) for one in await loans.lending(block)
        ],
        rentals=(await leases.leases(block)).open_offers(block.time)[:ROWS],
        prices=gpu_prices(await leases.new_leases(block)),
        method=METHOD,
    )


@routes.page("/cluster/{cluster_id}/market")
async def get_cluster_market(request: Request, cluster_id: str) -> Response:
    """A cluster's offers and trades, with the forms to buy and sell."""
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    trades, number = site.get(TradeCache), parse_id(cluster_id)
    return site.page(
        "cluster_market.html",
        reading=reading,
        cluster=await cluster_page(reading, number),
        book=of_cluster(await trades.offers(reading.block), number),
        collateral=await site.get(ShareLoanCache).for_sale(reading.block, ROWS, number),
        trades=await trades.trades(reading.block, number, TRADES),
        rows=ROWS,
        default_hours=DEFAULT_HOURS,
        max_hours=MAX_HOURS,
    )


@routes.page("/portfolio/{address}/market")
async def get_account_market(request: Request, address: str) -> Response:
    """An account's leases and its open offers."""
    owner = parse_address(address, "address")
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    trades, leases = site.get(TradeCache), site.get(LeaseCache)
    return site.page(
        "account_market.html",
        reading=reading,
        owner=owner,
        offers=[one for one in await trades.offers(reading.block) if one.terms.maker == owner],
        leases=await leases.leases_of(reading.block, owner),
    )
