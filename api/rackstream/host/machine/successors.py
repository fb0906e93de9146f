"""Registers the machine's keys on chain, and finds out when to switch to new keys.

A new key of a reporter, agent or issuer takes effect only after a notice period. Until then, it is
kept in `NAME-next.json`. The functions that `rackstream apply` calls here return instructions for
anything that the user must still do.
"""

from contextlib import suppress
from dataclasses import replace

from rackstream.base.files.presence import exists
from rackstream.chain import roles
from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ConfigurationError, ContractReverted, Unavailable
from rackstream.domain.formatting import utc
from rackstream.domain.signing.eip712 import reporter_registry_domain
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.reports import possession_message
from rackstream.domain.types import Address
from rackstream.host.machine.config import Config
from rackstream.host.machine.gpus import gpu_lists
from rackstream.host.machine.keystores import (
    NEXT,
    REPLACED,
    create_successor,
    ensure_key,
    find_address,
    keystore_of,
    newest_of,
)
from rackstream.host.machine.own_platform import have_dollars, is_revoked
from rackstream.host.machine.parties import exit_step, have_bond, reporter_set_steps
from rackstream.kit.cli.accounts import address_in, find_signer
from rackstream.kit.cli.run import Run
from rackstream.oracle.reporters.plans import reporters
from rackstream.oracle.reporters.reader import read_operator, read_set
from rackstream.own.clusters.gpu_differences import agents_of


def ensure_keys(config: Config) -> None:
    """Create missing keys. Raises ConfigurationError instead if a gateway or agent has run before
    and its key is gone."""
    for name in config.signers:
        is_lost = not exists(keystore_of(config.keys, name)) and exists(config.data / name)
        if is_lost and name in ("gateway", "agent"):
            raise ConfigurationError(
                f"the {name}'s key is missing. Restore it from a backup, or replace it with"
                f" `rackstream key replace {name}`"
            )
        ensure_key(config.keys, name)


async def replace_revoked_agents(run: Run, config: Config) -> set[Address]:
    """Return this machine's revoked agent keys. If it has no other, create one."""
    if "agent" not in config.services or not run.platform.deployment.find("InferencePayments"):
        return set()
    revoked = set(map(address_in, (config.keys / REPLACED).glob("agent*.json")))
    for key in map(address_in, config.keys.glob("agent*.json")):
        if await is_revoked(run.platform, run.address, key):
            revoked.add(key)
    newest = find_address(newest_of(config.keys, "agent"))
    if revoked & agents_of(config.gpus) and newest in (None, *revoked):
        create_successor(config.keys, "agent")
    return revoked


def unlisted_agent(config: Config, gpus: GpuSet) -> list[str]:
    """Return an instruction if a GPU manifest does not name this machine's agent."""
    if "agent" not in config.services or gpus.agent_gpus(
        address_in(newest_of(config.keys, "agent"))
    ):
        return []
    remedy = "`rackstream key replace agent`"
    if len(agents_of(gpus)) > 1:
        remedy = (
            "`rackstream apply --remove-node OLD --find-gpus`, where OLD is a GPU of this machine"
        )
    return [f"{config.manifest.name} has another agent's key: {remedy}"]


async def register_reporter(run: Run, config: Config) -> list[str]:
    """Register the reporter's newest key. If this machine's owner runs the platform, also add the
    reporter to the reporter set."""
    if "reporter" not in config.services:
        return []
    platform = run.platform
    owner = run.address
    is_own = config.platform is None
    signer = find_signer(str(newest_of(config.keys, "reporter")))
    key = signer.address
    registry = platform.contract("ReporterRegistry")
    if key in await platform.oracle.read("reporters"):
        return []
    domain = reporter_registry_domain(config.chain_id, registry.address)
    proof = signer.sign(possession_message(domain, owner, key).typed_data())
    operator = await read_operator(platform, owner)
    if operator.key is not None:
        plan = await reporters.change_key(platform, owner, key, proof)
        await run.send(replace(plan, note=None))
    elif is_own or config.listed is None:
        bond_usd6 = await registry.read("MINIMUM_BOND_USD6")
        if is_own:
            await have_dollars(run, bond_usd6)
        else:
            await have_bond(run, config, bond_usd6)
        await run.send(await reporters.register(platform, owner, key, proof))
    known = await read_set(platform)
    members = [member.address for member in known.members]
    previous = await registry.read("operatorOf", ensure_key(config.keys, "reporter"))
    # An operator that was left out of a set stays out, unless it is the owner's new account.
    replaces_member = owner != previous and previous in members
    if is_own and not known.scheduled:
        if not members:
            await run.send(await reporters.schedule_set(platform, owner, [owner]))
        elif replaces_member:
            next_set = list(members)
            next_set[members.index(previous)] = owner
            await run.send(await reporters.schedule_set(platform, owner, next_set))
    if is_own and not members:
        await run.send(await reporters.activate_set(platform, owner))
        return []
    return await _pending_key_steps(run, config, key)


async def _pending_key_steps(run: Run, config: Config, key: str) -> list[str]:
    """Say when a reporter's key becomes active, or how to get it into a set."""
    platform = run.platform
    owner = run.address
    operator = await read_operator(platform, owner)
    if step := await exit_step(config, platform, operator):
        return [step]
    active_at = operator.next_key_at
    if not active_at:
        reporter_set = await read_set(platform)
        active_at = reporter_set.scheduled_at
    if active_at is not None:
        when = utc(active_at)
        return [f"The reporter's key {key} counts from {when} on. `serve` then switches to it."]
    has_gpus = config.listed is not None
    if has_gpus:
        return [f"The reporter's key {key} is in no set: `rackstream reporter set schedule`"]
    founder_steps = await reporter_set_steps(platform)
    return [f"Send the founder your address, {owner}.", *founder_steps]


async def become_issuer(run: Run, cluster_id: int) -> list[str]:
    """Make this account the cluster's issuer, or start the notice period for that. If the change is
    not complete, return instructions for the user."""
    platform = run.platform
    owner = run.address
    authority = platform.authority
    registry = platform.registry
    issuer = await registry.read("issuerOf", cluster_id)
    if issuer == owner:
        return []
    if not await authority.has_role(roles.REPLACEMENT_ROLE, owner):
        return [f"The issuer is {issuer}. Ask the platform's registrar to replace it with {owner}."]
    call = _replacement(platform, cluster_id, issuer, owner)
    if not await issuer_due_at(platform, cluster_id, owner):
        text = f"Give notice that {owner} replaces the issuer {issuer}."
        await run.send(Plan.of(authority.step("schedule", *call, 0, text=text)))
    at = await issuer_due_at(platform, cluster_id, owner)
    if at > await platform.now():
        return [
            f"The issuer is still {issuer}. Run `rackstream apply` in the week after {utc(at)}."
            " Until then, whoever has that key can undo repairs. `rackstream status` detects that."
        ]
    await run.send(Plan.of(authority.step("execute", *call, text="Replace the issuer.")))
    return []


async def issuer_due_at(platform: Platform, cluster_id: int, owner: Address) -> int:
    """Return the Unix time from which `owner` can replace the issuer, or 0 if it gave no notice."""
    issuer = await platform.registry.read("issuerOf", cluster_id)
    call = _replacement(platform, cluster_id, issuer, owner)
    operation = await platform.authority.read("hashOperation", owner, *call)
    return int(await platform.authority.read("getSchedule", operation))


def _replacement(
    platform: Platform, cluster_id: int, issuer: Address, owner: Address
) -> tuple[Address, bytes]:
    registry = platform.registry
    return registry.address, registry.encode("replaceIssuer", cluster_id, issuer, owner)


async def find_due(config: Config, platform: Platform) -> list[str]:
    """Return the names of the services whose keys must be rotated now.

    If this machine's reporter is not in the active set, first try to activate the scheduled set.
    """
    due = []
    client = platform.client
    if "reporter" in config.services:
        keystore = newest_of(config.keys, "reporter")
        signer = find_signer(str(keystore))
        if signer.address not in await platform.oracle.reporters():
            with suppress(ContractReverted):
                plan = await reporters.activate_set(platform, signer.address)
                (step,) = plan.steps
                await signer.send(client, step)
        if keystore.stem.endswith(NEXT) and signer.address in await platform.oracle.reporters():
            due.append("reporter")
    keystore = keystore_of(config.keys, f"agent{NEXT}")
    if exists(keystore) and address_in(keystore) in await _agents_in_force(config, platform):
        due.append("agent")
    return due


async def _agents_in_force(config: Config, platform: Platform) -> frozenset[Address]:
    """Return the agents whose samples count now, as far as this machine can tell."""
    cluster_id = config.gpus.cluster_id
    epoch = epoch_at((await platform.client.block()).time)
    gpus = await gpu_lists.find_registered(platform, config, epoch)
    if not config.is_node:
        return frozenset(gpu.agent for gpu in gpus or ())
    if gpus is None:
        raise Unavailable(f"no reporter has sent the current GPU manifest of cluster {cluster_id}")
    # A node's file lists only its own GPUs. The copy saves the next check a download.
    gpu_lists.keep(config, gpus)
    return frozenset(gpu.agent for gpu in gpus)
