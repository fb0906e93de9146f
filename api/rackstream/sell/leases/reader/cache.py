"""Caches leases and their prices by block, for the pages and the REST API."""

from rackstream.chain.leases.book import LeaseBook, LeaseReader, PostedLeaseOffer
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.types import Address, ClusterId
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.sell.leases.reader.availability import free_offers, read_calendar
from rackstream.sell.leases.reader.curtailments import Curtailment, CurtailmentReader
from rackstream.sell.leases.reader.price_index import IndexedLease, NewLeaseReader


class LeaseCache:
    """Caches leases by block. Results are empty if the platform has no Leases contract. Methods
    raise Unavailable or ChainError."""

    def __init__(self, platform: Platform, leases: LeaseReader | None = None) -> None:
        self._platform = platform
        self._leases = leases or LeaseReader(platform)
        self._new_leases = NewLeaseReader(platform)
        self._curtailments = CurtailmentReader(platform)

    async def leases_of(self, block: Block, holder: Address) -> list[GpuLease]:
        """List the leases that an account holds, newest first."""
        leases = (await self.leases(block)).leases.values()
        return [lease for lease in reversed(leases) if lease.holder == holder]

    async def curtailments(self, block: Block, lease: GpuLease) -> list[Curtailment]:
        """List the announced shutdowns of the cluster's GPUs that overlap the lease."""
        notices = await self.curtailments_of(block, lease.cluster_id)
        return [notice for notice in notices if notice.overlaps(lease.hours)]

    async def curtailments_of(self, block: Block, cluster_id: int) -> list[Curtailment]:
        return await self._curtailments.read(cluster_id, block.number)

    @cached(BLOCKS_KEPT)
    async def leases(self, block: Block) -> LeaseBook:
        return await self._leases.book(block.number)

    @cached(BLOCKS_KEPT)
    async def offers(self, block: Block) -> list[PostedLeaseOffer]:
        """List the offers that have free GPUs, cheapest first."""
        offers = await free_offers(self._platform, await self.leases(block), block.time)
        return [posted for posted in offers if posted.gpus_left]

    @cached()
    async def calendar(self, block: Block, cluster_id: ClusterId) -> GpuCalendar:
        return await read_calendar(self._platform, await self.leases(block), cluster_id, block.time)

    @cached(BLOCKS_KEPT)
    async def new_leases(self, block: Block) -> list[IndexedLease]:
        return await self._new_leases.read(await self.leases(block), block)
