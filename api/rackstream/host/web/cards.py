"""Reads what a list shows of each cluster: its record, its return, its risks and its open loans."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.finance.loans.reader.loans import LoanReading
from rackstream.finance.offerings.messages import OfferingPage
from rackstream.host.web.endings import Ending, read_ending
from rackstream.host.web.records import cautious_price_usd6, read_record
from rackstream.invest.history.reader import HistoryReader
from rackstream.invest.history.record import Record
from rackstream.invest.notices.notice import Notice
from rackstream.invest.notices.protections import Protection
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.notices.trouble import Trouble
from rackstream.invest.outlooks.delivery import Delivery
from rackstream.invest.outlooks.reader import OutlookReader
from rackstream.invest.trades.routes import priced_clusters
from rackstream.invest.trades.yields import PricedCluster
from rackstream.kit.web.site import Site
from rackstream.own.clusters.outlook import Outlook
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading


@dataclass(frozen=True)
class Card:
    """The data that a list shows for one cluster. `loans` has only those open for deposits.
    `outlook` is None while it is loading, and so is `record` of a cluster that runs normally."""

    priced: PricedCluster
    offering: OfferingPage | None
    ending: Ending | None
    trouble: Trouble | None
    outlook: Outlook | None
    record: Record | None
    delivery: Delivery | None
    notices: Sequence[Notice]
    protections: Sequence[Protection]
    loans: Sequence[LoanReading]
    lenders_protections: Sequence[Protection]

    @property
    def has_estimate(self) -> bool:
        """Whether the card leads with a return: shares are on sale, and no sale is threatened."""
        is_offered = self.offering is not None and self.offering.is_open
        return is_offered or (self.ending is None and bool(self.priced.price_usd6))


async def read_cards(
    site: Site, reading: BlockReader, clusters: Sequence[ClusterReading]
) -> list[Card]:
    reader = site.get(NoticeReader)

    async def read(priced: PricedCluster) -> Card:
        cluster_id = priced.cluster.reading.id
        offering, found, notices, protections, loans = await asyncio.gather(
            reader.offerings.offering(reading, cluster_id),
            site.get(OutlookReader).find(reading, cluster_id),
            reader.read(reading, cluster_id),
            reader.protections(reading, cluster_id),
            reader.loans.loans(reading, cluster_id),
        )
        ending = await read_ending(site, reading, priced.cluster.reading)
        history = None
        if found and priced.cluster.is_earning and not ending:
            history = await site.get(HistoryReader).find_for_list(reading, cluster_id)
        price_usd6 = cautious_price_usd6(priced, offering)
        lendable = [loan for loan in loans.loans if loan.lendable_usd6] if loans else []
        return Card(
            priced=priced,
            offering=OfferingPage(offering, priced.cluster, reading.block.time)
            if offering
            else None,
            ending=ending,
            trouble=await reader.trouble(reading, cluster_id),
            record=await read_record(site, reading, history, price_usd6=price_usd6),
            outlook=found.outlook if found else None,
            delivery=found.delivery if found else None,
            notices=notices,
            protections=protections,
            loans=lendable,
            lenders_protections=await reader.protections(reading, cluster_id, "lenders")
            if lendable
            else [],
        )

    return await asyncio.gather(*map(read, await priced_clusters(site, reading, clusters)))
