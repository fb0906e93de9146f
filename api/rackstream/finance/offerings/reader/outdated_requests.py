"""Recognises a request for a new specification that would undo a later repair.

A request states the whole specification, including the GPUs and keys of its day. The contracts
execute it even if these were replaced while the parties decided.
"""

import shlex
from dataclasses import dataclass
from typing import Final

from rackstream.chain.abi import contract_abi
from rackstream.chain.platform import Platform
from rackstream.domain.errors import UndecodableAnswer
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import UINT32_MAX, Epoch
from rackstream.own.clusters.spec_changes import Spec, by_field, key_of, shown

UNDOES_REPAIR: Final = grave_risk(
    "This request is older than the last change of GPUs, and would undo it. Dead GPUs and stolen"
    " keys could count again. Object to it, and have it requested anew."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class OutdatedRequest:
    """`command` requests the same change again, with today's GPUs."""

    from_epoch: Epoch
    command: str


async def find_outdated(
    platform: Platform, data: bytes, requested_at: int, block: int, *, is_made: bool = False
) -> OutdatedRequest | None:
    """Check a Vehicle's call. One that `is_made` counts only while its specification is the
    newest."""
    try:
        arguments = contract_abi("ClusterRegistry").functions["scheduleSpec"].decode_arguments(data)
    except UndecodableAnswer:
        return None
    if arguments is None:
        return None
    cluster_id, from_epoch, values = arguments
    if not 1 <= cluster_id <= await platform.registry.cluster_count(block=block):
        return None

    async def spec_at(epoch: int) -> Spec:
        return by_field(
            (await platform.registry.read("specAt", cluster_id, epoch, block=block)).spec
        )

    wanted = by_field(values)
    newest = await spec_at(UINT32_MAX)
    if is_made and newest != wanted:
        return None
    repaired = await spec_at(from_epoch - 1) if is_made else newest
    then = await spec_at(epoch_at(requested_at))
    if repaired["gpuSetRoot"] in (then["gpuSetRoot"], wanted["gpuSetRoot"]):
        return None
    return OutdatedRequest(from_epoch=from_epoch, command=renewal(cluster_id, then, wanted))


def renewal(cluster_id: int, then: Spec, wanted: Spec) -> str:
    """Build the command that repeats a request. `then` is the specification of its day."""
    words = ["cluster", "spec", "schedule", str(cluster_id)]
    if wanted["gpuSetRoot"] != then["gpuSetRoot"]:
        words += ["--gpus", "gpus.json"]
    for field, value in wanted.items():
        if value != then[field] and field not in ("gpuSetRoot", "gpuCount"):
            words += ["--set", f"{key_of(field)}={shown(field, wanted)}"]
    return shlex.join(words)
