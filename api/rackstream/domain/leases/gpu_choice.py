"""Chooses the GPUs for a lease. A machine is identified by its agent.

1. The lease keeps its healthy GPUs, or those of the lease that it renews.
2. Further GPUs come from the same machines, then from as few others as possible. The smallest
   sufficient machine is taken, which leaves whole machines to larger leases.
3. GPUs that an unassigned renewal should keep are taken only if there are no others.
4. A failing GPU is never added, but the lease keeps one that cannot be replaced.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import replace

from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.gpu_lease import GpuLease, Placement
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.domain.types import Address, Epoch, GpuId


def choose_gpus(
    calendar: GpuCalendar,
    lease: GpuLease,
    registered: Iterable[GpuRecord],
    *,
    hours: range,
    failing: Collection[GpuId] = (),
) -> list[GpuRecord]:
    """Choose GPUs that are free and in service in all of `hours`. There may be too few."""
    free = _free(calendar, lease, registered, hours)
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


def find_move(
    calendar: GpuCalendar,
    lease: GpuLease,
    registered: Collection[GpuRecord],
    *,
    hours: range,
    now: Epoch,
    failing: Collection[GpuId] = (),
) -> tuple[GpuLease, list[GpuRecord]] | None:
    """Find a lease that has not begun, and other GPUs for it, so that `lease` gets more."""
    if calendar.peak(hours) > len(registered):
        return None
    count = len(choose_gpus(calendar, lease, registered, hours=hours, failing=failing))
    blockers = {other.lease_id: other for other in calendar.holders(hours, lease.lease_id).values()}
    for other in blockers.values():
        if other.from_epoch <= now:
            continue
        taken = calendar.holders(hours, besides=other.lease_id).keys() - lease.gpu_ids
        free = _free(calendar, other, registered, other.hours)
        healthy = [gpu for gpu in free if gpu.gpu_id not in failing]
        # GPUs that `lease` cannot get anyway come first, and then those that `other` has.
        healthy.sort(key=lambda gpu: (gpu.gpu_id not in taken, gpu.gpu_id not in other.gpu_ids))
        gpus = healthy[: len(other.gpu_ids)]
        placement = Placement(other.from_epoch, frozenset(gpu.gpu_id for gpu in gpus), "")
        moved = replace(other, placements=(placement,))
        after = GpuCalendar(moved if part is other else part for part in calendar.leases)
        gains = len(choose_gpus(after, lease, registered, hours=hours, failing=failing)) > count
        if gains and len(gpus) == len(other.gpu_ids):
            return other, gpus
    return None


def _free(
    calendar: GpuCalendar, lease: GpuLease, registered: Iterable[GpuRecord], hours: range
) -> list[GpuRecord]:
    taken = calendar.holders(hours, besides=lease.lease_id)
    return [
        gpu
        for gpu in sorted(registered, key=lambda gpu: gpu.uuid)
        if gpu.gpu_id not in taken
        if gpu.from_ms <= hours.start * EPOCH_MS and hours.stop * EPOCH_MS <= gpu.until_ms
    ]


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
