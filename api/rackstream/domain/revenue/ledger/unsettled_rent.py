"""Estimates the rent of lease hours that have passed, but are not settled yet.

The Leases contract already holds this money. Without it, a late settlement would look like a loss
of revenue.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby

from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.revenue.revenue_audit import Payment
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Epoch


def unsettled_rent(
    leases: Iterable[GpuLease], measured: Mapping[Epoch, ClusterFigures], now: Epoch
) -> Iterator[Payment]:
    """Yield what the leases would pay if they were settled now. Hours of equal rent are joined."""
    for lease in leases:
        start: int = lease.settled_until_epoch
        epochs = range(start, min(now, lease.until_epoch))
        rents = (_rent_down_usd6(lease, measured.get(Epoch(epoch))) for epoch in epochs)
        for usd6, alike in groupby(rents):
            hours = range(start, start + len(list(alike)))
            yield Payment(now, lease.lessee, usd6 * len(hours), lease_hours=hours)
            start = hours.stop


def _rent_down_usd6(lease: GpuLease, hour: ClusterFigures | None) -> int:
    """The leased GPUs are taken to be down as much as the whole cluster, if that is measured."""
    usd6 = lease.gpus * lease.price_usd6_per_gpu_hour
    if hour is None or not hour.contracted_gpu_seconds:
        return usd6
    return usd6 * hour.available_gpu_seconds // hour.contracted_gpu_seconds
