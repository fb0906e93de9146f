"""Serves the pages of clusters and offerings, and their documents."""

import asyncio
from http import HTTPStatus
from pathlib import Path
from typing import Final
from urllib.parse import quote

from fastapi import Request, Response
from starlette.exceptions import HTTPException

from rackstream.finance.offerings.messages import OfferingPage
from rackstream.finance.offerings.reader.offerings import OfferingCache, OfferingReading
from rackstream.host.web.cards import read_cards
from rackstream.host.web.endings import read_ending
from rackstream.host.web.history import cluster_history
from rackstream.host.web.machine.gpu_map import MAX_GPUS, GpuMapReader
from rackstream.host.web.machine.hours import HOURS, ZOOMS
from rackstream.host.web.machine.modelled_energy import ModelledEnergyReader
from rackstream.host.web.records import cautious_price_usd6, read_record
from rackstream.invest.history.reader import HistoryReader
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.outlooks.reader import OutlookReader
from rackstream.invest.outlooks.routes import outlook_section
from rackstream.invest.parties.reader import PartyReader
from rackstream.invest.trades.book_value import read_book_value
from rackstream.invest.trades.routes import priced_cluster
from rackstream.kit.index.queries import IndexQueries
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import Site, parse_id, since_block, site_of
from rackstream.own.clusters.documents import Document, DocumentFolder
from rackstream.own.clusters.reader.blocks import ChainReader, ClusterReading
from rackstream.own.clusters.reader.figures import cluster_page
from rackstream.sell.prepayments.reader import PrepaidCache
from rackstream.sell.sales.page import sales_section
from rackstream.sell.sales.reader import SalesCache

OFFERINGS_A_PAGE: Final = 50

routes: Final = Routes(Path(__file__).parent)


@routes.page("/cluster/{cluster_id}")
async def get_cluster(
    request: Request, cluster_id: str, hours: str = "", span: str = ""
) -> Response:
    """Show a cluster, with its record over `span`, and its energy in the last `hours`."""
    zoom = next((span for span in ZOOMS if str(span) == hours), HOURS)
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    number = reading.known(parse_id(cluster_id))
    queries = site.find(IndexQueries)
    parts = asyncio.gather(
        priced_cluster(site, reading, number),
        site.get(OfferingCache).offering(reading, number),
        site.get(NoticeReader).read(reading, number),
        site.get(NoticeReader).protections(reading, number),
        outlook_section(request, reading, number),
        cluster_history(queries, number, zoom),
    )
    # Reads that run together share their requests to the node.
    results, sales, prepaid, past, book, trouble = await asyncio.gather(
        parts,
        site.get(SalesCache).find(reading, number),
        site.get(PrepaidCache).read(reading.block, number),
        site.get(HistoryReader).find(reading, number),
        read_book_value(site.get(NoticeReader), reading, number),
        site.get(NoticeReader).trouble(reading, number),
    )
    priced, offering, notices, protections, section, history = results
    found = priced.cluster.reading
    price_usd6 = cautious_price_usd6(priced, offering)
    if trouble and past and past.defaults:
        trouble = trouble.in_default_since(past.defaults[-1].start)
    reporters = site.find(GpuMapReader)
    prospectus, documents = await _documents(site, found, offering)
    modelled = None
    if last_final := found.reports.meters.epoch:
        modelled = await site.get(ModelledEnergyReader).read(number, last_final, reading.block.time)
    return site.page(
        "cluster.html",
        reading=reading,
        cluster=priced.cluster,
        priced=priced,
        book=book,
        ending=await read_ending(site, reading, found),
        trouble=trouble,
        offering=offering,
        offered=offering and OfferingPage(offering, priced.cluster, reading.block.time),
        notices=notices,
        protections=protections,
        section=section,
        prepaid=prepaid,
        sold=sales_section(sales if priced.cluster.is_earning else None),
        parties=await site.get(PartyReader).read(reading, number, waits=False),
        prospectus=prospectus,
        forecasts=list(section.found.forecast_documents) if section else [],
        documents=documents,
        gpu_map=reporters and await reporters.read(found, reading.block.time),
        modelled=modelled,
        max_mapped_gpus=reporters and MAX_GPUS,
        record=await read_record(site, reading, past, price_usd6=price_usd6, span=span),
        trend_bps=past and past.rent_trend_bps,
        history=history,
        index_block=None if history is None else history.block,
        zoom=zoom,
        zooms=ZOOMS,
        has_index=queries is not None,
    )


@routes.page("/offerings")
async def offerings_page(request: Request, before: str = "") -> Response:
    """Show the newest offerings, with a link to older ones."""
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    last = parse_id(before) if before else reading.cluster_count + 1
    cache = site.get(OfferingCache)
    offered = [cluster_id for cluster_id in await cache.offered(reading) if cluster_id < last]
    newest_first = offered[::-1]
    shown = newest_first[:OFFERINGS_A_PAGE]
    found = await cache.offerings(reading, shown)
    offerings = [
        OfferingPage(offering, await cluster_page(reading, offering.cluster_id), reading.block.time)
        for offering in found
    ]
    on_sale = [offering.cluster.reading for offering in offerings if offering.is_open]
    cards = await read_cards(site, reading, on_sale)
    return site.page(
        "offerings.html",
        reading=reading,
        offerings=offerings,
        cards={card.priced.cluster.reading.id: card for card in cards},
        notices=await site.notices.read_many(reading, shown),
        before=shown[-1] if len(offered) > len(shown) else None,
    )


@routes.page("/cluster/{cluster_id}/offering")
async def offering_page(request: Request, cluster_id: str) -> Response:
    """Show an offering and the form to subscribe."""
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    number = parse_id(cluster_id)
    found = await site.get(OfferingCache).offering(reading, number)
    if found is None:
        raise HTTPException(404)
    cluster = await cluster_page(reading, number)
    offering = OfferingPage(found, cluster, reading.block.time)
    return site.page(
        "offering.html",
        reading=reading,
        cluster=cluster,
        offering=offering,
        notices=await site.notices.read_many(reading, [number]),
        protections=await site.get(NoticeReader).protections(reading, number),
        ending=await read_ending(site, reading, cluster.reading),
        trouble=await site.notices.trouble(reading, number),
        sheet=await site.get(OfferingCache).term_sheet(reading.block, found),
        parties=await site.get(PartyReader).read(reading, number, waits=False),
        section=await outlook_section(request, reading, number),
        prospectus=await site.get(DocumentFolder).prospectus(number, found.terms.prospectus),
    )


@routes.page("/cluster/{cluster_id}/documents/{digest}")
async def get_document(request: Request, cluster_id: str, digest: str) -> Response:
    """Serve a cluster's document by its hash, always as a download: it could be hostile HTML."""
    site = site_of(request)
    number = parse_id(cluster_id)
    reading = await site.get(ChainReader).latest()
    offering = await site.get(OfferingCache).offering(reading, number)
    cluster = await reading.cluster(number)
    prospectus, documents = await _documents(site, cluster, offering)
    outlook = await site.get(OutlookReader).find(reading, reading.known(number))
    forecasts = outlook.forecast_documents if outlook else ()
    files = [doc for doc in (prospectus, *forecasts, *documents) if doc]
    file = next((doc for doc in files if doc.sha256.hex() == digest), None)
    if file is None:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    content = await asyncio.to_thread(file.read)
    if content is None:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    headers = {"Content-Disposition": f"attachment; filename*=UTF-8''{quote(file.name)}"}
    return Response(content, headers=headers, media_type="application/octet-stream")


async def _documents(
    site: Site, cluster: ClusterReading, offering: OfferingReading | None
) -> tuple[Document | None, list[Document]]:
    """Find the cluster's prospectus and its other documents among the server's files."""
    folder = site.get(DocumentFolder)
    digest = offering.terms.prospectus if offering else None
    prospectus = await folder.prospectus(cluster.id, digest) if digest else None
    others = await folder.registered(cluster.id, cluster.spec.documents_root, digest)
    return prospectus, others
