"""The first page: what can be subscribed to or bought, what it returns, and what can go wrong."""

from __future__ import annotations

import asyncio
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final

from fastapi import Request, Response
from starlette.exceptions import HTTPException

from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.clusters.reader.figures import cluster_page
from rackstream.features.notices.reader import NoticeReader
from rackstream.features.offerings.messages import OfferingPage
from rackstream.features.offerings.reader.offerings import OfferingCache, unless_broken
from rackstream.features.offerings.terms import TermSheet
from rackstream.features.outlooks.reader import OutlookReader
from rackstream.features.trades.routes import priced_clusters
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import Site, parse_id, site_of
from rackstream.web.overviews import CLUSTERS_A_PAGE, Overviews

_OFFERINGS: Final = 3

routes: Final = Routes(Path(__file__).parent)


@routes.page("/")
async def get_front_page(request: Request, after: str = "0") -> Response:
    """The first clusters with an id above `after`, and the way to the others."""
    site = site_of(request)
    values = await site.get(Overviews).values(site, _read, parse_id(after))
    return site.page("front.html", **values)


async def _read(site: Site, reading: BlockReader, after: int) -> dict[str, Any]:
    if after and after >= reading.cluster_count:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    clusters = await reading.clusters(after, CLUSTERS_A_PAGE)
    last = after + len(clusters)
    offerings = [] if after else await _open_offerings(site.get(OfferingCache), reading)
    shown = [*range(after + 1, last + 1), *(page.reading.cluster_id for page, _ in offerings)]
    outlooks = await asyncio.gather(
        *(site.get(OutlookReader).find(reading, cluster.id) for cluster in clusters)
    )
    return {
        "outlooks": {found.cluster_id: found.outlook for found in outlooks if found},
        "clusters": await priced_clusters(site, reading, clusters),
        "offerings": offerings,
        "notices": await site.get(NoticeReader).of_clusters(reading, shown),
        "before": max(after - CLUSTERS_A_PAGE, 0) if after else None,
        "after": last if last < reading.cluster_count else None,
    }


async def _open_offerings(
    cache: OfferingCache, reading: BlockReader
) -> list[tuple[OfferingPage, TermSheet]]:
    """The newest ones that take subscriptions."""
    block = reading.block
    newest = (await cache.reader.offered(block.number, block.time))[::-1][:CLUSTERS_A_PAGE]
    pages = [
        OfferingPage(offering, await cluster_page(reading, offering.cluster_id), block.time)
        for offering in await cache.offerings(reading, newest)
    ]
    shown = [page for page in pages if page.is_open][:_OFFERINGS]
    sheets = await asyncio.gather(
        *(
            unless_broken(cache.term_sheet(reading.block, page.reading), page.reading.cluster_id)
            for page in shown
        )
    )
    return [(page, sheet) for page, sheet in zip(shown, sheets, strict=True) if sheet is not None]
