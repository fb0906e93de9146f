"""Gives direct access to psycopg, bypassing SQLAlchemy, for COPY and for large binary results."""

from collections.abc import AsyncIterator, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any, LiteralString, cast

from sqlalchemy.ext.asyncio import AsyncConnection

from rackstream.base.store.connection import WatchedConnection


async def unwrap(connection: AsyncConnection) -> WatchedConnection:
    """Return the psycopg connection behind an SQLAlchemy connection."""
    return cast("WatchedConnection", (await connection.get_raw_connection()).driver_connection)


@asynccontextmanager
async def driver(
    pooled: AbstractAsyncContextManager[AsyncConnection],
) -> AsyncIterator[WatchedConnection]:
    """Unwrap `Database.reading()` or `Database.writing()` into its psycopg connection."""
    async with pooled as connection:
        yield await unwrap(connection)


async def fetch(
    connection: WatchedConnection, query: LiteralString, values: Mapping[str, object]
) -> list[tuple[Any, ...]]:
    """Fetch all rows. The query is not prepared: a cached plan gets slow as table sizes change."""
    cursor = await connection.execute(query, values, binary=True, prepare=False)
    return await cursor.fetchall()
