"""The REST routes of offers, leases and prices."""

from __future__ import annotations

from typing import Annotated, Final

from fastapi import APIRouter, Path, Query, Request, Response

from rackstream.domain.signing.codec import parse_address
from rackstream.features.leases.reader.price_index import (
    MIN_LEASES,
    MIN_LESSEES,
    WINDOW_DAYS,
    gpu_prices,
)
from rackstream.features.trades.reader import of_cluster
from rackstream.types import UINT32_MAX
from rackstream.web.market.market_desk import market_of
from rackstream.web.rest import market_responses as responses
from rackstream.web.rest import market_schemas as schemas
from rackstream.web.rest.answers import answer
from rackstream.web.rest.documented import (
    AddressPath,
    AfterQuery,
    BeforeQuery,
    ClusterIdPath,
    LimitQuery,
    get,
    reader_of,
)
from rackstream.web.rest.responses import answer_block

market = APIRouter(tags=["market"])

_ERRORS: Final = (422, 502, 503)
_LeaseId = Annotated[
    int, Path(alias="id", ge=1, le=UINT32_MAX, description="The lease's token id.", examples=[1])
]


@get(market, "/v1/clusters/{id}/offers", schemas.ShareOffersAnswer, "Open offers", 404, *_ERRORS)
async def get_offers(
    request: Request, cluster_id: ClusterIdPath, after: AfterQuery = 0, limit: LimitQuery = 50
) -> Response:
    """Sales, then purchases, the best price first. Reserved offers follow the public ones, and
    those that are not covered come last. Pages of different blocks can overlap or leave a gap.
    """
    reading = await reader_of(request).latest()
    book = of_cluster(await market_of(request).offers(reading.block), reading.known(cluster_id))
    found = schemas.ShareOffersAnswer(
        block=answer_block(reading.block),
        total=len(book),
        next=after + limit if after + limit < len(book) else None,
        offers=[responses.offer(one) for one in book[after : after + limit]],
    )
    return answer(request, found)


@get(market, "/v1/clusters/{id}/trades", schemas.TradesAnswer, "Trades of shares", 404, *_ERRORS)
async def get_trades(
    request: Request,
    cluster_id: ClusterIdPath,
    before: BeforeQuery = UINT32_MAX,
    limit: LimitQuery = 50,
) -> Response:
    """Newest first."""
    desk, reading = market_of(request), await reader_of(request).latest()
    trades = await desk.trades(reading.block, reading.known(cluster_id), limit, before)
    found = schemas.TradesAnswer(
        block=answer_block(reading.block),
        next=trades[-1].number if trades and trades[-1].number > 1 else None,
        trades=[responses.trade(one) for one in trades],
    )
    return answer(request, found)


@get(market, "/v1/portfolio/{address}/leases", schemas.HeldLeasesAnswer, "Leases", 400, *_ERRORS)
async def get_held_leases(
    request: Request, address: AddressPath, before: BeforeQuery = UINT32_MAX, limit: LimitQuery = 50
) -> Response:
    """Newest first."""
    holder, block = parse_address(address, "address"), (await reader_of(request).latest()).block
    held = await market_of(request).leases_of(block, holder)
    earlier = [one for one in held if one.lease_id < before]
    found = schemas.HeldLeasesAnswer(
        block=answer_block(block),
        next=earlier[limit - 1].lease_id if len(earlier) > limit else None,
        leases=[responses.listed_lease(block, one) for one in earlier[:limit]],
    )
    return answer(request, found)


@get(market, "/v1/leases/{id}", schemas.LeaseAnswer, "One lease", 404, *_ERRORS)
async def get_lease(request: Request, lease_id: _LeaseId) -> Response:
    """Its terms, each settlement with its refund, and announced curtailments."""
    desk, block = market_of(request), (await reader_of(request).latest()).block
    book = await desk.leases(block)
    lease = book.lease(lease_id)
    deferred, curtailments = (
        book.owed_usd6.get(lease.holder, 0),
        await desk.curtailments(block, lease),
    )
    return answer(request, responses.lease(block, lease, deferred, curtailments))


@get(market, "/v1/index", schemas.PriceIndexAnswer, "The price of a GPU-hour", *_ERRORS)
async def get_index(
    request: Request,
    model: Annotated[str, Query(max_length=32, description="Default: each GPU model.")] = "",
    region: Annotated[str, Query(max_length=32, description="Default: all together.")] = "",
) -> Response:
    """The median of new leases by GPU-hours, without related parties, and the leases behind it."""
    block = (await reader_of(request).latest()).block
    prices = gpu_prices(await market_of(request).new_leases(block), model, region)
    found = schemas.PriceIndexAnswer(
        block=answer_block(block),
        window_days=WINDOW_DAYS,
        min_leases=MIN_LEASES,
        min_lessees=MIN_LESSEES,
        prices=[responses.gpu_price(one) for one in prices],
    )
    return answer(request, found)
