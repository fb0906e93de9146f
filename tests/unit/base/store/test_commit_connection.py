"""Single-statement commits are atomic, and never take effect after `settled`."""

import asyncio
import os
import signal
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack

import psycopg
import pytest
from sqlalchemy import text

from rackstream.base.store.database import POOL_SIZE, Database
from rackstream.domain.errors import StoreUnavailable

INSERT_NAMES = "insert into noted (name) select unnest(%(names)s::text[])"


@pytest.fixture
async def name_table(url: str) -> AsyncIterator[Database]:
    """A database with one table of unique names."""
    database = Database(url)
    async with database.writing() as connection:
        await connection.execute(text("create table noted (name text primary key)"))
    yield database
    await database.close()


async def stored_names(database: Database) -> set[str]:
    async with database.reading() as connection:
        return set(await connection.scalars(text("select name from noted")))


async def settled_names(database: Database) -> set[str]:
    async with database.settled() as connection:
        return set(await connection.scalars(text("select name from noted")))


async def committing_pid(database: Database) -> int:
    """The id of the server process that executes commits."""
    async with database.reading() as connection:
        pid = await connection.scalar(
            text("select pid from pg_locks where locktype = 'advisory' and granted")
        )
    assert pid is not None
    return int(pid)


async def test_commit__several_rows__are_all_stored(name_table):
    await name_table.commit(INSERT_NAMES, {"names": ["a", "b"]})
    assert await stored_names(name_table) == {"a", "b"}


async def test_commit__invalid_row__stores_none_and_the_next_commit_works(name_table):
    with pytest.raises(psycopg.errors.UniqueViolation):
        await name_table.commit(INSERT_NAMES, {"names": ["b", "a", "a"]})
    assert await stored_names(name_table) == set()
    await name_table.commit(INSERT_NAMES, {"names": ["a"]})
    assert await stored_names(name_table) == {"a"}


async def test_commit__idle_connection_was_closed__reconnects(name_table):
    await name_table.commit(INSERT_NAMES, {"names": ["a"]})
    pid = await committing_pid(name_table)
    async with name_table.reading() as connection:
        await connection.execute(text(f"select pg_terminate_backend({pid}, 60000)"))
    await name_table.commit(INSERT_NAMES, {"names": ["b"]})
    assert await stored_names(name_table) == {"a", "b"}


async def test_settled__statement_still_running__waits_for_it(name_table):
    await name_table.commit(INSERT_NAMES, {"names": ["a"]})
    pid = await committing_pid(name_table)
    os.kill(pid, signal.SIGSTOP)
    try:
        committing = asyncio.create_task(name_table.commit(INSERT_NAMES, {"names": ["b"]}))
        await asyncio.sleep(0.2)
        connection = name_table._pipe._connection
        assert connection is not None
        # Cut the connection as a crash would: the server has the statement, but has not run it.
        connection.pgconn.finish()
        with pytest.raises(StoreUnavailable):
            await committing
        reading = asyncio.create_task(settled_names(name_table))
        await asyncio.sleep(0.3)
        assert not reading.done()
    finally:
        os.kill(pid, signal.SIGCONT)
    assert await reading == {"a", "b"}


async def test_settled__commit_while_it_waits_for_a_connection__does_not_block_it(name_table):
    async with AsyncExitStack() as busy:
        for _ in range(POOL_SIZE):
            await busy.enter_async_context(name_table.reading())
        reading = asyncio.create_task(settled_names(name_table))
        committing = asyncio.create_task(name_table.commit(INSERT_NAMES, {"names": ["a"]}))
        await asyncio.wait([committing], timeout=0.3)
    assert await reading == set()
    await committing
    assert await stored_names(name_table) == {"a"}
