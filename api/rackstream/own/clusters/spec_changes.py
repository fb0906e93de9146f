"""Computes a change of a cluster's specification, such as after a broken GPU was replaced."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain.contracts import At
from rackstream.chain.plan import NEXT_BLOCK, SENDING_SECONDS
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus, text_of
from rackstream.domain.attestation.promise import check_chips, split_name
from rackstream.domain.errors import (
    Conflict,
    ContractReverted,
    Duplicated,
    Incoherent,
    Malformed,
    NotFound,
)
from rackstream.domain.formatting import utc
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, UINT32_MAX, Epoch
from rackstream.own.clusters import replacements
from rackstream.own.clusters.cluster_file import (
    FIELD_OF_KEY,
    SPEC_FIELDS,
    TEXT_FIELDS,
    parse_spec_key,
    spec_warnings,
)
from rackstream.own.clusters.reader.registry import find_vehicle
from rackstream.own.clusters.terms import SPEC_TERMS

Spec = Mapping[str, bytes | int]

_FIXED_FIELDS: Final = ("gpuModel", "region", "depreciationLifeSeconds", "pricePaidUsd6")
_NOTICE_SECONDS: Final = 7 * DAY_SECONDS


@dataclass(frozen=True)
class Change:
    """A change of a cluster's specification from `from_epoch` on. `gpus` is the new manifest, if
    given. `earlier_gpus` is the manifest before GPUs were replaced.

    `withdrawn` is the scheduled change that must make way. `gpu_lines` name the GPUs and keys that
    come and go."""

    cluster_id: int
    from_epoch: Epoch
    before: Spec
    after: Spec
    is_scheduled: bool
    gpus: GpuSet | None = None
    earlier_gpus: GpuSet | None = None
    withdrawn: Change | None = None
    gpu_lines: Sequence[str] = ()

    @property
    def fields(self) -> list[str]:
        return [field for field in SPEC_FIELDS if self.after[field] != self.before[field]]

    def is_routine(self, ceilings: Mapping[str, int]) -> bool:
        """Whether the trustee of a live offered cluster may make this change alone. `ceilings` has
        the charter's upper limits for GPU count, tariff and rate, keyed by field name."""
        for field in set(self.fields) - {"gpuSetRoot", "documentsRoot"}:
            if field not in ceilings:
                return False
            before = int(self.before[field])
            after = int(self.after[field])
            if after > max(ceilings[field], before) or (field == "gpuCount" and after < before):
                return False
        return True

    def describe(self, verb: str = "changes") -> list[str]:
        """Describe the change, with one line for its start time and one for each changed field."""
        start = utc(epoch_start(self.from_epoch))
        return [
            f"cluster {self.cluster_id} {verb} from {start} on:",
            *(
                f"  {key_of(field)}: {shown(field, self.before)} → {shown(field, self.after)}"
                for field in self.fields
            ),
            *(f"  {line}" for line in self.gpu_lines),
        ]

    def warnings(self) -> list[str]:
        known = set(spec_warnings(self.before))
        warnings = [warning for warning in spec_warnings(self.after) if warning not in known]
        if self.gpus is not None and self.earlier_gpus is not None:
            kept = {gpu.agent for gpu in self.gpus if gpu.gpu_id in self.earlier_gpus}
            warnings += [
                f"all GPUs of the agent {agent} are replaced, and the new ones count as down unless"
                " that key signs their samples. For a new machine with its own key, the operator"
                f" runs `rackstream apply --replace-node {agent} node.json` instead"
                for agent in sorted({gpu.agent for gpu in self.gpus} - kept)
            ]
        return warnings


def is_light(before: Spec, after: Spec) -> bool:
    """Whether a change needs only an hour's notice, as `ClusterSpecs.isLighter` decides."""
    for field, old in before.items():
        new = after[field]
        if new != old and (field in _FIXED_FIELDS or (isinstance(new, int) and new > int(old))):
            return False
    return True


def key_of(field: str) -> str:
    return SPEC_TERMS[field].key if field in SPEC_TERMS else field


def shown(field: str, spec: Spec) -> str:
    """Format a specification field the way it is written in a cluster file."""
    value = spec[field]
    if isinstance(value, bytes):
        return text_of(value) if field in TEXT_FIELDS else to_hex(value)
    return SPEC_TERMS[field].unit.show(value) if field in SPEC_TERMS else f"{value:,}"


def parse_changes(changes: Sequence[str]) -> Spec:
    parsed = {}
    for change in changes:
        key, equals, value = change.partition("=")
        if not equals or key not in FIELD_OF_KEY:
            keys = ", ".join(map(key_of, SPEC_FIELDS))
            raise Malformed("change", change, f"FIELD=VALUE, with one of {keys}")
        parsed[FIELD_OF_KEY[key]] = parse_spec_key(key, value)
    return parsed


async def scheduled(platform: Platform, cluster_id: int, block: At = NEXT_BLOCK) -> Change | None:
    """Read a cluster's scheduled specification change, if any. Raises UnknownCluster."""
    await platform.cluster(cluster_id)
    spec, from_epoch = await platform.registry.read("scheduledSpec", cluster_id, block=block)
    if not from_epoch:
        return None
    before = await spec_at(platform, cluster_id, from_epoch - 1)
    return Change(cluster_id, from_epoch, before, by_field(spec), is_scheduled=True)


async def prepare(
    platform: Platform,
    cluster_id: int,
    fields: Spec,
    not_before: int = 0,
    gpus: GpuSet | None = None,
    replaced: Sequence[tuple[str, str]] = (),
    *,
    may_be_present: bool = False,
    may_withdraw: bool = False,
) -> Change:
    """Build a specification change that starts in the first hour that the contract allows, but not
    before the Unix time `not_before`.

    `replaced` has the (old, new) UUIDs of GPUs to replace in `gpus`. GPUs that were already
    replaced are skipped. If another change is scheduled, a repair withdraws it, and so does any
    change with `may_withdraw`. Otherwise this raises Conflict. Raises Incoherent if GPUs must be
    replaced but `gpus` is not the registered manifest. Also raises Incoherent if nothing would
    change, unless `may_be_present` is set.
    """
    known = await scheduled(platform, cluster_id)
    before = known.before if known else await spec_at(platform, cluster_id, UINT32_MAX)
    due = [] if gpus is None else replacements.outstanding(replaced, gpus)
    replaces_twice = bool(due and known and "gpuSetRoot" in known.fields)

    def starting(first: Epoch) -> Change:
        new = _replace(gpus, due, first, bytes(before["gpuSetRoot"])) if gpus and due else gpus
        after = {**before, **({} if new is None else fields_of(new)), **fields}
        model = bytes(after["gpuModel"]).rstrip(b"\0").decode(errors="replace")
        if new is not None and split_name(model).family:
            check_chips(new)
        earlier = gpus if due else None
        return Change(cluster_id, first, before, after, False, gpus=new, earlier_gpus=earlier)

    if known:
        start = utc(epoch_start(known.from_epoch))
        if replaces_twice and gpus and gpus.root == known.after["gpuSetRoot"]:
            raise Conflict(
                f"another GPU replacement in cluster {cluster_id} is still pending. It takes"
                f" effect at {start}: repeat the command then",
                value=cluster_id,
            )
        change = starting(known.from_epoch)
        if change.after == known.after:
            return replace(change, is_scheduled=True)
        if not may_withdraw and (replaces_twice or not await _is_repair(platform, change)):
            raise Conflict(
                f"cluster {cluster_id} already has a specification change scheduled for {start}:"
                f" wait until then, or cancel it with `rackstream cluster spec cancel"
                f" {cluster_id}`",
                value=cluster_id,
            )
    # The GPUs' root does not affect the notice period.
    spec = {**before, **({} if gpus is None else {"gpuCount": len(gpus)}), **fields}
    now = await platform.now()
    if known:
        earliest = await _earliest_after_withdrawal(platform, known, spec, now)
    else:
        earliest = await earliest_epoch(platform, cluster_id, spec)
    # Add time for sending, unless no notice applies: the cluster may go live next hour.
    if (await platform.cluster(cluster_id)).status is not ClusterStatus.PROPOSED:
        # The registry rounds up, so an hour's first second still counts as the hour before.
        earliest += epoch_at(now + SENDING_SECONDS) - epoch_at(now - 1)
    change = starting(Epoch(max(earliest, epoch_at(not_before + EPOCH_SECONDS - 1))))
    if not (change.fields or may_be_present):
        raise Incoherent(
            f"cluster {cluster_id} has this specification already, so there is nothing to change",
            value=cluster_id,
        )
    return replace(change, withdrawn=known)


def fields_of(gpus: GpuSet) -> Spec:
    return {"gpuSetRoot": bytes(gpus.root), "gpuCount": len(gpus)}


async def _is_repair(platform: Platform, change: Change) -> bool:
    """Whether a change only replaces GPUs or keys, or removes GPUs without needing consent."""
    if change.fields == ["gpuSetRoot"]:
        return True
    is_removal = set(change.fields) == {"gpuSetRoot", "gpuCount"}
    is_removal = is_removal and is_light(change.before, change.after)
    return is_removal and await find_vehicle(platform, change.cluster_id) is None


async def _earliest_after_withdrawal(
    platform: Platform, known: Change, spec: Spec, now: int
) -> int:
    """Compute the first allowed epoch. The registry does not tell while a change is scheduled."""
    if (await platform.cluster(known.cluster_id)).status is ClusterStatus.PROPOSED:
        return epoch_at(now) + 1
    notice = EPOCH_SECONDS if is_light(known.before, spec) else _NOTICE_SECONDS
    return epoch_at(now + notice + EPOCH_SECONDS - 1)


async def was_registered(platform: Platform, gpus: GpuSet) -> bool:
    """Whether any specification of the cluster has this manifest."""
    epoch = UINT32_MAX
    while epoch >= 0:
        spec, from_epoch = await platform.registry.spec_at(gpus.cluster_id, epoch)
        if spec.gpu_set_root == gpus.root:
            return True
        epoch = min(from_epoch, epoch) - 1
    return False


def _replace(
    gpus: GpuSet, pairs: Sequence[tuple[str, str]], from_epoch: Epoch, registered: bytes
) -> GpuSet:
    """Return a copy of the manifest in which each old GPU is replaced from `from_epoch` on."""
    records = {gpu.uuid: gpu for gpu in gpus}
    if gpus.root != registered:
        raise Incoherent(
            f"this GPU manifest is not the registered one (its Merkle root is"
            f" {to_hex(gpus.root)}, not {to_hex(registered)}): use the manifest that the"
            f" reporters have",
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


async def earliest_epoch(
    platform: Platform, cluster_id: int, spec: Spec, block: At = NEXT_BLOCK
) -> int:
    """Return the first epoch from which the registry accepts `spec`, if it is scheduled in `block`.

    This simulates a change from epoch 0, which reverts with the earliest allowed epoch. Raises
    ContractReverted if the simulation fails for another reason.
    """
    registry = platform.registry
    issuer = await registry.read("issuerOf", cluster_id)
    data = registry.encode("scheduleSpec", cluster_id, 0, spec)
    try:
        await platform.client.call(registry.address, data, sender=issuer, block=block)
    except ContractReverted as refusal:
        if refusal.name != "ClusterRegistry_SpecTooEarly":
            raise
        return int(str(refusal.arguments["earliest"]))
    return 0


async def spec_at(platform: Platform, cluster_id: int, epoch: int) -> Spec:
    return by_field((await platform.registry.read("specAt", cluster_id, epoch)).spec)


def by_field(spec: Sequence[bytes | int]) -> Spec:
    return dict(zip(SPEC_FIELDS, spec, strict=True))
