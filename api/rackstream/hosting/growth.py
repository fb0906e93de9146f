"""Adds the GPUs of further machines to an operator's manifest. It never removes a GPU."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from rackstream.domain.attestation.promise import split_name
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.errors import ConfigurationError, Conflict
from rackstream.features.clusters import gpu_manifests
from rackstream.formatting import counted
from rackstream.hosting import hardware, programs
from rackstream.hosting.config import Config
from rackstream.hosting.keystores import newest_of
from rackstream.kit.cli.accounts import address_in

NODE_ACCOUNT = "keys/agent.json"
"""The `account` of a further machine, which has no other key than its agent's."""

NODE_STEPS = (
    "Copy this node's gpus.json, which has no secret, to the operator's machine as node.json."
    " There: `rackstream apply --add-gpus node.json`. Here: `rackstream serve`"
)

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


async def grown(
    config: Config, files: Sequence[Path], *, finds: bool, say: Callable[[str], None]
) -> GpuSet:
    """Return the manifest with the GPUs of the nodes' `files`. With `finds`, also add those that
    this machine's agent sees. Raises Conflict if a file gives a listed GPU to another agent."""
    if config.listed is None:
        raise ConfigurationError(f"{config.path.name} has no [cluster] to add GPUs to")
    cluster_id = config.gpus.cluster_id
    listed = {split_name(gpu.uuid).base: gpu for gpu in config.gpus}
    for file in files:
        for gpu in gpu_manifests.read(file, cluster_id):
            known = listed.setdefault(split_name(gpu.uuid).base, gpu)
            if known.agent != gpu.agent:
                raise Conflict(
                    f"{file} has {gpu.uuid}, which the agent {known.agent} already measures",
                    value=gpu.uuid,
                )
    if finds:
        for gpu in await _seen_by_agent(config, say):
            listed.setdefault(split_name(gpu.uuid).base, gpu)
    added = len(listed) - len(config.gpus)
    say(f"{counted(added, 'new GPU')}, and {len(config.gpus):,} that {config.manifest.name} had.")
    return GpuSet(cluster_id, listed.values())


async def _seen_by_agent(config: Config, say: Callable[[str], None]) -> list[GpuRecord]:
    if "agent" not in config.services:
        raise ConfigurationError(f"{config.path.name} has no [agent] that could find GPUs")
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
