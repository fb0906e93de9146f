"""Defines the pages, wallet routes and REST routes for offerings."""

import pathlib
from typing import Annotated, Final

from fastapi import Path, Request, Response

from rackstream.domain.errors import TransactionRefused
from rackstream.domain.types import UINT32_MAX
from rackstream.finance.offerings import plans
from rackstream.finance.offerings.messages import OfferingPage
from rackstream.finance.offerings.reader.offerings import OfferingCache, OfferingReading
from rackstream.finance.offerings.reader.terms import NoOffering
from rackstream.finance.offerings.schemas import (
    ListedOfferings,
    OfferingAnswer,
    offering_answer,
    offerings_answer,
)
from rackstream.kit.web.api import AfterQuery, LimitQuery
from rackstream.kit.web.fields import bare_number
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.kit.web.wallet import parse_clusters, simulated_step
from rackstream.own.clusters.documents import DocumentFolder
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader
from rackstream.own.clusters.reader.figures import cluster_page

_MAX_DIGITS: Final = 12


_OfferedClusterPath = Annotated[
    int,
    Path(
        alias="clusterId",
        ge=1,
        le=UINT32_MAX,
        description="The cluster's id on chain.",
        examples=[1],
    ),
]

routes: Final = Routes(pathlib.Path(__file__).parent, "offerings")


@routes.order("/subscribe", "Subscribe to shares")
async def get_subscribe(request: Request, clusters: str, shares: str = "") -> Response:
    """Build the transaction that subscribes for shares, or the token approval that precedes it."""
    count = parse_whole_shares(shares)
    return await simulated_step(request, plans.subscribe, parse_clusters(clusters)[0], count)


def parse_whole_shares(shares: str) -> int:
    count = bare_number(shares, "share")
    if not (count.isascii() and count.isdecimal() and len(count) <= _MAX_DIGITS and int(count)):
        raise TransactionRefused("Enter a whole number of shares, such as 100.", value=shares)
    return int(count)


@routes.order("/withdraw", "Withdraw your subscription")
async def get_withdraw(request: Request, clusters: str) -> Response:
    return await simulated_step(request, plans.unsubscribe, parse_clusters(clusters)[0])


@routes.order("/refund", "Collect your refund")
async def get_refund(request: Request, clusters: str) -> Response:
    return await simulated_step(request, plans.refund, parse_clusters(clusters)[0])


async def _page(reading: BlockReader, found: OfferingReading) -> OfferingPage:
    return OfferingPage(found, await cluster_page(reading, found.cluster_id), reading.block.time)


@routes.api("/v1/offerings", "List offerings")
async def get_offerings(
    request: Request, after: AfterQuery = 0, limit: LimitQuery = 50
) -> ListedOfferings:
    """Returns offerings, sorted by cluster id. The list is empty if the platform has no Offering
    contract."""
    cache = site_of(request).get(OfferingCache)
    reading = await site_of(request).get(ChainReader).latest()
    offered = await cache.offered(reading)
    following = [cluster_id for cluster_id in offered if cluster_id > after]
    found = await cache.offerings(reading, following[:limit])
    shown = [await _page(reading, cluster_id) for cluster_id in found]
    last = following[limit - 1] if len(following) > limit else None
    return offerings_answer(reading.block, len(offered), last, shown)


@routes.api("/v1/offerings/{clusterId}", "Get an offering", 404)
async def get_offering(request: Request, cluster_id: _OfferedClusterPath) -> OfferingAnswer:
    """Returns the terms, subscriptions, escrow, and how much of the hardware is accepted."""
    cache = site_of(request).get(OfferingCache)
    reading = await site_of(request).get(ChainReader).latest()
    found = await cache.offering(reading, cluster_id)
    if found is None:
        raise NoOffering(f"cluster {cluster_id} has no offering", value=cluster_id)
    page = await _page(reading, found)
    terms = (await cache.term_sheet(reading.block, found)).terms()
    file = await site_of(request).get(DocumentFolder).prospectus(cluster_id, found.terms.prospectus)
    return offering_answer(reading.block, page, terms, file.url if file else None)
