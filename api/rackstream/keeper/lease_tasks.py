"""The keeper's tasks for leases.

| task | due when |
|---|---|
| settle with a statement | enough hours are final, or the last one is, or the first is a week old |
| settle without one | hours are overdue, and the reporters still agree on no statement |
| end | the cluster retires before the lease's last hour |
| pay a refund | the stablecoin refused it before, and accepts it now |
| pass rent to the waterfall | the cluster's settlements are done, and it is enough or the last |
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import httpx
import structlog

from rackstream.chain.contracts import ClusterRegistry, MetricsOracle
from rackstream.chain.deployments import Deployment
from rackstream.concurrency import map_concurrently
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.leases.lease_statement import leases_domain
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.errors import NoStatement
from rackstream.features.leases.contract import Leases
from rackstream.features.leases.reader.book import LeaseBook, LeaseReader
from rackstream.features.leases.reader.statements import StatementCollector
from rackstream.keeper.metrics import Metrics
from rackstream.keeper.planned_tasks import PlannedTasks
from rackstream.keeper.tasks import REPORTERS_SECONDS, Task
from rackstream.service.transactions.sender import Call
from rackstream.types import Address, ClusterId, Epoch

_log = structlog.get_logger(__name__)

LATEST_HOURS: Final = 7 * 24
"""Hours of this age are settled, however small their rent: halfway to being overdue."""

PARALLEL_LEASES: Final = 8

_MAX_WARNINGS: Final = 10


class LeaseTaskFinder:
    """`look` plans the tasks, which takes as long as the reporters do. `due` only simulates them,
    so slow reporters delay no other work.
    """

    def __init__(
        self,
        contract: Leases,
        deployment: Deployment,
        *,
        http: httpx.AsyncClient,
        reporter_urls: Sequence[str],
        account: Address,
        metrics: Metrics,
        every_hours: int,
        least_usd6: int,
    ) -> None:
        self._contract = contract
        self._client = client = contract.client
        self._reader = LeaseReader(client, deployment)
        self._registry = ClusterRegistry(client, deployment.address_of("ClusterRegistry"))
        self._oracle = MetricsOracle(client, deployment.address_of("MetricsOracle"))
        domain = leases_domain(deployment.chain_id, contract.address)
        self._collector = StatementCollector(http, reporter_urls, domain)
        self._knows_reporters = bool(reporter_urls)
        self._metrics = metrics
        self._every_hours = every_hours
        self._least_usd6 = least_usd6
        self._planned = PlannedTasks(client, account)
        self.warnings: tuple[str, ...] = ()

    async def due(self) -> list[Task]:
        """Planned tasks that the contract accepts now. Raises Unavailable or ChainError."""
        return await self._planned.due()

    async def look(self) -> None:
        """Plan the tasks again. Raises Unavailable or ChainError."""
        block = await self._client.block()
        book, now = await self._reader.book(block.number), epoch_at(block.time)
        tasks = list(self._refunds(book, now))
        warnings: list[str] = []
        for cluster_id in sorted({lease.cluster_id for lease in book.leases.values()}):
            leases = [one for one in book.of_cluster(cluster_id) if not one.is_settled]
            oldest = min([now, *(one.settled_until_epoch for one in leases)])
            self._metrics.unsettled(cluster_id, now - oldest)
            of_leases = await self._of_leases(cluster_id, leases, now, warnings) if leases else []
            tasks += of_leases
            if all(task.can_wait for task in of_leases):
                tasks += self._passing(book, cluster_id, is_last=not leases)
        self._planned.replace(tasks)
        known, self.warnings = self.warnings, tuple(sorted(warnings)[:_MAX_WARNINGS])
        for warning in self.warnings:
            if warning not in known:
                _log.warning("lease not settled", reason=warning)

    async def _of_leases(
        self, cluster_id: ClusterId, leases: Sequence[GpuLease], now: Epoch, warnings: list[str]
    ) -> list[Task]:
        _, last_epoch = await self._registry.epoch_range(cluster_id)
        final_until = (await self._oracle.reading(cluster_id)).epoch + 1
        reporters = await self._oracle.reporters()

        async def task_of(lease: GpuLease) -> Task | None:
            if last_epoch and lease.until_epoch > last_epoch + 1:
                data = self._contract.encode("end", lease.lease_id)
                return self._task(f"end-lease/{lease.lease_id}", data, lease.held_usd6)
            until = Epoch(min(final_until, lease.until_epoch))
            is_old = now - lease.settled_until_epoch >= LATEST_HOURS
            if until > lease.settled_until_epoch and (is_old or self._is_enough(lease, until)):
                try:
                    return await self._settlement(lease, until, reporters)
                except NoStatement as failure:
                    warnings.append(failure.message)
            # Without asking reporters, a keeper must not give up a lessee's refund.
            return await self._overdue(lease) if is_old and self._knows_reporters else None

        return [task for task in await map_concurrently(task_of, leases, PARALLEL_LEASES) if task]

    def _is_enough(self, lease: GpuLease, until: Epoch) -> bool:
        return until == lease.until_epoch or (
            until - lease.settled_until_epoch >= self._every_hours
            and lease.unsettled_before_usd6(until) >= self._least_usd6
        )

    async def _settlement(
        self, lease: GpuLease, until: Epoch, reporters: Sequence[Address]
    ) -> Task:
        purpose = f"settle-lease/{lease.lease_id}/{lease.settled_until_epoch}"
        if planned := self._planned.get(purpose):
            return planned
        agreed = await self._collector.collect(lease, until, reporters)
        data = self._contract.encode_settle(agreed.statement, agreed.signatures)
        return self._task(purpose, data, lease.unsettled_before_usd6(until))

    async def _overdue(self, lease: GpuLease) -> Task | None:
        if await self._contract.overdue_until(lease.lease_id) <= lease.settled_until_epoch:
            return None
        purpose = f"settle-overdue/{lease.lease_id}/{lease.settled_until_epoch}"
        data = self._contract.encode("settleOverdue", lease.lease_id)
        # The delay lets reporters that are just starting answer first.
        return Task(Call(purpose, self._contract.address, data), REPORTERS_SECONDS, can_wait=True)

    def _refunds(self, book: LeaseBook, now: Epoch) -> Iterator[Task]:
        for holder, owed_usd6 in book.owed_usd6.items():
            data = self._contract.encode("payRefund", holder)
            yield self._task(f"lease-refund/{holder}/{now}", data, owed_usd6)

    def _passing(self, book: LeaseBook, cluster_id: ClusterId, *, is_last: bool) -> Iterator[Task]:
        due_usd6 = book.due_usd6(cluster_id)
        if due_usd6 >= (1 if is_last else self._least_usd6):
            purpose = f"pass-rent/{cluster_id}/{book.passed_usd6.get(cluster_id, 0)}"
            yield self._task(purpose, self._contract.encode("passRent", cluster_id), due_usd6)

    def _task(self, purpose: str, data: bytes, amount_usd6: int) -> Task:
        """Small amounts can wait, so that many tiny leases cannot use up the budget."""
        call = Call(purpose, self._contract.address, data)
        return Task(call, can_wait=amount_usd6 < self._least_usd6)
