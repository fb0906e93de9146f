"""A task is cancelled while it uses a pooled connection."""

import asyncio
from unittest.mock import AsyncMock

import pytest
from psycopg.pq import TransactionStatus
from sqlalchemy import text

from rackstream.base.store.connection import WatchedConnection
from rackstream.base.store.driver import unwrap


@pytest.mark.parametrize("kind", ["reading", "writing", "snapshot", "fetch"])
async def test_connection__cancelled_at_any_step__returns_to_the_pool(database, monkeypatch, kind):
    # As on a busy machine, psycopg yields to the event loop in every call.
    monkeypatch.setattr("psycopg.waiting.MAX_BUSY_TIME", 0)

    async def use():
        if kind == "fetch":
            await database.fetch("select 1")
            return
        async with getattr(database, kind)() as connection:
            await connection.execute(text("select 1"))

    for steps in range(25):
        await use()
        task = asyncio.create_task(use())
        for _ in range(steps):
            await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])

        assert database._engine.pool.checkedout() == 0, steps
        async with database.writing() as connection:
            status = (await unwrap(connection)).info.transaction_status
            assert status is TransactionStatus.INTRANS, steps
            assert await connection.get_isolation_level() == "READ COMMITTED", steps


async def test_connection__left_in_a_transaction__its_work_is_not_committed(database, monkeypatch):
    await database.write(text("create table notes (note text)"))
    with monkeypatch.context() as patch:
        # As if a cancellation had interrupted the rollback.
        patch.setattr(WatchedConnection, "rollback", AsyncMock())
        with pytest.raises(ZeroDivisionError):
            await _write_and_fail(database)

    await database.write(text("insert into notes values ('finished')"))

    assert await database.fetch("select note from notes") == [("finished",)]


async def _write_and_fail(database):
    async with database.writing() as connection:
        await connection.execute(text("insert into notes values ('unfinished')"))
        raise ZeroDivisionError
