"""Connections to PostgreSQL that cannot hang, and the errors that they raise.

A firewall, a proxy or a failover can leave a connection open although no data gets through. TCP
keepalives do not always detect this, because a proxy answers them itself. Client and server
therefore each have their own timeout:

- The client gives up when no answer comes and the server is not working on one. A statement that
  is still running has no deadline, so long migrations and queries finish.
- The server ends a silent session that holds locks, so that another process can take them.
"""

import asyncio
import os
import select
import socket
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, Final, Self

import psycopg
from psycopg import errors
from psycopg.abc import PQGen
from sqlalchemy.exc import DBAPIError
from sqlalchemy.exc import TimeoutError as PoolTimeout

from rackstream.base.store.errors import DatabaseDenied, DatabaseReadOnly
from rackstream.domain.errors import StoreUnavailable

LOST: Final = (
    psycopg.OperationalError,
    psycopg.InterfaceError,
    errors.IdleInTransactionSessionTimeout,
)
"""The errors which mean that the connection was lost."""

# PostgreSQL reports a schema that the role may not use as missing.
_DENIED: Final = (errors.InsufficientPrivilege, errors.InvalidSchemaName)

# Settings are made by a statement, because poolers refuse them as options of the connection. Those
# that an old server does not have are skipped.
_CONFIGURE: Final = """
select set_config(name, value, false)
from unnest(%s::text[], %s::text[]) wanted(name, value)
where current_setting(name, true) is not null
"""

_IS_WORKING: Final = """
select from pg_stat_activity where pid = %s and wait_event_type is distinct from 'Client'
"""

_TRUSTED_SECONDS: Final = 1.0

# libpq gives no error code for a refused connection.
_SERVER_IS_FULL: Final = ("too many", "connection slots")


@dataclass(frozen=True, slots=True)
class Timeouts:
    """Timeouts for a server or client that stops responding.

    `answer_seconds` limits the wait for a new connection, though libpq waits at least 2 s. If an
    answer takes that long, the client checks whether the server is still working. If a session
    holds locks and is silent for `session_seconds`, the server ends the session.
    """

    answer_seconds: float = 5.0
    session_seconds: float = 20.0


class WatchedConnection(psycopg.AsyncConnection):
    """A PostgreSQL connection that raises OperationalError if the server stops responding."""

    timeouts: Timeouts
    _options: Mapping[str, Any]
    # The server's process id. None until it is known, and on a connection that checks another.
    _pid: int | None = None
    _active_at = 0.0
    _watch: asyncio.TimerHandle | asyncio.Task[None] | None = None
    _is_cut = False

    @classmethod
    async def open(cls, options: Mapping[str, Any], timeouts: Timeouts) -> Self:
        """Connect in autocommit mode. libpq's `options` override the defaults. Raises
        psycopg.Error."""
        connection = await cls._open_plain(options, timeouts)
        session_ms = round(timeouts.session_seconds * 1000)
        try:
            # A pooler gives the client an invented process id when it connects.
            connection._pid = await connection.scalar("select pg_backend_pid()")
            await connection.configure(
                # Compiling a query with many index look-ups takes 300 ms; running it takes 3 ms.
                jit="off",
                idle_in_transaction_session_timeout=session_ms,
                tcp_keepalives_idle=10,
                tcp_keepalives_interval=3,
                tcp_keepalives_count=3,
                tcp_user_timeout=session_ms,
            )
        except BaseException:
            await connection.close()
            raise
        return connection

    @classmethod
    async def _open_plain(cls, options: Mapping[str, Any], timeouts: Timeouts) -> Self:
        defaults: dict[str, Any] = {
            "connect_timeout": max(2, round(timeouts.answer_seconds)),
            "keepalives_idle": 10,
            "keepalives_interval": 3,
            "keepalives_count": 3,
            "fallback_application_name": f"rackstream pid {os.getpid()} on {socket.gethostname()}",
        }
        connection = await cls.connect(**{**defaults, **options}, autocommit=True)
        connection._options = options
        connection.timeouts = timeouts
        return connection

    async def scalar(self, query: str, *values: object) -> Any:
        """Return the first column of the query's first row, or None if there is no row."""
        row = await (await self.execute(query.encode(), values or None)).fetchone()
        return None if row is None else row[0]

    async def configure(self, **settings: object) -> None:
        await self.execute(_CONFIGURE, (list(settings), list(map(str, settings.values()))))

    async def expire_when_idle(self) -> None:
        """Make the server end this session if it stays idle, even outside a transaction."""
        await self.configure(idle_session_timeout=round(self.timeouts.session_seconds * 1000))

    @property
    def idle_seconds(self) -> float:
        """The time since data was last sent or received."""
        return time.monotonic() - self._active_at

    @property
    def is_surely_alive(self) -> bool:
        """Whether the connection was just used, and the server has not closed it since."""
        if self.closed or self.idle_seconds > _TRUSTED_SECONDS:
            return False
        # An idle connection receives data only when the server closes it.
        arrivals = select.poll()
        arrivals.register(self.fileno(), select.POLLIN)
        return not arrivals.poll(0)

    async def wait[T](self, gen: PQGen[T], *args: Any, **kwargs: Any) -> T:
        """Run one of psycopg's exchanges with the server, and abort it if the connection stalls."""
        self._active_at = time.monotonic()
        try:
            return await super().wait(self._noting_activity(gen), *args, **kwargs)
        except psycopg.OperationalError as error:
            if self._is_cut:
                raise psycopg.OperationalError(
                    f"no answer for {self.timeouts.answer_seconds:g} s"
                ) from error
            raise
        finally:
            if self._watch is not None:
                self._watch.cancel()
                self._watch = None

    def _noting_activity[T](self, exchange: PQGen[T]) -> PQGen[T]:
        try:
            # Many exchanges end here, without a message to the server.
            wanted = next(exchange)
            # A timer is much cheaper than a task, and nearly every answer comes before it fires.
            self._watch = asyncio.get_running_loop().call_later(
                self.timeouts.answer_seconds, self._start_watching
            )
            while True:
                if ready := (yield wanted):
                    self._active_at = time.monotonic()
                wanted = exchange.send(ready)
        except StopIteration as end:
            result: T = end.value
            return result

    def _start_watching(self) -> None:
        self._watch = asyncio.create_task(self._cut_when_silent())

    async def _cut_when_silent(self) -> None:
        limit = self.timeouts.answer_seconds
        while True:
            is_stalled = self.idle_seconds >= limit and not await self._is_working()
            # Data may have arrived while the server was being asked.
            if is_stalled and self.idle_seconds >= limit:
                break
            await asyncio.sleep(limit)
        self._is_cut = True
        # Unlike closing the socket, this wakes the task that waits for it.
        with suppress(OSError, psycopg.Error), socket.socket(fileno=os.dup(self.fileno())) as own:
            own.shutdown(socket.SHUT_RDWR)

    async def _is_working(self) -> bool:
        """Use a second connection to ask whether the server is still running our statement."""
        if self._pid is None:
            return False
        try:
            second = await self._open_plain(self._options, self.timeouts)
            try:
                return (await second.execute(_IS_WORKING, (self._pid,))).rowcount > 0
            finally:
                await second.close()
        except psycopg.Error as error:
            return any(words in str(error) for words in _SERVER_IS_FULL)


@contextmanager
def translated_errors() -> Iterator[None]:
    """Convert psycopg's errors to StoreUnavailable (lost connection), DatabaseReadOnly or
    DatabaseDenied. Other errors are bugs and are not caught."""
    try:
        yield
    except (DBAPIError, PoolTimeout, psycopg.Error) as error:
        cause = error.orig if isinstance(error, DBAPIError) else error
        reason = str(cause).strip().partition("\n")[0] or type(cause).__name__
        if isinstance(cause, errors.ReadOnlySqlTransaction):
            raise DatabaseReadOnly from error
        if isinstance(cause, _DENIED):
            raise DatabaseDenied(reason) from error
        is_invalidated = isinstance(error, DBAPIError) and error.connection_invalidated
        if is_invalidated or isinstance(cause, (*LOST, PoolTimeout)):
            raise StoreUnavailable(reason) from error
        raise
