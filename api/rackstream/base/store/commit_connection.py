"""A connection for low-latency commits: one statement, one transaction, one round trip.

A pooled connection needs a round trip each for the liveness check, BEGIN, every statement and
COMMIT. On a busy machine, every round trip adds a wait for the CPU.

After a connection is lost, the server may still execute its statements at any later time. To keep
writes in order, each connection holds an advisory lock until the server ends its session. The next
connection waits for that lock, and so do readers that must see all writes (`Database.settled`). The
server ends a silent session, so the lock is not held for ever.
"""

import asyncio
import select
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from typing import Any, LiteralString

from rackstream.base.store.connection import WatchedConnection


class CommitConnection:
    """A dedicated database connection that commits single statements. It reconnects when needed."""

    def __init__(
        self,
        connect: Callable[[], Awaitable[WatchedConnection]],
        admit: Callable[[WatchedConnection], Awaitable[None]],
        lock_key: tuple[int, int],
    ) -> None:
        """`connect` opens an autocommit connection. `admit` raises if writing is not allowed."""
        self._connect = connect
        self._admit = admit
        self._lock_key = lock_key
        self._connection: WatchedConnection | None = None
        self._turn = asyncio.Lock()

    async def commit(self, statement: LiteralString, values: Mapping[str, Any]) -> None:
        """Execute a statement, which is durable when this returns.

        Raises psycopg.Error; then the statement may or may not have been committed.
        """
        async with self._turn:
            try:
                await (await self._open()).execute(statement, values)
            except BaseException:
                # The connection's next response could belong to this statement.
                await self._drop()
                raise

    @asynccontextmanager
    async def paused(self) -> AsyncIterator[None]:
        """Release the advisory lock for the `with` block. Commits wait until the block ends."""
        async with self._turn:
            await self._drop()
            yield

    async def close(self) -> None:
        async with self._turn:
            await self._drop()

    async def _open(self) -> WatchedConnection:
        if self._connection is not None and _is_stale(self._connection):
            await self._drop()
        if self._connection is None:
            self._connection = await self._connect()
            await self._connection.expire_when_idle()
            await self._admit(self._connection)
            await self._connection.execute("select pg_advisory_lock(%s, %s)", self._lock_key)
        return self._connection

    async def _drop(self) -> None:
        connection = self._connection
        self._connection = None
        if connection is not None:
            await connection.close()


def _is_stale(connection: WatchedConnection) -> bool:
    """Whether the server may soon close the idle connection, or already has."""
    if connection.idle_seconds > connection.timeouts.session_seconds / 2:
        return True
    return bool(select.select([connection.fileno()], [], [], 0)[0])
