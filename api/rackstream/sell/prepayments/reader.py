"""Caches clusters' prepayments by block, for the pages and the REST API."""

from rackstream.chain.contracts.prepayments import read_prepaid
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.revenue.prepayments import Prepaid
from rackstream.kit.caches import cached


class PrepaidCache:
    def __init__(self, platform: Platform) -> None:
        self._platform = platform

    @cached()
    async def read(self, block: Block, cluster_id: int) -> Prepaid:
        """Raises Unavailable or ChainError."""
        return await read_prepaid(self._platform, cluster_id, block)
