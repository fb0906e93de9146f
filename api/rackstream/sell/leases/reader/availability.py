"""Reads a cluster's calendar, and limits its offers to the GPUs that are really free."""

from dataclasses import replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.leases.book import LeaseBook, PostedLeaseOffer
from rackstream.chain.platform import Platform
from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import ClusterId, Epoch
from rackstream.own.income.reader import final_hours, waiting_hours

_PARALLEL: Final = 32


async def read_calendar(
    platform: Platform, book: LeaseBook, cluster_id: ClusterId, now: int
) -> GpuCalendar:
    """Read a cluster's calendar for the hours after the Unix time `now`."""
    spec, _ = await platform.registry.spec_at(cluster_id, epoch_at(now) + 1)
    sizes = {0: spec.gpu_count}
    if change := await platform.registry.scheduled_spec(cluster_id):
        scheduled, from_epoch = change
        sizes[from_epoch] = scheduled.gpu_count
    return GpuCalendar(book.leases_in(cluster_id), sizes)


async def newest_hour(platform: Platform, cluster_id: ClusterId) -> ClusterFigures | None:
    """Read the metrics of a cluster's newest reported hour, even if they are not final yet."""
    waiting = await waiting_hours(platform, cluster_id, 1)
    return next(iter((waiting or await final_hours(platform, cluster_id, 1)).values()), None)


def free_part(posted: PostedLeaseOffer, calendar: GpuCalendar, now: int) -> PostedLeaseOffer:
    """Limit an offer to the first hour in which its shortest lease fits, and to the GPUs that are
    free then. If there is no such hour, no GPUs are left. The result is only for display."""
    first = posted.first_epoch(now)
    hours = calendar.first_free(1, range(first, first + posted.offer.min_hours))
    if hours is None or hours.stop > posted.offer.until_epoch:
        return replace(posted, gpus_left=0)
    gpus = min(posted.gpus_left, calendar.free(hours))
    return replace(
        posted, gpus_left=gpus, offer=posted.offer._replace(from_epoch=Epoch(hours.start))
    )


async def free_offers(platform: Platform, book: LeaseBook, now: int) -> list[PostedLeaseOffer]:
    """List the free part of each open offer, cheapest first. Those without GPUs come last."""
    offers = book.open_offers(now)
    ids = sorted({posted.offer.cluster_id for posted in offers})
    found = await map_concurrently(
        lambda id_: read_calendar(platform, book, id_, now), ids, _PARALLEL
    )
    calendars = dict(zip(ids, found, strict=True))
    parts = (free_part(posted, calendars[posted.offer.cluster_id], now) for posted in offers)
    return sorted(parts, key=lambda posted: not posted.gpus_left)
