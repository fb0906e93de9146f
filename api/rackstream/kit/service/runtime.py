"""The parts that the reporter, the gateway, the keeper and the admission service have in common.

1. The process locks the service's database while it runs, so no second process can use it.
2. Background loops watch the service's health, its chain nodes and its account's gas balance.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.concurrency import task_group
from rackstream.base.settings.common import ServiceSettings
from rackstream.base.store.database import Database
from rackstream.base.store.transactions import TransactionStore
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord
from rackstream.domain.errors import ConfigurationError, RackstreamError, StoreUnavailable
from rackstream.domain.types import Address
from rackstream.kit.service.health import chain_failure, disk_failure
from rackstream.kit.service.lifecycle import Loop, identity_of, retry_start, supervise
from rackstream.kit.service.metrics import SendingMetrics
from rackstream.kit.service.transactions.balance import BalanceForecaster, PlannedDay, watch_balance
from rackstream.kit.service.transactions.sender import Sender
from rackstream.kit.service.transactions.signers import SigningAccount

_HEALTH_SECONDS: Final = 15.0
_NODES_SECONDS: Final = 15.0

_Failures = Callable[[], Awaitable[Mapping[str, str]]]


class Runtime:
    """Runs a service that has a database and sends transactions. `account` pays for the gas.

    `plan` and `day_limit_wei` are passed to `BalanceForecaster`. `turn` is passed to `Sender`.
    """

    def __init__(
        self,
        settings: ServiceSettings,
        account: SigningAccount,
        client: ChainClient,
        database: Database,
        clock: Clock,
        metrics: SendingMetrics,
        *,
        plan: Callable[[], Awaitable[PlannedDay]],
        day_limit_wei: int | None = None,
        turn: Callable[[], AbstractAsyncContextManager[None]] = nullcontext,
    ) -> None:
        self._client = client
        self._database = database
        self._clock = clock
        self._metrics = metrics
        self._data_dir = settings.data_dir
        transactions = TransactionStore(database)
        self._balance = BalanceForecaster(
            client=client,
            account=account.address,
            transactions=transactions,
            plan=plan,
            max_fee_per_gas=settings.max_fee_per_gas,
            day_limit_wei=day_limit_wei,
        )
        self.sender = Sender(
            account=account,
            client=client,
            clock=clock,
            store=transactions,
            metrics=metrics,
            max_fee_per_gas=settings.max_fee_per_gas,
            turn=turn,
            on_unpaid=self._balance.is_doubted.set,
        )
        metrics.watch_chain(client)

    async def run(
        self,
        start: Callable[[], Awaitable[None]],
        loops: Mapping[str, Loop],
        failures: _Failures,
        *,
        on_wait: Callable[[RackstreamError], None] = lambda _: None,
        after_node_check: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        """Start the service and run its loops until cancelled.

        `start` is retried while the database or the chain node is unavailable, and `on_wait` is
        called with each error. `failures` is a function that runs the readiness checks.

        Raises:
            ConfigurationError: Retrying cannot help: the node is on another chain, or the database
                belongs to another account or is in use by another process.
        """
        loops = {
            **loops,
            "health": lambda: self._watch_health(failures),
            "nodes": lambda: self._watch_nodes(after_node_check),
            "balance": lambda: watch_balance(self._balance, self._clock, self._metrics),
        }
        await retry_start(start, on_wait)
        async with task_group(ConfigurationError) as group:
            group.create_task(supervise(loops, self._metrics), name="work")
            # This ends only with an error, when another process has taken the database.
            group.create_task(self._database.lock.keep(), name="database-lock")

    async def open(self) -> None:
        """Connect to the node and open the database."""
        await self._client.connect()
        await self._database.open()

    async def bind(self, owner: Address, contract: ContractRecord) -> None:
        """Tie the database to this account and contract. Raises ConfigurationError if it belongs to
        others."""
        await self._database.bind(await identity_of(self._client, owner, contract))

    async def close(self) -> None:
        await self._client.close()
        await self._database.close()

    async def failures(self) -> dict[str, str]:
        """Check chain, balance, disk and database. Return the failure messages by check name."""
        found = {
            "chain": await chain_failure(self._client),
            "balance": self._balance.failure,
            "disk": disk_failure(self._data_dir),
        }
        try:
            await self._database.ping()
        except StoreUnavailable as error:
            found["database"] = error.message
        return {check: failure for check, failure in found.items() if failure}

    async def _watch_health(self, failures: _Failures) -> None:
        while True:
            self._metrics.failing(await failures())
            await asyncio.sleep(_HEALTH_SECONDS)

    async def _watch_nodes(self, then: Callable[[], Awaitable[None]] | None) -> None:
        client = self._client
        while True:
            # Ignore failures here: the loops that need a node report them.
            with suppress(RackstreamError):
                await client.check()
            if then is not None:
                with suppress(RackstreamError):
                    await then()
            await asyncio.sleep(
                client.pace(_NODES_SECONDS, _NODES_SECONDS if client.nodes[1:] else 120)
            )
