"""Compares the GPU manifests of a platform's open clusters, for reporters and for the audit."""

import asyncio
from array import array
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from rackstream.chain.batches import read_each, read_together
from rackstream.chain.deployments import OFFERING
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterStatus, cluster_spec
from rackstream.domain.attestation import shared_gpus
from rackstream.domain.attestation.shared_gpus import Comparison, Listing, Overlap
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.types import STILL_IN_SERVICE_MS, ClusterId, Digest

LoadTable = Callable[[ClusterId, Digest], Awaitable[GpuTable | None]]
"""Returns a cluster's manifest with this root, or None. What it has found once, it finds again."""

_OPEN: Final = (ClusterStatus.FUNDING, ClusterStatus.LIVE, ClusterStatus.SUSPENDED)
_OFFERING_FAILED: Final = 5
"""`OfferingState.Failed` in IOffering.sol."""


async def read_listings(platform: Platform, block: Block) -> list[Listing]:
    """List the current and the scheduled manifests. Leave out the clusters that are only proposed
    or are retired, and those whose offering has failed."""
    registry = platform.registry
    at = block.number
    every = range(1, await registry.cluster_count(block=at) + 1)
    clusters = await read_each(registry, "cluster", of=every, block=at)
    ids = [cluster_id for cluster_id in every if clusters[cluster_id].status in _OPEN]
    if platform.deployment.find(OFFERING):
        states = await read_each(platform.contract(OFFERING), "stateOf", of=ids, block=at)
        ids = [cluster_id for cluster_id in ids if states[cluster_id] != _OFFERING_FAILED]
    reads = [(registry, "specAt", cluster_id, epoch_at(block.time)) for cluster_id in ids]
    in_force = await read_together(platform.client, reads, at)
    scheduled = await read_each(registry, "scheduledSpec", of=ids, block=at)
    listings = []
    for cluster_id, (spec, _) in zip(ids, in_force, strict=True):
        later_spec, from_epoch = scheduled[cluster_id]
        change_ms = from_epoch * EPOCH_MS or STILL_IN_SERVICE_MS
        listings.append(Listing(cluster_id, cluster_spec(spec).gpu_set_root, 0, change_ms))
        if from_epoch:
            root = cluster_spec(later_spec).gpu_set_root
            listings.append(Listing(cluster_id, root, change_ms, STILL_IN_SERVICE_MS))
    return [listing for listing in listings if any(listing.root)]


class ManifestComparer:
    """Compares again only when a manifest has changed, and reads each manifest's names once."""

    def __init__(self, platform: Platform, load: LoadTable) -> None:
        self._platform = platform
        self._load = load
        self._turn = asyncio.Lock()
        self._block: Block | None = None
        self._listings: Sequence[Listing] = ()
        self._fingerprints: dict[bytes, array[int]] = {}
        self._holders: dict[bytes, ClusterId] = {}
        """A cluster for which each root's manifest can be loaded."""
        self._compared: Sequence[Listing] = ()
        self._overlaps = Counter[Overlap]()

    async def compare(self, block: Block | None = None) -> Comparison:
        """Compare at `block`, or at the newest. Raises the errors of the chain and of `load`."""
        block = block or await self._platform.client.block()
        async with self._turn:
            if block != self._block:
                self._listings = await read_listings(self._platform, block)
                self._block = block
            listed = {listing.cluster_id for listing in self._listings}
            if len(listed) < 2:
                return Comparison(compared=sorted(listed))
            await self._update_fingerprints()
            known = [listing for listing in self._listings if listing.root in self._fingerprints]
            if known != self._compared:
                self._overlaps = await self._find_overlaps(known)
                self._compared = known
            missing = {listing.cluster_id for listing in set(self._listings) - set(known)}
            return Comparison(
                shared=shared_gpus.shared_at(self._overlaps, block.time * 1_000),
                compared=sorted(listed - missing),
                missing=sorted(missing),
            )

    async def _update_fingerprints(self) -> None:
        """Equal roots are equal lists, so one cluster's manifest stands in for another's."""
        for root in self._fingerprints.keys() - {listing.root for listing in self._listings}:
            del self._fingerprints[root], self._holders[root]
        for cluster_id, root, *_ in self._listings:
            if root in self._fingerprints:
                continue
            if (table := await self._load(ClusterId(cluster_id), Digest(root))) is None:
                continue
            self._fingerprints[root] = await asyncio.to_thread(shared_gpus.fingerprints, table)
            self._holders[root] = ClusterId(cluster_id)

    async def _find_overlaps(self, listings: Sequence[Listing]) -> Counter[Overlap]:
        by_cluster = defaultdict(list)
        for listing in listings:
            by_cluster[listing.cluster_id].append(self._fingerprints[listing.root])
        suspects = await asyncio.to_thread(shared_gpus.repeated, by_cluster.values())
        lists = []
        for listing in listings if suspects else ():
            if not suspects.isdisjoint(self._fingerprints[listing.root]):
                table = await self._load(self._holders[listing.root], Digest(listing.root))
                assert table is not None
                lists.append((listing, table))
        return await asyncio.to_thread(shared_gpus.find_overlaps, lists, suspects)
