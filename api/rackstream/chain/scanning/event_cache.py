"""Keeps a deployment's old events on disk, so that a machine reads each block from a node once.

Scanning is slow, because some providers allow only 500 blocks per request. To avoid a second scan,
each request fetches the events of all the platform's contracts, not only those that a caller wants.

All commands and services of a user share one SQLite file. It holds only public data, and can be
deleted at any time. A damaged file is rebuilt, and so is one with a proven gap. If none can be
used, events come from the node.
"""

import asyncio
import json
import sqlite3
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import cached_property
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final, Protocol

from platformdirs import user_cache_path

from rackstream.base.concurrency import cancel
from rackstream.base.files.presence import exists
from rackstream.chain.block_time import SETTLED, Span
from rackstream.chain.call_program import CodeRunner
from rackstream.chain.deployments import Deployment
from rackstream.chain.log_reader import MAX_ADDRESSES, WINDOW_BLOCKS, LogFilter
from rackstream.chain.scanning.cluster_contracts import cluster_contracts
from rackstream.chain.scanning.event_tables import (
    SCHEMA,
    add_span,
    gap_around,
    has_log,
    load_page,
    store_logs,
)
from rackstream.chain.scanning.rescans import Rescans
from rackstream.chain.views import Block, Log
from rackstream.domain.errors import (
    ChainError,
    EventsUnavailable,
    NodeRefused,
    RackstreamError,
    Unavailable,
)
from rackstream.domain.types import Address

_ALIGNED_BLOCKS: Final = 256
"""The cached range is extended in steps of this many blocks, not with every new block."""

_SEARCH_BLOCKS: Final = 20_000
"""Before a scan of this many blocks, it is worth looking up all clusters' contracts, or a
contract's creation block. A shorter range is cheaper to scan again."""

_QUIET_REQUESTS: Final = 20
_PROGRESS_SECONDS: Final = 5.0


class EventSource(CodeRunner, Protocol):
    """The part of a chain client that the cache uses. `newest` is -1 until a block is read."""

    @property
    def newest(self) -> int: ...

    @property
    def hosts(self) -> str: ...

    def note_gap(self) -> None: ...

    async def block(self, which: int | str = "latest") -> Block: ...

    async def blocks_in(self, span: Span, /) -> int: ...

    async def code_at(self, address: Address, at: int | str = "latest") -> bytes: ...

    async def read_logs(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]: ...

    async def read_compared_logs(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]: ...


def path_of(deployment: Deployment) -> Path:
    origin = deployment.origin.tx_hash[2:18] if deployment.origin else "none"
    return user_cache_path("rackstream") / f"events-1-{deployment.chain_id}-{origin}.sqlite"


def copy(source: Path, target: Path) -> None:
    """Copy one cache file over another. Both may be in use. Raises sqlite3.Error."""
    target.parent.mkdir(parents=True, exist_ok=True)
    with closing(sqlite3.connect(source)) as old, closing(sqlite3.connect(target)) as new:
        old.backup(new)


class EventCache:
    """Caches a deployment's old events in SQLite. The stablecoin's events are left out, because
    there are too many. The callback `say` receives progress messages. Unless `is_shared`, the cache
    starts empty and is deleted when it is closed."""

    def __init__(
        self,
        client: EventSource,
        deployment: Deployment,
        say: Callable[[str], None],
        *,
        is_shared: bool,
    ) -> None:
        assert deployment.origin is not None
        self._client = client
        self._deployment = deployment
        self._folder = None if is_shared else TemporaryDirectory(prefix="rackstream-")
        self._path = Path(self._folder.name, "events") if self._folder else path_of(deployment)
        self._say = say
        self._stablecoin = deployment.stablecoin
        self._first_block = min(record.block for record in deployment.contracts.values())
        self._origin = deployment.origin.address
        recorded = (record.address for record in deployment.released.values())
        self._known = {address: None for address in recorded if address != self._stablecoin}
        self._checked_until = self._kept_until = self._listed_until = self._filled_until = -1
        self._tip: Block | None = None
        self._searched: set[Address] = set()
        self._filling: asyncio.Task[None] | None = None
        self._is_usable = True
        self._is_rebuilt = False
        self._rescans = Rescans(client.hosts)
        self._has_warned = False
        self._requests = 0
        self._say_at = 0.0
        self._turn = asyncio.Lock()

    @cached_property
    def _database(self) -> sqlite3.Connection:
        self._path.parent.mkdir(parents=True, exist_ok=True)
        # A notebook runs each of the library's calls in another thread.
        database = sqlite3.connect(self._path, timeout=10, check_same_thread=False)
        try:
            database.executescript(SCHEMA)
            addresses = database.execute("SELECT DISTINCT address FROM spans").fetchall()
        except sqlite3.Error:
            database.close()
            raise
        self._known |= dict.fromkeys(address for (address,) in addresses)
        return database

    async def close(self) -> None:
        if self._filling is not None:
            await cancel(self._filling)
        self._disconnect()
        if self._folder is not None:
            self._folder.cleanup()

    def _disconnect(self) -> None:
        # Reading the property would open the database.
        database = vars(self).pop("_database", None)
        if database is not None:
            database.close()

    async def read(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]:
        """Read events from the start of a block range, or from its end if `is_newest_first`. The
        call may stop before it has covered the whole range. Returns the events and the number of
        blocks read. Raises the errors of `ChainClient.read_logs`."""
        client = self._client
        newest = await self._newest()
        is_cacheable = bool(wanted.addresses) and self._stablecoin not in wanted.addresses
        if self._is_usable and is_cacheable and first <= newest:
            if is_newest_first and last > newest:
                # The node serves the blocks above the cache. The next call continues in the cache.
                first = newest + 1
            else:
                with self._guarded():
                    if await self._check(newest):
                        return await self._read(wanted, first, min(last, newest), is_newest_first)
        return await client.read_logs(wanted, first, last, is_newest_first)

    async def fill(self) -> None:
        """Scan the blocks that the cache lacks. A node without old events is no error here, because
        the caller may need none."""
        newest = await self._newest()
        first = self._first_block
        if not self._is_usable or newest < first or newest <= self._filled_until:
            return
        with self._guarded(), suppress(EventsUnavailable):
            while first <= newest and await self._check(newest):
                async with self._turn:
                    if span := self._spans_at(first).get(self._origin):
                        _, last = span
                    else:
                        last = await self._fetch(
                            [self._origin], first, newest, is_newest_first=False
                        )
                first = last + 1
        self._filled_until = newest

    async def fill_in_background(self, wait_seconds: float) -> None:
        """Start `fill` unless it is running, and wait for it for at most `wait_seconds`."""

        async def fill() -> None:
            # A reader that needs the events meets the same error, and reports it.
            with suppress(RackstreamError):
                await self.fill()

        if self._filling is None or self._filling.done():
            self._filling = asyncio.create_task(fill())
            await asyncio.wait([self._filling], timeout=wait_seconds)

    async def keep_up(self) -> None:
        """Add new blocks to the cache, if it exists. A running service calls this, so that its next
        start and other commands on this machine have few blocks to fetch."""
        newest = await self._newest()
        if newest <= self._kept_until:
            return
        if not self._is_usable or not exists(self._path):
            return
        with self._guarded():
            query = "SELECT max(last) FROM spans WHERE address = ?"
            (last,) = self._database.execute(query, [self._origin]).fetchone()
            self._kept_until = newest
            self._requests = 0
            is_behind = last is not None and last < newest
            if not is_behind or self._turn.locked():
                return
            with suppress(Unavailable, ChainError):
                if await self._check(newest):
                    async with self._turn:
                        # After a long pause, each call catches up by one request.
                        self._kept_until = await self._fetch(
                            [self._origin], last + 1, newest, is_newest_first=False
                        )

    def repair(self, logs: Sequence[Log]) -> None:
        """Compare a new answer with the cache. If cached blocks lack one of its events, or number
        it differently, store the answer and `doubt` all else."""
        if not self._is_usable:
            return
        is_repaired = False
        with self._guarded(), self._database as database:
            cached = [log for log in logs if log.address in self._spans_at(log.block_number)]
            if not all(has_log(database, log) for log in cached):
                self._open_doubt()
                store_logs(database, cached)
                is_repaired = True
        if is_repaired:
            self._client.note_gap()

    def doubt(self) -> None:
        """Discard all events, because the node that left one out may have left out any other. If
        `Rescans` forbids a scan now, they are discarded as soon as it allows one."""
        if not self._is_usable:
            return
        is_discarded = False
        with self._guarded(), self._database as database:
            if database.execute("SELECT 1 FROM spans").fetchone():
                is_discarded = self._open_doubt()
        if is_discarded:
            self._client.note_gap()

    def worth_asking_again(self, blocks: range) -> range:
        """Shorten a range to its newest blocks, if these nodes have had their scans for today."""
        if self._is_usable:
            with self._guarded():
                if self._rescans.are_used_up(self._database):
                    return blocks[-WINDOW_BLOCKS:]
        return blocks

    def _open_doubt(self) -> bool:
        self._database.execute("REPLACE INTO doubt VALUES (1)")
        return self._discard_if_allowed()

    def _discard_if_allowed(self) -> bool:
        database = self._database
        if not self._rescans.start(database):
            if not self._has_warned:
                self._has_warned = True
                self._say(
                    "warning: the node has left out events repeatedly, so figures may be"
                    f" incomplete. Use another node. If this one is repaired, delete {self._path}"
                )
            return False
        for table in ("spans", "logs", "facts", "doubt"):
            database.execute(f"DELETE FROM {table}")  # noqa: S608
        self._filled_until = -1
        self._searched.clear()
        self._say("warning: a node left out or misnumbered events, so all are read again.")
        return True

    def recall(self, kind: str, log: Log) -> Any:
        query = "SELECT fact FROM facts WHERE block_hash = ? AND position = ? AND kind = ?"
        if self._is_usable:
            with self._guarded():
                row = self._database.execute(query, [log.block_hash, log.index, kind]).fetchone()
                if row is not None:
                    (fact,) = row
                    return json.loads(fact)
        return None

    def remember(self, kind: str, log: Log, fact: object) -> None:
        if self._is_usable:
            row = log.block_hash, log.index, kind, json.dumps(fact)
            with self._guarded(), self._database as database:
                database.execute("REPLACE INTO facts VALUES (?, ?, ?, ?)", row)

    async def tip(self, block: int) -> Block | None:
        """Return the newest block that may be cached, if any. The caller reads up to `block`."""
        newest = await self._newest()
        if newest < self._first_block:
            return None
        if self._tip is None or self._tip.number != newest:
            # A node may have deleted the block.
            with suppress(NodeRefused):
                self._tip = await self._client.block(newest)
        return self._tip

    async def _newest(self) -> int:
        """Return the newest block that may be cached. Later blocks could still be reorganised."""
        if self._client.newest < 0:
            await self._client.block()
        settled = self._client.newest - 2 * await self._client.blocks_in(SETTLED)
        return settled // _ALIGNED_BLOCKS * _ALIGNED_BLOCKS - 1

    @contextmanager
    def _guarded(self) -> Iterator[None]:
        """Suppress errors of the cache file. The first time that the file is damaged, delete it.
        After any other failure, stop using the cache."""
        try:
            yield
        except (sqlite3.Error, OSError) as error:
            code = getattr(error, "sqlite_errorcode", 0) & 0xFF
            # SQLite does not wait for a process that is creating the file. The next read retries.
            if code == sqlite3.SQLITE_BUSY:
                return
            self._say(f"warning: all past events are read again, as {self._path} failed: {error}")
            is_damaged = code in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)
            if is_damaged and not self._is_rebuilt:
                self._delete()
            else:
                self._is_usable = False

    def _delete(self) -> None:
        self._disconnect()
        self._is_rebuilt = True
        self._checked_until = self._kept_until = self._filled_until = -1
        for suffix in ("-wal", "-shm", ""):
            with suppress(OSError):
                Path(f"{self._path}{suffix}").unlink()

    async def _check(self, newest: int) -> bool:
        """Verify the cache against the chain, and clear it after a reorganisation or an open doubt.
        Returns False if the node lacks the block needed to tell."""
        if newest <= self._checked_until:
            return True
        database = self._database
        client = self._client
        tip = database.execute("SELECT block, hash FROM tip").fetchone()
        tip_number, tip_hash = tip or (-1, None)
        if tip_number > client.newest:
            return False
        is_valid = False
        if tip is not None:
            try:
                on_chain = await client.block(tip_number)
            except NodeRefused:
                return False
            is_valid = on_chain.hash == tip_hash
        if not is_valid or tip_number < newest:
            block = await client.block(newest)
            with database:
                # Another process may have started the cache meanwhile. It then reads again.
                database.execute("DELETE FROM tip")
                if not is_valid:
                    database.execute("DELETE FROM spans")
                    database.execute("DELETE FROM logs")
                database.execute("INSERT INTO tip VALUES (?, ?)", [block.number, block.hash])
        with database:
            if database.execute("SELECT 1 FROM doubt").fetchone():
                self._discard_if_allowed()
        self._checked_until = newest
        return True

    async def _read(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]:
        # Readers that wait for their turn get their events from the same requests.
        self._known |= dict.fromkeys(wanted.addresses)
        async with self._turn:
            await self._skip_until_creation(wanted.addresses, first, last)
            while (found := self._load(wanted, first, last, is_newest_first)) is None:
                await self._fetch(wanted.addresses, first, last, is_newest_first)
        # Loading a page never waits, so other tasks need a turn.
        await asyncio.sleep(0)
        return found

    async def _skip_until_creation(
        self, addresses: Sequence[Address], first: int, last: int
    ) -> None:
        """Mark the blocks before each new contract's creation as cached, so that a new cluster does
        not cause a scan of the whole history. This works only if the node keeps old state."""
        cached = self._spans_at(first)
        new = set(addresses) - cached.keys() - self._searched
        is_worth_searching = last - first >= _SEARCH_BLOCKS * len(new)
        if self._origin not in cached or not is_worth_searching:
            return
        self._searched |= new
        for address in new:
            with suppress(NodeRefused, Unavailable):
                absent = await self._last_block_without(address, first, last)
                # A node that has deleted the block's state may answer that no code exists.
                if absent >= first and await self._client.code_at(self._origin, absent):
                    with self._database as database:
                        add_span(database, address, 0, absent)

    async def _last_block_without(self, address: Address, first: int, last: int) -> int:
        """Find the range's last block that lacks a contract. Return `first - 1` if all have it."""
        absent = first - 1
        present = last + 1
        while present - absent > 1:
            middle = (absent + present) // 2
            if await self._client.code_at(address, middle):
                present = middle
            else:
                absent = middle
        return absent

    def _spans_at(self, block: int) -> dict[Address, tuple[int, int]]:
        """Map each address that is cached at `block` to the first and last block of its span."""
        query = "SELECT address, first, last FROM spans WHERE ? BETWEEN first AND last"
        rows = self._database.execute(query, [block])
        return {address: (first, last) for address, first, last in rows}

    def _load(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int] | None:
        """Read events from the cache. Returns None if the block to start from is not cached."""
        start = last if is_newest_first else first
        with self._database as database:
            database.execute("BEGIN")
            spans = self._spans_at(start)
            if any(address not in spans for address in wanted.addresses):
                return None
            starts, ends = zip(*(spans[address] for address in wanted.addresses), strict=True)
            if is_newest_first:
                first = max(first, *starts)
            else:
                last = min(last, *ends)
            return load_page(
                database, wanted, first=first, last=last, is_newest_first=is_newest_first
            )

    async def _fetch(
        self, needed: Sequence[Address], first: int, last: int, is_newest_first: bool
    ) -> int:
        """Fetch and cache as many blocks as one request allows. Return the highest block number."""
        client = self._client
        if last - first >= _SEARCH_BLOCKS and self._listed_until < self._checked_until:
            found = await cluster_contracts(client, self._deployment, client.newest)
            self._known |= dict.fromkeys(found)
            self._listed_until = self._checked_until
        start = last if is_newest_first else first
        cached = self._spans_at(start)
        missing = next((address for address in needed if address not in cached), needed[0])
        first, last = gap_around(self._database, missing, start, first=first, last=last)
        others = (address for address in self._known if address not in cached)
        max_addresses = max(MAX_ADDRESSES, len(needed))
        addresses = list(dict.fromkeys([*needed, *others]))[:max_addresses]
        wanted = LogFilter(addresses, [])
        logs, count = await client.read_compared_logs(wanted, first, last, is_newest_first)
        if is_newest_first:
            first = last - count + 1
        else:
            last = first + count - 1
        with self._database as database:
            store_logs(database, logs)
            for address in addresses:
                add_span(database, address, first, last)
        self._show_progress(missing)
        return last

    def _show_progress(self, address: Address) -> None:
        self._requests += 1
        now = time.monotonic()
        if self._requests > _QUIET_REQUESTS and now >= self._say_at:
            query = "SELECT sum(last - first + 1) FROM spans WHERE address = ?"
            (kept,) = self._database.execute(query, [address]).fetchone()
            total = max(self._checked_until - self._first_block + 1, kept)
            resumes = "" if self._folder else " They are kept, also if you interrupt this."
            self._say(f"Reading past events: {kept:,} of at most {total:,} blocks.{resumes}")
            self._say_at = now + _PROGRESS_SECONDS
