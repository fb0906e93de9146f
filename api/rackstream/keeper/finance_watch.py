"""Warns of what people have to look at: late loans, thin coverage, notices that are running."""

from __future__ import annotations

import math
from typing import Final

import structlog

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterRegistry
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.revenue.debt_service import PERIOD_SECONDS
from rackstream.errors import ChainError
from rackstream.features.loans.messages import describe_call
from rackstream.features.loans.reader.loans import LoanReader, LoansReading
from rackstream.features.offerings.contract import Vehicle
from rackstream.features.offerings.reader.pending_calls import PendingCallReader, pending_payee
from rackstream.formatting import SECONDS_A_DAY, utc
from rackstream.keeper.metrics import Metrics
from rackstream.types import BPS, ClusterId

_log = structlog.get_logger(__name__)

LATE_SECONDS: Final = PERIOD_SECONDS
"""An instalment is missing then. Customers who pay monthly leave a sound loan some days behind."""

WATCH_SECONDS: Final = 600
"""Between two looks: each takes some calls for every cluster with a Vehicle."""


class FinanceWatch:
    """Looks at the loans and consents of all clusters. Without an Offering there are none."""

    def __init__(
        self,
        client: ChainClient,
        deployment: Deployment,
        *,
        metrics: Metrics,
        least_coverage_bps: int,
    ) -> None:
        """It warns of a debt service coverage below `least_coverage_bps`, in 1/10,000."""
        self._client = client
        self._registry = ClusterRegistry(client, deployment.address_of("ClusterRegistry"))
        self._loans = LoanReader(client, deployment)
        self._calls = PendingCallReader(deployment)
        self._metrics = metrics
        self._least_coverage_bps = least_coverage_bps
        self._looked_at = 0
        self.warnings: tuple[str, ...] = ()

    async def look(self) -> None:
        """Renew the warnings and their metrics if they are WATCH_SECONDS old. Raises Unavailable or
        ChainError.
        """
        block = await self._client.block()
        if block.time < self._looked_at + WATCH_SECONDS:
            return
        found: list[str] = []
        notices: dict[tuple[int, str], int] = {}
        payee_changes: list[int] = []
        for number in range(1, await self._registry.cluster_count(block=block.number) + 1):
            cluster_id = ClusterId(number)
            status = (await self._registry.cluster(cluster_id, block=block.number)).status
            if status in (ClusterStatus.PROPOSED, ClusterStatus.RETIRED):
                continue
            try:
                found += await self._of_cluster(cluster_id, block, notices, payee_changes)
            except ChainError as error:
                _log.warning("loans not read", cluster=cluster_id, reason=error.message)
        self._metrics.notices(notices)
        self._metrics.payee_changes(payee_changes)
        for warning in found:
            if warning not in self.warnings:
                _log.warning("look at this", warning=warning)
        self.warnings, self._looked_at = tuple(found), block.time

    async def _of_cluster(
        self,
        cluster_id: ClusterId,
        block: Block,
        notices: dict[tuple[int, str], int],
        payee_changes: list[int],
    ) -> list[str]:
        """A cluster's warnings; adds its running notices, and the cluster if its payee changes."""
        reading = await self._loans.read(cluster_id, block)
        if reading is None:
            return []
        found = self._of_loans(reading)
        vehicle = Vehicle(self._client, reading.vehicle)
        calls = await self._calls.read(vehicle, block.number)
        for call in calls:
            if call.ready_at is not None and call.ready_at > block.time:
                notices[cluster_id, call.id.hex()[:16]] = call.ready_at
                title, until = describe_call(call.data).title, utc(call.ready_at)
                found.append(f"cluster {cluster_id}: notice until {until}: {title}")
        if (payee := pending_payee(calls)) is not None:
            payee_changes.append(cluster_id)
            found.append(
                f"cluster {cluster_id}: its payee is being replaced by {payee}. Until then the"
                " keeper neither tests the hardware nor pays for it, but anybody else can"
            )
        return found

    def _of_loans(self, reading: LoansReading) -> list[str]:
        found, cluster_id = [], reading.cluster_id
        for loan in reading.loans:
            self._metrics.loan(cluster_id, loan.address, loan.late_seconds)
            if loan.late_seconds >= LATE_SECONDS:
                days = loan.late_seconds // SECONDS_A_DAY
                state = ", in default" if loan.is_in_default else ""
                found.append(
                    f"cluster {cluster_id}: loan {loan.address} is {days} days late{state}"
                )
        coverage = reading.coverage
        ratio = coverage.ratio_bps if coverage is not None and coverage.is_full_period else None
        shown = math.nan if ratio is None else ratio / BPS
        self._metrics.coverage(cluster_id, shown, self._least_coverage_bps / BPS)
        if ratio is not None and ratio < self._least_coverage_bps:
            found.append(
                f"cluster {cluster_id}: debt service coverage is {_ratio(ratio)}, at least"
                f" {_ratio(self._least_coverage_bps)} is agreed"
            )
        return found


def _ratio(bps: int) -> str:
    """With two decimals, rounded down."""
    return f"{bps // BPS}.{bps % BPS // 100:02d}"
