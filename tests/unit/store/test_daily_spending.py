"""Spending by day and model equals the receipts, however far the sums have got."""

from __future__ import annotations

import json
from dataclasses import replace

from sqlalchemy import text

from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.payments.spending import Spending
from rackstream.store.journal import JournalStore
from rackstream.store.usage.customer_receipts import DailySpending
from tests.unit.store.test_journal import KEY, OTHER, PAYER, entry, receipt

DAY = 86_400


async def test_read__before_while_and_after_adding__counts_each_receipt_once(database):
    async def write(number, charge, model="a", **changes):
        content = json.dumps({"model": model, "inputTokens": 5, "outputTokens": 2}).encode()
        one = replace(receipt(number, charge), **{"content": content, "served_at": DAY} | changes)
        await JournalStore(database).write([entry(one, 0)])

    async def summed():
        async with database.reading() as connection:
            return await connection.scalar(text("select sum(requests) from daily_spending"))

    await write(1, 1, served_at=DAY - 1)
    await write(2, 2)
    await write(3, 4, is_open=True)
    await write(4, 8, "b")
    await write(5, 16, key=NOBODY)
    await write(6, 32, payer=OTHER)
    store = DailySpending(database)
    first = "1970-01-01"
    second = "1970-01-02"
    expected = [
        Spending(second, "a", NOBODY, 1, 5, 2, 16),
        Spending(second, "a", KEY, 2, 10, 4, 6),
        Spending(second, "b", KEY, 1, 5, 2, 8),
        Spending(first, "a", KEY, 1, 5, 2, 1),
    ]
    assert await store.read(PAYER, None, 0) == expected
    while await store.add(2):
        assert await store.read(PAYER, None, 0) == expected
    # The open receipt holds back the later one of its key.
    assert await summed() == 4

    await write(3, 64)
    await write(7, 128)
    for process in (store, DailySpending(database)):
        await process.add()
        assert await summed() == 7
    assert await store.read(PAYER, KEY, DAY + 1) == [
        Spending(second, "a", KEY, 3, 15, 6, 194),
        expected[2],
    ]
    assert await store.read(PAYER, OTHER, 0) == []
