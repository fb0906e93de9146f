"""The keeper's main loop, which sends the transactions that are due.

1. Find what is due (`finders.py`), once for the whole round. Warn if a deadline would be missed.
2. Wait for a delay of up to `turn_s`, which differs for each keeper and task. The keeper with the
   shortest delay does the task, and the others then find that it is no longer due.
3. If the gas budget for the last 24 hours allows it (`budget.py`), check the task again, send its
   transaction, and follow it until it is mined. Then take the next task.

Killing the process loses nothing: due tasks are read from the chain, and a transaction is stored
before it is sent. If a task is sent twice, gas is wasted, but nobody is paid twice.
"""

import asyncio
import math
from collections.abc import Sequence
from functools import partial
from time import monotonic
from typing import Final

import httpx
import structlog

from rackstream.base.clock import Clock
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.settings import KeeperSettings
from rackstream.base.store.database import Database
from rackstream.base.store.transactions import TransactionState
from rackstream.chain.batches import read_each
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import ChainError, Unavailable
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import DAY_MS, Digest
from rackstream.host.keeper.budget import Budget, Capacity
from rackstream.host.keeper.finders import task_finders
from rackstream.host.keeper.metrics import Metrics
from rackstream.host.keeper.planned_gas import planned_day
from rackstream.kit.service.lifecycle import Loop
from rackstream.kit.service.runtime import Runtime
from rackstream.kit.service.transactions.gas_cost import gas_price
from rackstream.kit.service.transactions.sender import Call
from rackstream.kit.service.transactions.signers import LocalSigner
from rackstream.kit.tasks import Task, TaskContext, TaskFinder
from rackstream.own.income.tasks import DISTRIBUTION_PURPOSES

_log = structlog.get_logger(__name__)


_FOLLOW_SECONDS: Final = (0.05, 5)
"""The seconds between two polls of a pending transaction, on the local and on a public chain."""

_PATIENCE_SECONDS: Final = 30
"""If a transaction is pending for this long, the round ends. The next one continues with it."""

_WARNING_SECONDS: Final = 3_600
"""The interval at which the warnings about deadlines are logged again."""


class _StillPending(Exception):
    """A transaction is not mined yet, so no other can be sent."""


async def poll_each(finders: Sequence[TaskFinder]) -> None:
    """Poll every finder, even if one fails. The first unexpected error is raised at the end."""
    crashes: list[Exception] = []
    for finder in finders:
        try:
            await finder.poll()
        except (Unavailable, ChainError) as error:
            _log.warning("search is delayed", finder=type(finder).__name__, reason=error.message)
        except Exception as error:  # noqa: BLE001 - raised below
            crashes.append(error)
    if crashes:
        raise crashes[0]


class Keeper:
    """Finds due transactions and sends them, within a daily gas budget. Start it with `run`."""

    def __init__(
        self,
        settings: KeeperSettings,
        signer: Signer,
        deployment: Deployment,
        database_url: str,
        clock: Clock,
    ) -> None:
        self._settings = settings
        self._clock = clock
        self.address = signer.address
        self.metrics = Metrics()
        self._client = client = ChainClient.for_deployment(
            deployment, *settings.rpc_urls, is_following=True
        )
        self._platform = platform = Platform(client, deployment)
        self._http = AsyncLimitedClient(limits=httpx.Limits(max_connections=None))
        context = TaskContext(platform, self.address, settings.least_usd6, self.metrics.registry)
        self._directory = Directory(client, platform.oracle.address, settings.platform_url)
        self._follows = bool(settings.platform_url and not settings.reporters)
        reporters = settings.reporters or self._directory.reporter_urls
        self._finders = task_finders(settings, context, self._http, reporters)
        self._runtime = Runtime(
            settings=settings,
            account=LocalSigner(signer),
            client=client,
            database=Database(database_url),
            clock=clock,
            metrics=self.metrics,
            plan=lambda: planned_day(platform.registry, settings.interval_s),
            day_limit_wei=settings.day_wei,
        )
        self._sender = self._runtime.sender
        # By purpose: when a task was first seen to be due, in real time and in clock time.
        self._due_since: dict[str, tuple[float, int]] = {}
        # Fees of mined transactions, which do not change.
        self._costs: dict[Digest, int] = {}
        self._mined_today: set[str] = set()
        self._deadline_warnings: list[str] = []
        self._warned_at = 0
        self._is_over_budget = False
        self._is_started = False

    async def run(self) -> None:
        """Work until cancelled. Raises ConfigurationError if retrying cannot help."""
        loops: dict[str, Loop] = {
            "tasks": self._run,
            # Searches have their own loops, so that a slow one does not delay distributions.
            **{finder.LOOP: partial(self._search, finder.LOOP) for finder in self._finders},
            **({"directory": self._directory.follow} if self._follows else {}),
        }
        try:
            await self._runtime.run(self._start, loops, self.failures)
        finally:
            await self._http.aclose()
            await self._runtime.close()

    async def failures(self) -> dict[str, str]:
        """Return the problems that prevent the keeper from working now, by subject."""
        if not self._is_started:
            return {"start": "not connected yet"}
        failures = await self._runtime.failures()
        for finder in self._finders:
            failures |= finder.failures
        return failures

    @property
    def warnings(self) -> tuple[str, ...]:
        """Return the problems that need a person's attention, but do not stop the keeper."""
        found = (warning for finder in self._finders for warning in finder.warnings)
        return (*self._deadline_warnings, *found)

    @property
    def is_over_budget(self) -> bool:
        """Whether the fees of the last 24 hours had reached the budget in the last round."""
        return self._is_over_budget

    async def _start(self) -> None:
        deployment = self._platform.deployment
        await self._runtime.open()
        await self._runtime.bind(self.address, deployment.contracts["Waterfall"])
        self._is_started = True
        _log.info("started", chain=deployment.chain_id)

    async def _run(self) -> None:
        while True:
            try:
                is_sending = await self.work()
            except (Unavailable, ChainError) as error:
                _log.warning("waiting for the chain", reason=error.message)
                is_sending = False
            pause = (
                self._client.pace(*_FOLLOW_SECONDS) if is_sending else self._settings.poll_seconds
            )
            await asyncio.sleep(pause)

    async def _search(self, loop: str) -> None:
        finders = [finder for finder in self._finders if loop == finder.LOOP]
        while True:
            await poll_each(finders)
            await asyncio.sleep(self._settings.poll_seconds)

    async def work(self) -> bool:
        """Do one round of tasks. Return whether any transaction was sent."""
        await self._sender.record_outcomes()
        due = {task: finder for finder in self._finders for task in await finder.due()}
        now = monotonic(), self._clock.now()
        self._due_since = {task.purpose: self._due_since.get(task.purpose, now) for task in due}
        urgent = [task for task in due if task.deadline]
        has_reserve = not urgent or await self._has_live_cluster()
        budget = await self._budget(has_reserve)
        await self._watch_deadlines(urgent, budget)
        has_sent = False
        for task in sorted(due, key=lambda task: task.deadline.at if task.deadline else math.inf):
            if not (self._has_waited(task) and budget.allows(task)):
                continue
            # A lagging node may not show the effect of a mined transaction yet.
            if not await due[task].is_still_due(task) or await self._is_mined(task):
                continue
            try:
                has_sent |= await self._send(task)
            except _StillPending:
                return True
            budget = await self._budget(has_reserve)
        return has_sent

    async def _send(self, task: Task) -> bool:
        """Send a task, and wait until it is mined. Return False if it was not signed, as happens
        while gas is too expensive. Raises _StillPending."""
        assert task.step.to is not None
        call = Call(task.purpose, task.step.to, task.step.data)
        nonce = await self._client.nonce_of(self.address)
        give_up_at = monotonic() + _PATIENCE_SECONDS
        while monotonic() < give_up_at:
            await self._sender.advance(call)
            if not await self._sender.store.signed_with(self.address, nonce):
                return False
            await asyncio.sleep(self._client.pace(*_FOLLOW_SECONDS))
            if await self._client.nonce_of(self.address) != nonce:
                await self._sender.record_outcomes()
                return True
        raise _StillPending

    async def _has_live_cluster(self) -> bool:
        """Whether any cluster has gone live, and so can have income to distribute."""
        registry = self._platform.registry
        ids = range(1, await registry.cluster_count() + 1)
        statuses = await read_each(registry, "statusOf", of=ids, block="latest")
        return any(status >= ClusterStatus.LIVE for status in statuses.values())

    async def _watch_deadlines(self, tasks: Sequence[Task], budget: Budget) -> None:
        settings = self._settings
        now = self._clock.now()
        warnings: list[str] = []
        if unsent := [task for task in tasks if task.purpose not in self._mined_today]:
            capacity = Capacity(
                budget=budget,
                balance_wei=await self._client.balance_of(self.address),
                gas_price=await gas_price(self._client),
                max_gas_price=settings.max_fee_per_gas,
                starts_at=now + math.ceil(settings.poll_seconds) + settings.turn_s,
            )
            warnings += capacity.warnings(unsent)
        is_new = len(warnings) > len(self._deadline_warnings)
        if is_new or now >= self._warned_at + _WARNING_SECONDS:
            self._warned_at = now
            for warning in warnings:
                _log.warning("deadline at risk", reason=warning)
        self._deadline_warnings = warnings
        self.metrics.deadlines_at_risk.set(len(warnings))

    def _has_waited(self, task: Task) -> bool:
        real_since, clock_since = self._due_since[task.purpose]
        is_my_turn = monotonic() >= real_since + self._turn(task)
        return is_my_turn and self._clock.now() >= clock_since + task.after_seconds

    def _turn(self, task: Task) -> int:
        """Return this keeper's delay for a task, in seconds. Each keeper gets a different one."""
        if self._settings.turn_s == 0:
            return 0
        digest = keccak256(f"{self.address}/{task.purpose}".encode())
        return int.from_bytes(digest) % self._settings.turn_s

    async def _is_mined(self, task: Task) -> bool:
        # A reorganisation may have removed the block: then the task is due again.
        await self._sender.refresh_outcomes(task.purpose)
        known = await self._sender.store.of(task.purpose)
        return any(tx.state is TransactionState.MINED for tx in known)

    async def _budget(self, has_reserve: bool) -> Budget:
        """Add up the fees of the last 24 hours. Log a warning when they reach the budget."""
        recent = await self._sender.store.since(self._clock.now_ms() - DAY_MS)
        self._mined_today = {tx.purpose for tx in recent if tx.state is TransactionState.MINED}
        self._costs = {tx.hash: self._costs[tx.hash] for tx in recent if tx.hash in self._costs}
        for tx in recent:
            is_known = tx.hash in self._costs or tx.state is TransactionState.DISPLACED
            if not is_known and (receipt := await self._client.receipt(tx.hash)):
                self._costs[tx.hash] = receipt.cost
        distributions = (tx for tx in recent if tx.purpose.startswith(DISTRIBUTION_PURPOSES))
        budget = Budget(
            limit_wei=self._settings.day_wei,
            spent_wei=sum(self._costs.values()),
            distributions_wei=sum(self._costs.get(tx.hash, 0) for tx in distributions),
            has_reserve=has_reserve,
        )
        self.metrics.budget(budget.spent_wei, budget.limit_wei)
        if budget.is_used_up and not self._is_over_budget:
            _log.warning(
                "daily budget for fees is used up",
                spent_wei=budget.spent_wei,
                limit_wei=budget.limit_wei,
            )
        self._is_over_budget = budget.is_used_up
        return budget
