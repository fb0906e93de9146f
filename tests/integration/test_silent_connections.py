"""A silent connection blocks neither a service nor its replacement, and they never both write."""

import asyncio
import os
from contextlib import AsyncExitStack

import pytest
from sqlalchemy import text

from rackstream.base.store import database as database_module
from rackstream.base.store.connection import Timeouts
from rackstream.base.store.database import Database
from rackstream.base.store.errors import DatabaseBusy
from rackstream.domain.errors import StoreUnavailable
from tests.support.servers.database_relay import DatabaseRelay

# Each test shortens only the limit that it is about, so that a slow machine cannot trip the other.
ANSWER_TIMEOUT_2S = Timeouts(answer_seconds=2, session_seconds=600)
SESSION_TIMEOUT_4S = Timeouts(answer_seconds=60, session_seconds=4)

INSERT = "insert into names values (%(name)s)"


@pytest.fixture
async def connect(url):
    """Opens databases that are closed after the test. They share a table of unique names."""
    async with AsyncExitStack() as stack:

        def connect(address=url, timeouts=None):
            database = Database(address, timeouts)
            stack.push_async_callback(database.close)
            return database

        await write(connect(), "create table names (name text primary key)")
        yield connect


@pytest.fixture
async def relay(url, connect):
    """Closes before the databases do, so that they need not wait for silent connections."""
    async with DatabaseRelay(url) as relay:
        yield relay


async def write(database, statement):
    async with database.writing() as connection:
        await connection.execute(text(statement))


async def stored_names(database):
    async with database.settled() as connection:
        return set(await connection.scalars(text("select name from names")))


async def end_lock_session(database):
    await write(
        database,
        "select pg_terminate_backend(pid, 60000) from pg_locks where objid = x'7261636B'::int"
        " and database = (select oid from pg_database where datname = current_database())",
    )


async def test_ping__silent_server__unavailable(connect, relay):
    database = connect(relay.url, ANSWER_TIMEOUT_2S)
    await write(database, "select 1")
    relay.silence(new_connections=True)
    with pytest.raises(StoreUnavailable, match=r"no answer for 2 s"):
        await database.ping()


@pytest.mark.parametrize("new_connections", [False, True])
async def test_writing__goes_silent__unavailable(connect, relay, new_connections):
    with pytest.raises(StoreUnavailable, match="no answer"):
        async with connect(relay.url, ANSWER_TIMEOUT_2S).writing() as connection:
            relay.silence(new_connections=new_connections)
            await connection.execute(text("select 1"))


async def test_reading__query_outlasts_the_deadline__finishes(connect):
    async with connect(timeouts=ANSWER_TIMEOUT_2S).reading() as connection:
        assert await connection.scalar(text("select 7 from pg_sleep(4.5)")) == 7


async def test_open__migration_outlasts_every_limit__keeps_the_lock(connect, url, monkeypatch):
    async def slow_upgrade(connection):
        await connection.execute(text("select pg_sleep(4.5)"))

    monkeypatch.setattr(database_module, "_upgrade", slow_upgrade)
    database = connect(
        f"{url}&options=-cstatement_timeout%3D4000", Timeouts(answer_seconds=3, session_seconds=4)
    )
    await database.open()

    # This raises if the lock was lost.
    await write(database, "insert into names values ('a')")


async def test_hold__holder_is_silent__replacement_takes_over_all_its_locks(connect, relay):
    old = connect(relay.url, SESSION_TIMEOUT_4S)
    new = connect()
    await old.lock.hold()
    await old.commit(INSERT, {"name": "committed"})
    is_silent = asyncio.Event()

    async def go_silent_before_commit():
        async with old.writing() as connection:
            await connection.execute(text("insert into names values ('contested')"))
            relay.silence(new_connections=True)
            is_silent.set()

    writing = asyncio.create_task(go_silent_before_commit())
    await is_silent.wait()

    # Both calls can finish only after the database has ended the silent sessions.
    await new.lock.hold()
    await new.commit(INSERT, {"name": "contested"})
    assert await stored_names(new) == {"committed", "contested"}

    # The old holder notices when its connection closes.
    await relay.__aexit__()
    with pytest.raises(StoreUnavailable):
        await writing


async def test_hold__holder_is_alive__refused_with_its_name(connect, relay):
    await connect(relay.url).lock.hold()
    with pytest.raises(DatabaseBusy, match=rf"rackstream pid {os.getpid()} on .*process \d+, last"):
        await connect(timeouts=SESSION_TIMEOUT_4S).lock.hold()


async def test_acquire__own_session_is_silent__replaces_it(connect, relay):
    database = connect(relay.url, Timeouts(answer_seconds=2, session_seconds=20))
    await database.lock.hold()
    relay.silence(new_connections=False)
    await database.lock.hold()
    await write(database, "insert into names values ('a')")
    with pytest.raises(DatabaseBusy):
        await connect().lock.acquire()


async def test_writing__lock_was_lost_unnoticed__nothing_is_written(connect):
    old = connect()
    new = connect()
    await old.lock.hold()
    await old.commit(INSERT, {"name": "before"})
    with pytest.raises(StoreUnavailable):
        async with old.writing() as connection:
            await connection.execute(text("insert into names values ('during')"))
            await end_lock_session(new)
            await new.lock.hold()
    with pytest.raises(StoreUnavailable, match="lost its database lock"):
        await write(old, "insert into names values ('after')")
    with pytest.raises(StoreUnavailable, match="lost its database lock"):
        await old.commit(INSERT, {"name": "after"})
    assert await stored_names(new) == {"before"}


async def test_settled__commit_connection_is_silent__waits_only_for_its_timeout(connect, relay):
    await connect(relay.url, SESSION_TIMEOUT_4S).commit(INSERT, {"name": "a"})
    relay.silence(new_connections=False)
    assert await stored_names(connect()) == {"a"}
