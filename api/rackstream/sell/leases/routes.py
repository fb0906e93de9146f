"""Pages and wallet routes of lessees, and the REST routes of leases and their prices."""

import pathlib
from dataclasses import replace
from typing import Annotated, Final

from fastapi import Path, Query, Request, Response
from starlette.exceptions import HTTPException

from rackstream.chain.leases.book import read_book
from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import ceil_cent, floor_cent
from rackstream.domain.leases.ssh_key import parse_ssh_key
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.types import UINT32_MAX, Address
from rackstream.kit.web.api import AddressPath, BeforeQuery, LimitQuery
from rackstream.kit.web.fields import parse_whole
from rackstream.kit.web.routes import ROWS, Routes
from rackstream.kit.web.site import parse_id, since_block, site_of
from rackstream.kit.web.wallet import chosen, in_turn, simulated_step, typed
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.own.clusters.reader.figures import cluster_page
from rackstream.sell.leases import keys, plans
from rackstream.sell.leases.extension import (
    last_renewal,
    plan_extension,
    renewal_offers,
    stranded_renewal,
)
from rackstream.sell.leases.reader.availability import free_part, read_calendar
from rackstream.sell.leases.reader.cache import LeaseCache
from rackstream.sell.leases.reader.price_index import full_model_name, gpu_prices
from rackstream.sell.leases.schemas import (
    HeldLeasesAnswer,
    LeaseAnswer,
    PriceIndexAnswer,
    lease_answer,
    listed_lease,
    price_index_answer,
)

_LeaseId = Annotated[
    int, Path(alias="id", ge=1, le=UINT32_MAX, description="The lease's token id.", examples=[1])
]

routes: Final = Routes(pathlib.Path(__file__).parent, "market")


@routes.page("/lease/{lease_id}")
async def lease_page(request: Request, lease_id: str) -> Response:
    """Show a lease, with its rent split into earned, refunded and escrowed parts."""
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    cache = site.get(LeaseCache)
    book = await cache.leases(reading.block)
    lease = book.leases.get(parse_id(lease_id))
    if lease is None:
        raise HTTPException(404)
    parts_usd6 = lease.refunded_usd6, lease.earned_usd6, lease.held_usd6
    return site.page(
        "lease.html",
        reading=reading,
        lease=lease,
        rounding_usd6=ceil_cent(lease.paid_usd6) - sum(map(floor_cent, parts_usd6)),
        posted=book.offers[lease.offer_id],
        owed_usd6=book.owed_usd6.get(lease.holder, 0),
        cluster=await cluster_page(reading, lease.cluster_id),
        curtailments=await cache.curtailments(reading.block, lease),
        ssh_key=lease.valid_key,
        last=last_renewal(book, lease.lease_id),
        stranded=stranded_renewal(book, lease),
        renewal_offer=next(renewal_offers(book, lease, reading.block.time), None),
    )


@routes.page("/rent")
async def rent_page(request: Request, offer: str = "") -> Response:
    """Show the cheapest offers of GPUs. `offer` is the id of the offer to preselect."""
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    offers = await site.get(LeaseCache).offers(reading.block)
    chosen_id = offer.lower().removeprefix("0x")
    shown = offers[:ROWS] + [dear for dear in offers[ROWS:] if dear.offer_id.hex() == chosen_id]
    clusters = await reading.by_id(posted.offer.cluster_id for posted in shown)
    return site.page(
        "rent.html",
        reading=reading,
        offers=shown,
        clusters=clusters,
        chosen=chosen_id,
        notices=await site.notices.read_many(reading, clusters),
    )


@routes.order("/rent", "Rent GPUs")
async def get_rent(request: Request, gpus: str, hours: str, key: str, offer: str = "") -> Response:
    """Return the next transaction for renting GPUs: an approval if needed, otherwise the rental.
    The SSH key is only validated. A later transaction publishes it, once the lease has an id."""
    with typed():
        counts = parse_whole(gpus, "The number of GPUs", "GPU"), parse_whole(hours, "Hours", "hour")
        ssh_key = parse_ssh_key(key.encode())
    term = f"A last transaction publishes the SSH key {ssh_key.fingerprint}."

    async def plan_rental(platform: Platform, lessee: Address) -> Plan:
        starts_at = await _postponed_start(platform, chosen(offer))
        plan = await plans.plan_rental(platform, lessee, offer, *counts, starts_at=starts_at)
        return replace(plan, terms=[*plan.terms, term])

    return await simulated_step(request, plan_rental)


async def _postponed_start(platform: Platform, offer_id: str) -> int | None:
    """Return the first hour that the page shows for an offer, if other leases have postponed it."""
    book = await read_book(platform)
    now = await platform.now()
    posted = book.offer(offer_id)
    calendar = await read_calendar(platform, book, posted.offer.cluster_id, now)
    first = free_part(posted, calendar, now).first_epoch(now)
    return epoch_start(first) if first > posted.first_epoch(now) else None


@routes.order("/extend-lease", "Extend the lease")
async def get_extend_lease(request: Request, lease: str, hours: str) -> Response:
    """Like `get_rent`, for the hours after a lease."""
    with typed():
        count = parse_whole(hours, "Hours", "hour")
    return await simulated_step(request, plan_extension, parse_id(lease), count)


@routes.order("/lease-key", "Publish your SSH key")
async def get_lease_key(
    request: Request, lease: str, key: str, renews: str = "", new: str = ""
) -> Response:
    """Publish `key` for the rest of a stay, or for a `new` lease alone. For an extension, publish
    the key that the lease `renews` has now."""
    if renews:
        return await simulated_step(request, keys.plan_kept_key, parse_id(lease), parse_id(renews))
    with typed():
        ssh_key = parse_ssh_key(key.encode())
    planner = keys.plan_first_key if new else in_turn(request, keys.plan_key)
    return await simulated_step(request, planner, parse_id(lease), ssh_key)


@routes.order("/end-lease", "End the lease")
async def get_end_lease(request: Request, lease: str) -> Response:
    return await simulated_step(request, plans.plan_end, parse_id(lease))


@routes.api("/v1/portfolio/{address}/leases", "List an address's leases", 400)
async def get_held_leases(
    request: Request, address: AddressPath, before: BeforeQuery = UINT32_MAX, limit: LimitQuery = 50
) -> HeldLeasesAnswer:
    """Returns the leases that an address holds, newest first."""
    holder = parse_address(address, "address")
    block = (await site_of(request).get(ChainReader).latest()).block
    held = await site_of(request).get(LeaseCache).leases_of(block, holder)
    earlier = [lease for lease in held if lease.lease_id < before]
    return HeldLeasesAnswer(
        block=block,
        next=earlier[limit - 1].lease_id if len(earlier) > limit else None,
        leases=[listed_lease(block.time, lease) for lease in earlier[:limit]],
    )


@routes.api("/v1/leases/{id}", "Get a lease", 404)
async def get_lease(request: Request, lease_id: _LeaseId) -> LeaseAnswer:
    """Returns the lease's terms, each settlement with its refund, and announced curtailments."""
    cache = site_of(request).get(LeaseCache)
    block = (await site_of(request).get(ChainReader).latest()).block
    book = await cache.leases(block)
    lease = book.lease(lease_id)
    deferred = book.owed_usd6.get(lease.holder, 0)
    curtailments = await cache.curtailments(block, lease)
    return lease_answer(block, lease, deferred, curtailments)


@routes.api("/v1/index", "Get the GPU price index")
async def get_index(
    request: Request,
    model: Annotated[
        str, Query(max_length=32, description="Only this GPU model. Default: every model.")
    ] = "",
    region: Annotated[
        str, Query(max_length=32, description="Only this region. Default: all regions together.")
    ] = "",
) -> PriceIndexAnswer:
    """Returns the median price of recent leases, weighted by GPU-hours. The answer also lists those
    leases. Leases by related parties are left out."""
    block = (await site_of(request).get(ChainReader).latest()).block
    leases = await site_of(request).get(LeaseCache).new_leases(block)
    prices = gpu_prices(leases, full_model_name(leases, model), region)
    return price_index_answer(block, prices)
