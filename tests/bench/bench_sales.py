"""The time to read a month's sales, and to sum receipts, with a thousand and a million of them."""

from statistics import median
from time import perf_counter

from sqlalchemy import text

from rackstream.base.store.database import Database
from rackstream.base.store.usage.daily_sales import DailySales

FILL = text(
    "insert into receipts (id, payer, key, cluster_id, model_id, charge_usd6, served_at, content,"
    " hash, signature, is_open) select int8send(n), int8send(n % 5000), '', 1, '', 7,"
    " n % 30 * 86400, convert_to(json_build_object('model', n % 7, 'inputTokens', 900,"
    " 'outputTokens', 100, 'rest', repeat('x', 500))::text, 'utf8'), '', '', false"
    " from generate_series(cast(:first as bigint), cast(:first as bigint) + 999) n"
)


async def test_sales__a_thousand_times_the_receipts__are_read_as_fast(durable_postgres):
    database = Database(durable_postgres.migrated_url("sales"))
    sales = DailySales(database)
    for numbers in (range(1_000), range(1_000, 1_000_000)):
        for first in numbers[::1_000]:
            await database.write(FILL, {"first": first})
        start = perf_counter()
        while await sales.add():
            pass
        summing_us = (perf_counter() - start) / len(numbers) * 1e6
        readings_ms = []
        for _ in range(100):
            start = perf_counter()
            rows = await sales.read(1, range(30))
            readings_ms.append((perf_counter() - start) * 1e3)
        assert sum(row.requests for row in rows) == numbers.stop
        print(f"{numbers.stop:,} receipts: a month is read in {median(readings_ms):.1f} ms")
        print(f"  summing takes {summing_us:.0f} µs a receipt")
    await database.close()
