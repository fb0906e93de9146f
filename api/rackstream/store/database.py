"""A service's database: connections, migrations, owner, and the lease of the running process."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, LiteralString

import psycopg
from sqlalchemy import Connection, Row, create_engine, event, insert, inspect, select, text
from sqlalchemy.engine.interfaces import DBAPIConnection
from sqlalchemy.exc import DBAPIError, InterfaceError, OperationalError
from sqlalchemy.exc import TimeoutError as PoolTimeout
from sqlalchemy.ext.asyncio import AsyncConnection, create_async_engine

from rackstream.domain.signing.codec import address_bytes, to_address, to_hex
from rackstream.errors import (
    DatabaseBusy,
    DatabaseOfAnother,
    DatabasePooled,
    StoreUnavailable,
)
from rackstream.store import tables
from rackstream.store.commit_connection import XACT_LOCK, CommitConnection
from rackstream.types import Address, Digest

MIGRATIONS: Final = Path(__file__).with_name("migrations")

HEAD: Final = "0016"
"""The newest migration."""

POOL_SIZE: Final = 8
POOL_TIMEOUT_SECONDS: Final = 5.0
CONNECT_TIMEOUT_SECONDS: Final = 5

# Errors that mean a lost connection, from SQLAlchemy and from psycopg itself.
_LOST: Final = (
    OperationalError,
    InterfaceError,
    PoolTimeout,
    psycopg.OperationalError,
    psycopg.InterfaceError,
)

# Other clients of a busy pooler can hide in one check that it shares sessions.
_SESSION_CHECKS: Final = 3

# The key of the advisory lock that a service's process holds.
_LEASE_KEY: Final = 0x7261636B

# Held by whoever creates the tables or sets the owner.
_SETUP_LOCK: Final = "pg_advisory_xact_lock(0, 2)"


@dataclass(frozen=True, slots=True)
class DatabaseIdentity:
    """The owner of a database: an account, for one contract.

    `origin` is the hash of the block in which the contract was deployed. It distinguishes local
    chains that were restarted: they have the same id and addresses, but other blocks.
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
    """What is in a database: the newest migration, whose it is (both None while that is open), and
    whether a process holds the lease. `is_pooled`: see DatabasePooled.
    """

    revision: str | None
    identity: DatabaseIdentity | None
    is_leased: bool
    is_pooled: bool


class Database:
    """Connections to one PostgreSQL database. Lost connections surface as StoreUnavailable."""

    def __init__(self, url: str) -> None:
        """`url` is an SQLAlchemy address, e.g. `postgresql+psycopg://user@host/name`."""
        self.url = url
        self._engine = create_async_engine(
            url,
            pool_size=POOL_SIZE,
            max_overflow=0,
            pool_timeout=POOL_TIMEOUT_SECONDS,
            # A server that was restarted leaves dead connections in the pool; asking first costs
            # 0.2 ms and spares every caller a retry.
            pool_pre_ping=True,
            connect_args={"connect_timeout": CONNECT_TIMEOUT_SECONDS},
        )
        event.listen(self._engine.sync_engine, "connect", _disable_jit)
        self._pipe = CommitConnection(self._connect)
        self._lease: AsyncConnection | None = None
        self._has_sessions = False

    @asynccontextmanager
    async def reading(self) -> AsyncIterator[AsyncConnection]:
        """A connection for queries."""
        with _translated():
            async with self._engine.connect() as connection:
                yield connection

    @asynccontextmanager
    async def snapshot(self) -> AsyncIterator[AsyncConnection]:
        """A connection whose queries all see the same snapshot."""
        with _translated():
            async with self._engine.connect() as connection:
                yield await connection.execution_options(isolation_level="REPEATABLE READ")

    @asynccontextmanager
    async def writing(self) -> AsyncIterator[AsyncConnection]:
        """A transaction, committed durably when the `with` block ends without an error."""
        with _translated():
            async with self._engine.begin() as connection:
                yield connection

    async def commit(self, statement: LiteralString, values: Mapping[str, Any]) -> None:
        """Execute one statement as a transaction, in one round trip on a dedicated connection.
        Parameters are written as `%(name)s`.

        Raises StoreUnavailable; then the statement may or may not have been committed.
        """
        with _translated():
            await self._pipe.commit(statement, values)

    @asynccontextmanager
    async def settled(self) -> AsyncIterator[AsyncConnection]:
        """A transaction that sees the final result of all earlier calls of `commit`, even of those
        that failed. Later calls wait until it ends.
        """
        await self._pipe.close()
        async with self.writing() as connection:
            await connection.execute(text(f"select {XACT_LOCK}"))
            yield connection

    async def ping(self) -> None:
        """Raise StoreUnavailable if the server does not respond."""
        async with self.reading() as connection:
            await connection.execute(text("select 1"))

    async def inspect(self) -> DatabaseState:
        """The database's state; changes nothing. Raises StoreUnavailable."""
        async with self.reading() as connection:
            revision = await connection.run_sync(_revision)
            row = None
            if revision is not None:
                row = (await connection.execute(select(tables.identity))).one_or_none()
            is_leased = await connection.scalar(
                text(
                    "select exists(select from pg_locks where locktype = 'advisory' and granted"
                    " and classid = 0 and objid = :key and database ="
                    " (select oid from pg_database where datname = current_database()))"
                ),
                {"key": _LEASE_KEY},
            )
        return DatabaseState(
            revision,
            None if row is None else _identity(row),
            bool(is_leased),
            await self._is_pooled(),
        )

    async def migrate(self) -> None:
        """Migrate the tables to this version. Raises StoreUnavailable."""
        await asyncio.to_thread(migrate, self.url)

    async def acquire_lease(self) -> None:
        """Make this process the only user of the database, until it ends or calls `release_lease`.

        Raises:
            DatabaseBusy: Another process holds the lease.
            DatabasePooled: A connection pooler prevents leases.
        """
        if not self._has_sessions:
            if await self._is_pooled():
                raise DatabasePooled
            self._has_sessions = True
        with _translated():
            await self._drop_lease()
            connection = await self._engine.connect()
            try:
                held = await connection.scalar(
                    text("select pg_try_advisory_lock(:key)"), {"key": _LEASE_KEY}
                )
                # The lock belongs to the session, so the transaction can end.
                await connection.commit()
            except BaseException:
                await connection.close()
                raise
            if not held:
                await connection.close()
                raise DatabaseBusy(self._engine.url.database or "")
            self._lease = connection

    async def check_lease(self) -> None:
        """Acquire the lease again if the connection that held it was lost.

        Raises DatabaseBusy or StoreUnavailable.
        """
        if self._lease is not None:
            try:
                await self._lease.execute(text("select 1"))
                await self._lease.commit()
                return
            except DBAPIError:
                # The session ended, and its lock was released.
                pass
        await self.acquire_lease()

    async def release_lease(self) -> None:
        """Release the lease, so that another process can use the database."""
        await self._drop_lease()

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
        """Close every connection."""
        await self._drop_lease()
        await self._pipe.close()
        await self._engine.dispose()

    async def _is_pooled(self) -> bool:
        """Whether a pooler gives every transaction another session of the server: two open
        connections then share a session, or one connection changes it.
        """
        async with self.reading() as first, self.reading() as second:
            for _ in range(_SESSION_CHECKS):
                sessions = [await _session(one) for one in (first, second, first)]
                if sessions[0] == sessions[1] or sessions[0] != sessions[2]:
                    return True
        return False

    async def _connect(self) -> psycopg.AsyncConnection:
        """Open a connection outside the pool."""
        arguments, options = self._engine.dialect.create_connect_args(self._engine.url)
        options["connect_timeout"] = CONNECT_TIMEOUT_SECONDS
        return await psycopg.AsyncConnection.connect(*arguments, **options, autocommit=True)

    async def _drop_lease(self) -> None:
        lease, self._lease = self._lease, None
        if lease is None:
            return
        if not lease.invalidated:
            # Unlock first, because the server may notice a closed connection only after a while.
            unlock = lease.execute(text("select pg_advisory_unlock(:key)"), {"key": _LEASE_KEY})
            with suppress(DBAPIError, TimeoutError):
                await asyncio.wait_for(unlock, CONNECT_TIMEOUT_SECONDS)
        with suppress(DBAPIError):
            # Without invalidation, closing would return the connection to the pool.
            await lease.invalidate()
            await lease.close()


def migrate(url: str) -> None:
    """Migrate the database at `url` to this version. Raises StoreUnavailable."""
    engine = create_engine(url, connect_args={"connect_timeout": CONNECT_TIMEOUT_SECONDS})
    try:
        with _translated(), engine.begin() as connection:
            # Another process may be creating the tables.
            connection.execute(text(f"select {_SETUP_LOCK}"))
            if _revision(connection) == HEAD:
                return
            # Imported here because it takes a third of a second and is rarely needed.
            from alembic import command
            from alembic.config import Config

            configuration = Config()
            configuration.set_main_option("script_location", str(MIGRATIONS))
            configuration.attributes["connection"] = connection
            command.upgrade(configuration, HEAD)
    finally:
        engine.dispose()


def revisions() -> frozenset[str]:
    """The ids of all migrations in this release."""
    return frozenset(path.name.split("_")[0] for path in (MIGRATIONS / "versions").glob("*_*.py"))


def _disable_jit(connection: DBAPIConnection, _: object) -> None:
    """PostgreSQL takes a third of a second to compile a query with many index look-ups, which runs
    in milliseconds. Poolers refuse this setting as an option of the connection.
    """
    connection.cursor().execute("set jit = off")
    connection.commit()


def _revision(connection: Connection) -> str | None:
    """The newest migration that was applied; None if the database is empty."""
    if not inspect(connection).has_table("alembic_version"):
        return None
    revision = connection.scalar(text("select version_num from alembic_version"))
    return None if revision is None else str(revision)


async def _session(connection: AsyncConnection) -> int:
    """The server's process for a transaction on this connection."""
    process = await connection.scalar(text("select pg_backend_pid()"))
    await connection.commit()
    return int(process or 0)


class _translated:
    """Converts lost connections to StoreUnavailable. Other errors are bugs and are not caught."""

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, _LOST):
            raise StoreUnavailable(_reason(error)) from error
        if isinstance(error, DBAPIError) and error.connection_invalidated:
            raise StoreUnavailable(_reason(error)) from error


def _reason(error: Exception) -> str:
    origin = error.orig if isinstance(error, DBAPIError) else error
    return str(origin).strip().splitlines()[0] if str(origin).strip() else type(origin).__name__


def _identity(row: Row[*tuple[Any, ...]]) -> DatabaseIdentity:
    return DatabaseIdentity(
        to_address(row.account), row.chain_id, to_address(row.contract), Digest(row.origin)
    )
