"""Chooses or validates the GPUs that an operator assigns to a lease.

The contract accepts any GPU id, but the reporters would count a wrong one as downtime.
"""

import asyncio
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace

from rackstream.base.option_names import option
from rackstream.chain.leases.book import read_book
from rackstream.chain.plan import OutOfDate, Plan
from rackstream.chain.platform import Platform
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.errors import Duplicated, Oversized, UnknownGpu
from rackstream.domain.formatting import counted
from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.gpu_choice import choose_gpus, find_move
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.epochs import epoch_at, epoch_window_ms
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.terms import grave_risk, ordinary_risk
from rackstream.domain.types import Address, Epoch, GpuId
from rackstream.sell.leases.descriptions import period
from rackstream.sell.leases.messages import LeaseRefused, hour_text
from rackstream.sell.leases.plans import plan_assignment
from rackstream.sell.leases.reader.gpu_health import failing_gpus


async def plan_gpus(
    platform: Platform,
    sender: Address,
    lease_id: int,
    manifest: Callable[[int, int], GpuSet],
    *,
    uuids: Sequence[str] | None = None,
    host: str | None = None,
    reporters: Sequence[str] = (),
) -> Plan:
    """Plan to serve a lease from the next hour on with `uuids`, or else with free, healthy GPUs.

    `manifest(cluster_id, epoch)` returns the cluster's GPUs. Raises LeaseRefused if a GPU is out of
    service or serves another lease. Invalid `uuids` raise Oversized, Duplicated or UnknownGpu.
    """
    book = await read_book(platform)
    now = await platform.now()
    lease = book.lease(lease_id)
    hours = lease.hours_after(epoch_at(now))
    registered = await _registered(platform, lease, Epoch(hours.start), manifest)
    calendar = GpuCalendar(book.leases_in(lease.cluster_id))
    before = calendar.last_assigned(lease)
    keeps_host = bool(before.placements)
    terms: list[str] = []
    if uuids is None:
        failing = await asyncio.to_thread(failing_gpus, reporters, lease.cluster_id, now)
        gpus = choose_gpus(calendar, lease, registered, hours=hours, failing=failing or ())
        advice = []
        if len(gpus) < lease.gpus:
            move = find_move(
                calendar,
                lease,
                list(registered),
                hours=hours,
                now=epoch_at(now),
                failing=failing or (),
            )
            advice = [_describe_move(*move)] if move else []
        if not gpus:
            text = f"no healthy GPU is free from {period(hours.start, hours.stop)}"
            raise LeaseRefused(". ".join([text, *advice]))
        terms += [*_choice_terms(gpus, before, failing), *advice]
        if machines := {gpu.agent for gpu in registered if gpu.gpu_id in before.gpu_ids}:
            keeps_host = any(gpu.agent in machines for gpu in gpus)
        gpu_ids = {gpu.gpu_id for gpu in gpus}
    else:
        gpu_ids = _checked(calendar, lease, registered, uuids=uuids, hours=hours)
    if host is None:
        if not keeps_host:
            text = (
                f"lease {lease_id} has no login host for these GPUs, so it needs {option('host')}"
            )
            raise LeaseRefused(". ".join([text, *terms[:1]]))
        host = before.placements[-1].host

    async def recheck() -> None:
        fresh = GpuCalendar((await read_book(platform)).leases_in(lease.cluster_id))
        if not gpu_ids.isdisjoint(fresh.holders(hours, besides=lease_id)):
            raise OutOfDate("another lease has got some of its GPUs")

    plan = await plan_assignment(platform, sender, lease_id, gpu_ids, host)
    return replace(plan, terms=[*terms, *plan.terms], recheck=recheck)


def _describe_move(lease: GpuLease, gpus: Sequence[GpuRecord]) -> str:
    uuids = ",".join(gpu.uuid for gpu in gpus)
    return (
        f"Lease {lease.lease_id} has not begun. To make room, first move it with"
        f" `rackstream lease assign {lease.lease_id} --uuids {uuids}`, and give the host if that"
        " changes."
    )


def _choice_terms(
    gpus: Sequence[GpuRecord], before: GpuLease, failing: Collection[GpuId] | None
) -> Iterator[str]:
    machines = counted(len({gpu.agent for gpu in gpus}), "machine")
    yield f"Chosen on {machines}: {', '.join(gpu.uuid for gpu in gpus)}"
    if failing is None:
        yield ordinary_risk(
            "the GPUs' health was not checked, because no reporter gave recent uptimes."
        )
    elif kept := [gpu.uuid for gpu in gpus if gpu.gpu_id in failing]:
        yield grave_risk(f"no healthy GPU is free to replace {', '.join(kept)}.")
    if before.gpu_ids and before.gpu_ids != {gpu.gpu_id for gpu in gpus}:
        yield ordinary_risk("the lessee's GPUs change, which can end its running jobs.")


async def _registered(
    platform: Platform, lease: GpuLease, from_epoch: Epoch, manifest: Callable[[int, int], GpuSet]
) -> GpuSet:
    registered = await asyncio.to_thread(manifest, lease.cluster_id, from_epoch)
    spec, _ = await platform.registry.spec_at(lease.cluster_id, from_epoch)
    if registered.root != spec.gpu_set_root:
        raise LeaseRefused(
            f"this GPU manifest is not the one registered for cluster {lease.cluster_id} at"
            f" {hour_text(from_epoch)}"
        )
    return registered


def _checked(
    calendar: GpuCalendar,
    lease: GpuLease,
    registered: GpuSet,
    *,
    uuids: Sequence[str],
    hours: range,
) -> set[GpuId]:
    if len(uuids) > lease.gpus:
        raise Oversized(f"GPUs for lease {lease.lease_id}", len(uuids), lease.gpus)
    from_epoch = Epoch(hours.start)
    taken = calendar.holders(hours, besides=lease.lease_id)
    found: set[GpuId] = set()
    # In an attested cluster, a GPU can be named by its UUID alone, without its chip id (PDI).
    by_uuid = {split_name(gpu.uuid).base: gpu for gpu in registered}
    for uuid in uuids:
        gpu = registered.get(gpu_id_of(uuid)) or by_uuid.get(uuid)
        if gpu is None:
            raise UnknownGpu(uuid, lease.cluster_id)
        if gpu.gpu_id in found:
            raise Duplicated("GPU", uuid)
        if not gpu.in_service(*epoch_window_ms(from_epoch)):
            raise LeaseRefused(
                f"GPU {uuid} is not in service at {hour_text(from_epoch)}", value=uuid
            )
        if other := taken.get(gpu.gpu_id):
            raise LeaseRefused(
                f"GPU {uuid} is assigned to lease {other.lease_id} until"
                f" {hour_text(other.until_epoch)}: assign another GPU",
                value=uuid,
            )
        found.add(gpu.gpu_id)
    return found
