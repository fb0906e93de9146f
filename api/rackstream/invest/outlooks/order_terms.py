"""Lists what an investor must know about a cluster before signing, on pages and in commands."""

from collections.abc import Iterable

from rackstream.chain.plan import Party
from rackstream.chain.platform import Platform
from rackstream.domain.terms import Risk, grave_risk, ordinary_risk
from rackstream.domain.types import Address
from rackstream.invest.outlooks.reader import OutlookReader
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.income.reader import newest_block
from rackstream.own.income.sources import PayerReader


class OrderTerms:
    def __init__(self, platform: Platform, outlooks: OutlookReader) -> None:
        self._platform = platform
        self._outlooks = outlooks

    async def read(
        self, cluster_ids: Iterable[int], party: Party | None, buyer: Address | None
    ) -> list[str]:
        """Return the clusters' notices. For a `party` that invests, add its protections, and the
        risks that the outlook finds."""
        reading = await newest_block(self._platform)
        cluster_ids = list(cluster_ids)
        terms = await self._outlooks.notices.terms(reading, cluster_ids, party, buyer)
        for cluster_id in cluster_ids if party else ():
            terms += await self._risks(reading, cluster_id)
        return terms

    async def _risks(self, reading: BlockReader, cluster_id: int) -> list[Risk]:
        prospects = await self._outlooks.find(reading, reading.known(cluster_id))
        if prospects is None:
            return []
        risks = []
        for doubt in (*prospects.outlook.doubts, prospects.outlook.unverified_income):
            if doubt and doubt.risk:
                new_risk = grave_risk if doubt.is_grave else ordinary_risk
                risks.append(new_risk(doubt.risk, heading=doubt.label, cluster_id=cluster_id))
        return risks


async def read_terms(
    platform: Platform,
    cluster_ids: Iterable[int],
    party: Party | None = None,
    buyer: Address | None = None,
) -> list[str]:
    """Read the terms once, for a command."""
    outlooks = OutlookReader.of(platform, PayerReader(platform, finds_payers=False))
    return await OrderTerms(platform, outlooks).read(cluster_ids, party, buyer)
