"""Loans and consents for pages and the API: each is read once for a block."""

from __future__ import annotations

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.loans.reader.loans import LoanReader, LoansReading
from rackstream.features.offerings.reader.offerings import unless_broken
from rackstream.features.offerings.reader.pending_calls import PendingCall, PendingCallReader
from rackstream.kit.caches import ENTRIES_KEPT, KeyedCache
from rackstream.types import ClusterId


class LoanCache:
    """Its methods raise UnknownCluster, Unavailable or ChainError."""

    def __init__(self, platform: Platform) -> None:
        self._loan_reader = LoanReader(platform.client, platform.deployment)
        self._call_reader = PendingCallReader(platform.deployment)
        self._loans = KeyedCache(self._read_loans, ENTRIES_KEPT)
        self._calls = KeyedCache(self._read_calls, ENTRIES_KEPT)

    async def loans(self, reading: BlockReader, cluster_id: int) -> LoansReading | None:
        """A cluster's loans; None if it has no Vehicle."""
        return await self._loans.get((reading.block, reading.known(cluster_id)))

    async def pending_calls(self, reading: BlockReader, cluster_id: int) -> list[PendingCall]:
        """The calls that wait for consents, or for the end of their notice."""
        return await self._calls.get((reading.block, reading.known(cluster_id)))

    async def _read_loans(self, key: tuple[Block, ClusterId]) -> LoansReading | None:
        block, cluster_id = key
        return await unless_broken(self._loan_reader.read(cluster_id, block), cluster_id)

    async def _read_calls(self, key: tuple[Block, ClusterId]) -> list[PendingCall]:
        block, cluster_id = key
        vehicle = await self._loan_reader.vehicle_of(cluster_id, block.number)
        if vehicle is None:
            return []
        return await unless_broken(self._call_reader.read(vehicle, block.number), cluster_id) or []
