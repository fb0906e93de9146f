"""Reads a share's accrued income, and tells buyers and sellers about it."""

from __future__ import annotations

from typing import Final

from rackstream.chain.views import EARNED_SCALE, ClusterStatus
from rackstream.domain.revenue.accrued_income import AccruedIncome, Deductions, accrued_income
from rackstream.domain.terms import grave_risk, ordinary_risk
from rackstream.features.auctions.waiting import WaitingReader
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.income.sources import PayerReader
from rackstream.features.loans.reader.cache import LoanCache
from rackstream.formatting import cents, utc
from rackstream.types import EPOCH_SECONDS

_WHO_GETS_IT: Final = "Whoever holds the shares in the day after a payment gets that income."


class AccruedReader:
    def __init__(self, payers: PayerReader, loans: LoanCache, waiting: WaitingReader) -> None:
        self._payers = payers
        self._loans = loans
        self._waiting = waiting

    async def find(self, reading: BlockReader, cluster_id: int) -> AccruedIncome | None:
        """Like `read`, but also return None if reading is too slow for a page."""
        return await self._payers.unless_slow("accrued income", self.read(reading, cluster_id))

    async def read(self, reading: BlockReader, cluster_id: int) -> AccruedIncome | None:
        """Return None if the cluster does not earn. Raises Unavailable or ChainError."""
        payers = await self._payers.read(reading, cluster_id)
        # A server's payments can be a few blocks old. With newer state, one could count twice.
        reading = payers.reading
        cluster = await reading.cluster(cluster_id)
        is_earning = cluster.registered.status in (ClusterStatus.LIVE, ClusterStatus.SUSPENDED)
        if not (is_earning and cluster.share and cluster.share.supply):
            return None
        waiting = await self._waiting.without_stuck(reading.block, cluster.id)
        loans = await self._loans.loans(reading, cluster_id)
        income = cluster.income
        reserve_usd6 = income.reserve_assigned - income.reserve_drawn
        deferred_usd6 = income.holders_deferred
        return accrued_income(
            payers.ledger,
            supply=cluster.share.supply,
            streaming_usd6=cluster.share.stream.unstreamed // EARNED_SCALE + deferred_usd6,
            waiting_usd6=waiting.total_usd6,
            deductions=Deductions(
                owed_usd6=waiting.costs_usd6 + (loans.claims_usd6 if loans else 0),
                reserve_bps=cluster.spec.reserve_share_bps,
                reserve_room_usd6=max(cluster.spec.reserve_target_usd6 - reserve_usd6, 0),
            ),
        )


def describe_accrued(accrued: AccruedIncome) -> str:
    """List the parts of the accrued income. It must not be zero."""
    parts = []
    if accrued.streaming_usd6:
        parts.append(f"{cents(accrued.streaming_usd6)} is still streaming")
    if accrued.waiting_usd6:
        parts.append(f"{cents(accrued.waiting_usd6)} waits to be distributed")
    if accrued.uninvoiced_usd6 and accrued.invoiced_until:
        about = "roughly" if accrued.is_rough else "an estimated"
        since = utc(accrued.invoiced_until * EPOCH_SECONDS)[:10]
        parts.append(
            f"{about} {cents(accrued.uninvoiced_usd6)} is not paid yet for the time since"
            f" {since}, and may come late or never"
        )
    return f"Accrued income per share: {'; '.join(parts)}."


def accrued_terms(accrued: AccruedIncome | None, price_usd6: int, *, buys: bool) -> list[str]:
    """Return the terms of a trade at this price per share. A material amount is a risk."""
    if accrued is None or not accrued.total_usd6:
        return []
    text = describe_accrued(accrued)
    if not accrued.is_material(price_usd6):
        return [f"{text} It goes to the buyer."]
    if buys:
        return [
            ordinary_risk(f"{text} {_WHO_GETS_IT} Afterwards, a share is worth that much less.")
        ]
    return [grave_risk(f"{text} {_WHO_GETS_IT} If you sell before then, add it to your price.")]
