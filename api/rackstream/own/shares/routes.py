"""Lists a cluster's holders, as a page and in the REST API. Both need the database index."""

from pathlib import Path
from typing import Final

from fastapi import Request, Response
from starlette.exceptions import HTTPException

from rackstream.domain.errors import Malformed, OutOfRange
from rackstream.kit.index.queries import HolderPlace
from rackstream.kit.web.api import ClusterIdPath, CursorQuery, LimitQuery
from rackstream.kit.web.index import index_for_api, index_for_page
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import parse_id, site_of
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.own.clusters.reader.figures import cluster_page
from rackstream.own.shares.messages import describe_ownership
from rackstream.own.shares.schemas import HoldersAnswer, ShareUnits

HOLDERS_A_PAGE: Final = 100

routes: Final = Routes(Path(__file__).parent, "clusters", {"ownership": describe_ownership})


@routes.page("/cluster/{cluster_id}/holders")
async def holders_page(request: Request, cluster_id: str, after: str | None = None) -> Response:
    """Show a cluster's holders, largest first."""
    queries = index_for_page(site_of(request))
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    cluster = await cluster_page(reading, parse_id(cluster_id))
    try:
        place = None if after is None else HolderPlace.parse(after)
    except Malformed:
        raise HTTPException(404) from None
    if place is not None and place.block > (await queries.position()).number:
        raise HTTPException(404)
    page = await queries.holders(cluster.reading.id, after=place, limit=HOLDERS_A_PAGE)
    return site.page(
        "holders.html", reading=reading, index_block=page.block, cluster=cluster, page=page
    )


@routes.api("/v1/clusters/{id}/holders", "List a cluster's holders", 400, 404)
async def get_holders(
    request: Request, cluster_id: ClusterIdPath, after: CursorQuery = None, limit: LimitQuery = 50
) -> HoldersAnswer:
    """Returns the holders, largest first. Later pages use the same block as the first page."""
    queries = index_for_api(site_of(request))
    reader = site_of(request).get(ChainReader)
    known = (await reader.latest()).known(cluster_id)
    place = None if after is None else HolderPlace.parse(after)
    position = await queries.position()
    if place is not None and place.block > position.number:
        raise OutOfRange("the block number in the cursor `after`", place.block, 0, position.number)
    page = await queries.holders(known, after=place, limit=limit)
    return HoldersAnswer(
        block=await reader.block(page.block),
        cluster_id=known,
        total=page.count,
        next=None if page.next is None else str(page.next),
        holders=[ShareUnits.from_record(holder, units=holder.balance) for holder in page.holders],
    )
