"""Changes of a cluster's specification, such as after a broken GPU was replaced."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain.views import text_of
from rackstream.deployment.financing_contracts import find_vehicle
from rackstream.deployment.network import simulate
from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.errors import (
    ContractReverted,
    DeploymentError,
    Duplicated,
    Incoherent,
    Malformed,
    NotFound,
)
from rackstream.features.clusters.cluster_file import SPEC_FIELDS, TEXT_FIELDS, parse_spec_field
from rackstream.formatting import utc
from rackstream.operations.clusters import require_cluster
from rackstream.operations.events import newest_first
from rackstream.operations.income import apply_spec
from rackstream.types import EPOCH_SECONDS, UINT32_MAX, Epoch

Spec = Mapping[str, bytes | int]


@dataclass(frozen=True)
class Change:
    """A specification that replaces another one from `from_epoch` on."""

    cluster_id: int
    from_epoch: Epoch
    before: Spec
    after: Spec
    is_scheduled: bool

    def describe(self) -> Iterator[str]:
        """The changed fields, one a line."""
        for field, value in self.after.items():
            if value != self.before[field]:
                yield f"  {field}: {_shown(field, self.before[field])} → {_shown(field, value)}"


def parse_changes(changes: Sequence[str]) -> Spec:
    """Fields from `FIELD=VALUE`. Raises Malformed."""
    parsed = {}
    for change in changes:
        field, equals, value = change.partition("=")
        if not equals or field not in SPEC_FIELDS:
            raise Malformed("change", change, f"FIELD=VALUE, with one of {', '.join(SPEC_FIELDS)}")
        parsed[field] = parse_spec_field(field, value)
    return parsed


def scheduled(system: System, cluster_id: int) -> Change | None:
    """The scheduled change of a cluster. Raises UnknownCluster."""
    require_cluster(system, cluster_id)
    # At the pending block: on a quiet chain the newest block can be old.
    spec, from_epoch = system.registry.scheduledSpec(cluster_id, block_identifier="pending")
    if not from_epoch:
        return None
    before = _fields(system.registry.specAt(cluster_id, from_epoch - 1)[0])
    return Change(cluster_id, Epoch(int(from_epoch)), before, _fields(spec), is_scheduled=True)


def plan(
    system: System,
    cluster_id: int,
    fields: Spec,
    not_before: int = 0,
    gpus: GpuSet | None = None,
    replaced: Sequence[tuple[str, str]] = (),
    *,
    may_be_present: bool = False,
) -> tuple[Change, GpuSet | None]:
    """The change that sets `fields` and GPUs, from the first hour that the contract allows.

    `not_before` is a Unix second, `replaced` has old and new UUIDs. Also returns the GPUs after
    their replacement. A change that is already scheduled is returned as it is.

    Raises Incoherent if nothing changes, unless `may_be_present`, or if `gpus` are not the
    registered ones to replace some of; DeploymentError if another change is scheduled.
    """
    known = scheduled(system, cluster_id)
    before = known.before if known else _fields(system.registry.specAt(cluster_id, UINT32_MAX)[0])
    if known:
        first = known.from_epoch
    else:
        # The GPUs' root has no influence on the notice.
        count = {} if gpus is None else {"gpuCount": len(gpus)}
        earliest = _earliest_epoch(system, cluster_id, {**before, **count, **fields})
        first = Epoch(max(earliest, epoch_at(not_before + EPOCH_SECONDS - 1)))
    if gpus is not None:
        if replaced:
            gpus = _replace(gpus, replaced, first, bytes(before["gpuSetRoot"]))
        fields = {"gpuSetRoot": bytes(gpus.root), "gpuCount": len(gpus), **fields}
    after = {**before, **fields}
    if known and known.after != after:
        raise DeploymentError(
            f"another change of cluster {cluster_id} is scheduled from {utc(epoch_start(first))}"
            " on: --withdraw withdraws it"
        )
    if after == before and not may_be_present:
        raise Incoherent(f"cluster {cluster_id} has this specification already", value=cluster_id)
    return known or Change(cluster_id, first, before, after, is_scheduled=False), gpus


def schedule(
    system: System, change: Change, issuer: AccountAPI, vehicle: ContractInstance | None = None
) -> None:
    """Schedule a change, for the issuer; through the cluster's Vehicle for the trustee."""
    if vehicle is not None:
        vehicle.scheduleSpec(change.from_epoch, dict(change.after), sender=issuer)
        return
    system.registry.scheduleSpec(
        change.cluster_id, change.from_epoch, dict(change.after), sender=issuer
    )


def withdraw(record: Record, cluster_id: int, issuer: AccountAPI) -> Change:
    """Withdraw the scheduled change; returns it. Raises NotFound if there is none.

    For the issuer; through the cluster's Vehicle for the trustee.

    A Waterfall of release 0.1.0 can apply the specification of a cluster's first hour early. If it
    applied the withdrawn one, this applies the remaining one.
    """
    system = record.system()
    change = scheduled(system, cluster_id)
    if change is None:
        raise NotFound(f"no change of cluster {cluster_id} is scheduled", value=cluster_id)
    vehicle = find_vehicle(record, cluster_id)
    if vehicle is not None:
        vehicle.withdrawSpec(sender=issuer)
    else:
        system.registry.withdrawSpec(cluster_id, sender=issuer)
    applied = newest_first(
        "Waterfall",
        str(system.waterfall.address),
        ["SpecApplied"],
        from_block=record.deployment.contracts["Waterfall"].block,
        first_indexed=cluster_id,
    )
    newest = next(applied, None)
    if newest is not None and int(newest.fields["specEpoch"]) == change.from_epoch:
        apply_spec(system, cluster_id, issuer)
    return change


def _replace(
    gpus: GpuSet, pairs: Sequence[tuple[str, str]], from_epoch: Epoch, registered: bytes
) -> GpuSet:
    """The manifest with other GPUs in the place of broken ones, in service from `from_epoch` on."""
    records = {gpu.uuid: gpu for gpu in gpus}
    if all(old not in records and new in records for old, new in pairs):
        # The manifest was written by an earlier run.
        return gpus
    if gpus.root != registered:
        raise Incoherent(
            f"the manifest's root is {to_hex(gpus.root)}, the registered GPUs have"
            f" {to_hex(registered)}: use the manifest that the reporters have",
            value=to_hex(gpus.root),
            limit=to_hex(registered),
        )
    for old, new in pairs:
        if old not in records:
            raise NotFound(f"GPU {old} is not in the manifest", value=old)
        if new in records:
            raise Duplicated("GPU", new)
        records[new] = replace(records.pop(old), uuid=new, from_ms=epoch_start(from_epoch) * 1_000)
    return GpuSet(gpus.cluster_id, records.values())


def _earliest_epoch(system: System, cluster_id: int, spec: Spec) -> int:
    """The first epoch from which the contract accepts the specification.

    It names it in its refusal of epoch 0. Raises ContractReverted for another refusal.
    """
    arguments = (cluster_id, 0, dict(spec))
    issuer = str(system.registry.issuerOf(cluster_id))
    try:
        simulate(system.registry, "scheduleSpec", arguments, issuer)
    except ContractReverted as refusal:
        if refusal.name != "ClusterRegistry_SpecTooEarly":
            raise
        return int(str(refusal.arguments["earliest"]))
    return 0


def _fields(spec: Sequence[bytes | int]) -> Spec:
    return {
        field: bytes(value) if isinstance(value, bytes) else int(value)
        for field, value in zip(SPEC_FIELDS, spec, strict=True)
    }


def _shown(field: str, value: bytes | int) -> str:
    if isinstance(value, int):
        return f"{value:,}"
    return text_of(value) if field in TEXT_FIELDS else to_hex(value)
