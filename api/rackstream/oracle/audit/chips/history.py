"""Reads the history needed to check a GPU's attestation proof: who the reporters were in an hour,
and in which hours a cluster's manifests listed the GPU.

All methods require an epoch that has begun, and raise Unavailable or ChainError.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.chain.record.reporter_sets import ReporterSets
from rackstream.chain.views import ClusterSpec
from rackstream.domain.attestation.admission import Claim, Listing, contested, relisted, standing
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.types import Address, ClusterId, Digest, Epoch, GpuId

RosterOf = Callable[[ClusterId, Digest], Awaitable[Roster | None]]
"""Looks up a cluster's manifest by root, and returns its GPUs, or None if nobody has it."""

_MAX_SPECS: Final = 24_000


class ChipHistory:
    """Reads and caches the reporter sets and GPU listings of past epochs."""

    def __init__(self, platform: Platform, roster_of: RosterOf) -> None:
        self._registry = platform.registry
        self._roster_of = roster_of
        self._sets = ReporterSets(platform)
        self._specs: dict[tuple[ClusterId, int], tuple[ClusterSpec, int]] = {}
        self._listings: dict[ClusterId, tuple[int, Mapping[GpuId, Listing]]] = {}
        self._reading_listings = asyncio.Lock()

    async def reporter_sets(self, epoch: Epoch, newest_set_id: int) -> list[Sequence[Address]]:
        """Return the sets of reporters that were in force at some time in `epoch`."""
        return await self._sets.between(epoch_start(epoch), epoch_end(epoch), newest_set_id)

    async def spec(self, cluster_id: ClusterId, epoch: int) -> tuple[ClusterSpec, int]:
        """Return the specification in force in `epoch`, and the epoch when it took effect."""
        found = self._specs.get((cluster_id, epoch))
        if found is None:
            found = await self._registry.spec_at(cluster_id, epoch)
            if len(self._specs) >= _MAX_SPECS:
                self._specs.clear()
            self._specs[cluster_id, epoch] = found
        return found

    async def standing(self, claims: Iterable[Claim], epoch: Epoch) -> dict[str, list[Claim]]:
        """Map each contested chip's identifier (PDI) to the claims that are valid in `epoch`."""
        by_chip = contested(claims)
        clusters = {claim.cluster_id for listed in by_chip.values() for claim in listed}
        listings = {cluster_id: await self.listings(cluster_id, epoch) for cluster_id in clusters}
        return {pdi: standing(listed, listings, epoch) for pdi, listed in by_chip.items()}

    async def listings(self, cluster_id: ClusterId, epoch: Epoch) -> Mapping[GpuId, Listing]:
        """Map each GPU to the unbroken range of epochs in which the cluster's manifests list it.

        The result is empty if the cluster is not attested or not measured in `epoch`. A manifest
        that nobody can supply is skipped, and the previous one stays in force. So a cluster that
        withholds its manifest keeps its chips, and cannot block the reports of other clusters.
        """
        cluster = await self._registry.cluster(cluster_id)
        if not 0 < cluster.first_epoch <= epoch <= (cluster.last_epoch or epoch):
            return {}
        _, version = await self.spec(cluster_id, epoch)
        async with self._reading_listings:
            # Use a local reference, so that a concurrent `forget_listings` discards this result.
            known = self._listings
            known_version, listings = known.get(cluster_id, (None, {}))
            changes = []
            at = int(epoch)
            while True:
                spec, since = await self.spec(cluster_id, at)
                if since == known_version:
                    break
                is_promised = split_name(spec.gpu_model).family is not None
                if is_promised:
                    changes.append((since, Digest(spec.gpu_set_root)))
                if not is_promised or since <= cluster.first_epoch:
                    listings = {}
                    break
                at = since - 1
            for since, root in reversed(changes):
                if (gpus := await self._roster_of(cluster_id, root)) is not None:
                    listings = await asyncio.to_thread(relisted, listings, gpus, since)
            known[cluster_id] = (version, listings)
            return listings

    def forget_listings(self) -> None:
        """Drop the cached listings. Call this whenever a new manifest arrives."""
        self._listings = {}
