"""Reads what a cluster's record needs beyond its history: its tokens, and the price of a share."""

from dataclasses import replace

from rackstream.domain.formatting import UNIT
from rackstream.domain.payments.spending import DEFAULT_DAYS, MAX_DAYS
from rackstream.domain.types import DAY_SECONDS
from rackstream.finance.offerings.reader.offerings import OfferingReading
from rackstream.invest.history.origins import Origin
from rackstream.invest.history.reader import History
from rackstream.invest.history.record import Record, choose_span
from rackstream.invest.trades.yields import PricedCluster
from rackstream.kit.web.site import Site
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.clusters.reader.figures import cluster_page
from rackstream.sell.sales.reader import SalesCache


async def read_record(
    site: Site, reading: BlockReader, history: History | None, *, price_usd6: int, span: str = ""
) -> Record | None:
    """Return None before the cluster is live, and while its `history` is loading."""
    if not (history and history.months):
        return None
    paid = (await cluster_page(reading, history.cluster_id)).paid
    record = Record(history, choose_span(history, span), price_usd6, paid.usd6 if paid else 0)
    if set(record.origins_usd6) <= {Origin.LEASES, Origin.PREPAID}:
        return record
    is_recent = reading.block.time - record.periods[0].start < DEFAULT_DAYS * DAY_SECONDS
    days = DEFAULT_DAYS if is_recent else MAX_DAYS
    found = await site.get(SalesCache).find(reading, history.cluster_id, days)
    return replace(record, sales=found.sales if found else None)


def cautious_price_usd6(priced: PricedCluster, offering: OfferingReading | None) -> int:
    """Return the higher of a share's ask and its issue price. The ask alone would make the past of
    a failing cluster look splendid."""
    cluster = priced.cluster.reading
    supply = cluster.share.supply if cluster.share else 0
    cost_usd6 = cluster.spec.price_paid_usd6 * UNIT // (supply or 1)
    issue_usd6 = offering.first_value_usd6 if offering else cost_usd6
    return max(priced.price_usd6 or 0, issue_usd6, 1)
