"""Stores the clusters' GPU manifests."""

import asyncio

from sqlalchemy import update

from rackstream.base.store.database import Database
from rackstream.base.store.driver import driver
from rackstream.base.store.tables.reporter import gpu_sets
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.types import ClusterId, Digest


class GpuSetStore:
    """Stores GPU manifests by cluster and Merkle root. A stored manifest never changes."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def add(
        self, cluster_id: ClusterId, root: Digest, gpus: GpuTable, received_at_ms: int
    ) -> None:
        """Store a manifest. Does nothing if the cluster already has a manifest with this root."""
        async with driver(self._database.writing()) as connection:
            await connection.execute(
                "insert into gpu_sets (cluster_id, root, manifest, roster, received_at_ms)"
                " values (%s, %b, %b, %b, %s) on conflict do nothing",
                (cluster_id, root, gpus.packed_uuids, gpus.roster.packed, received_at_ms),
            )

    async def has(self, cluster_id: ClusterId, root: Digest) -> bool:
        query = "select 1 from gpu_sets where cluster_id = %(cluster)s and root = %(root)s"
        return bool(await self._database.fetch(query, cluster=cluster_id, root=root))

    async def table(self, cluster_id: ClusterId, root: Digest) -> GpuTable | None:
        """Return the manifest that has this root; None if there is none."""
        query = (
            "select manifest, roster from gpu_sets"
            " where cluster_id = %(cluster)s and root = %(root)s"
        )
        rows = await self._database.fetch(query, cluster=cluster_id, root=root)
        return await asyncio.to_thread(_table, *rows[0]) if rows else None

    async def roster(self, cluster_id: ClusterId, root: Digest) -> bytes | None:
        """The packed roster of the manifest with this root; None if it is not stored."""
        query = "select roster from gpu_sets where cluster_id = %(cluster)s and root = %(root)s"
        rows = await self._database.fetch(query, cluster=cluster_id, root=root)
        return rows[0][0] if rows else None

    async def set_roster(self, cluster_id: ClusterId, root: Digest, roster: bytes) -> None:
        await self._database.write(
            update(gpu_sets)
            .where(gpu_sets.c.cluster_id == cluster_id, gpu_sets.c.root == root)
            .values(roster=roster)
        )


def _table(manifest: bytes, roster: bytes) -> GpuTable:
    if manifest.startswith(b"{"):
        # Earlier releases stored JSON.
        return GpuTable.of(GpuSet.from_manifest(manifest))
    return GpuTable.unpack(Roster(roster), manifest)
