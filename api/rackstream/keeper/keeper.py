"""The keeper's main loop, which sends the transactions that are due.

1. Find what is due (`finders.py`).
2. Wait for a delay of up to `turn_s`, which differs for each keeper and task. The keeper with the
   shortest delay does the task, and the others then find that it is no longer due.
3. Send the transaction if the gas budget for the last 24 hours allows it, and follow it up until it
   is mined.

Killing the process loses nothing: due tasks are read from the chain, and a transaction is stored
before it is sent. If a task is sent twice, gas is wasted, but nobody is paid twice.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

import httpx
import structlog

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.clock import Clock
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.errors import ChainError, Unavailable
from rackstream.keeper.finders import task_finders
from rackstream.keeper.metrics import Metrics
from rackstream.keeper.planned_gas import planned_day
from rackstream.kit.tasks import Task, TaskContext, TaskFinder
from rackstream.limited_http import AsyncLimitedClient
from rackstream.service.lifecycle import Loop
from rackstream.service.runtime import Runtime
from rackstream.service.transactions.sender import Call
from rackstream.service.transactions.signers import LocalSigner
from rackstream.settings import KeeperSettings
from rackstream.store.database import Database
from rackstream.store.transactions import TransactionState
from rackstream.types import Digest

_log = structlog.get_logger(__name__)

_DAY_MS: Final = 86_400_000

_FOLLOW_SECONDS: Final = 0.5
"""The seconds between two polls of a transaction that is not mined yet."""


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
        reporters = self._directory.reporter_urls if self._follows else settings.reporters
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
        # By purpose: when a task was first seen to be due, in loop time and in clock time.
        self._due_since: dict[str, tuple[float, int]] = {}
        # Fees of mined transactions, which do not change.
        self._costs: dict[Digest, int] = {}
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
        return await self._runtime.failures()

    @property
    def warnings(self) -> tuple[str, ...]:
        """Return the problems that need a person's attention, but do not stop the keeper."""
        return tuple(warning for finder in self._finders for warning in finder.warnings)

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
                self._client.pace(_FOLLOW_SECONDS, 5) if is_sending else self._settings.poll_seconds
            )
            await asyncio.sleep(pause)

    async def _search(self, loop: str) -> None:
        finders = [finder for finder in self._finders if loop == finder.LOOP]
        while True:
            await poll_each(finders)
            await asyncio.sleep(self._settings.poll_seconds)

    async def work(self) -> bool:
        """Send or follow up the first due task's transaction. Return False if there was none to
        send, or if the gas budget is spent."""
        await self._sender.record_outcomes()
        due = [task for finder in self._finders for task in await finder.due()]
        now = asyncio.get_running_loop().time(), self._clock.now()
        self._due_since = {task.purpose: self._due_since.get(task.purpose, now) for task in due}
        for task in due:
            since = self._due_since[task.purpose]
            if now[0] < since[0] + self._turn(task) or now[1] < since[1] + task.after_seconds:
                continue
            if await self._is_mined(task):
                # The transaction is mined, but a lagging node does not show its effect yet.
                continue
            spent = await self._spent_wei()
            if spent >= self._settings.day_wei:
                return False
            if task.can_wait and 2 * spent >= self._settings.day_wei:
                continue
            assert task.step.to is not None
            await self._sender.advance(Call(task.purpose, task.step.to, task.step.data))
            return True
        return False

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

    async def _spent_wei(self) -> int:
        """Return the fees of the last 24 hours. Log a warning when they reach the budget."""
        since = self._clock.now_ms() - _DAY_MS
        recent = [tx.hash for tx in await self._sender.store.since(since)]
        self._costs = {
            tx_hash: self._costs[tx_hash] for tx_hash in recent if tx_hash in self._costs
        }
        for tx_hash in recent:
            receipt = None if tx_hash in self._costs else await self._client.receipt(tx_hash)
            if receipt is not None:
                self._costs[tx_hash] = receipt.cost
        spent = sum(self._costs.values())
        limit = self._settings.day_wei
        self.metrics.budget(spent, limit)
        is_over = spent >= limit
        if is_over and not self._is_over_budget:
            _log.warning("daily budget for fees is used up", spent_wei=spent, limit_wei=limit)
        self._is_over_budget = is_over
        return spent
