"""Lists what an investor must know about a cluster before signing, on pages and in commands."""

from __future__ import annotations

from collections.abc import Iterable

from rackstream.chain.plan import Party
from rackstream.chain.platform import Platform
from rackstream.domain.terms import Risk, grave_risk
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.income.reader import newest_block
from rackstream.features.income.sources import PayerReader
from rackstream.features.outlooks.reader import OutlookReader
from rackstream.types import Address


class OrderTerms:
    def __init__(self, platform: Platform, outlooks: OutlookReader) -> None:
        self._platform = platform
        self._outlooks = outlooks

    async def read(
        self, cluster_ids: Iterable[int], party: Party | None, buyer: Address | None
    ) -> list[str]:
        """Return the clusters' notices. For a `party` that invests, add its protections, and a
        warning if lenders lose money."""
        reading = await newest_block(self._platform)
        cluster_ids = list(cluster_ids)
        terms = await self._outlooks.notices.terms(reading, cluster_ids, party, buyer)
        for cluster_id in cluster_ids if party else ():
            terms += await self._lenders_loss(reading, cluster_id)
        return terms

    async def _lenders_loss(self, reading: BlockReader, cluster_id: int) -> list[Risk]:
        loans = await self._outlooks.notices.loans.loans(reading, cluster_id)
        if not (loans and loans.loans):
            return []
        prospects = await self._outlooks.find(reading, reading.known(cluster_id))
        loss = prospects.outlook.lenders_loss if prospects else None
        if loss is None:
            return []
        # An amount would change every hour, and make the investor confirm the order again.
        return [
            grave_risk(
                "In the outlook’s middle case, debt is still open at the end of the GPUs’ life.",
                heading=loss.label,
                cluster_id=cluster_id,
            )
        ]


async def read_terms(
    platform: Platform,
    cluster_ids: Iterable[int],
    party: Party | None = None,
    buyer: Address | None = None,
) -> list[str]:
    """Read the terms once, for a command."""
    outlooks = OutlookReader.of(platform, PayerReader(platform, finds_payers=False))
    return await OrderTerms(platform, outlooks).read(cluster_ids, party, buyer)
