"""Checks the GPUs that an operator names for a lease. The contract accepts any, and the reporters
would count a wrong one as missing.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.errors import Duplicated, Oversized, UnknownGpu
from rackstream.operations.leasing.lease_refusals import LeaseRefused, hour_text
from rackstream.types import Epoch, GpuId


def checked_gpus(
    uuids: Sequence[str],
    lease: GpuLease,
    from_epoch: Epoch,
    registered: GpuSet,
    of_cluster: Iterable[GpuLease],
) -> set[GpuId]:
    """The ids of GPUs that can serve a lease from an hour on.

    Raises Oversized, Duplicated, UnknownGpu, or LeaseRefused if one is out of service or taken.
    """
    if len(uuids) > lease.gpus:
        raise Oversized(f"GPUs for lease {lease.lease_id}", len(uuids), lease.gpus)
    taken = _taken(lease, from_epoch, of_cluster)
    found: set[GpuId] = set()
    for uuid in uuids:
        gpu = registered.get(gpu_id_of(uuid))
        if gpu is None:
            raise UnknownGpu(uuid, lease.cluster_id)
        if gpu.gpu_id in found:
            raise Duplicated("GPU", uuid)
        if not gpu.in_service(*epoch_window_ms(from_epoch)):
            raise LeaseRefused(f"{uuid} is not in service at {hour_text(from_epoch)}", value=uuid)
        if other := taken.get(gpu.gpu_id):
            raise LeaseRefused(
                f"{uuid} serves lease {other.lease_id} until {hour_text(other.until_epoch)}",
                value=uuid,
            )
        found.add(gpu.gpu_id)
    return found


def _taken(lease: GpuLease, from_epoch: Epoch, others: Iterable[GpuLease]) -> dict[GpuId, GpuLease]:
    """The GPUs that other leases have in any of the lease's hours from `from_epoch` on."""
    taken: dict[GpuId, GpuLease] = {}
    for other in others:
        # No placement begins later than the next hour, or its lease's first.
        first_shared = max(from_epoch, other.from_epoch)
        placement = other.placement_in(first_shared)
        if other.lease_id != lease.lease_id and placement and lease.covers(first_shared):
            taken |= dict.fromkeys(placement.gpu_ids, other)
    return taken
