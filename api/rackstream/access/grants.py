"""Determines which lessees get access to this machine's GPUs."""

from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet

from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel

from rackstream.domain.attestation.promise import split_name
from rackstream.domain.leases.calendar import GpuCalendar, stay_from
from rackstream.domain.leases.delivery import assign_gpus
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.types import Epoch, GpuId


class AccessGrant(BaseModel):
    """A lessee's access to this machine. The configured hook program receives it as JSON. `ssh_key`
    is None if the lease has no valid key. `until` is a Unix time.

    A grant lasts for a stay: a lease and its renewals. `lease_id` stays that of the first lease.
    `renewal_id` is the renewal that runs now, if any. It is stored, but not sent to the hook.
    """

    model_config = ConfigDict(frozen=True, alias_generator=to_camel, populate_by_name=True)

    lease_id: int
    holder: str
    ssh_key: str | None
    gpus: tuple[str, ...]
    host: str
    until: int
    renewal_id: int | None = None

    @property
    def running_id(self) -> int:
        return self.renewal_id or self.lease_id


def grants_in(
    epoch: Epoch,
    leases: Sequence[GpuLease],
    uuids: Sequence[str],
    opened: Mapping[int, AccessGrant],
) -> dict[int, AccessGrant]:
    """Return the grants for this machine's GPUs (`uuids`) in one epoch, keyed by lease id.

    A stay in `opened` keeps its grant even while it has no GPUs here: during a curtailment, after
    a move to another machine, or until a renewal is assigned. Closing the grant would delete the
    holder's files.
    """
    assigned = assign_gpus(leases, epoch)
    own = {gpu_id_of(uuid): split_name(uuid).base for uuid in uuids}
    running = {grant.running_id: grant for grant in opened.values()}
    renewals = _renewals(leases, own.keys(), running.keys())
    staying = {
        part.lease_id: grant
        for lease in leases
        if (grant := running.get(lease.lease_id)) and grant.holder == lease.holder
        for part in stay_from(lease, renewals)
    }
    grants = {}
    for lease in leases:
        placement = lease.placement_in(epoch)
        gpus = tuple(sorted(own[gpu] for gpu in own.keys() & assigned.get(lease.lease_id, ())))
        before = staying.get(lease.lease_id)
        if placement and gpus:
            host = placement.host
        elif before and lease.covers(epoch):
            host = before.host
        else:
            continue
        first_id = before.lease_id if before else lease.lease_id
        key = lease.valid_key
        grants[first_id] = AccessGrant(
            lease_id=first_id,
            holder=lease.holder,
            ssh_key=key.line if key else None,
            gpus=gpus,
            host=host,
            until=epoch_start(stay_from(lease, renewals)[-1].until_epoch),
            renewal_id=None if lease.lease_id == first_id else lease.lease_id,
        )
    return grants


def ended_stays(
    block_time: int,
    leases: Sequence[GpuLease],
    uuids: Sequence[str],
    opened: Mapping[int, AccessGrant],
) -> set[int]:
    """Return the ids of the grants whose stay is certainly over, or has another holder.

    `leases` were read at a block of this Unix time. A later block can still extend any other stay.
    """
    running = {grant.running_id: grant for grant in opened.values()}
    renewals = _renewals(leases, {gpu_id_of(uuid) for uuid in uuids}, running.keys())
    by_id = {lease.lease_id: lease for lease in leases}

    def has_ended(grant: AccessGrant) -> bool:
        lease = by_id.get(grant.running_id)
        if lease is None:
            return block_time >= grant.until
        end = epoch_start(stay_from(lease, renewals)[-1].until_epoch)
        return lease.holder != grant.holder or block_time >= end

    return {grant.lease_id for grant in opened.values() if has_ended(grant)}


def _renewals(
    leases: Sequence[GpuLease], own: AbstractSet[GpuId], running: AbstractSet[int]
) -> dict[int, GpuLease]:
    """Pair leases with their renewals. The leases on this machine are paired first, because a
    lease on several machines can continue a different one on each."""
    here = [lease for lease in leases if lease.lease_id in running or own & lease.gpu_ids]
    renewals: dict[int, GpuLease] = {}
    paired = set(running)
    for calendar in (GpuCalendar(here), GpuCalendar(leases)):
        for lease_id, renewal in calendar.renewals.items():
            if lease_id not in renewals and renewal.lease_id not in paired:
                renewals[lease_id] = renewal
                paired.add(renewal.lease_id)
    return renewals
