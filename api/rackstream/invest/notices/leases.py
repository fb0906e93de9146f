"""Tells lessees and operators of leases that lack GPUs, are curtailed, or end soon."""

import functools
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from rackstream.chain.leases.book import LeaseBook
from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import cents, counted
from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import Address, ClusterId, Epoch
from rackstream.invest.notices.notice import INFO, WARNING, Action, Kind, Notice
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.sell.leases.extension import offer_command, renewal_offers
from rackstream.sell.leases.messages import hour_text
from rackstream.sell.leases.reader.cache import LeaseCache
from rackstream.sell.leases.reader.curtailments import Curtailment
from rackstream.sell.leases.reposting import FreedGpus, freed_gpus
from rackstream.sell.leases.risks import IF_CURTAILED

NOTICE_HOURS: Final = 72
"""A running lease's end is announced this early, which covers a weekend."""


async def lease_duties(
    cache: LeaseCache, reading: BlockReader, cluster_id: ClusterId
) -> list[Notice]:
    """List what a cluster's operator has to do for its lessees."""
    block = reading.block
    book = await cache.leases(block)
    if not book.leases_in(cluster_id) or await _is_retired(reading, cluster_id):
        return []
    calendar = await cache.calendar(block, cluster_id)
    freed = freed_gpus(book, calendar, cluster_id, block.time)
    return [*_for_operator(book, calendar, block.time), *map(_offer_again, freed)]


async def lessee_notices(cache: LeaseCache, reading: BlockReader, holder: Address) -> list[Notice]:
    block = reading.block
    notices: list[Notice] = []
    for lease in await cache.leases_of(block, holder):
        if not lease.is_settled and not await _is_retired(reading, lease.cluster_id):
            calendar = await cache.calendar(block, lease.cluster_id)
            notices += _for_lessee(await cache.leases(block), calendar, lease, block.time)
            curtailments = await cache.curtailments(block, lease)
            notices += _curtailed(lease, curtailments, epoch_at(block.time))
    return notices


async def _is_retired(reading: BlockReader, cluster_id: ClusterId) -> bool:
    return (await reading.cluster(cluster_id)).registered.status is ClusterStatus.RETIRED


def _for_operator(book: LeaseBook, calendar: GpuCalendar, now: int) -> Iterator[Notice]:
    epoch = epoch_at(now)
    # Each count reads all leases, but they end in at most NOTICE_HOURS different hours.
    free_in = functools.cache(lambda hour: calendar.free(range(hour, hour + 1)))
    for lease in calendar.leases:
        lease_id = lease.lease_id
        missing = lease.gpus - len(lease.gpu_ids)
        if missing and lease.hours_after(epoch):
            text = (
                f"Lease {lease_id} is paid from {hour_text(lease.from_epoch)} on, but lacks"
                f" {counted(missing, 'GPU')}. Each such hour costs the cluster"
                f" {cents(missing * lease.price_usd6_per_gpu_hour)} in refunds."
            )
            host = "" if calendar.last_assigned(lease).placements else " --host HOST:PORT"
            command = f"rackstream lease assign {lease_id}{host} --reporter URL"
            action = _action("Assign free GPUs", lease, command)
            start = lease.from_epoch if epoch < lease.from_epoch else None
            yield _notice(Kind.ASSIGNMENT_DUE, lease, text, action, due=start)
        if not _ends_soon(lease, epoch) or lease.early_end or lease_id in calendar.renewals:
            continue
        end = lease.until_epoch
        is_offered = any(renewal_offers(book, lease, now))
        if not is_offered and free_in(end) >= lease.gpus:
            text = f"Lease {lease_id} ends at {hour_text(end)}, with no offer to extend it from."
            action = _action("Offer more hours", lease, offer_command(lease, len(lease.hours), now))
            yield _notice(Kind.RENEWAL_DUE, lease, text, action, due=end)


def _offer_again(freed: FreedGpus) -> Notice:
    cluster_id = freed.posted.offer.cluster_id
    offer_id = freed.posted.short_id
    text = (
        f"Each lease and each extension takes its GPUs from offer {offer_id} for good. From"
        f" {hour_text(freed.hours.start)}, that leaves at least {counted(freed.gpus, 'GPU')}"
        f" neither rented nor on offer, for {counted(len(freed.hours), 'hour')}."
    )
    action = Action("Offer them again", f"/cluster/{cluster_id}/operator", freed.command)
    return Notice(Kind.REPOST_DUE, WARNING, cluster_id, text, action, key=offer_id)


def _for_lessee(
    book: LeaseBook, calendar: GpuCalendar, lease: GpuLease, now: int
) -> Iterator[Notice]:
    epoch = epoch_at(now)
    lease_id = lease.lease_id
    end = lease.until_epoch
    if epoch < end and len(lease.gpu_ids) < lease.gpus:
        text = (
            f"The operator has assigned {len(lease.gpu_ids):,} of {counted(lease.gpus, 'GPU')} to"
            f" lease {lease_id}, which runs from {hour_text(lease.from_epoch)}. Missing GPUs are"
            " refunded."
        )
        action = _action("See the lease", lease, f"rackstream lease view {lease_id}")
        notice = _notice(Kind.UNASSIGNED_LEASE, lease, text, action)
        # The lease's start is news again.
        early = replace(notice, severity=INFO, key=f"{lease_id}-upcoming")
        yield notice if lease.covers(epoch) else early
    renewal = calendar.renewals.get(lease_id)
    if renewal is None:
        if _ends_soon(lease, epoch) and calendar.last_assigned(lease).placements:
            text = f"Lease {lease_id} ends at {hour_text(end)}. Your files are deleted then."
            label = "Extend it"
            if not any(renewal_offers(book, lease, now)):
                text += " To extend it, ask the operator for a new offer."
                label = "Get a request for the operator"
            action = _action(label, lease, f"rackstream lease extend {lease_id} --hours HOURS")
            yield _notice(Kind.LEASE_ENDING, lease, text, action, due=end)
    elif epoch < end and lease.ssh_key and not renewal.ssh_key:
        text = (
            f"Without a key for lease {renewal.lease_id}, you are locked out at {hour_text(end)}."
        )
        command = f"rackstream lease set-key {renewal.lease_id} --ssh-key FILE"
        action = _action("Set the key", renewal, command)
        yield _notice(Kind.KEYLESS_RENEWAL, renewal, text, action, due=end)


def _curtailed(
    lease: GpuLease, curtailments: Iterable[Curtailment], epoch: Epoch
) -> Iterator[Notice]:
    for found in curtailments:
        if epoch < min(found.epochs.stop, lease.until_epoch):
            text = f"During lease {lease.lease_id}, there is {found}. {IF_CURTAILED}"
            action = _action("See the lease", lease, f"rackstream lease view {lease.lease_id}")
            start = Epoch(found.epochs.start)
            due = start if epoch < start else None
            notice = _notice(Kind.CURTAILED_LEASE, lease, text, action, due=due)
            # A changed announcement is news again.
            yield replace(notice, key=f"{lease.lease_id}-{start}-{found.epochs.stop}-{found.gpus}")


def _ends_soon(lease: GpuLease, epoch: Epoch) -> bool:
    return lease.covers(epoch) and lease.until_epoch - epoch <= NOTICE_HOURS


def _action(label: str, lease: GpuLease, command: str) -> Action:
    return Action(label, f"/lease/{lease.lease_id}", command)


def _notice(
    kind: Kind, lease: GpuLease, text: str, action: Action, *, due: Epoch | None = None
) -> Notice:
    deadline = None if due is None else epoch_start(due)
    return Notice(
        kind, WARNING, lease.cluster_id, text, action, deadline=deadline, key=lease.lease_id
    )
