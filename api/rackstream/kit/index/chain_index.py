"""Keeps the index of past events up to date while the web pages run.

1. Migrate the database, and check that it belongs to this deployment.
2. Follow the chain (`indexer.py`) and spot-check accounts against the contracts (`comparison.py`).

Several processes can share a database. Only one writes; if the writer exits, another takes over.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.base.concurrency import cancel
from rackstream.base.store.chain_index import ChainIndexStore, IndexBatch
from rackstream.base.store.database import Database
from rackstream.base.store.errors import DatabaseBusy, DatabaseReadOnly
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import Block
from rackstream.domain.errors import NotStarted, StoreUnavailable
from rackstream.domain.revenue.stream.stream_attribution import NOBODY
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.kit.index.comparison import ACCOUNTS_PER_MINUTE, IndexComparison
from rackstream.kit.index.indexer import ChainIndexer
from rackstream.kit.index.metrics import IndexMetrics
from rackstream.kit.index.queries import IndexQueries
from rackstream.kit.service.lifecycle import identity_of, retry_start, supervise

_log = structlog.get_logger(__name__)

_PATIENCE_SECONDS: Final = 1.0
_RETRY_SECONDS: Final = 0.02

_REBUILD_SECONDS: Final = DAY_SECONDS
"""The shortest time between two rebuilds. A faulty node would otherwise cause endless ones."""

_STATE_BLOCKS: Final = 64
"""Spot checks pause if the index lags by more blocks than this. They read a contract's state at the
index's block, and nodes keep the state of only the last 128 blocks."""


@dataclass(frozen=True, slots=True)
class IndexStatus:
    """The index's progress. `block` is the last block indexed, if any. `behind_blocks` counts the
    final blocks still to read. `different_accounts` counts accounts that failed a spot check."""

    block: int | None
    behind_blocks: int
    different_accounts: int


class ChainIndex:
    """A database index of the platform's events. `running` updates it, and `queries` reads it."""

    def __init__(
        self,
        database_url: str,
        client: ChainClient,
        load_deployment: Callable[[], Deployment],
        *,
        depth: int | None,
        poll_seconds: float,
    ) -> None:
        """Set up the index. A block counts as final once `depth` blocks follow it."""
        self._database = Database(database_url)
        self._client = client
        self._load_deployment = load_deployment
        self._poll_seconds = poll_seconds
        self._fatal_errors: asyncio.Queue[BaseException] = asyncio.Queue()
        self._wake = asyncio.Event()
        self.metrics = IndexMetrics()
        self.metrics.watch_chain(client)
        self._store = ChainIndexStore(self._database)
        self._comparison = IndexComparison(client, self._store, self.metrics)
        self._indexer = ChainIndexer(
            client, load_deployment, self._store, depth=depth, on_batch=self._stored
        )
        self.metrics.watch(
            lambda: self._indexer.position_number, lambda: self._indexer.behind_blocks
        )
        self._is_open = False
        self._rebuild_at = 0.0
        # Whether callers should wait for the newest block. False while old events are read.
        self._is_prompt = False
        self.queries = IndexQueries(self._database, lambda: self._is_open)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Follow the chain until the `with` block ends, and then close the database."""
        work = asyncio.ensure_future(self._run())
        work.add_done_callback(self._ended)
        try:
            yield
        finally:
            await cancel(work)
            await self._database.close()

    async def raise_fatal_error(self) -> None:
        """Wait for a fatal error and raise it. Example: the database belongs to another
        deployment."""
        raise await self._fatal_errors.get()

    async def held_clusters(self, account: Address, block: Block) -> list[ClusterId] | None:
        """Return the clusters in which `account` has held shares at any time up to `block`.

        Returns None if the index disagrees with a contract, or needs over a second to reach
        `block`. After such a timeout, later calls return None without waiting, until the index has
        caught up.
        """
        if not self._is_open or self._comparison.different:
            return None
        try:
            async with asyncio.timeout(_PATIENCE_SECONDS):
                while True:
                    with suppress(NotStarted):
                        found = await self.queries.clusters_of(account, block.number)
                        self._is_prompt = True
                        return found
                    self._wake.set()
                    if not self._is_prompt:
                        return None
                    await asyncio.sleep(_RETRY_SECONDS)
        except TimeoutError, StoreUnavailable:
            self._is_prompt = False
            return None

    async def status(self) -> IndexStatus:
        """Read the index's status. Raises StoreUnavailable, or NotStarted before the migration."""
        if not self._is_open:
            raise NotStarted("the event index is not open yet: try again in a moment")
        await self._database.ping()
        position = await self._store.position()
        return IndexStatus(
            None if position is None else position.number,
            self._indexer.behind_blocks,
            len(self._comparison.different),
        )

    def _ended(self, task: asyncio.Future[None]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self._fatal_errors.put_nowait(error)

    async def _run(self) -> None:
        await retry_start(self._start, lambda _: None)
        await supervise({"follow": self._follow, "compare": self._compare}, self.metrics)

    async def _start(self) -> None:
        await self._indexer.find_target()
        await self._database.migrate()
        registry = self._load_deployment().contracts["ClusterRegistry"]
        # The index needs no account.
        await self._database.bind(await identity_of(self._client, NOBODY, registry))
        with suppress(DatabaseBusy, DatabaseReadOnly):
            await self._database.lock.acquire()
        self._is_open = True

    async def _follow(self) -> None:
        is_writer = True
        while True:
            try:
                await self._database.lock.acquire()
            except (DatabaseBusy, DatabaseReadOnly) as error:
                if is_writer:
                    _log.info("another process writes the index", reason=error.message)
                is_writer = False
                await self._indexer.observe()
            except StoreUnavailable:
                await self._indexer.find_target()
                raise
            else:
                is_writer = True
                await self._rebuild_if_different()
                await self._indexer.run_once()
            self._wake.clear()
            with suppress(TimeoutError):
                await asyncio.wait_for(self._wake.wait(), self._poll_seconds)

    async def _rebuild_if_different(self) -> None:
        """Empty an index that differs from a contract, since a node may have omitted events."""
        now = asyncio.get_running_loop().time()
        if self._comparison.different and now >= self._rebuild_at:
            _log.warning("all events are read again")
            self._client.doubt_cache()
            await self._store.roll_back(-1)
            self._rebuild_at = now + _REBUILD_SECONDS

    async def _compare(self) -> None:
        while True:
            await asyncio.sleep(self._client.pace(60 / ACCOUNTS_PER_MINUTE, 120))
            if self._indexer.behind_blocks <= _STATE_BLOCKS:
                await self._comparison.compare_next()

    def _stored(self, batch: IndexBatch) -> None:
        self.metrics.stored(len(batch.events))
        self._comparison.note(batch)
