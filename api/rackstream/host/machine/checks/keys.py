"""Checks that replaced keys have lost their powers, and that no service uses a revoked one."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from rackstream.base.files.presence import exists
from rackstream.chain.platform import Platform
from rackstream.domain.errors import RackstreamError
from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import UINT32_MAX, Address, Epoch
from rackstream.host.machine import successors
from rackstream.host.machine.config import Config
from rackstream.host.machine.gpus import gpu_lists, repairs
from rackstream.host.machine.gpus.old_issuer import find_old_issuer, former_owners, name_registrant
from rackstream.host.machine.keystores import NEXT, REPLACED, find_address, keystore_of
from rackstream.host.machine.own_platform import is_revoked
from rackstream.kit.cli.accounts import find_signer
from rackstream.kit.service.preflight.findings import Finding, Verdict, bad, noted
from rackstream.own.clusters import gpu_manifests
from rackstream.own.clusters.gpu_differences import agents_of

_APPLY: Final = "`rackstream apply`"


def has_replaced_keys(config: Config) -> bool:
    """Whether `check_replaced_keys` has anything to check. On a node, the operator checks."""
    return not config.is_node and bool(former_owners(config) or _replaced_agents(config))


async def check_replaced_keys(config: Config, platform: Platform) -> list[Finding]:
    """Say what the replaced keys of owner and agent can still do."""
    return [*await _old_issuer(config, platform), *await _old_agents(config, platform)]


async def _old_issuer(config: Config, platform: Platform) -> list[Finding]:
    issuer = await find_old_issuer(platform, config)
    if issuer is None:
        return []
    cluster_id = config.gpus.cluster_id
    owner = find_signer(str(config.connection.account)).address
    due_at = await successors.issuer_due_at(platform, cluster_id, owner)
    text = f"the replaced owner key {issuer.address} is still the issuer"
    if due_at > await platform.now():
        found = [noted("keys", f"{text}. Whoever has it can undo repairs until {utc(due_at)}")]
    else:
        found = [bad("keys", text, _APPLY)]
    newest, _ = await platform.registry.spec_at(cluster_id, UINT32_MAX)
    repair = repairs.repair_path(config)
    wanted = gpu_manifests.read(repair, cluster_id) if exists(repair) else config.gpus
    if newest.gpu_set_root not in (wanted.root, config.gpus.root):
        text = f"the registered GPUs differ from {config.manifest.name}: a repair may be undone"
        found.append(bad("keys", text, _APPLY))
    return found


def _replaced_agents(config: Config) -> set[Address]:
    keystores = list((config.keys / REPLACED).glob("agent*.json"))
    if exists(keystore_of(config.keys, f"agent{NEXT}")):
        keystores.append(keystore_of(config.keys, "agent"))
    return {address for address in map(find_address, keystores) if address}


async def _old_agents(config: Config, platform: Platform) -> list[Finding]:
    old = _replaced_agents(config)
    if not old:
        return []

    async def registered_in(epoch: int) -> set[Address]:
        return old & agents_of(await gpu_lists.find_registered(platform, config, epoch) or ())

    cluster_id = config.gpus.cluster_id
    if staying := await registered_in(UINT32_MAX):
        remedy = _APPLY
        if config.own_cluster is None:
            party = await name_registrant(platform, cluster_id)
            remedy = f"{party} must register the new key. {_APPLY} shows how"
        text = f"the replaced agent key {min(staying)} can sign samples, and no end is scheduled"
        return [bad("keys", text, remedy)]
    if leaving := await registered_in(epoch_at(await platform.now())):
        _, from_epoch = await platform.registry.spec_at(cluster_id, UINT32_MAX)
        until = utc(epoch_start(Epoch(from_epoch)))
        return [
            noted("keys", f"the replaced agent key {min(leaving)} can sign samples until {until}")
        ]
    return []


async def without_revoked_ticks(
    config: Config, platform: Platform, findings: Sequence[Finding]
) -> list[Finding]:
    """Replace the good findings of each service whose key is revoked."""
    revoked = {}
    for name in config.signers:
        if finding := await _revocation(config, platform, name):
            revoked[name] = finding
    kept = (
        row for row in findings if row.verdict is not Verdict.GOOD or row.subject not in revoked
    )
    return [*kept, *revoked.values()]


async def _revocation(config: Config, platform: Platform, name: str) -> Finding | None:
    key = find_address(keystore_of(config.keys, name))
    if key is None:
        return None
    if exists(keystore_of(config.keys, name + NEXT)):
        return noted(
            name, "still signs with its replaced key. `serve` switches once the new one counts"
        )
    if config.is_node or not platform.deployment.find("InferencePayments"):
        return None
    # If the node fails, `status` reports that, and cannot know of a revocation.
    with suppress(RackstreamError, OSError):
        for owner in (find_signer(str(config.connection.account)).address, *former_owners(config)):
            if await is_revoked(platform, owner, key):
                return bad(name, f"its key {key} is revoked", f"`rackstream key replace {name}`")
    return None
