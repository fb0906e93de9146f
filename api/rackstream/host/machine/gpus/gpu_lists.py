"""Keeps a machine's `gpus.json` in step with the list of GPUs that is registered on chain.

The file is the registered list plus the changes that its user has asked for since. The chain holds
only a list's root, so the machine keeps a copy of each list that it has made or seen, and fetches
any other from the reporters.

The file is behind the chain if it came from a backup, or if it was in force once and its successor
is unknown here. It is then replaced by the registered list, and never scheduled.
"""

import asyncio
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from rackstream.base.files.ownership import make_folder
from rackstream.base.files.presence import exists
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, InvalidInput
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import UINT32_MAX, Address, ClusterId
from rackstream.finance.offerings.contract import offered_by
from rackstream.finance.offerings.reader.pending_calls import PendingCallReader
from rackstream.host.machine import programs
from rackstream.host.machine.config import Config, read
from rackstream.host.machine.gpus.old_issuer import find_old_issuer
from rackstream.kit.cli.accounts import address_in
from rackstream.kit.cli.run import Run
from rackstream.own.clusters import gpu_manifests, spec_changes
from rackstream.own.clusters.gpu_differences import agents_of, describe_difference

RESTORED_FILE: Final = "gpus-restored"
"""An empty file in the data folder. It exists while `gpus.json` is a backup's unchecked copy."""


class ListUnavailable(Conflict):
    """The machine's list of GPUs is out of date, and no reporter has the registered one."""

    code = "gpu-list-unavailable"


async def reporter_urls(platform: Platform, config: Config) -> Sequence[str]:
    """Return the remote reporters' URLs from `rackstream.toml`, or else the published URLs."""
    if config.reporters or config.platform_file is None:
        return config.reporters
    return [entry.url for entry in await config.directory(platform).current("reporter")]


async def all_reporter_urls(platform: Platform, config: Config) -> list[str]:
    """Like `reporter_urls`, and last this machine's own reporter."""
    local = programs.urls_of(config).get("reporter")
    return [*await reporter_urls(platform, config), *filter(None, [local])]


def keep(config: Config, gpus: GpuSet) -> None:
    """Keep a copy of a list."""
    make_folder(config.data, 0o700)
    make_folder(config.replaced_manifests)
    if not exists(path := _copy_path(config, gpus.root)):
        gpu_manifests.write(path, gpus)


def save(config: Config, gpus: GpuSet, models: Mapping[str, str] | None = None) -> None:
    """Replace the machine's file, and keep a copy of the old list. Known models stay known."""
    known = gpu_manifests.read_models(config.manifest) | dict(models or {})
    keep(config, config.gpus)
    gpu_manifests.write(config.manifest, gpus, known)


def reassigned(gpus: GpuSet, old_agents: Collection[Address], agent: Address) -> GpuSet:
    records = (replace(gpu, agent=agent) if gpu.agent in old_agents else gpu for gpu in gpus)
    return GpuSet(gpus.cluster_id, records)


def copies(config: Config) -> Iterator[GpuSet]:
    for path in config.replaced_manifests.glob("*.json"):
        with suppress(InvalidInput):
            yield gpu_manifests.read(path, config.gpus.cluster_id)


def find_here(config: Config, root: bytes) -> GpuSet | None:
    """Return the file or the copy that has this root."""
    # `apply` may have changed the file since `config` was read.
    for path in (config.manifest, _copy_path(config, root)):
        with suppress(InvalidInput):
            gpus = gpu_manifests.read(path, config.gpus.cluster_id) if exists(path) else None
            if gpus and gpus.root == root:
                return gpus
    return None


async def find_registered(platform: Platform, config: Config, epoch: int) -> GpuSet | None:
    """Return the list that applies in an epoch; None if neither this machine nor a reporter has
    it."""
    cluster_id = config.gpus.cluster_id
    spec, _ = await platform.registry.spec_at(cluster_id, epoch)
    if not any(spec.gpu_set_root):
        return GpuSet(cluster_id, ())
    if gpus := find_here(config, spec.gpu_set_root):
        return gpus
    urls = await all_reporter_urls(platform, config)
    return await asyncio.to_thread(
        gpu_manifests.download_from_any, urls, cluster_id, epoch, spec.gpu_set_root
    )


async def catch_up(run: Run, config: Config, *, keeps_file: bool = False) -> Config:
    """Replace the file if it is behind the chain, and return the resulting configuration. The
    cluster must be registered. Raises ListUnavailable."""
    platform = run.platform
    epoch = await _intended_epoch(platform, config.gpus.cluster_id)
    spec, _ = await platform.registry.spec_at(config.gpus.cluster_id, epoch)
    root = spec.gpu_set_root
    is_current = root == config.gpus.root
    if not (is_current or keeps_file) and await _is_behind(platform, config, root):
        registered = await find_registered(platform, config, epoch)
        if registered is None:
            raise ListUnavailable(
                f"{config.manifest.name} is not the registered list of GPUs, and may name keys that"
                " were stolen since. No reporter has sent the registered list. Start the reporter"
                " and run this again, or copy the newest file here. If that list is lost, check the"
                " GPUs and keys in the file, and run `rackstream apply --keep-gpus`",
                value=config.gpus.cluster_id,
            )
        heading = f"{config.manifest.name} is out of date. The registered list replaces it:"
        run.warn("\n  ".join([heading, *describe_difference(config.gpus, registered)]))
        if run.mode.dry_run:
            return replace(config, listed=registered)
        save(config, registered)
        config = read(config.path)
    if not run.mode.dry_run:
        if root == config.gpus.root:
            keep(config, config.gpus)
        (config.data / RESTORED_FILE).unlink(missing_ok=True)
    return config


async def catch_up_node(platform: Platform, config: Config, say: Callable[[str], None]) -> None:
    """Give a node's restored file the GPUs that are registered for the node now. The operator may
    get the file again later, and it must not bring replaced GPUs back."""
    if not exists(marker := config.data / RESTORED_FILE):
        return
    registered = await find_registered(platform, config, UINT32_MAX)
    marker.unlink()
    if registered is None:
        say(f"warning: no reporter has sent the registered GPUs. Check {config.manifest.name}.")
        return
    own_keys = agents_of(registered) & set(map(address_in, config.keys.rglob("agent*.json")))
    # A key that was made after the backup is known only by its GPUs.
    keys = own_keys or agents_of(gpu for gpu in registered if gpu.gpu_id in config.gpus)
    if len(keys) != 1:
        return
    (key,) = keys
    # The file may name a key that the operator has yet to register.
    agent = config.gpus.gpus[0].agent if own_keys else key
    records = (replace(gpu, agent=agent) for gpu in registered.agent_gpus(key))
    gpus = GpuSet(registered.cluster_id, records)
    if changes := describe_difference(config.gpus, gpus):
        say("\n  ".join([f"{config.manifest.name} now has the registered GPUs:", *changes]))
        save(config, gpus)


def _copy_path(config: Config, root: bytes) -> Path:
    return config.replaced_manifests / f"{root.hex()}.json"


async def _intended_epoch(platform: Platform, cluster_id: ClusterId) -> int:
    """Return an epoch of the newest list, passing over one that an outdated request has set."""
    block = await platform.client.block()
    vehicle = await offered_by(platform, cluster_id, block.number)
    made = (
        await PendingCallReader(platform).made_outdated(vehicle, block.number) if vehicle else None
    )
    return made.from_epoch - 1 if made else UINT32_MAX


async def _is_behind(platform: Platform, config: Config, registered_root: bytes) -> bool:
    if not any(registered_root):
        return False
    if exists(config.data / RESTORED_FILE):
        return True
    if await find_old_issuer(platform, config):
        # The unknown list may be a thief's.
        return False
    return not exists(_copy_path(config, registered_root)) and await spec_changes.was_registered(
        platform, config.gpus
    )
