"""Writes charges and receipts to the database, batching many requests into one transaction.

New entries queue up while a transaction commits, so commit latency does not limit throughput. Each
commit costs CPU time, so a busy journal pauses between commits.

When a commit fails, its outcome is unknown. Every request that waited for it fails, and nothing is
written until `on_failure` has reloaded the state from the database.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

import structlog

from rackstream.base.store.journal import JournalEntry, JournalStore
from rackstream.domain.errors import StoreUnavailable
from rackstream.domain.types import Address

_log = structlog.get_logger(__name__)

_PAUSE_SECONDS: Final = 0.5
_TIMEOUT_SECONDS: Final = 10.0

# The maximum entries per transaction. Further entries wait for the next transaction.
_MAX_ENTRIES: Final = 512

# After a commit with more entries than this, the journal pauses in proportion to their number.
_BUSY_ENTRIES: Final = 4
_INTERVAL_SECONDS_AN_ENTRY: Final = 0.006
_MAX_INTERVAL_SECONDS: Final = 0.04

type Finish = Callable[[JournalEntry], JournalEntry]
"""Completes an entry just before its commit."""


class _Write(NamedTuple):
    entry: JournalEntry
    finish: Finish | None
    written: asyncio.Future[None]

    def finished_entry(self) -> JournalEntry:
        return self.entry if self.finish is None else self.finish(self.entry)


class Journal:
    """Writes all charges and receipts; nothing else may. `run` is the background loop."""

    def __init__(self, store: JournalStore, on_failure: Callable[[], Awaitable[None]]) -> None:
        self._store = store
        self._on_failure = on_failure
        self._waiting: list[_Write] = []
        self._writing: list[_Write] = []
        self._wake = asyncio.Event()
        # Receipts of answers in progress. Any other open receipt belongs to an interrupted answer.
        self._in_progress: set[bytes] = set()
        self.failure: StoreUnavailable | None = None

    def require_working(self) -> None:
        """Raise StoreUnavailable while charges cannot be written, so that no new request starts."""
        if self.failure is not None:
            raise self.failure

    async def write(self, entry: JournalEntry, finish: Finish | None = None) -> None:
        """Write `entry` durably. If this raises StoreUnavailable, the entry may still be stored."""
        self.require_working()
        if entry.receipt.is_open:
            self._in_progress.add(entry.receipt.id)
        written: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.append(_Write(entry, finish, written))
        self._wake.set()
        await written

    def unwritten_payers(self) -> set[Address]:
        return {write.entry.receipt.payer for write in self._writing + self._waiting}

    def ended(self, receipt_id: bytes) -> None:
        """Mark an answer as no longer in progress."""
        self._in_progress.discard(receipt_id)

    async def run(self) -> None:
        if self.failure is not None:
            await self._recover()
        clock = asyncio.get_running_loop()
        while True:
            await self._wake.wait()
            batch = self._waiting[:_MAX_ENTRIES]
            self._waiting = self._waiting[_MAX_ENTRIES:]
            interval = min(len(batch) * _INTERVAL_SECONDS_AN_ENTRY, _MAX_INTERVAL_SECONDS)
            self._writing = batch
            next_at = clock.time() + interval
            if not self._waiting:
                self._wake.clear()
            try:
                async with asyncio.timeout(_TIMEOUT_SECONDS):
                    await self._store.write([write.finished_entry() for write in batch])
            except Exception as error:  # noqa: BLE001 - the requests must not wait for ever
                self._fail(batch, error)
                await self._recover()
                continue
            finally:
                self._writing = []
            for *_, written in batch:
                if not written.done():
                    written.set_result(None)
            # After a full batch, more entries are probably waiting, so there is no pause.
            should_pause = _BUSY_ENTRIES < len(batch) < _MAX_ENTRIES
            if should_pause and clock.time() < next_at:
                await asyncio.sleep(next_at - clock.time())

    def _fail(self, batch: list[_Write], error: Exception) -> None:
        _log.error("charges cannot be written", exc_info=error)
        # Customers see this message, so the cause goes only to the log.
        self.failure = StoreUnavailable("the gateway cannot record charges; contact its operator")
        self._wake.clear()
        batch = batch + self._waiting
        self._waiting = []
        for *_, written in batch:
            if not written.done():
                written.set_exception(self.failure)

    async def _close_open(self) -> None:
        """Close all open receipts except those of answers in progress. Repeat if one of those
        answers ends meanwhile."""
        while True:
            live = set(self._in_progress)
            await self._store.close_open(live)
            if live <= self._in_progress:
                return

    async def _recover(self) -> None:
        while self.failure is not None:
            await asyncio.sleep(_PAUSE_SECONDS)
            try:
                async with asyncio.timeout(_TIMEOUT_SECONDS):
                    await self._on_failure()
                    await self._close_open()
            except (StoreUnavailable, TimeoutError) as again:
                _log.warning("charges cannot be written yet", reason=str(again))
            else:
                self.failure = None
        _log.info("charges can be written again")
