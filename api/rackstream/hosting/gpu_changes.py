"""Computes a machine's GPU manifest after GPUs or whole nodes are added, replaced or removed.

A node is known by its agent's key. A new key, a reinstallation and a new machine are therefore the
same change: one agent's GPUs leave the manifest, and those in the node's file enter it.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from rackstream.config_files import read_table
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.errors import ConfigurationError, Conflict, Duplicated, NotFound
from rackstream.features.clusters import gpu_manifests
from rackstream.formatting import counted
from rackstream.hosting import hardware, programs
from rackstream.hosting.config import Config
from rackstream.hosting.keystores import newest_of
from rackstream.kit.cli.accounts import address_in
from rackstream.types import Address

_SOURCE_SETTINGS = (
    "source",
    "attested",
    "dcgm_url",
    "amd_url",
    "prometheus_url",
    "prometheus_selector",
    "prometheus_max_age_s",
    "prometheus_token_file",
)


@dataclass(frozen=True, kw_only=True)
class GpuChanges:
    """The options of `apply` that change the manifest. A node is named by its agent's address, or
    by the UUID of one of its GPUs."""

    find_gpus: bool
    node_files: Sequence[Path]
    replaced_nodes: Sequence[tuple[str, Path]]
    removed_nodes: Sequence[str]
    replaced_gpus: Sequence[tuple[str, str]]
    removed_gpus: Sequence[str]


def node_steps(old_node: str | None = None) -> str:
    """Tell a node's user how to register its GPUs, in place of `old_node` if that is given."""
    option = f"--replace-node {old_node}" if old_node else "--add-gpus"
    return (
        "Copy this node's gpus.json to the operator's machine as node.json; it contains no secrets."
        f" Run `rackstream apply {option} node.json` there, and `rackstream serve` here."
    )


async def changed_manifest(
    config: Config, changes: GpuChanges, say: Callable[[str], None]
) -> GpuSet:
    """Return the manifest with the changes made. No file is written. Raises InvalidInput,
    NotFound, Conflict or ConfigurationError."""
    if config.listed is None:
        raise ConfigurationError(
            f"{config.path.name} has no [cluster] section, so there are no GPUs to change"
        )
    draft = _Draft(config.gpus, say)
    for name in changes.removed_nodes:
        draft.remove_node(name)
    for uuid in changes.removed_gpus:
        draft.remove_gpu(uuid)
    for name, file in changes.replaced_nodes:
        draft.replace_node(name, file)
    for old, new in changes.replaced_gpus:
        draft.replace_gpu(old, new)
    for file in changes.node_files:
        draft.add_node(file)
    if changes.find_gpus:
        for gpu in await _seen_by_agent(config, say):
            draft.add_gpu(gpu)
    gpus = draft.manifest()
    _require_usable(config, gpus)
    say(_describe(config.gpus, gpus))
    if config.own_cluster is not None and len(gpus) != len(config.gpus):
        say(
            f"warning: check that pricePaid in {config.path.name} is the price of all"
            f" {counted(len(gpus), 'GPU')}. The shares' book value depends on it."
        )
    return gpus


class _Draft:
    """A manifest that is being edited. GPUs are keyed by their UUID without an attested chip id."""

    def __init__(self, gpus: GpuSet, say: Callable[[str], None]) -> None:
        self._cluster_id = gpus.cluster_id
        self._gpus = {_key(gpu.uuid): gpu for gpu in gpus}
        self._say = say

    def manifest(self) -> GpuSet:
        return GpuSet(self._cluster_id, self._gpus.values())

    def add_gpu(self, gpu: GpuRecord) -> GpuRecord:
        """Add a GPU unless it is listed. Return its entry."""
        return self._gpus.setdefault(_key(gpu.uuid), gpu)

    def remove_gpu(self, uuid: str) -> GpuRecord:
        if _key(uuid) not in self._gpus:
            raise NotFound(f"GPU {uuid} is not in the manifest", value=uuid)
        return self._gpus.pop(_key(uuid))

    def replace_gpu(self, old: str, new: str) -> None:
        if _key(new) not in self._gpus:
            self.add_gpu(replace(self.remove_gpu(old), uuid=new))
        elif _key(old) in self._gpus:
            raise Duplicated("GPU", new)

    def add_node(self, file: Path) -> None:
        node = gpu_manifests.read(file, self._cluster_id)
        self._warn_if_outdated(file, node, {gpu.agent for gpu in node})
        for gpu in node:
            agent = self.add_gpu(gpu).agent
            if agent != gpu.agent:
                raise Conflict(
                    f"{file} lists GPU {gpu.uuid}, which the agent {agent} already measures. If"
                    f" that node has a new key, run `rackstream apply --replace-node {agent}"
                    f" {file}`",
                    value=gpu.uuid,
                )

    def remove_node(self, name: str) -> None:
        agent = self._agent_of(name)
        if agent is None:
            raise NotFound(
                f"the manifest has no node {name}: name a node by its agent's address, or by the"
                " UUID of one of its GPUs",
                value=name,
            )
        self._gpus = {key: gpu for key, gpu in self._gpus.items() if gpu.agent != agent}

    def replace_node(self, name: str, file: Path) -> None:
        node = gpu_manifests.read(file, self._cluster_id)
        agent = self._agent_of(name)
        if agent is None and all(self._gpus.get(_key(gpu.uuid)) == gpu for gpu in node):
            self._say(f"The manifest already has the GPUs of {file}, and no node {name}.")
            return
        if agent is not None and any(_key(gpu.uuid) in self._gpus for gpu in node):
            self._warn_if_outdated(file, node, {agent})
        self.remove_node(name)
        self.add_node(file)

    def _agent_of(self, name: str) -> Address | None:
        if gpu := self._gpus.get(_key(name)):
            return gpu.agent
        agents = (gpu.agent for gpu in self._gpus.values())
        return next((agent for agent in agents if agent.lower() == name.lower()), None)

    def _warn_if_outdated(self, file: Path, node: GpuSet, agents: set[Address]) -> None:
        """Warn if a node's file seems to predate the replacement of one of its GPUs."""
        listed = {key for key, gpu in self._gpus.items() if gpu.agent in agents}
        in_file = {_key(gpu.uuid) for gpu in node}
        if listed - in_file and in_file - listed:
            old = min(in_file - listed)
            new = min(listed - in_file)
            self._say(
                f"warning: {file} lists {old}, but not {new}. If {old} was replaced, the file is"
                f" outdated: run `rackstream apply --replace-gpu {old} {new}` on the node, and copy"
                " its file again."
            )


def _key(uuid: str) -> str:
    return split_name(uuid).base


def _require_usable(config: Config, gpus: GpuSet) -> None:
    """Refuse a manifest with which this machine's configuration would no longer work."""
    name = config.path.name
    if not gpus:
        raise Conflict("this would remove all GPUs, and a cluster needs at least one")
    keystore = newest_of(config.keys, "agent")
    if "agent" in config.services and keystore.exists():
        agent = address_in(keystore)
        if config.gpus.agent_gpus(agent) and not gpus.agent_gpus(agent):
            raise Conflict(
                "this would remove all GPUs of this machine. If it has new ones, add --find-gpus."
                f" If it has none, first remove [agent] from {name}"
            )
    stated = read_table(config.path)["cluster"].get("spec", {})
    if "gpuCount" in stated and len(gpus) != len(config.gpus):
        raise Conflict(
            f"the number of GPUs would change, so remove gpuCount from {name}: the GPU manifest"
            f" then determines the number"
        )


def _describe(before: GpuSet, after: GpuSet) -> str:
    agents = {gpu.uuid: gpu.agent for gpu in before}
    kept = [gpu for gpu in after if gpu.uuid in agents]
    parts = [counted(len(after) - len(kept), "new GPU")]
    if removed := len(before) - len(kept):
        parts.append(f"{removed:,} removed")
    if rekeyed := sum(gpu.agent != agents[gpu.uuid] for gpu in kept):
        parts.append(f"{rekeyed:,} with a new agent key")
    return f"{', '.join(parts)}: {len(after):,} in total."


async def _seen_by_agent(config: Config, say: Callable[[str], None]) -> list[GpuRecord]:
    if "agent" not in config.services:
        raise ConfigurationError(
            f"{config.path.name} has no [agent] section, which is needed to find GPUs"
        )
    settings = {name: programs.setting_of(config, "agent", name) for name in _SOURCE_SETTINGS}
    if token_file := settings["prometheus_token_file"]:
        settings["prometheus_token_file"] = str(config.path.parent / token_file)
    found = await hardware.find(settings)
    for reason in found.left_out:
        say(f"warning: left out: {reason}")
    agent = address_in(newest_of(config.keys, "agent"))
    since = epoch_start(epoch_at(int(time.time())))
    interval_ms = int(programs.setting_of(config, "agent", "sample_interval_ms"))
    records = found.manifest(config.gpus.cluster_id, agent, since)
    return [replace(gpu, sample_interval_ms=interval_ms) for gpu in records]
