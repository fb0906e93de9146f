"""Offers, leases and prices for the pages and the API: each is read once for a block."""

from __future__ import annotations

from typing import Final

from fastapi import Request

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import Block
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.features.leases.reader.book import LeaseBook, LeaseReader
from rackstream.features.leases.reader.curtailments import Curtailment, CurtailmentReader
from rackstream.features.leases.reader.price_index import IndexedLease, NewLeaseReader
from rackstream.features.trades.plans import TradePlanner
from rackstream.features.trades.reader import CoveredOffer, ShareOfferReader, ShareTrade
from rackstream.types import Address
from rackstream.web.shared import SharedByKey

_BLOCKS_KEPT: Final = 4
_KEPT: Final = 1_000


class MarketDesk:
    """Reads at a visitor's block. A deployment without these contracts has no offers or leases.

    All readings raise the errors of `ChainClient.request`.
    """

    def __init__(self, client: ChainClient, deployment: Deployment) -> None:
        self._client = client
        self._deployment = deployment
        self.offer_reader = ShareOfferReader(client, deployment)
        self._leases = LeaseReader(client, deployment)
        self._new_leases = NewLeaseReader(client, deployment)
        self.offers = SharedByKey(self._read_offers, _BLOCKS_KEPT).get
        self.leases = SharedByKey(self._read_leases, _BLOCKS_KEPT).get
        self.new_leases = SharedByKey(self._read_new_leases, _BLOCKS_KEPT).get
        self._curtailments = CurtailmentReader(client, deployment)
        self._trades = SharedByKey(self._read_trades, _KEPT)

    def planner(self) -> TradePlanner:
        """Raises NotFound without a ShareMarket."""
        return TradePlanner(self._client, self._deployment, self.offer_reader)

    async def trades(
        self, block: Block, cluster_id: int, limit: int, before: int | None = None
    ) -> list[ShareTrade]:
        """As `ShareOfferReader.trades`."""
        return await self._trades.get((block, cluster_id, limit, before))

    async def leases_of(self, block: Block, holder: Address) -> list[GpuLease]:
        """The leases that an account holds, newest first."""
        leases = (await self.leases(block)).leases.values()
        return [one for one in reversed(leases) if one.holder == holder]

    async def curtailments(self, block: Block, lease: GpuLease) -> list[Curtailment]:
        """Those of the lease's cluster during its hours."""
        found = await self._curtailments.read(lease.cluster_id, block.number)
        return [one for one in found if one.overlaps(range(lease.from_epoch, lease.until_epoch))]

    async def _read_offers(self, block: Block) -> list[CoveredOffer]:
        return await self.offer_reader.book(block.number, block.time)

    async def _read_trades(self, key: tuple[Block, int, int, int | None]) -> list[ShareTrade]:
        block, cluster_id, limit, before = key
        return await self.offer_reader.trades(cluster_id, block.number, limit, before)

    async def _read_leases(self, block: Block) -> LeaseBook:
        return await self._leases.book(block.number)

    async def _read_new_leases(self, block: Block) -> list[IndexedLease]:
        return await self._new_leases.read(await self.leases(block), block)


def market_of(request: Request) -> MarketDesk:
    desk: MarketDesk = request.app.state.market
    return desk
