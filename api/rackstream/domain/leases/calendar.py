"""Says who holds which of a cluster's GPUs in which hour. Hours are ranges of epochs.

The contract limits each offer, but not their sum, and it accepts any GPU for any lease. So orders,
lists, assignments and access all consult this calendar.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from itertools import accumulate
from typing import Protocol

from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.types import Address, Epoch, GpuId


class Booking(Protocol):
    """A lease or an offer."""

    @property
    def gpus(self) -> int: ...
    @property
    def from_epoch(self) -> Epoch: ...
    @property
    def until_epoch(self) -> Epoch: ...


class GpuCalendar:
    """One cluster's leases. `sizes` maps an epoch to the cluster's number of GPUs from then on.
    Without it, no GPU counts as free."""

    def __init__(self, leases: Iterable[GpuLease], sizes: Mapping[int, int] | None = None) -> None:
        self.leases = [lease for lease in leases if lease.hours]
        self._sizes = sorted((sizes or {0: 0}).items())

    def size(self, hours: range) -> int:
        """Return the fewest GPUs that the cluster has in these hours."""
        before = [gpus for epoch, gpus in self._sizes if epoch <= hours.start]
        return min(before[-1:] + [gpus for epoch, gpus in self._sizes if epoch in hours])

    def peak(self, hours: range, offers: Iterable[Booking] = ()) -> int:
        """Return the most GPUs that are leased, or promised by `offers`, in one of these hours."""
        changes: list[tuple[int, int]] = []
        for booking in (*self.leases, *offers):
            if shared := _shared(booking, hours):
                changes += [(shared.start, booking.gpus), (shared.stop, -booking.gpus)]
        return max(accumulate(gpus for _, gpus in sorted(changes)), default=0)

    def holders(self, hours: range, besides: int | None = None) -> dict[GpuId, GpuLease]:
        """Map the GPUs that are assigned in these future hours to their leases. The lease with the
        id `besides` is left out."""
        # An assignment applies from the next hour on, so only a lease's newest one matters.
        return {
            gpu: lease
            for lease in self.leases
            if lease.lease_id != besides and _shared(lease, hours)
            for gpu in lease.gpu_ids
        }

    def free(self, hours: range) -> int:
        """Count the GPUs that a new lease could keep for all of these future hours."""
        return max(self.size(hours) - max(self.peak(hours), len(self.holders(hours))), 0)

    def first_free(self, gpus: int, hours: range) -> range | None:
        """Postpone `hours` until that many GPUs are free. None if the cluster is too small."""
        changes = {lease.until_epoch for lease in self.leases} | dict(self._sizes).keys()
        starts = [hours.start, *sorted(epoch for epoch in changes if epoch > hours.start)]
        periods = (range(start, start + len(hours)) for start in starts)
        return next((period for period in periods if self.free(period) >= gpus), None)

    @cached_property
    def renewals(self) -> dict[int, GpuLease]:
        """Maps a lease's id to the lease with which its holder continues, without a gap. Parallel
        leases never share a renewal: the most similar leases are paired first."""
        ending = defaultdict[tuple[Address, Epoch], list[GpuLease]](list)
        for lease in self.leases:
            ending[lease.holder, lease.until_epoch].append(lease)
        pairs = [(old, new) for new in self.leases for old in ending[new.holder, new.from_epoch]]
        renewals: dict[int, GpuLease] = {}
        paired: set[int] = set()
        for old, new in sorted(pairs, key=lambda pair: _similarity(*pair), reverse=True):
            if old.lease_id not in renewals and new.lease_id not in paired:
                renewals[old.lease_id] = new
                paired.add(new.lease_id)
        return renewals

    def before(self, lease: GpuLease) -> list[GpuLease]:
        """List the earlier leases of a lease's stay, oldest first."""
        earlier = []
        while lease.lease_id in self._renewed:
            lease = self._renewed[lease.lease_id]
            earlier.append(lease)
        return earlier[::-1]

    def sharing_key(self, lease: GpuLease) -> Iterator[GpuLease]:
        """Yield the later leases of a stay that have this lease's key. A lease that never had a key
        goes with the one before it."""
        is_shared = True
        for renewal in stay_from(lease, self.renewals)[1:]:
            if renewal.was_key_set:
                is_shared = lease.was_key_set and renewal.valid_key == lease.valid_key
            if is_shared:
                yield renewal

    def last_assigned(self, lease: GpuLease) -> GpuLease:
        """Return the lease whose GPUs and host `lease` should keep: itself once it is assigned,
        and until then the lease that it renews."""
        while not lease.placements and lease.lease_id in self._renewed:
            lease = self._renewed[lease.lease_id]
        return lease

    def awaited(self, hours: range) -> set[GpuId]:
        """Return the GPUs that the unassigned renewals in these hours should keep."""
        waiting = (lease for lease in self.leases if not lease.placements and _shared(lease, hours))
        return {gpu for lease in waiting for gpu in self.last_assigned(lease).gpu_ids}

    @cached_property
    def _renewed(self) -> dict[int, GpuLease]:
        return {
            new.lease_id: old for old in self.leases if (new := self.renewals.get(old.lease_id))
        }


def stay_from(lease: GpuLease, renewals: Mapping[int, GpuLease]) -> list[GpuLease]:
    """List a lease, its renewal, the renewal of that, and so on."""
    stay = [lease]
    while renewal := renewals.get(stay[-1].lease_id):
        stay.append(renewal)
    return stay


def _shared(booking: Booking, hours: range) -> range:
    return range(max(booking.from_epoch, hours.start), min(booking.until_epoch, hours.stop))


def _similarity(old: GpuLease, new: GpuLease) -> tuple[int, ...]:
    return (
        new.renews == old.lease_id,
        len(new.gpu_ids & old.gpu_ids),
        new.ssh_key == old.ssh_key,
        new.gpus == old.gpus,
    )
