"""Caches loans and pending calls by block, for the pages and the REST API."""

from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.types import ClusterId
from rackstream.finance.loans.reader.loans import LoanReader, LoansReading
from rackstream.finance.offerings.contract import offered_by
from rackstream.finance.offerings.reader.offerings import unless_broken
from rackstream.finance.offerings.reader.outdated_requests import OutdatedRequest
from rackstream.finance.offerings.reader.pending_calls import PendingCall, PendingCallReader
from rackstream.kit.caches import cached
from rackstream.own.clusters.reader.blocks import BlockReader


class LoanCache:
    """Caches loans by block. Its methods raise UnknownCluster or Unavailable. If a cluster's
    contracts are broken, `read_loans` and `read_calls` raise ChainError; the others find nothing.
    """

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._loan_reader = LoanReader(platform)
        self._call_reader = PendingCallReader(platform)

    async def loans(self, reading: BlockReader, cluster_id: int) -> LoansReading | None:
        known = reading.known(cluster_id)
        return await unless_broken(self.read_loans(reading.block, known), known)

    def distributions(self, cluster_id: ClusterId) -> FollowedEvents:
        return self._loan_reader.distributions(cluster_id)

    async def pending_calls(self, reading: BlockReader, cluster_id: int) -> list[PendingCall]:
        """List the proposed calls that await consent or the end of their notice period."""
        known = reading.known(cluster_id)
        return await unless_broken(self.read_calls(reading.block, known), known) or []

    @cached()
    async def read_loans(self, block: Block, cluster_id: ClusterId) -> LoansReading | None:
        return await self._loan_reader.read(cluster_id, block)

    @cached()
    async def read_calls(self, block: Block, cluster_id: ClusterId) -> list[PendingCall]:
        vehicle = await offered_by(self._platform, cluster_id, block.number)
        if vehicle is None:
            return []
        return await self._call_reader.read(vehicle, block.number)

    @cached()
    async def made_outdated(self, block: Block, cluster_id: ClusterId) -> OutdatedRequest | None:
        vehicle = await offered_by(self._platform, cluster_id, block.number)
        return await self._call_reader.made_outdated(vehicle, block.number) if vehicle else None
