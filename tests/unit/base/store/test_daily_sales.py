"""Sales by day and model equal the closed receipts, however far the sums have got."""

import asyncio
import json
from collections import namedtuple
from dataclasses import replace

from sqlalchemy import text

from rackstream.base.store.journal import JournalStore
from rackstream.base.store.usage.daily_sales import DailySales
from tests.unit.base.store.test_journal import OTHER, entry, receipt

Sales = namedtuple("Sales", "day model requests tokens income_usd6")
DAY = 86_400
CLUSTER = receipt(0, 0).work.cluster_id


async def write_receipt(database, number, charge, model="a", **changes):
    content = json.dumps({"model": model, "inputTokens": 5, "outputTokens": 2}).encode()
    stored = replace(receipt(number, charge), **{"content": content, "served_at": DAY} | changes)
    await JournalStore(database).write([entry(stored, 0)])


async def read_sales(database, cluster=CLUSTER):
    found = await DailySales(database).read(cluster, range(2))
    return [(row.day, row.model, row.requests, row.tokens, row.income_usd6) for row in found]


async def test_read__before_while_and_after_adding__counts_each_receipt_once(database):
    """A receipt has 7 tokens, by default of model "a" on day 1. Days 0 and 1 are read."""
    await write_receipt(database, number=1, charge=1, served_at=DAY - 1)
    await write_receipt(database, number=2, charge=2, is_open=True)  # Not counted while open.
    await write_receipt(database, number=3, charge=4, model="b")
    await write_receipt(database, number=4, charge=8, model="b", payer=OTHER)
    await write_receipt(database, number=5, charge=16, served_at=2 * DAY)
    expected = [
        Sales(day=0, model="a", requests=1, tokens=7, income_usd6=1),
        Sales(day=1, model="b", requests=2, tokens=2 * 7, income_usd6=4 + 8),
    ]
    for _ in range(4):
        assert await read_sales(database) == expected
        await DailySales(database).add(limit=2)

    # Receipt 2 is closed with its final charge.
    await write_receipt(database, number=2, charge=32)
    expected.insert(1, Sales(day=1, model="a", requests=1, tokens=7, income_usd6=32))
    assert await read_sales(database) == expected

    # After two concurrent runs, the sums alone give the same figures.
    await asyncio.gather(DailySales(database).add(), DailySales(database).add())
    await database.write(text("delete from receipts"))
    assert await read_sales(database) == expected
    assert await read_sales(database, CLUSTER + 1) == []


async def test_add__an_earlier_receipt_commits_later__waits_for_it(database):
    """Each receipt has 7 tokens of model "a" on day 1. The slow one is a copy of the first."""
    await write_receipt(database, number=1, charge=1)
    columns = "payer, key, cluster_id, model_id, charge_usd6, served_at, content, hash, signature"
    copy = f"insert into receipts (id, is_open, {columns}) select 'x', false, {columns}"

    async with database.writing() as slow:
        await slow.execute(text(f"{copy} from receipts"))
        await write_receipt(database, number=2, charge=1)
        adding = asyncio.create_task(DailySales(database).add())
        await asyncio.wait([adding], timeout=0.3)
    await adding

    assert await read_sales(database) == [
        Sales(day=1, model="a", requests=3, tokens=3 * 7, income_usd6=3)
    ]
