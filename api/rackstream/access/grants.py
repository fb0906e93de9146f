"""Determines which lessees get access to this machine's GPUs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel

from rackstream.domain.attestation.promise import split_name
from rackstream.domain.leases.delivery import assign_gpus
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.leases.ssh_key import parse_ssh_key
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.errors import InvalidInput
from rackstream.types import Epoch


class AccessGrant(BaseModel):
    """A lessee's access to this machine. The configured hook program receives it as JSON. `ssh_key`
    is None if the lease has no valid key. `until` is a Unix time."""

    model_config = ConfigDict(frozen=True, alias_generator=to_camel, populate_by_name=True)

    lease_id: int
    holder: str
    ssh_key: str | None
    gpus: tuple[str, ...]
    host: str
    until: int


def grants_in(
    epoch: Epoch,
    leases: Sequence[GpuLease],
    uuids: Sequence[str],
    opened: Mapping[int, AccessGrant],
) -> dict[int, AccessGrant]:
    """Return the grants for this machine's GPUs (`uuids`) in one epoch, keyed by lease id.

    A lease in `opened` keeps its grant even while it has no GPUs here, as during a curtailment or a
    move to another machine. Closing the grant would delete the lease holder's files.
    """
    assigned = assign_gpus(leases, epoch)
    own = {gpu_id_of(uuid): split_name(uuid).base for uuid in uuids}
    grants = {}
    for lease in leases:
        placement = lease.placement_in(epoch)
        if placement is None:
            continue
        gpus = tuple(sorted(own[gpu] for gpu in assigned[lease.lease_id] & own.keys()))
        before = opened.get(lease.lease_id)
        if gpus or (before is not None and before.holder == lease.holder):
            grants[lease.lease_id] = AccessGrant(
                lease_id=lease.lease_id,
                holder=lease.holder,
                ssh_key=_valid_key(lease),
                gpus=gpus,
                host=placement.host if gpus or before is None else before.host,
                until=epoch_start(lease.until_epoch),
            )
    return grants


def _valid_key(lease: GpuLease) -> str | None:
    try:
        return parse_ssh_key(lease.ssh_key).line
    except InvalidInput:
        # `rackstream lease view` tells the holder why.
        return None
