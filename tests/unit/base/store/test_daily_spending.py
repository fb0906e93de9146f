"""Spending by day and model equals the receipts, however far the sums have got."""

import json
from dataclasses import replace

from sqlalchemy import text

from rackstream.base.store.journal import JournalStore
from rackstream.base.store.usage.customer_receipts import DailySpending
from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.payments.spending import Spending
from tests.unit.base.store.test_journal import KEY, OTHER, PAYER, entry, receipt

DAY = 86_400


async def test_read__before_during_and_after_summing__counts_each_receipt_once(database):
    """Each receipt has 5 input and 2 output tokens. `add` moves receipts into daily sums."""

    async def write_receipt(number, charge, model="a", **changes):
        content = json.dumps({"model": model, "inputTokens": 5, "outputTokens": 2}).encode()
        one = replace(receipt(number, charge), **{"content": content, "served_at": DAY} | changes)
        await JournalStore(database).write([entry(one, added=0)])

    async def summed_requests():
        async with database.reading() as connection:
            return await connection.scalar(text("select sum(requests) from daily_spending"))

    await write_receipt(1, charge=1, served_at=DAY - 1)
    await write_receipt(2, charge=2)
    await write_receipt(3, charge=4, is_open=True)
    await write_receipt(4, charge=8, model="b")
    await write_receipt(5, charge=16, key=NOBODY)
    await write_receipt(6, charge=32, payer=OTHER)
    store = DailySpending(database)
    first_day = "1970-01-01"
    second_day = "1970-01-02"
    expected = [
        Spending(
            second_day, "a", NOBODY, requests=1, input_tokens=5, output_tokens=2, charge_usd6=16
        ),
        Spending(
            second_day, "a", KEY, requests=2, input_tokens=10, output_tokens=4, charge_usd6=2 + 4
        ),
        Spending(second_day, "b", KEY, requests=1, input_tokens=5, output_tokens=2, charge_usd6=8),
        Spending(first_day, "a", KEY, requests=1, input_tokens=5, output_tokens=2, charge_usd6=1),
    ]
    assert await store.read(PAYER, key=None, since=0) == expected
    while await store.add(limit=2):
        assert await store.read(PAYER, key=None, since=0) == expected
    # Receipts 1, 2, 5 and 6 are summed. The open receipt 3 holds back 4, which has the same key.
    assert await summed_requests() == 4

    # Receipt 3 is closed with its final charge. A second process adds nothing twice.
    await write_receipt(3, charge=64)
    await write_receipt(7, charge=128)
    for process in (store, DailySpending(database)):
        await process.add()
        assert await summed_requests() == 7
    assert await store.read(PAYER, KEY, since=DAY + 1) == [
        Spending(
            second_day,
            "a",
            KEY,
            requests=3,
            input_tokens=15,
            output_tokens=6,
            charge_usd6=2 + 64 + 128,
        ),
        Spending(second_day, "b", KEY, requests=1, input_tokens=5, output_tokens=2, charge_usd6=8),
    ]
    assert await store.read(PAYER, OTHER, since=0) == []
