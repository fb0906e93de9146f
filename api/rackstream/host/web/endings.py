"""Reads how a cluster is ending. Its card and its pages lead with that, instead of an estimate."""

from typing import NamedTuple

from rackstream.chain.contracts import totals
from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import UNIT
from rackstream.finance.auctions.reader import Sale, Stage
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.invest.notices.reader import NoticeReader
from rackstream.kit.web.site import Site
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.own.clusters.reader.figures import paid_to_holders


class Ending(NamedTuple):
    """A cluster that is in default, at auction or retired. The amounts are the holders' totals in a
    retired cluster; `invested_usd6` is 0 if it had no offering, or a token issue. `received_usd6`
    includes the two amounts after it."""

    loans: LoansReading | None
    sale: Sale | None
    is_retired: bool = False
    invested_usd6: int = 0
    received_usd6: int = 0
    proceeds_usd6: int = 0
    to_stream_usd6: int = 0


async def read_ending(site: Site, reading: BlockReader, cluster: ClusterReading) -> Ending | None:
    """Return None if the cluster runs normally, or has never run."""
    if not (cluster.registered.first_epoch and cluster.share):
        return None
    block = reading.block
    reader = site.get(NoticeReader)
    offering = await reader.offerings.at(block, cluster.id)
    loans = await reader.loans.loans(reading, cluster.id) if offering else None
    sale = await reader.sale(block, cluster.id)
    if cluster.registered.status is not ClusterStatus.RETIRED:
        is_at_auction = sale and sale.stage(block.time) in (Stage.BIDDING, Stage.CLOSING)
        return Ending(loans, sale) if is_at_auction or (loans and loans.is_in_default) else None
    invested_usd6 = 0
    if offering and not offering.is_token_issue:
        # The money for GPUs that were never accepted is refunded.
        gpus = offering.totals
        subscribed_usd6 = cluster.share.supply * offering.terms.price_usd6 // UNIT
        invested_usd6 = subscribed_usd6 * gpus.accepted_gpus // gpus.planned_gpus
    proceeds_usd6 = await totals.proceeds(site.platform, cluster.id).state(block.number)
    return Ending(
        loans,
        sale,
        is_retired=True,
        invested_usd6=invested_usd6,
        received_usd6=cluster.income.holders_assigned + proceeds_usd6,
        proceeds_usd6=proceeds_usd6,
        to_stream_usd6=paid_to_holders(cluster.share, block.time).to_come,
    )
