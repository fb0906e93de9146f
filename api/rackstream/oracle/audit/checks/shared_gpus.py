"""Warns of GPUs that two clusters list. Each manifest is first checked against its root."""

import asyncio
from collections.abc import Collection
from contextlib import suppress

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import InvalidInput, NotFound
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.manifest_pages import parse_whole
from rackstream.domain.types import ClusterId, Digest
from rackstream.oracle.audit.checks.finding import AuditWarning
from rackstream.oracle.audit.checks.sample_source import SampleSource
from rackstream.oracle.audit.shared_gpus import ManifestComparer


async def find_shared_gpus(
    platform: Platform, samples: SampleSource, clusters: Collection[int], to: Block
) -> tuple[list[AuditWarning], list[int]]:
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
            warnings.append(
                AuditWarning(
                    kind="same GPUs",
                    cluster_id=cluster_id,
                    start=start,
                    end=pair.ends_at or start,
                    text=text,
                )
            )
    return warnings, list(found.missing)
