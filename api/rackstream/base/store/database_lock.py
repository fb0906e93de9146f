"""The lock that lets one process at a time write to a database.

It is an advisory lock of a session that does nothing else. The process sends a heartbeat on that
session, and the server ends the session when the heartbeats stop.

A process that has lost the lock may not know it yet, and keep writing. These steps stop such
writes inside PostgreSQL, without relying on any clock:

1. The holder's session also holds a token: a lock with a key that only this process knows.
2. Each writing session takes a shared writers' lock, then checks that the token is held.
3. A new holder ends all sessions that have the writers' lock, and waits until they are gone.

A write of the old holder is thus either finished before the new holder starts, or rejected.

The processes of a gateway can hold the database together (`SharedLock`). Each process then has its
own token and writers' lock. Step 3 happens when one process evicts another (`fence_absent`).
"""

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import psycopg
import structlog

from rackstream.base.store.connection import LOST, Timeouts, WatchedConnection, translated_errors
from rackstream.base.store.errors import DatabaseBusy, DatabasePooled, DatabaseReadOnly
from rackstream.domain.errors import Conflict, StoreUnavailable

_log = structlog.get_logger(__name__)

# Every release uses this key, so that an old and a new release exclude each other.
_KEY: Final = 0x7261636B
_WRITERS: Final = (0, 3)
_TOKEN_CLASS: Final = 1

# The lock keys of a process that shares the database. The second half of each key is its id.
_PRESENCE_CLASS: Final = 2
_WRITERS_CLASS: Final = 3
_COMMITS_CLASS: Final = 4

_HEARTBEATS_PER_TIMEOUT: Final = 20

# A holder that has missed this many heartbeats may be dead. A new process retries for at least this
# long, because the server needs a moment to notice a killed process.
_MISSED_HEARTBEATS: Final = 3

# On a busy pooler, other clients can make a single check miss that sessions are shared.
_SESSION_CHECKS: Final = 3

_LOCKS: Final = """
pg_locks where locktype = 'advisory' and granted
    and database = (select oid from pg_database where datname = current_database())
    and classid = %s and objid = %s
"""

# The address and the time are null for another role's session.
_HOLDER: Final = f"""
select pid, application_name, host(client_addr), extract(epoch from now() - state_change)::float
from pg_stat_activity where pid in (select pid from {_LOCKS})
"""  # noqa: S608

_END_SESSIONS: Final = f"select pg_terminate_backend(pid) from {_LOCKS} and mode = %s"  # noqa: S608

IS_PRESENT: Final = f"exists (select from {_LOCKS % (_PRESENCE_CLASS, 'processes.id::oid')})"
"""The SQL condition that the process in a row of the table `processes` holds its lock."""


@dataclass(frozen=True, slots=True)
class LockHolder:
    """The session that holds the lock. Fields are None if PostgreSQL hides them from our role."""

    pid: int
    application: str | None
    address: str | None
    silent_seconds: float | None

    def __str__(self) -> str:
        facts = [
            self.application,
            self.address and f"connected from {self.address}",
            f"PostgreSQL process {self.pid}",
            self.silent_seconds is not None and f"last active {self.silent_seconds:.0f} s ago",
        ]
        return ", ".join(fact for fact in facts if fact)


class DatabaseLock:
    """A process's exclusive right to write to a database.

    While `keep` runs, `failure` is None if the lock is held, and otherwise says why it is not.
    `commit_key` is the advisory lock key that the process's `CommitConnection` takes.
    `is_registered` becomes true when the process is added to the table `processes`, and stays true.
    """

    _TRY_LOCK = "select pg_try_advisory_lock(%s)"

    def __init__(
        self, connect: Callable[[], Awaitable[WatchedConnection]], timeouts: Timeouts
    ) -> None:
        """`connect` returns connections in autocommit mode."""
        self._connect = connect
        self._session_seconds = timeouts.session_seconds
        self._heartbeat_seconds = timeouts.session_seconds / _HEARTBEATS_PER_TIMEOUT
        self._token = self.process_id = secrets.randbits(31)
        self._writers: tuple[int, int] = _WRITERS
        self.commit_key = (0, 1)
        self.is_registered = False
        self._turn = asyncio.Lock()
        self._connection: WatchedConnection | None = None
        # Runs while the lock is held, so that a long start or migration does not lose it.
        self._heartbeat: asyncio.Task[None] | None = None
        self._is_required = False
        self._holder: LockHolder | None = None
        self.failure: StoreUnavailable | None = None

    async def acquire(self) -> None:
        """Try once to take the lock, or confirm that it is still held.

        Raises:
            DatabaseBusy: Another process holds it.
            DatabasePooled: A connection pooler prevents locks.
            StoreUnavailable: The server cannot be reached, or is read-only.
        """
        async with self._turn:
            with translated_errors():
                if self._connection is not None:
                    with suppress(*LOST):
                        return await self._acquire_on(self._connection)
                return await self._acquire_on(await self._open())

    async def hold(self) -> None:
        """Acquire the lock. If its holder has gone silent, wait until the server ends that
        session."""
        started = time.monotonic()
        grace = _MISSED_HEARTBEATS * self._heartbeat_seconds
        is_logged = False
        while True:
            try:
                return await self.acquire()
            except DatabaseBusy as busy:
                waited = time.monotonic() - started
                silence = self._holder.silent_seconds if self._holder else None
                is_alive = silence is not None and silence < grace
                if waited > grace + (0 if is_alive else self._session_seconds):
                    raise
                if not is_logged:
                    _log.info("waiting for the database", reason=busy.message)
                    is_logged = True
            await asyncio.sleep(self._heartbeat_seconds)

    async def keep(self) -> None:
        """Keep the lock until cancelled. Raises DatabaseBusy if another process has taken it."""
        while True:
            try:
                await self.hold()
            except StoreUnavailable as error:
                if self.failure is None:
                    _log.warning("database unreachable", reason=error.message)
                self.failure = error
            else:
                self.failure = None
            await asyncio.sleep(self._heartbeat_seconds)

    async def admit(self, writer: WatchedConnection) -> None:
        """Register `writer` as one of this process's writers, for the rest of its session.

        Raises StoreUnavailable if the lock was lost.
        """
        if self._is_required:
            admission = self._admission("pg_advisory_lock_shared")
            await _require_admitted(await writer.execute(admission))

    async def begin(self, writer: WatchedConnection) -> None:
        """Begin a transaction, and register `writer` for that transaction alone. Both take one
        round trip. Raises StoreUnavailable if the lock was lost."""
        if not self._is_required:
            await writer.execute("begin")
            return
        admission = self._admission("pg_advisory_xact_lock_shared")
        results = await writer.execute(b"begin; " + admission, prepare=False)
        results.nextset()
        await _require_admitted(results)

    def _admission(self, take_shared: str) -> bytes:
        """Build the query that takes the writers' lock, and then tells whether the token is free.
        It has no parameters, because only then can it be sent together with another statement."""
        is_free = f"pg_try_advisory_xact_lock_shared({_TOKEN_CLASS}, {self._token})"
        lock_class, lock_id = self._writers
        return f"select {is_free} from {take_shared}({lock_class}, {lock_id})".encode()  # noqa: S608

    async def release(self) -> None:
        async with self._turn:
            if self._connection is not None and self._heartbeat is not None:
                # Unlock first, because the server may notice a closed connection only later.
                with suppress(psycopg.Error):
                    await self._connection.execute("select pg_advisory_unlock_all()")
            await self._close()

    async def _open(self) -> WatchedConnection:
        if not self._is_required and await is_pooled(self._connect):
            raise DatabasePooled
        self._connection = connection = await self._connect()
        try:
            await connection.expire_when_idle()
            # The server may not have noticed that this process lost its previous connection.
            await connection.scalar(_END_SESSIONS, _TOKEN_CLASS, self._token, "ExclusiveLock")
        except BaseException:
            await self._close()
            raise
        return connection

    async def _acquire_on(self, connection: WatchedConnection) -> None:
        try:
            # A replica grants advisory locks too, but they exclude nobody on the primary.
            if await is_read_only(connection):
                raise DatabaseReadOnly
            if self._heartbeat is not None:
                return
            if await connection.scalar(self._TRY_LOCK, _KEY):
                await self._take_over(connection)
                return
            self._holder = await find_holder(connection)
        except BaseException:
            await self._close()
            raise
        raise DatabaseBusy(connection.info.dbname, str(self._holder or "it is ending"))

    async def _take_over(self, connection: WatchedConnection) -> None:
        self._is_required = True
        await _fence(connection, _WRITERS)
        await connection.scalar("select pg_advisory_lock(%s, %s)", _TOKEN_CLASS, self._token)
        self._heartbeat = asyncio.create_task(self._send_heartbeats(connection))

    async def _send_heartbeats(self, connection: WatchedConnection) -> None:
        # The next call of `acquire` finds a broken connection and replaces it.
        with suppress(psycopg.Error):
            while True:
                await asyncio.sleep(self._heartbeat_seconds)
                await connection.execute("select 1")

    async def _close(self) -> None:
        connection = self._connection
        self._connection = None
        heartbeat = self._heartbeat
        self._heartbeat = None
        try:
            if heartbeat is not None:
                heartbeat.cancel()
                await asyncio.wait([heartbeat])
        finally:
            if connection is not None:
                await connection.close()


class SharedLock(DatabaseLock):
    """A lock that all processes of one gateway hold together. It conflicts with a `DatabaseLock`.

    `keep` raises Conflict if the other processes evicted this process while it was without the
    lock.
    """

    _TRY_LOCK = "select pg_try_advisory_lock_shared(%s)"

    def __init__(
        self, connect: Callable[[], Awaitable[WatchedConnection]], timeouts: Timeouts
    ) -> None:
        super().__init__(connect, timeouts)
        self._writers = _WRITERS_CLASS, self.process_id
        self.commit_key = _COMMITS_CLASS, self.process_id

    async def _take_over(self, connection: WatchedConnection) -> None:
        # Waits for an eviction in progress, and prevents a later one.
        await connection.scalar("select pg_advisory_lock(%s, %s)", _PRESENCE_CLASS, self.process_id)
        if self.is_registered and not await connection.scalar(
            "select true from processes where id = %s", self.process_id
        ):
            raise Conflict(
                "this gateway process was unresponsive for too long, and other processes took"
                " over its payers: restart it"
            )
        await super()._take_over(connection)


async def fence_absent(transaction: WatchedConnection, process_id: int) -> bool:
    """Stop the writes of a process that has lost its `SharedLock`, and return True.

    The process then cannot regain the lock until `transaction` ends. If the process still holds the
    lock, do nothing and return False.
    """
    query = "select pg_try_advisory_xact_lock(%s, %s)"
    if not await transaction.scalar(query, _PRESENCE_CLASS, process_id):
        return False
    await _fence(transaction, (_WRITERS_CLASS, process_id))
    return True


async def _require_admitted(admission: psycopg.AsyncCursor[tuple[object, ...]]) -> None:
    if await admission.fetchone() != (False,):
        raise StoreUnavailable("this process has lost its database lock")


async def _fence(connection: WatchedConnection, writers: tuple[int, int]) -> None:
    # Sessions of another role cannot be ended. They end with their process, or time out.
    with suppress(psycopg.errors.InsufficientPrivilege):
        async with connection.transaction():
            await connection.scalar(_END_SESSIONS, *writers, "ShareLock")
    await connection.scalar("select pg_advisory_xact_lock(%s, %s)", *writers)


async def find_holder(connection: WatchedConnection) -> LockHolder | None:
    """Find the database session that holds the lock, or None if the lock is free."""
    row = await (await connection.execute(_HOLDER, (0, _KEY))).fetchone()
    return None if row is None else LockHolder(*row)


async def is_read_only(connection: WatchedConnection) -> bool:
    """Whether the server is a replica, or is configured to reject writes."""
    return bool(await connection.scalar("select current_setting('transaction_read_only')::bool"))


async def is_pooled(connect: Callable[[], Awaitable[WatchedConnection]]) -> bool:
    """Detect a pooler that gives every transaction another server session. The signs are that two
    open connections share a session, or that one connection's session changes."""
    async with await connect() as first, await connect() as second:
        for _ in range(_SESSION_CHECKS):
            pids = [await each.scalar("select pg_backend_pid()") for each in (first, second, first)]
            if pids[0] == pids[1] or pids[0] != pids[2]:
                return True
    return False
