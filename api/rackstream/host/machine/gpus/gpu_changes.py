"""Computes a machine's GPU manifest after GPUs or whole nodes are added, replaced or removed.

A node is known by its agent's key. A new key, a reinstallation and a new machine are therefore the
same change: one agent's GPUs leave the manifest, and those in the node's file enter it.
"""

import re
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import Path

from rackstream.base.files.config import read_table, read_text
from rackstream.base.files.presence import exists
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.errors import (
    ConfigurationError,
    Conflict,
    Duplicated,
    NotFound,
    RackstreamError,
)
from rackstream.domain.formatting import counted
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import Address, ClusterId
from rackstream.host.machine import hardware, programs
from rackstream.host.machine.config import Config
from rackstream.host.machine.gpus import gpu_lists
from rackstream.host.machine.hardware import Hardware
from rackstream.host.machine.keystores import newest_of, write_private
from rackstream.kit.cli.accounts import address_in
from rackstream.own.clusters import gpu_manifests
from rackstream.own.clusters.gpu_differences import agents_of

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

_QUOTED = re.compile(r"""(?<=["'])[^"'\s]+(?=["'])""")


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


@dataclass(frozen=True)
class ChangedList:
    """A manifest that may not be saved yet. `models` has GPUs' names by UUID. `successors` maps
    each GPU that was replaced to the one in its slot."""

    gpus: GpuSet
    models: Mapping[str, str] = field(default_factory=dict)
    successors: Mapping[str, str] = field(default_factory=dict)

    def for_cluster(self, cluster_id: int) -> ChangedList:
        return replace(self, gpus=GpuSet(ClusterId(cluster_id), self.gpus))

    def save(self, config: Config) -> None:
        """Write the manifest, and rename the replaced GPUs in `[[sell]]` and `[access]`."""
        if self.gpus != config.gpus:
            gpu_lists.save(config, self.gpus, self.models)
        named = [uuid for sale in config.sales for uuid in sale.gpus]
        named += config.services.get("access", {}).get("gpus", "").split(",")
        if any(uuid in self.successors for uuid in named):
            text = _QUOTED.sub(
                lambda found: self.successors.get(found[0], found[0]), read_text(config.path)
            )
            write_private(config.path, text)


def node_steps(old_node: str | None = None) -> str:
    """Tell a node's user how to register its GPUs, in place of `old_node` if that is given."""
    option = f"--replace-node {old_node}" if old_node else "--add-gpus"
    return (
        "Copy this node's gpus.json to the operator's machine as node.json; it contains no secrets."
        f" Run `rackstream apply {option} node.json` there, and `rackstream serve` here."
    )


async def changed_manifest(
    config: Config, changes: GpuChanges, say: Callable[[str], None], in_force: GpuSet | None = None
) -> ChangedList:
    """Return the manifest with the changes made. No file is written. Raises InvalidInput,
    NotFound, Conflict or ConfigurationError."""
    if config.listed is None:
        raise ConfigurationError(
            f"{config.path.name} has no [cluster] section, so there are no GPUs to change"
        )
    draft = _Draft(config, say, in_force)
    for name in changes.removed_nodes:
        draft.remove_node(name)
    for uuid in changes.removed_gpus:
        draft.remove_gpu(uuid)
    draft.replace_nodes(changes.replaced_nodes)
    for old, new in changes.replaced_gpus:
        draft.replace_gpu(old, new)
    for file in changes.node_files:
        draft.add_node(file)
    if changes.find_gpus:
        draft.add_found(await _find_hardware(config))
    elif changes.replaced_gpus:
        # The new GPU may be in this machine.
        with suppress(RackstreamError):
            draft.models |= (await _find_hardware(config)).models
    gpus = draft.manifest()
    _require_usable(config, gpus)
    if new_keys := agents_of(gpus) - agents_of(config.gpus):
        for key in sorted(new_keys & agents_of(chain(*gpu_lists.copies(config)))):
            say(f"warning: the key {key} was removed before. If it was stolen, do not go on.")
    say(_describe(config.gpus, gpus))
    if config.own_cluster is not None and len(gpus) != len(config.gpus):
        say(
            f"warning: check that pricePaid in {config.path.name} is the price of all"
            f" {counted(len(gpus), 'GPU')}. The shares' book value depends on it."
        )
    return ChangedList(gpus, draft.models, draft.successors)


class _Draft:
    """A manifest that is being edited. GPUs are keyed by their UUID without an attested chip id."""

    def __init__(self, config: Config, say: Callable[[str], None], in_force: GpuSet | None) -> None:
        self._in_force = in_force
        self._config = config
        self._cluster_id = config.gpus.cluster_id
        self._gpus = {_key(gpu.uuid): gpu for gpu in config.gpus}
        self._say = say
        self.models = gpu_manifests.read_models(config.manifest)
        self.successors: dict[str, str] = {}

    def manifest(self) -> GpuSet:
        return GpuSet(self._cluster_id, self._gpus.values())

    def add_gpu(self, gpu: GpuRecord) -> GpuRecord:
        """Add a GPU unless it is listed. Return its entry."""
        return self._gpus.setdefault(_key(gpu.uuid), gpu)

    def add_found(self, found: Hardware) -> None:
        for reason in found.left_out:
            self._say(f"warning: left out: {reason}")
        self.models |= found.models
        for gpu in _records_of(self._config, found):
            self.add_gpu(gpu)

    def remove_gpu(self, uuid: str) -> GpuRecord:
        if _key(uuid) not in self._gpus:
            raise NotFound(f"GPU {uuid} is not in the manifest", value=uuid)
        return self._gpus.pop(_key(uuid))

    def replace_gpu(self, old: str, new: str) -> None:
        if _key(new) not in self._gpus:
            self.add_gpu(replace(self.remove_gpu(old), uuid=new))
            self.successors[old] = new
        elif _key(old) in self._gpus:
            self._trade(self._gpus[_key(old)], self._gpus[_key(new)])

    def _trade(self, one: GpuRecord, other: GpuRecord) -> None:
        """Let two listed GPUs trade machines, unless they have just done so."""
        if one.agent == other.agent:
            raise Duplicated("GPU", other.uuid)
        if self.successors.get(one.uuid) == other.uuid or self._has_traded(one, other):
            self._say(
                f"{one.uuid} and {other.uuid} have traded machines already. To trade them back,"
                " run this again once that change is in force."
            )
            return
        self._say(
            f"{other.uuid} is listed in another machine, so {one.uuid} takes its place there. If"
            f" not, then run `rackstream apply --remove-gpu {one.uuid}`."
        )
        for gpu, partner in ((one, other), (other, one)):
            self._gpus[_key(gpu.uuid)] = replace(gpu, agent=partner.agent)
            self.successors[gpu.uuid] = partner.uuid

    def _has_traded(self, one: GpuRecord, other: GpuRecord) -> bool:
        """Whether the trade waits to take effect. Each machine's user may report it, and the second
        report must not undo the first."""
        traded = (replace(one, agent=other.agent), replace(other, agent=one.agent))
        in_force = self._in_force
        return in_force is not None and all(in_force.get(gpu.gpu_id) == gpu for gpu in traded)

    def add_node(self, file: Path) -> None:
        node = gpu_manifests.read(file, self._cluster_id)
        self.models |= gpu_manifests.read_models(file)
        self._warn_if_outdated(file, node, {gpu.agent for gpu in node})
        for gpu in node:
            agent = self.add_gpu(gpu).agent
            if agent != gpu.agent:
                raise Conflict(
                    f"{file} lists GPU {gpu.uuid}, which the agent {agent} already measures. If"
                    f" that node has a new key, run `rackstream apply --replace-node {agent}"
                    f" {file}`. If the GPU has moved, add --replace-node for that node too",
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

    def replace_nodes(self, nodes: Sequence[tuple[str, Path]]) -> None:
        """Remove all old nodes before any new one is added, because GPUs may move between them."""
        files = []
        for name, file in nodes:
            node = gpu_manifests.read(file, self._cluster_id)
            agent = self._agent_of(name)
            if agent is None and all(self._gpus.get(_key(gpu.uuid)) == gpu for gpu in node):
                self._say(f"The manifest already has the GPUs of {file}, and no node {name}.")
                continue
            unlisted = [gpu for gpu in node if gpu.gpu_id not in self._config.gpus]
            if agent is not None and 0 < len(unlisted) < len(node):
                self._warn_if_outdated(file, node, {agent})
            self.remove_node(name)
            files.append(file)
        for file in files:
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
    if "agent" in config.services and exists(keystore):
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


async def _find_hardware(config: Config) -> Hardware:
    if "agent" not in config.services:
        raise ConfigurationError(
            f"{config.path.name} has no [agent] section, which is needed to find GPUs"
        )
    settings = {name: programs.setting_of(config, "agent", name) for name in _SOURCE_SETTINGS}
    if token_file := settings["prometheus_token_file"]:
        settings["prometheus_token_file"] = str(config.path.parent / token_file)
    return await hardware.find(settings)


def _records_of(config: Config, found: Hardware) -> list[GpuRecord]:
    agent = address_in(newest_of(config.keys, "agent"))
    since = epoch_start(epoch_at(int(time.time())))
    interval_ms = int(programs.setting_of(config, "agent", "sample_interval_ms"))
    records = found.manifest(config.gpus.cluster_id, agent, since)
    return [replace(gpu, sample_interval_ms=interval_ms) for gpu in records]
