"""Chooses the GPUs for a lease. A machine is identified by its agent.

1. The lease keeps its healthy GPUs, or those of the lease that it renews.
2. Further GPUs come from the same machines, then from as few others as possible. The smallest
   sufficient machine is taken, which leaves whole machines to larger leases.
3. GPUs that an unassigned renewal should keep are taken only if there are no others.
4. A failing GPU is never added, but the lease keeps one that cannot be replaced.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable

from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.types import Address, GpuId


def choose_gpus(
    calendar: GpuCalendar,
    lease: GpuLease,
    registered: Iterable[GpuRecord],
    *,
    hours: range,
    failing: Collection[GpuId] = (),
) -> list[GpuRecord]:
    """Choose GPUs that are free and in service in all of `hours`. There may be too few."""
    taken = calendar.holders(hours, besides=lease.lease_id)
    free = [
        gpu
        for gpu in sorted(registered, key=lambda gpu: gpu.uuid)
        if gpu.gpu_id not in taken
        if gpu.from_ms <= hours.start * EPOCH_MS and hours.stop * EPOCH_MS <= gpu.until_ms
    ]
    own_ids = calendar.last_assigned(lease).gpu_ids
    awaited = calendar.awaited(hours)
    own = [gpu for gpu in free if gpu.gpu_id in own_ids]
    others = [gpu for gpu in free if gpu.gpu_id not in own_ids and gpu.gpu_id not in failing]
    chosen: list[GpuRecord] = []
    for candidates in (
        [gpu for gpu in own if gpu.gpu_id not in failing],
        [gpu for gpu in others if gpu.gpu_id not in awaited],
        [gpu for gpu in others if gpu.gpu_id in awaited],
        [gpu for gpu in own if gpu.gpu_id in failing],
    ):
        used = {gpu.agent for gpu in (*own, *chosen)}
        chosen += _packed(candidates, lease.gpus - len(chosen), used)
    return chosen


def _packed(gpus: Iterable[GpuRecord], count: int, used: Collection[Address]) -> list[GpuRecord]:
    by_agent = defaultdict[Address, list[GpuRecord]](list)
    for gpu in gpus:
        by_agent[gpu.agent].append(gpu)
    chosen = [gpu for agent in sorted(used) for gpu in by_agent.pop(agent, ())]
    machines = sorted(by_agent.values(), key=len)
    while machines and len(chosen) < count:
        sufficient = bisect_left(machines, count - len(chosen), key=len)
        chosen += machines.pop(min(sufficient, len(machines) - 1))
    return chosen[:count]
