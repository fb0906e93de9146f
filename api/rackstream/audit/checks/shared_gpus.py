"""Warns of GPUs that two clusters list. Each manifest is first checked against its root."""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from contextlib import suppress
from typing import Any, NamedTuple

from rackstream.audit.checks.sample_source import SampleSource
from rackstream.audit.shared_gpus import ManifestComparer
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.manifest_pages import parse_whole
from rackstream.errors import InvalidInput, NotFound
from rackstream.types import ClusterId, Digest


class SharedGpuWarning(NamedTuple):
    """Another cluster lists GPUs of this one, from the Unix time `start`, and until `end`."""

    cluster_id: int
    start: int
    end: int
    text: str

    def __str__(self) -> str:
        return f"same GPUs, cluster {self.cluster_id}: {self.text}"

    def to_json(self) -> dict[str, Any]:
        return {
            "clusterId": self.cluster_id,
            "kind": "same GPUs",
            "from": self.start,
            "to": self.end,
            "text": self.text,
        }


async def find_shared_gpus(
    platform: Platform, samples: SampleSource, clusters: Collection[int], to: Block
) -> tuple[list[SharedGpuWarning], list[int]]:
    """Return the warnings for these clusters, and the ids of all whose manifest is missing."""
    tables: dict[Digest, GpuTable] = {}

    async def download(cluster_id: ClusterId, root: Digest) -> GpuTable | None:
        if root not in tables:
            with suppress(NotFound, InvalidInput):
                _, table = await asyncio.to_thread(
                    parse_whole, await samples.gpus(cluster_id, root)
                )
                if await asyncio.to_thread(table.checked_root) == root:
                    tables[root] = table
        return tables.get(root)

    found = await ManifestComparer(platform, download).compare(to)
    warnings = []
    for cluster_id in clusters:
        for pair in found.of(cluster_id):
            start = pair.starts_at or to.time
            text = pair.describe(cluster_id)
            warnings.append(SharedGpuWarning(cluster_id, start, pair.ends_at or start, text))
    return warnings, list(found.missing)
