"""Caches leases and their prices by block, for the pages and the REST API."""

from __future__ import annotations

from rackstream.chain.leases.book import LeaseBook, LeaseReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.features.leases.reader.curtailments import Curtailment, CurtailmentReader
from rackstream.features.leases.reader.price_index import IndexedLease, NewLeaseReader
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.types import Address


class LeaseCache:
    """Caches leases by block. Results are empty if the platform has no Leases contract. Methods
    raise Unavailable or ChainError."""

    def __init__(self, platform: Platform) -> None:
        self._leases = LeaseReader(platform)
        self._new_leases = NewLeaseReader(platform)
        self._curtailments = CurtailmentReader(platform)

    async def leases_of(self, block: Block, holder: Address) -> list[GpuLease]:
        """List the leases that an account holds, newest first."""
        leases = (await self.leases(block)).leases.values()
        return [lease for lease in reversed(leases) if lease.holder == holder]

    async def curtailments(self, block: Block, lease: GpuLease) -> list[Curtailment]:
        """List the announced shutdowns of the cluster's GPUs that overlap the lease."""
        hours = range(lease.from_epoch, lease.until_epoch)
        notices = await self._curtailments.read(lease.cluster_id, block.number)
        return [notice for notice in notices if notice.overlaps(hours)]

    @cached(BLOCKS_KEPT)
    async def leases(self, block: Block) -> LeaseBook:
        return await self._leases.book(block.number)

    @cached(BLOCKS_KEPT)
    async def new_leases(self, block: Block) -> list[IndexedLease]:
        return await self._new_leases.read(await self.leases(block), block)
