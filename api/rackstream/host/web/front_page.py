"""Builds the front page, which lists each cluster with its return and its risks."""

from http import HTTPStatus
from pathlib import Path
from typing import Any, Final

from fastapi import Request, Response
from starlette.exceptions import HTTPException

from rackstream.chain.views import ClusterStatus
from rackstream.domain.revenue.stream.growing_amount import total
from rackstream.finance.offerings.reader.offerings import OfferingCache
from rackstream.host.web.cards import read_cards
from rackstream.host.web.overviews import CLUSTERS_A_PAGE, Overviews
from rackstream.invest.trades.reader import TradeCache
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import Site, parse_id, site_of
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading

_OFFERINGS: Final = 3

routes: Final = Routes(Path(__file__).parent)


@routes.page("/")
async def get_front_page(request: Request, after: str = "0") -> Response:
    """Show the first clusters with an id above `after`, and a link to the next ones."""
    site = site_of(request)
    values = await site.get(Overviews).values(site, read_front_page, parse_id(after))
    return site.page("front.html", **values)


async def read_front_page(site: Site, reading: BlockReader, after: int) -> dict[str, Any]:
    if after and after >= reading.cluster_count:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    clusters = await reading.clusters(after, CLUSTERS_A_PAGE)
    last = after + len(clusters)
    if not after and last < reading.cluster_count:
        clusters += await _for_sale(site.get(TradeCache), reading, last)
        clusters += await _open_offerings(site.get(OfferingCache), reading, last)
    cards = await read_cards(site, reading, clusters)
    paid = [amount for card in cards if (amount := card.priced.cluster.paid)]
    return {
        "cards": cards,
        "streamed": total(paid) if paid else None,
        "before": max(after - CLUSTERS_A_PAGE, 0) if after else None,
        "after": last if last < reading.cluster_count else None,
    }


async def _for_sale(trades: TradeCache, reading: BlockReader, after: int) -> list[ClusterReading]:
    """Return the first live clusters with shares on offer, among those with an id above `after`."""
    offers = (await trades.book(reading.block)).open_offers(reading.block.time)
    offered = sorted({offer.terms.cluster_id for offer in offers if offer.terms.is_sale})
    later = [cluster_id for cluster_id in offered if cluster_id > after][:CLUSTERS_A_PAGE]
    clusters = (await reading.by_id(later)).values()
    return [row for row in clusters if row.registered.status is ClusterStatus.LIVE]


async def _open_offerings(
    cache: OfferingCache, reading: BlockReader, after: int
) -> list[ClusterReading]:
    """Return the newest clusters whose offering is open, among those with an id above `after`."""
    offered = await cache.reader.offered(reading.block.number, reading.block.time)
    newest = [cluster_id for cluster_id in offered[::-1] if cluster_id > after][:CLUSTERS_A_PAGE]
    clusters = (await reading.by_id(newest)).values()
    return [row for row in clusters if row.registered.status is ClusterStatus.FUNDING][-_OFFERINGS:]
