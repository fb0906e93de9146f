"""Computes a lease's undelivered GPU time in an hour. All reporters must get the same number.

1. A lease has the GPUs that were last assigned to it (its placement) before the hour began.
2. A GPU that is assigned to several leases counts only for the lease with the lowest id.
3. A GPU's delivered time is its available time, as measured for the cluster's report. A GPU that is
   not registered in the cluster in that hour delivers nothing.
4. The rest of the rented time is missing. It is rounded up to GPU-seconds for each hour, so the
   total does not depend on how the hours are grouped into statements.
"""

from collections.abc import Iterable, Mapping
from itertools import groupby
from operator import attrgetter

from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.figures import MeasureGpu
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.samples import Sample, canonical_samples
from rackstream.domain.types import EPOCH_SECONDS, Epoch, GpuId


def assign_gpus(leases: Iterable[GpuLease], epoch: Epoch) -> dict[int, frozenset[GpuId]]:
    """Assign a cluster's GPUs to its leases for one hour. Returns the GPUs by lease id."""
    taken: set[GpuId] = set()
    assigned = {}
    for lease in sorted(leases, key=attrgetter("lease_id")):
        placement = lease.placement_in(epoch)
        if placement is not None:
            assigned[lease.lease_id] = placement.gpu_ids - taken
            taken |= placement.gpu_ids
    return assigned


def available_ms_by_gpu(
    gpus: GpuSet, epoch: Epoch, samples: Iterable[Sample], gpu_rule: MeasureGpu
) -> dict[GpuId, int]:
    """Compute how long each registered GPU was available in `epoch`. GPUs without samples are
    omitted. The samples may be in any order."""
    window = epoch_window_ms(epoch)
    return {
        gpu.gpu_id: gpu_rule(gpu, its_samples, *window).available_ms
        for gpu_id, its_samples in groupby(canonical_samples(samples, *window), attrgetter("gpu"))
        if (gpu := gpus.get(gpu_id)) is not None
    }


def missing_gpu_seconds_up(
    leases: Iterable[GpuLease], epoch: Epoch, available_ms: Mapping[GpuId, int]
) -> dict[int, int]:
    """Compute the undelivered GPU seconds of each running lease in an hour, by lease id."""
    running = [lease for lease in leases if lease.covers(epoch)]
    assigned = assign_gpus(running, epoch)
    return {
        lease.lease_id: lease.gpus * EPOCH_SECONDS
        - sum(available_ms.get(gpu, 0) for gpu in assigned.get(lease.lease_id, ())) // 1_000
        for lease in running
    }
