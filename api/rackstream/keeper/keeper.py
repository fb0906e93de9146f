"""The keeper's work.

1. Find what is due (`tasks`, `lease_tasks`, `share_loan_tasks`).
2. Wait for this keeper's turn: each task has its own delay for each keeper, up to `turn_seconds`.
   Whoever comes first does it, and the others find that it is no longer due.
3. Send the transaction if the fees of the last 24 hours leave room for it, and keep it going until
   it is mined.

A process that is killed loses nothing: what is due is read from the chain, and a transaction is
stored before it is sent. Doing a task twice costs gas and moves no money twice.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import httpx
import structlog

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterRegistry, Waterfall
from rackstream.chain.deployments import Deployment
from rackstream.clock import Clock
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.errors import ChainError, NotStarted, RackstreamError, StoreUnavailable, Unavailable
from rackstream.features.leases.contract import Leases
from rackstream.keeper.finance_watch import FinanceWatch
from rackstream.keeper.lease_tasks import LeaseTaskFinder
from rackstream.keeper.metrics import Metrics
from rackstream.keeper.planned_gas import planned_day
from rackstream.keeper.share_loan_tasks import ShareLoanTaskFinder
from rackstream.keeper.tasks import Task, TaskFinder
from rackstream.service.lifecycle import run_service
from rackstream.service.transactions.balance import BalanceForecaster, watch_balance
from rackstream.service.transactions.sender import Sender
from rackstream.service.transactions.signers import LocalSigner
from rackstream.store.database import Database, DatabaseIdentity
from rackstream.store.transactions import TransactionState, TransactionStore
from rackstream.types import Digest

_log = structlog.get_logger(__name__)

_DAY_MS: Final = 86_400_000

_FOLLOW_SECONDS: Final = 0.5
"""Between two looks at a transaction that is not mined yet."""

_NODES_SECONDS: Final = 15.0


@dataclass(frozen=True, slots=True)
class KeeperConfig:
    """A keeper's settings. `signer` pays for the transactions."""

    signer: Signer
    rpc_urls: tuple[str, ...]
    deployment: Deployment
    database_url: str
    clock: Clock
    look_seconds: float
    turn_seconds: int
    interval_seconds: int
    least_usd6: int
    least_coverage_bps: int
    reporter_urls: tuple[str, ...]
    lease_hours: int
    share_loan_hours: int
    max_fee_per_gas: int
    day_wei: int


class Keeper:
    """One keeper. `run` starts it, waiting for node and database, and keeps it going."""

    def __init__(self, config: KeeperConfig) -> None:
        self._config = config
        deployment = config.deployment
        self.address = config.signer.address
        self.metrics = Metrics()
        self._client = client = ChainClient(
            *config.rpc_urls, chain_id=deployment.chain_id, origin=deployment.origin
        )
        self._database = Database(config.database_url)
        self._transactions = TransactionStore(self._database)
        self._waterfall = Waterfall(client, deployment.address_of("Waterfall"))
        self._finder = TaskFinder(
            client=client,
            deployment=deployment,
            account=self.address,
            metrics=self.metrics,
            interval_seconds=config.interval_seconds,
            least_usd6=config.least_usd6,
        )
        self._watch = FinanceWatch(
            client,
            deployment,
            metrics=self.metrics,
            least_coverage_bps=config.least_coverage_bps,
        )
        self._http = httpx.AsyncClient(limits=httpx.Limits(max_connections=None))
        self._lease_tasks: LeaseTaskFinder | None = None
        if (leases := deployment.find(Leases.ABI)) is not None:
            self._lease_tasks = LeaseTaskFinder(
                Leases(client, leases.address),
                deployment,
                http=self._http,
                reporter_urls=config.reporter_urls,
                account=self.address,
                metrics=self.metrics,
                every_hours=config.lease_hours,
                least_usd6=config.least_usd6,
            )
        self._share_loans = ShareLoanTaskFinder(
            client,
            deployment,
            account=self.address,
            metrics=self.metrics,
            every_hours=config.share_loan_hours,
            least_usd6=config.least_usd6,
        )
        self._sender = Sender(
            account=LocalSigner(config.signer),
            client=client,
            clock=config.clock,
            store=self._transactions,
            metrics=self.metrics,
            max_fee_per_gas=config.max_fee_per_gas,
        )
        registry = ClusterRegistry(client, deployment.address_of("ClusterRegistry"))
        self._balance = BalanceForecaster(
            client=client,
            account=self.address,
            transactions=self._transactions,
            plan=lambda: planned_day(registry, config.interval_seconds),
            max_fee_per_gas=config.max_fee_per_gas,
            day_limit_wei=config.day_wei,
        )
        # By purpose, when a task was first seen to be due: the loop's time, and the clock's.
        self._due_since: dict[str, tuple[float, int]] = {}
        # Fees of mined transactions, which do not change.
        self._costs: dict[Digest, int] = {}
        self._is_over_budget = False
        self._is_started = False

    async def run(self) -> None:
        """Work until cancelled. Raises ConfigurationError for what does not pass by itself."""
        try:
            await run_service(
                start=self._start,
                loops={
                    "tasks": self._run,
                    # Apart from the tasks: income is distributed even if these are delayed.
                    "search": lambda: self._repeat(self._finder.search, "the search of events"),
                    "watch": lambda: self._repeat(self._watch.look, "the look at loans"),
                    "leases": lambda: self._repeat(self._look_at_leases, "the look at leases"),
                    "share-loans": lambda: self._repeat(
                        self._share_loans.look, "the look at share loans"
                    ),
                    "nodes": self._check_nodes,
                    "balance": lambda: watch_balance(
                        self._balance, self._config.clock, self.metrics
                    ),
                },
                metrics=self.metrics,
                lock=self._database.lock,
            )
        finally:
            await self._http.aclose()
            await self._client.close()
            await self._database.close()

    async def failures(self) -> dict[str, str]:
        """What prevents the keeper from working now, by subject."""
        if not self._is_started:
            return {"start": NotStarted("not connected yet").message}
        found = {}
        try:
            await self._database.ping()
        except StoreUnavailable as error:
            found["database"] = error.message
        try:
            if await self._client.balance_of(self.address) == 0:
                found["balance"] = f"{self.address} cannot pay for transactions"
        except RackstreamError as error:
            found["chain"] = error.message
        return found

    @property
    def warnings(self) -> tuple[str, ...]:
        """What people have to look at. The keeper itself can work."""
        of_leases = self._lease_tasks.warnings if self._lease_tasks else ()
        return self._watch.warnings + of_leases + self._share_loans.warnings

    async def _start(self) -> None:
        deployment = self._config.deployment
        await self._client.connect()
        await self._database.open()
        origin = await self._client.block(deployment.contracts["Waterfall"].block)
        await self._database.bind(
            DatabaseIdentity(
                self.address, deployment.chain_id, self._waterfall.address, Digest(origin.hash)
            )
        )
        self._is_started = True
        _log.info("started", chain=deployment.chain_id)

    async def _run(self) -> None:
        while True:
            try:
                is_sending = await self.work()
            except (Unavailable, ChainError) as error:
                _log.warning("waiting for the chain", reason=error.message)
                is_sending = False
            await asyncio.sleep(_FOLLOW_SECONDS if is_sending else self._config.look_seconds)

    async def _repeat(self, step: Callable[[], Awaitable[None]], what: str) -> None:
        while True:
            try:
                await step()
            except (Unavailable, ChainError) as error:
                _log.warning(f"{what} is delayed", reason=error.message)
            await asyncio.sleep(self._config.look_seconds)

    async def _look_at_leases(self) -> None:
        if self._lease_tasks is not None:
            await self._lease_tasks.look()

    async def work(self) -> bool:
        """One step; whether a transaction is on its way."""
        await self._sender.record_outcomes()
        due = [task async for task in self._finder.due()]
        if self._lease_tasks is not None:
            due += await self._lease_tasks.due()
        due += await self._share_loans.due()
        now = asyncio.get_running_loop().time(), self._config.clock.now()
        self._due_since = {
            task.call.purpose: self._due_since.get(task.call.purpose, now) for task in due
        }
        for task in due:
            since = self._due_since[task.call.purpose]
            if now[0] < since[0] + self._turn(task) or now[1] < since[1] + task.after_seconds:
                continue
            if await self._is_mined(task):
                # The node that was asked does not show it yet.
                continue
            spent = await self._spent_wei()
            if spent >= self._config.day_wei:
                return False
            if task.can_wait and 2 * spent >= self._config.day_wei:
                continue
            await self._sender.advance(task.call)
            return True
        return False

    def _turn(self, task: Task) -> int:
        """Seconds from when a task is due until it is this keeper's turn."""
        if self._config.turn_seconds == 0:
            return 0
        digest = keccak256(f"{self.address}/{task.call.purpose}".encode())
        return int.from_bytes(digest) % self._config.turn_seconds

    async def _is_mined(self, task: Task) -> bool:
        # A reorganisation may have removed the block: then the task is due again.
        await self._sender.refresh_outcomes(task.call.purpose)
        known = await self._transactions.of(task.call.purpose)
        return any(one.state is TransactionState.MINED for one in known)

    async def _spent_wei(self) -> int:
        """The fees of the last 24 hours. Logged when they reach the budget."""
        since = self._config.clock.now_ms() - _DAY_MS
        recent = [one.hash for one in await self._transactions.since(since)]
        self._costs = {one: self._costs[one] for one in recent if one in self._costs}
        for one in recent:
            receipt = None if one in self._costs else await self._client.receipt(one)
            if receipt is not None:
                self._costs[one] = receipt.cost
        spent, limit = sum(self._costs.values()), self._config.day_wei
        self.metrics.budget(spent, limit)
        is_over = spent >= limit
        if is_over and not self._is_over_budget:
            _log.warning("daily budget for fees is used up", spent_wei=spent, limit_wei=limit)
        self._is_over_budget = is_over
        return spent

    async def _check_nodes(self) -> None:
        while True:
            with suppress(RackstreamError):
                await self._client.check()
            await asyncio.sleep(_NODES_SECONDS)
