"""Reads a cluster's income that has not reached its holders yet."""

import asyncio
from dataclasses import replace

from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.views import EARNED_SCALE, ClusterSpec, ClusterStatus
from rackstream.domain.revenue.balance_sheet import AccruedIncome, Deductions
from rackstream.finance.auctions.waiting import WaitingReader
from rackstream.finance.loans.reader.cache import LoanCache
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.own.income.sources import PayerReader, Payers


def deductions_of(
    spec: ClusterSpec, *, costs_usd6: int, lenders_usd6: int, reserve_usd6: int
) -> Deductions:
    return Deductions(
        costs_usd6=costs_usd6,
        lenders_usd6=lenders_usd6,
        reserve_bps=spec.reserve_share_bps,
        reserve_room_usd6=max(spec.reserve_target_usd6 - reserve_usd6, 0),
    )


class AccruedReader:
    def __init__(self, payers: PayerReader, loans: LoanCache, waiting: WaitingReader) -> None:
        self._payers = payers
        self._loans = loans
        self._waiting = waiting

    async def read(self, reading: BlockReader, cluster_id: int) -> AccruedIncome:
        """The result has no estimate if the node omits payments, or if they take too long for a
        page. Raises Unavailable or ChainError."""
        cluster = await reading.cluster(cluster_id)
        is_earning = cluster.registered.status in (ClusterStatus.LIVE, ClusterStatus.SUSPENDED)
        if not (is_earning and cluster.share):
            return AccruedIncome()
        waiting, loans, payers = await asyncio.gather(
            self._waiting.without_stuck(reading.block, cluster.id),
            self._loans.loans(reading, cluster_id),
            self._find_payers(reading, cluster_id),
        )
        income = cluster.income
        streaming_usd6 = cluster.share.stream.unstreamed // EARNED_SCALE
        on_chain = AccruedIncome(
            unstreamed_usd6=streaming_usd6 + income.holders_deferred,
            waiting_usd6=waiting.total_usd6,
            deductions=deductions_of(
                cluster.spec,
                costs_usd6=waiting.costs_usd6,
                lenders_usd6=loans.claims_usd6 if loans else 0,
                reserve_usd6=income.reserve_assigned - income.reserve_drawn,
            ),
            is_known=False,
        )
        return await _with_estimate(on_chain, cluster, payers) if payers else on_chain

    async def _find_payers(self, reading: BlockReader, cluster_id: int) -> Payers | None:
        try:
            return await self._payers.find(reading, cluster_id)
        except MissingEvents:
            return None


async def _with_estimate(
    accrued: AccruedIncome, cluster: ClusterReading, payers: Payers
) -> AccruedIncome:
    ledger = payers.ledger
    now = ledger.life.stop
    # A server's payments can be a few blocks old. An invoice paid since must not count twice.
    earlier = await payers.reading.cluster(cluster.id)
    paid_usd6 = max(cluster.income.received - earlier.income.received, 0)
    return replace(
        accrued,
        uninvoiced_usd6=max(payers.accruals.owed_usd6(now) - paid_usd6, 0),
        unearned_usd6=payers.accruals.unearned_usd6(now),
        written_down_usd6=payers.accruals.written_down_usd6,
        invoiced_until=payers.accruals.invoiced_until,
        is_known=ledger.has_income,
        is_rough=ledger.is_rough,
    )
