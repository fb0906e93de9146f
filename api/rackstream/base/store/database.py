"""Manages a service's database: its connections, its migrations and the record of its owner."""

import asyncio
import threading
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any, Final, LiteralString, cast

from psycopg.errors import ReadOnlySqlTransaction
from psycopg.pq import TransactionStatus
from psycopg.rows import namedtuple_row
from sqlalchemy import (
    Connection,
    Executable,
    Row,
    Select,
    event,
    func,
    insert,
    inspect,
    select,
    text,
)
from sqlalchemy.dialects.postgresql.psycopg import PGDialect_psycopg
from sqlalchemy.engine import ExceptionContext, Result
from sqlalchemy.exc import DisconnectionError, InvalidatePoolError
from sqlalchemy.ext.asyncio import AsyncConnection, create_async_engine
from sqlalchemy.util import greenlet_spawn

from rackstream.base.store.commit_connection import CommitConnection
from rackstream.base.store.connection import LOST, Timeouts, WatchedConnection, translated_errors
from rackstream.base.store.database_lock import (
    DatabaseLock,
    LockHolder,
    SharedLock,
    find_holder,
    is_pooled,
    is_read_only,
)
from rackstream.base.store.driver import fetch, unwrap
from rackstream.base.store.errors import (
    DatabaseDenied,
    DatabaseOfAnother,
    DatabasePooled,
    DatabaseReadOnly,
)
from rackstream.base.store.tables import common as tables
from rackstream.domain.errors import RackstreamError, StoreUnavailable
from rackstream.domain.signing.codec import address_bytes, to_address, to_hex
from rackstream.domain.types import Address, Digest

MIGRATIONS: Final = Path(__file__).with_name("migrations")

HEAD: Final = "0028"
"""The revision number of the newest migration."""

POOL_SIZE: Final = 8
POOL_TIMEOUT_SECONDS: Final = 5.0

# The lock for creating the tables and for setting the owner.
_SETUP_LOCK: Final = "pg_advisory_xact_lock(0, 2)"

_MIGRATING: Final = threading.Lock()

_TABLE_RIGHTS: Final = """
select relname, pg_has_role(relowner, 'usage') as is_owner,
    has_table_privilege(oid, 'select') and has_table_privilege(oid, 'insert') as is_usable
from pg_class where relname = any(:names) and pg_table_is_visible(oid) order by relname
"""


@dataclass(frozen=True, slots=True)
class DatabaseIdentity:
    """Identifies the account and the deployed contract that a database belongs to.

    `origin` is the hash of the block in which the contract was deployed. A local chain that is
    created anew has the same chain id and addresses as before, so only this hash tells them apart.
    """

    account: Address
    chain_id: int
    contract: Address
    origin: Digest

    def __str__(self) -> str:
        return (
            f"account {self.account}, chain {self.chain_id}, "
            f"contract {self.contract} of block {to_hex(self.origin)}"
        )


@dataclass(frozen=True, slots=True)
class DatabaseState:
    """The result of inspecting a database. `revision` is the newest migration applied, and
    `identity` is the database's owner. `holder` is the session that holds the lock. `obstacle` is
    the error that would stop a service. Each field may be None."""

    revision: str | None
    identity: DatabaseIdentity | None
    holder: LockHolder | None
    obstacle: RackstreamError | None


class Database:
    """Connections to one PostgreSQL database. Methods raise StoreUnavailable if a connection is
    lost or stops answering, and DatabaseDenied if the role lacks a right."""

    def __init__(
        self, url: str, timeouts: Timeouts | None = None, *, is_shared: bool = False
    ) -> None:
        """Create the pool for an SQLAlchemy `url`, such as `postgresql+psycopg://user@host/name`.
        Set `is_shared` if other processes write to the database too (`store.processes`)."""
        self.url = url
        self._timeouts = timeouts or Timeouts()
        self._engine = create_async_engine(
            url,
            async_creator=self._connect,
            # `writing` and `snapshot` begin their transactions themselves.
            isolation_level="AUTOCOMMIT",
            pool_size=POOL_SIZE,
            max_overflow=0,
            # The most recently used connection has its statements prepared, and needs no ping.
            pool_use_lifo=True,
            pool_timeout=POOL_TIMEOUT_SECONDS,
        )
        event.listen(self._engine.sync_engine, "checkout", _require_no_transaction)
        event.listen(self._engine.sync_engine, "checkout", self._require_alive)
        event.listen(self._engine.sync_engine, "handle_error", _reconnect_if_read_only)
        self.lock = (SharedLock if is_shared else DatabaseLock)(self._connect, self._timeouts)
        self._pipe = CommitConnection(self._connect, self.lock.admit, self.lock.commit_key)
        self._ping: asyncio.Task[StoreUnavailable | None] | None = None

    async def open(self) -> None:
        """Take the database's lock, and migrate its tables.

        Raises DatabaseDenied, and the errors of `DatabaseLock.acquire`.
        """
        await self.lock.hold()
        async with self.reading() as connection:
            await _require_rights(connection, await connection.run_sync(_revision))
        await self.migrate()

    @asynccontextmanager
    async def reading(self) -> AsyncIterator[AsyncConnection]:
        """Open a read connection. Each query sees the data committed before that query began."""
        with translated_errors():
            async with self._engine.connect() as connection:
                yield connection

    async def read(
        self, query: Executable, values: Mapping[str, Any] | None = None
    ) -> Result[*tuple[Any, ...]]:
        """Run one query on a `reading` connection, and return all its rows."""
        async with self.reading() as connection:
            return await connection.execute(query, values)

    async def rows(self, query: Select[*tuple[Any, ...]], **values: object) -> list[Any]:
        """Run a frequent query, and return its rows as named tuples. `query` must be a constant
        with a `bindparam` for each value. It is compiled once and then sent directly to psycopg,
        because SQLAlchemy's overhead would take most of the time."""
        sql, constants = _compiled(query)
        async with self._reading_directly() as raw:
            cursor = await raw.cursor(row_factory=namedtuple_row).execute(sql, constants | values)
            return await cursor.fetchall()

    async def fetch(self, query: LiteralString, **values: object) -> list[Any]:
        """Run a query with large binary results through psycopg, and return its rows as tuples."""
        async with self._reading_directly() as connection:
            return await fetch(connection, query, values)

    @asynccontextmanager
    async def snapshot(self) -> AsyncIterator[AsyncConnection]:
        """Open a connection whose queries all see the same snapshot."""
        with translated_errors():
            # End with a commit: after a rollback, psycopg plans every query again.
            async with self._engine.begin() as connection:
                await connection.execute(text("begin isolation level repeatable read"))
                yield connection

    @asynccontextmanager
    async def writing(self) -> AsyncIterator[AsyncConnection]:
        """Open a transaction. It is committed durably if the `with` block ends without an error."""
        with translated_errors():
            async with self._engine.begin() as connection:
                await self.lock.begin(await unwrap(connection))
                yield connection

    async def write(self, statement: Executable, values: Mapping[str, Any] | None = None) -> None:
        async with self.writing() as connection:
            await connection.execute(statement, values)

    async def commit(self, statement: LiteralString, values: Mapping[str, Any]) -> None:
        """Execute one statement as a transaction, in one round trip on a dedicated connection.
        Parameters are written as `%(name)s`.

        If StoreUnavailable is raised, the statement may or may not have been committed.
        """
        with translated_errors():
            await self._pipe.commit(statement, values)

    @asynccontextmanager
    async def settled(self) -> AsyncIterator[AsyncConnection]:
        """Open a transaction after all earlier `commit` calls have finished on the server. This
        includes calls that raised an error here. Later calls wait until the transaction ends."""
        async with self._pipe.paused(), self.writing() as connection:
            await connection.execute(select(func.pg_advisory_xact_lock(*self.lock.commit_key)))
            yield connection

    async def ping(self) -> None:
        """Raise StoreUnavailable if the lock was lost, or the server does not respond in time."""
        if self.lock.failure is not None:
            raise self.lock.failure.with_traceback(None)
        # The query is left running, because cancelling it would wait for the server too.
        if self._ping is None or self._ping.done():
            self._ping = asyncio.create_task(self._ping_failure())
        ping = self._ping
        seconds = self._timeouts.answer_seconds
        await asyncio.wait([ping], timeout=seconds)
        failure = ping.result() if ping.done() else StoreUnavailable(f"no answer for {seconds:g} s")
        if failure is not None:
            raise failure

    async def inspect(self) -> DatabaseState:
        """Read the database's migration, owner and lock without changing anything.

        Raises StoreUnavailable, or DatabaseDenied if the role may not read it.
        """
        obstacle: RackstreamError | None = None
        async with self.reading() as connection:
            revision = await connection.run_sync(_revision)
            row = None
            if revision is not None:
                row = (await connection.execute(select(tables.identity))).one_or_none()
            try:
                await _require_rights(connection, revision)
            except DatabaseDenied as denied:
                obstacle = denied
        with translated_errors():
            async with await self._connect() as session:
                holder = await find_holder(session)
                if await is_read_only(session):
                    obstacle = DatabaseReadOnly()
            if await is_pooled(self._connect):
                obstacle = DatabasePooled()
        return DatabaseState(revision, None if row is None else _identity(row), holder, obstacle)

    async def migrate(self) -> None:
        """Migrate the tables to this release. Raises StoreUnavailable or DatabaseDenied."""
        async with self.writing() as connection:
            # Hosting providers often limit the time of a statement.
            await connection.execute(text("set local statement_timeout = 0"))
            # Another process may be creating the tables.
            await connection.execute(text(f"select {_SETUP_LOCK}"))
            if await connection.run_sync(_revision) != HEAD:
                await _upgrade(connection)

    async def bind(self, identity: DatabaseIdentity) -> None:
        """Set the database's owner if it has none.

        Raises:
            DatabaseOfAnother: It belongs to another account, chain or contract.
        """
        async with self.writing() as connection:
            await connection.execute(text(f"select {_SETUP_LOCK}"))
            row = (await connection.execute(select(tables.identity))).one_or_none()
            if row is None:
                await connection.execute(
                    insert(tables.identity).values(
                        account=address_bytes(identity.account),
                        chain_id=identity.chain_id,
                        contract=address_bytes(identity.contract),
                        origin=identity.origin,
                    )
                )
                return
        known = _identity(row)
        if known != identity:
            raise DatabaseOfAnother(str(known), str(identity))

    async def close(self) -> None:
        if self._ping is not None:
            self._ping.cancel()
            await asyncio.wait([self._ping])
        await self._pipe.close()
        await self.lock.release()
        await self._engine.dispose()

    @asynccontextmanager
    async def _reading_directly(self) -> AsyncIterator[WatchedConnection]:
        """Like `reading`, but without SQLAlchemy's wrapper, which costs more than a short query."""
        with translated_errors():
            pooled = await self._engine.raw_connection()
            connection = cast("WatchedConnection", pooled.driver_connection)
            try:
                yield connection
            except BaseException:
                await greenlet_spawn(pooled.invalidate)
                raise
            await greenlet_spawn(pooled.close)

    async def _ping_failure(self) -> StoreUnavailable | None:
        try:
            # A server can answer on its open connections, and take no new one.
            with translated_errors():
                async with await self._connect() as connection:
                    await connection.execute("select 1")
        except StoreUnavailable as error:
            return error
        return None

    def _require_alive(self, connection: Any, *_: object) -> None:
        """Check a pooled connection before use, so that callers need not retry after a restart of
        the server. The check is skipped for a connection that was just used."""
        if not connection.driver_connection.is_surely_alive:
            try:
                self._engine.dialect.do_ping(connection)
            except LOST as error:
                raise InvalidatePoolError from error

    async def _connect(self) -> WatchedConnection:
        _, options = self._engine.dialect.create_connect_args(self._engine.url)
        return await WatchedConnection.open(options, self._timeouts)


def migrate(url: str) -> None:
    """Migrate the database at `url` to this release, from synchronous code."""
    database = Database(url)
    # With a factory, the runner leaves the thread's current event loop alone.
    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        try:
            runner.run(database.migrate())
        finally:
            runner.run(database.close())


def revisions() -> frozenset[str]:
    return frozenset(path.name.split("_")[0] for path in (MIGRATIONS / "versions").glob("*_*.py"))


@lru_cache(maxsize=256)
def _compiled(query: Select[*tuple[Any, ...]]) -> tuple[bytes, dict[str, object]]:
    """Compile a query to its text and the values of its bound parameters."""
    compiled = query.compile(dialect=PGDialect_psycopg())  # type: ignore[no-untyped-call]
    constants = {name: value for name, value in compiled.params.items() if value is not None}
    return compiled.string.encode(), constants


async def _upgrade(connection: AsyncConnection) -> None:
    # Imported here because it takes a third of a second and is rarely needed.
    from alembic import command
    from alembic.config import Config

    configuration = Config()
    configuration.set_main_option("script_location", str(MIGRATIONS))
    configuration.attributes["connection"] = connection.sync_connection
    # Alembic keeps the running migration in global variables.
    while not _MIGRATING.acquire(blocking=False):  # noqa: ASYNC110 - shared by event loops
        await asyncio.sleep(0.05)
    try:
        await connection.run_sync(lambda _: command.upgrade(configuration, HEAD))
    finally:
        _MIGRATING.release()


async def _require_rights(connection: AsyncConnection, revision: str | None) -> None:
    """Raise DatabaseDenied unless the role can bring the tables to this version and use them."""
    must_migrate = revision != HEAD
    may_create = text("select has_schema_privilege(current_schema(), 'create')")
    if must_migrate and not await connection.scalar(may_create):
        raise DatabaseDenied("it may not create tables")
    names = {"names": list(tables.metadata.tables)}
    for table in await connection.execute(text(_TABLE_RIGHTS), names):
        if must_migrate and not table.is_owner:
            raise DatabaseDenied(f"it must own table {table.relname} to migrate it")
        if not table.is_usable:
            raise DatabaseDenied(f"it may not read and write table {table.relname}")


def _require_no_transaction(connection: Any, *_: object) -> None:
    """Replace a connection whose last user left it in a transaction. The next user's commit would
    store that unfinished work."""
    if connection.driver_connection.pgconn.transaction_status != TransactionStatus.IDLE:
        raise DisconnectionError


def _reconnect_if_read_only(context: ExceptionContext) -> None:
    """Drop a connection that is read-only. After a failover, such a connection may still go to the
    former primary server."""
    if isinstance(context.original_exception, ReadOnlySqlTransaction):
        context.is_disconnect = True


def _revision(connection: Connection) -> str | None:
    """Return the newest migration that was applied, or None if the database is empty."""
    if not inspect(connection).has_table("alembic_version"):
        return None
    revision = connection.scalar(text("select version_num from alembic_version"))
    return None if revision is None else str(revision)


def _identity(row: Row[*tuple[Any, ...]]) -> DatabaseIdentity:
    return DatabaseIdentity(
        to_address(row.account), row.chain_id, to_address(row.contract), Digest(row.origin)
    )
