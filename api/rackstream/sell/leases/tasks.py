"""The keeper's tasks for leases.

| task | due when |
|---|---|
| settle, refunding downtime | enough hours are final, the last is final, or one is a week old |
| settle without a refund | hours are overdue, and the reporters have not agreed on the downtime |
| end the lease | the cluster retires before the lease's last hour |
| pay a refund | the stablecoin refused the transfer before, and accepts it now |
| pass rent to the waterfall | no task is more urgent, and the rent is large or no more will come |

The keeper sends no refund to a lost wallet, and ends no lease of a frozen or blacklisted one. A
spare wallet can still take the lease, with its refund.
"""

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final

import httpx

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.leases.book import LeaseBook, LeaseReader
from rackstream.chain.leases.contract import Leases
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import NoStatement
from rackstream.domain.formatting import counted
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.leases.lease_statement import leases_domain
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.reports import quorum
from rackstream.domain.types import Address, ClusterId, Epoch
from rackstream.kit.tasks import REPORTERS_SECONDS, Task, TaskContext, TaskFinder
from rackstream.own.shares.payment_risks import PaymentRisk, PaymentRisks
from rackstream.sell.leases.reader.statements import StatementCollector

LATEST_HOURS: Final = 7 * 24
"""After this many hours, the keeper settles a lease's hour even if its rent is tiny. Waiting is a
risk for the lessee: after twice as long, the hour can be settled with no refund for downtime."""

PARALLEL_LEASES: Final = 8

_MAX_WARNINGS: Final = 10


class LeaseTasks(TaskFinder):
    """Finds the leases to settle. It has its own keeper loop, because reporters can be slow."""

    SEARCH_SECONDS = 0
    LOOP = "leases"

    def __init__(
        self,
        context: TaskContext,
        http: httpx.AsyncClient,
        reporter_urls: Sequence[str],
        every_hours: int,
    ) -> None:
        super().__init__(context)
        self._reader = LeaseReader(self.platform)
        self._risks = PaymentRisks(self.platform)
        self._http = http
        self._reporter_urls = reporter_urls
        self._every_hours = every_hours
        self._unsettled = context.gauge(
            "lease_unsettled_hours",
            "Age of the oldest unsettled hour of a cluster's leases.",
            "cluster",
        )

    @cached_property
    def _contract(self) -> Leases:
        return self.platform.get(Leases)

    @cached_property
    def _collector(self) -> StatementCollector:
        domain = leases_domain(self.platform.chain_id, self._contract.address)
        return StatementCollector(self._http, self._reporter_urls, domain)

    async def search(self, block: Block) -> list[Task]:
        book = await self._reader.book(block.number)
        now = epoch_at(block.time)
        tasks = await self._refunds(book, block)
        warnings: list[str] = []
        for cluster_id in sorted({lease.cluster_id for lease in book.leases.values()}):
            leases = [lease for lease in book.leases_in(cluster_id) if not lease.is_settled]
            oldest = min([now, *(lease.settled_until_epoch for lease in leases)])
            self._unsettled.labels(cluster_id).set(now - oldest)
            of_leases = (
                await self._lease_tasks(cluster_id, leases, block, warnings) if leases else []
            )
            tasks += of_leases
            if all(task.can_wait for task in of_leases):
                tasks += self._payouts(book, cluster_id, is_last=not leases)
        self.warn("lease not settled", sorted(warnings)[:_MAX_WARNINGS])
        is_needed = not all(lease.is_settled for lease in book.leases.values())
        lack = is_needed and await describe_lack_of_reporters(self.platform, self._reporter_urls)
        self.failures = {"reporters": lack} if lack else {}
        return tasks

    async def _lease_tasks(
        self, cluster_id: ClusterId, leases: Sequence[GpuLease], block: Block, warnings: list[str]
    ) -> list[Task]:
        now = epoch_at(block.time)
        _, last_epoch = await self.platform.registry.epoch_range(cluster_id)
        final_until = (await self.platform.oracle.reading(cluster_id)).epoch + 1
        reporters = await self.platform.oracle.reporters()

        async def task_of(lease: GpuLease) -> Task | None:
            if last_epoch and lease.until_epoch > last_epoch + 1:
                risk = await self._risks.of(block, cluster_id, lease.holder)
                if risk is None:
                    text = f"End lease {lease.lease_id}, whose cluster retires."
                    step = self._contract.step("end", lease.lease_id, text=text)
                    return self._task(f"end-lease/{lease.lease_id}", step, lease.held_usd6)
                warnings.append(_held_back(lease, risk))
            until = Epoch(min(final_until, lease.until_epoch))
            is_old = now - lease.settled_until_epoch >= LATEST_HOURS
            if until > lease.settled_until_epoch and (is_old or self._is_enough(lease, until)):
                try:
                    if task := await self._settlement(lease, until, reporters, block):
                        return task
                    warnings.append(_held_back(lease, PaymentRisk.LOST))
                except NoStatement as failure:
                    warnings.append(failure.message)
            # Settling without a statement forfeits refunds, so a quorum must be asked first.
            has_asked = len(self._reporter_urls) >= quorum(len(reporters))
            return await self._overdue(lease) if is_old and has_asked else None

        return [task for task in await map_concurrently(task_of, leases, PARALLEL_LEASES) if task]

    def _is_enough(self, lease: GpuLease, until: Epoch) -> bool:
        return until == lease.until_epoch or (
            until - lease.settled_until_epoch >= self._every_hours
            and lease.unsettled_before_usd6(until) >= self.context.min_usd6
        )

    async def _settlement(
        self, lease: GpuLease, until: Epoch, reporters: Sequence[Address], block: Block
    ) -> Task | None:
        """Return None if the settlement would refund downtime to a lost wallet."""
        is_lost = await self._risks.is_lost(block, lease.holder)
        purpose = f"settle-lease/{lease.lease_id}/{lease.settled_until_epoch}"
        if not is_lost and (planned := self.planned.get(purpose)):
            return planned
        agreed = await self._collector.collect(lease, until, reporters)
        if is_lost and agreed.statement.missing_gpu_seconds:
            return None
        step = self._contract.settle(agreed.statement, agreed.signatures)
        return self._task(purpose, step, lease.unsettled_before_usd6(until))

    async def _overdue(self, lease: GpuLease) -> Task | None:
        if await self._contract.read("overdueUntil", lease.lease_id) <= lease.settled_until_epoch:
            return None
        purpose = f"settle-overdue/{lease.lease_id}/{lease.settled_until_epoch}"
        step = self._contract.settle_overdue(lease.lease_id)
        # The delay lets reporters that are just starting answer first.
        return Task(purpose, step, REPORTERS_SECONDS, can_wait=True)

    async def _refunds(self, book: LeaseBook, block: Block) -> list[Task]:
        now = epoch_at(block.time)
        return [
            self._task(f"lease-refund/{holder}/{now}", self._contract.pay_refund(holder), owed_usd6)
            for holder, owed_usd6 in book.owed_usd6.items()
            if not await self._risks.is_lost(block, holder)
        ]

    def _payouts(self, book: LeaseBook, cluster_id: ClusterId, *, is_last: bool) -> Iterator[Task]:
        due_usd6 = book.due_usd6(cluster_id)
        if due_usd6 >= (1 if is_last else self.context.min_usd6):
            purpose = f"pass-rent/{cluster_id}/{book.passed_usd6.get(cluster_id, 0)}"
            step = self._contract.pass_rent(cluster_id)
            yield self._task(purpose, step, due_usd6)

    def _task(self, purpose: str, step: Step, amount_usd6: int) -> Task:
        """Build a task. Small amounts get low priority, so tiny leases cannot use up the gas."""
        return Task(purpose, step, can_wait=amount_usd6 < self.context.min_usd6)


async def describe_lack_of_reporters(platform: Platform, urls: Sequence[str]) -> str | None:
    """Say what to set if a keeper with these reporters' URLs could never reach a quorum."""
    reporters = await platform.oracle.reporters()
    needed = quorum(len(reporters)) if reporters else 0
    if len(urls) >= needed:
        return None
    return (
        f"settling a lease takes {counted(needed, 'reporter')}, but the keeper knows"
        f" {counted(len(urls), 'URL')}: set RACKSTREAM_KEEPER_PLATFORM_URL to the platform's"
        " address, or list all reporters in RACKSTREAM_KEEPER_REPORTERS"
    )


def _held_back(lease: GpuLease, risk: PaymentRisk) -> str:
    return (
        f"lease {lease.lease_id}: the keeper sends no refund to its holder {lease.holder}, which"
        f" {risk}. The holder or its spare wallet should transfer the lease"
    )
