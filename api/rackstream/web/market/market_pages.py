"""The HTML pages of the market."""

from __future__ import annotations

from functools import partial
from itertools import groupby
from typing import Final

from fastapi import APIRouter, Request, Response
from starlette.exceptions import HTTPException

from rackstream.domain.signing.codec import parse_address
from rackstream.features.leases.reader.price_index import METHOD, gpu_prices
from rackstream.features.trades.plans import DEFAULT_HOURS, MAX_HOURS
from rackstream.features.trades.reader import best_price, of_cluster
from rackstream.formatting import add_up_in_cents
from rackstream.web.market.market_desk import market_of
from rackstream.web.market.page_requests import ROWS, cluster_page, open_site, parse_number
from rackstream.web.share_loans.loan_readings import share_loans_of

TRADES: Final = 20

router: Final = APIRouter(include_in_schema=False)
_get = partial(router.api_route, methods=["GET", "HEAD"])


@_get("/market")
async def get_market(request: Request) -> Response:
    """The clusters whose shares are on offer, GPUs to rent, and what GPUs cost."""
    site, reading = await open_site(request)
    desk, block = market_of(request), reading.block
    books = [
        (cluster_id, list(offers))
        for cluster_id, offers in groupby(await desk.offers(block), lambda o: o.terms.cluster_id)
    ]
    loans = share_loans_of(request)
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
        rentals=(await desk.leases(block)).open_offers(block.time)[:ROWS],
        prices=gpu_prices(await desk.new_leases(block)),
        method=METHOD,
    )


@_get("/cluster/{cluster_id}/market")
async def get_cluster_market(request: Request, cluster_id: str) -> Response:
    """A cluster's offers and trades, with the forms to buy and sell."""
    site, reading = await open_site(request)
    desk, number = market_of(request), parse_number(cluster_id)
    return site.page(
        "cluster_market.html",
        reading=reading,
        cluster=await cluster_page(reading, number),
        book=of_cluster(await desk.offers(reading.block), number),
        collateral=await share_loans_of(request).for_sale(reading.block, ROWS, number),
        trades=await desk.trades(reading.block, number, TRADES),
        rows=ROWS,
        default_hours=DEFAULT_HOURS,
        max_hours=MAX_HOURS,
    )


@_get("/portfolio/{address}/market")
async def get_account_market(request: Request, address: str) -> Response:
    """An account's leases and its open offers."""
    owner = parse_address(address, "address")
    site, reading = await open_site(request)
    desk = market_of(request)
    return site.page(
        "account_market.html",
        reading=reading,
        owner=owner,
        offers=[one for one in await desk.offers(reading.block) if one.terms.maker == owner],
        leases=await desk.leases_of(reading.block, owner),
    )


@_get("/lease/{lease_id}")
async def get_lease(request: Request, lease_id: str) -> Response:
    """A lease: where its rent went, and each refund."""
    site, reading = await open_site(request)
    desk = market_of(request)
    book = await desk.leases(reading.block)
    lease = book.leases.get(parse_number(lease_id))
    if lease is None:
        raise HTTPException(404)
    refunded, earned, held = add_up_in_cents(
        [lease.refunded_usd6, lease.earned_usd6, lease.held_usd6]
    )
    return site.page(
        "lease.html",
        reading=reading,
        lease=lease,
        refunded_usd6=refunded,
        earned_usd6=earned,
        held_usd6=held,
        posted=book.offers[lease.offer_id],
        owed_usd6=book.owed_usd6.get(lease.holder, 0),
        cluster=await cluster_page(reading, lease.cluster_id),
        curtailments=await desk.curtailments(reading.block, lease),
    )
