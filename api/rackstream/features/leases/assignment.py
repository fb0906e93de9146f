"""Validates the GPUs that an operator assigns to a lease.

The contract accepts any GPU id, but the reporters would count a wrong one as downtime.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence

from rackstream.chain.leases.book import read_book
from rackstream.chain.platform import Platform
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.epochs import epoch_at, epoch_window_ms
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.errors import Duplicated, Oversized, UnknownGpu
from rackstream.features.leases.messages import LeaseRefused, hour_text
from rackstream.types import Epoch, GpuId


async def checked_gpus(
    platform: Platform, lease_id: int, uuids: Sequence[str], manifest: Callable[[int, int], GpuSet]
) -> set[GpuId]:
    """Check that these GPUs can serve a lease from the next hour on, and return their ids.

    `manifest(cluster_id, epoch)` returns the cluster's GPUs. Raises LeaseRefused if a GPU is out of
    service or serves another lease. Invalid `uuids` raise Oversized, Duplicated or UnknownGpu.
    """
    book = await read_book(platform)
    lease = book.lease(lease_id)
    from_epoch = Epoch(max(epoch_at(await platform.now()) + 1, lease.from_epoch))
    registered = await asyncio.to_thread(manifest, lease.cluster_id, from_epoch)
    spec, _ = await platform.registry.spec_at(lease.cluster_id, from_epoch)
    if registered.root != spec.gpu_set_root:
        raise LeaseRefused(
            f"this GPU manifest is not the one registered for cluster {lease.cluster_id} at"
            f" {hour_text(from_epoch)}"
        )
    if len(uuids) > lease.gpus:
        raise Oversized(f"GPUs for lease {lease.lease_id}", len(uuids), lease.gpus)
    taken = _taken(lease, from_epoch, book.leases_in(lease.cluster_id))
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


def _taken(lease: GpuLease, from_epoch: Epoch, others: Iterable[GpuLease]) -> dict[GpuId, GpuLease]:
    """Find the GPUs that other leases use while `lease` runs. Maps each GPU to the other lease."""
    taken: dict[GpuId, GpuLease] = {}
    for other in others:
        # A placement starts by the next hour or by its lease's start, so checking one hour is
        # enough.
        first_shared = max(from_epoch, other.from_epoch)
        placement = other.placement_in(first_shared)
        if other.lease_id != lease.lease_id and placement and lease.covers(first_shared):
            taken |= dict.fromkeys(placement.gpu_ids, other)
    return taken
