"""Tells a cluster's officers and supplier of a bad ending, although they have not invested."""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from dataclasses import replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.domain.formatting import CENT
from rackstream.domain.types import ClusterId
from rackstream.finance.auctions.waiting import Waiting
from rackstream.finance.offerings.reader.offerings import OfferingReading, unless_broken
from rackstream.invest.duties.messages import action_in
from rackstream.invest.duties.reader import Job
from rackstream.invest.notices.loans import warn_loans
from rackstream.invest.notices.notice import INFO, Kind, Notice
from rackstream.invest.notices.reader import NoticeReader
from rackstream.own.clusters.reader.blocks import BlockReader

_PARALLEL: Final = 16
_TROUBLE: Final = (Kind.DEFAULT, Kind.AUCTION, Kind.SOLD)


async def read_news(
    notices: NoticeReader, reading: BlockReader, jobs: Mapping[ClusterId, AbstractSet[Job]]
) -> list[Notice]:
    """Return the investors' recent notices of failures, defaults and sales, as information."""

    async def in_cluster(cluster_id: ClusterId) -> list[Notice]:
        found = _outcomes(notices, reading, cluster_id, jobs[cluster_id])
        return await unless_broken(found, cluster_id) or []

    return [
        replace(notice, severity=INFO, deadline=None)
        for found in await map_concurrently(in_cluster, sorted(jobs), _PARALLEL)
        for notice in found
        if notice.is_news(reading.block.time)
    ]


async def _outcomes(
    notices: NoticeReader, reading: BlockReader, cluster_id: ClusterId, jobs: AbstractSet[Job]
) -> list[Notice]:
    block = reading.block
    offering = await notices.offerings.read(block, cluster_id)
    if offering is None:
        return []
    cluster = await reading.cluster(cluster_id)
    endings = await notices.ending_notices(block, cluster, offering)
    if Job.SUPPLIER in jobs:
        endings = [_for_supplier(notice, offering) for notice in endings]
    if jobs == {Job.SUPPLIER} or not cluster.registered.first_epoch:
        return endings
    sale = await notices.sale(block, cluster_id)
    if sale and not (sale.defaulted or sale.number):
        return endings
    loans = await notices.loans.read_loans(block, cluster_id)
    trouble = await notices.sale_notices(block, cluster, sale, loans) if sale else []
    if loans and not loans.is_retired:
        waiting = sale.appraisal.waiting if sale and sale.appraisal else Waiting(now=block.time)
        is_auctioned = any(notice.kind is Kind.AUCTION for notice in trouble)
        trouble += warn_loans(loans, waiting, is_auctioned=is_auctioned)
    return [*endings, *(notice for notice in trouble if notice.kind in _TROUBLE)]


def _for_supplier(notice: Notice, offering: OfferingReading) -> Notice:
    """Name the order that returns the advance, once the supplier has been paid all that is due."""
    cents = offering.lost_advance_down(offering.totals.issued_shares) // CENT
    if not cents or offering.releasable_usd6:
        return notice
    cluster_id = offering.cluster_id
    command = f"offering return-funds {cluster_id} --amount {cents // 100}.{cents % 100:02d}"
    return replace(notice, action=action_in("Return the advance", cluster_id, "/offering", command))
