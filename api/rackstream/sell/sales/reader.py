"""Reads a cluster's sales from the chain and from its gateways."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Final

from rackstream.chain.contracts import X402Settler
from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.chain.views import Block
from rackstream.domain.payments.spending import DEFAULT_DAYS, MAX_DAYS
from rackstream.domain.revenue.income_check import LATE_DAYS
from rackstream.domain.revenue.ledger.work import GpuTime, Work
from rackstream.domain.revenue.revenue_audit import Payment
from rackstream.domain.revenue.sales import (
    LOOKBACK_DAYS,
    Sales,
    cost_per_million_tokens_up,
    reconcile,
)
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import DAY_SECONDS, ClusterId, Epoch
from rackstream.kit.caches import Cache, RecentCache, cached, in_time
from rackstream.oracle.audit.revenue_auditor import RevenueAuditor
from rackstream.oracle.audit.sale_notes import NoteReader
from rackstream.own.clusters.outlook import cost_terms
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.income.sources import ClusterHistory, PayerReader
from rackstream.sell.sales.gateways import read_reports

_READINGS_KEPT: Final = 200
_PAGE_TIMEOUT_SECONDS: Final = 1.5


@dataclass(frozen=True, slots=True)
class SalesReading:
    """A cluster's sales at a block. `warnings` say why gateways' reports are missing.

    `invoiced` is set if nothing is known after the last invoiced day. It has as many days as
    `sales`, but ends on that day.
    """

    block: Block
    cluster_id: ClusterId
    sales: Sales
    cost_per_million_tokens_usd6: int | None
    warnings: Sequence[str]
    invoiced: Sales | None = None


class SalesReader:
    """Reads sales. It asks the gateways at `urls`, and those that the operator has announced."""

    def __init__(
        self,
        platform: Platform,
        directory: Directory,
        urls: Sequence[str] = (),
        *,
        payers: PayerReader | None = None,
        cache_seconds: float = 0,
    ) -> None:
        self._platform = platform
        self._urls = urls
        self._payers = payers or PayerReader(platform)
        self._announced = Cache(lambda: directory.current("gateway"), cache_seconds)

    async def read(
        self, reading: BlockReader, cluster_id: int, days: int, *, timeout_seconds: float = 10
    ) -> SalesReading:
        """Read the last `days` days, including today. The timeout is for each gateway.

        Raises UnknownCluster, Unavailable or ChainError.
        """
        known = reading.known(cluster_id)
        today = reading.block.time // DAY_SECONDS
        announced = [
            entry.url for entry in await self._announced.get() if entry.cluster_id == known
        ]
        urls = [*self._urls, *announced]
        (measured, payments), reports = await asyncio.gather(
            self._read_chain(reading.block, known, days),
            read_reports(
                urls,
                chain_id=self._platform.chain_id,
                cluster_id=known,
                days=days + LOOKBACK_DAYS,
                timeout_seconds=timeout_seconds,
            ),
        )
        sales = reconcile(
            days=range(today - days + 1, today + 1),
            payments=payments,
            reported=[sale for report in reports.sales.values() for sale in report],
            # The settler collects the x402 payments of all gateways.
            collectors={*reports.sales, self._platform.get(X402Settler).address},
        )
        warnings = []
        if any(paid.gateway and paid.day in sales.days for paid in payments):
            warnings = reports.warnings if urls else ["no gateway is announced for this cluster"]
        costs = await self._daily_costs(reading, known, measured) if sales.tokens else {}
        return SalesReading(
            block=reading.block,
            cluster_id=known,
            sales=sales,
            cost_per_million_tokens_usd6=cost_per_million_tokens_up(sales, payments, costs),
            warnings=sorted(warnings),
            invoiced=_last_invoiced(sales, payments),
        )

    async def _read_chain(
        self, block: Block, cluster_id: ClusterId, days: int
    ) -> tuple[dict[Epoch, ClusterFigures], list[Payment]]:
        # Two histories serve all periods, so that visitors cannot make the server keep hundreds.
        kept_days = LOOKBACK_DAYS + (DEFAULT_DAYS if days <= DEFAULT_DAYS else MAX_DAYS)
        officers = await self._payers.officers(cluster_id, block.number)
        first_day = block.time // DAY_SECONDS - kept_days - LATE_DAYS
        notes = NoteReader(self._platform, officers, first_day)
        auditor = RevenueAuditor(self._platform, cluster_id, finds_payers=False, notes=notes)
        history = await self._history(cluster_id, kept_days)
        return await history.until(block, auditor)

    @cached(_READINGS_KEPT)
    async def _history(self, cluster_id: ClusterId, kept_days: int) -> ClusterHistory:
        return ClusterHistory(self._platform, cluster_id, kept_days)

    async def _daily_costs(
        self, reading: BlockReader, cluster_id: ClusterId, measured: Mapping[Epoch, ClusterFigures]
    ) -> dict[int, Fraction]:
        """Compute the running cost of each day that is measured to its end, at today's terms."""
        terms = cost_terms((await reading.cluster(cluster_id)).spec)
        pays_available_only = await self._platform.waterfall.pays_available_only(cluster_id)
        work = Work(measured)
        costs = {}
        for day in range(work.span.start // 24, work.span.stop // 24):
            if hours := work.reports(range(24 * day, 24 * (day + 1))):
                total = GpuTime.sum_of(hours)
                gpu_seconds = total.available_gpu_seconds if pays_available_only else None
                costs[day] = terms.cost(len(hours), total.energy_wh, gpu_seconds)
        return costs


def _last_invoiced(sales: Sales, payments: Sequence[Payment]) -> Sales | None:
    stop = max((paid.period.stop // 24 for paid in payments if paid.period), default=0)
    is_awaited = 0 < sales.days.stop - stop <= LATE_DAYS
    if not is_awaited or any(paid.gateway for paid in payments):
        return None
    if any(row.day >= stop for row in sales.rows):
        return None
    return reconcile(range(stop - len(sales.days), stop), payments, reported=(), collectors=())


class SalesCache:
    """Shares each reading between all visitors for `seconds`, or until a new final hour."""

    def __init__(self, reader: SalesReader, seconds: float) -> None:
        self._reader = reader
        self._latest: BlockReader | None = None
        self._recent = RecentCache(self._read, seconds, _READINGS_KEPT)

    async def read(
        self, reading: BlockReader, cluster_id: int, days: int = DEFAULT_DAYS
    ) -> SalesReading:
        """Return recent sales. If they need refreshing, that uses the latest visitor's block."""
        final_epoch = (await reading.cluster(cluster_id)).reports.meters.epoch
        self._latest = reading
        return await self._recent.get((cluster_id, days, final_epoch))

    async def find(
        self, reading: BlockReader, cluster_id: int, days: int = DEFAULT_DAYS
    ) -> SalesReading | None:
        """Like `read`, but return None if reading fails or is too slow for a page."""
        return await in_time("sales", self.read(reading, cluster_id, days))

    async def _read(self, key: tuple[int, int, int]) -> SalesReading:
        cluster_id, days, _ = key
        assert self._latest is not None
        return await self._reader.read(
            self._latest, cluster_id, days, timeout_seconds=_PAGE_TIMEOUT_SECONDS
        )
