"""Sums a gateway's receipts by cluster, day and model.

The sums grow in the background, so no paid request waits for them. A cursor marks the receipts that
they contain. It starts at the first receipt, and moves in the same transaction as the sums.
"""

import asyncio
from typing import Any, Final

from sqlalchemy import delete, insert, select, text
from sqlalchemy.ext.asyncio import AsyncConnection

from rackstream.base.store.database import Database
from rackstream.base.store.tables.gateway import sales_cursor
from rackstream.domain.revenue.sales import Sale, SaleSource

_STEP: Final = 10_000
_PAUSE_SECONDS: Final = 2.0
_WRITERS_POLL_SECONDS: Final = 0.05

_MAX_UNSUMMED: Final = 2_000
"""A query adds at most this many new receipts itself. Any others appear once they are summed."""

_STEP_END: Final = text(
    "select coalesce(max(position), :position) from (select position from receipts"
    " where position > :position order by position limit :limit) step"
)

_WRITERS: Final = text(
    "select virtualtransaction from pg_locks where relation = 'receipts'::regclass"
    " and database = (select oid from pg_database where datname = current_database())"
    " and mode = 'RowExclusiveLock'"
)

# `closed` has the receipts that the sums lack, in the same form as the sums.
_WITH_UNSUMMED: Final = (
    "with new as (select * from receipts where position > :position and position <= :until"
    " union all select * from receipts where position = any(cast(:open_positions as bigint[]))),"
    " closed as (select cluster_id, served_at / 86400 as day, model, 1 as requests,"
    ' "inputTokens" as input_tokens, "outputTokens" as output_tokens, charge_usd6'
    " from new, json_to_record(convert_from(content, 'utf8')::json)"
    ' as fields(model varchar, "inputTokens" bigint, "outputTokens" bigint) where not is_open)'
)
_NUMBERS: Final = ("requests", "input_tokens", "output_tokens", "charge_usd6")
_SUMS: Final = ", ".join(f"sum({name})::bigint as {name}" for name in _NUMBERS)
_INCREASES: Final = ", ".join(f"{name} = old.{name} + excluded.{name}" for name in _NUMBERS)

_ADD: Final = text(
    f"{_WITH_UNSUMMED}, added as (insert into daily_sales as old"  # noqa: S608
    f" select cluster_id, day, model, {_SUMS} from closed group by cluster_id, day, model"
    f" on conflict (cluster_id, day, model) do update set {_INCREASES})"
    " select position from new where is_open"
)

_READ: Final = text(
    f"{_WITH_UNSUMMED} select day, model, {_SUMS}"  # noqa: S608
    " from (select * from daily_sales union all select * from closed) parts"
    " where cluster_id = :cluster_id and day >= :first and day < :end"
    " group by day, model order by day, model"
)


class DailySales:
    """Maintains and reads the sums. Its methods raise StoreUnavailable."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def read(self, cluster_id: int, days: range) -> list[Sale]:
        """Return a cluster's sales on `days` since 1970, oldest first."""
        async with self._database.snapshot() as connection:
            step = await _next_step(connection, _MAX_UNSUMMED)
            wanted = {"cluster_id": cluster_id, "first": days.start, "end": days.stop}
            return [
                Sale(
                    day=row.day,
                    source=SaleSource.GATEWAY,
                    income_usd6=row.charge_usd6,
                    model=row.model,
                    requests=row.requests,
                    input_tokens=row.input_tokens,
                    output_tokens=row.output_tokens,
                )
                for row in await connection.execute(_READ, step | wanted)
            ]

    async def run(self) -> None:
        """Add new receipts to the sums until cancelled."""
        while True:
            if not await self.add():
                await asyncio.sleep(_PAUSE_SECONDS)

    async def add(self, limit: int = _STEP) -> bool:
        """Add up to `limit` new receipts to the sums. Return whether more may remain."""
        async with self._database.reading() as connection:
            step = await _next_step(connection, limit)
        until = step["until"]
        if until == step["position"] and not step["open_positions"]:
            return False
        await self._wait_for_writers()
        async with self._database.writing() as connection:
            # A former leader may not have finished. Readers are not blocked.
            await connection.execute(text("lock table sales_cursor in exclusive mode"))
            cursor = await _cursor(connection)
            until = max(until, cursor["position"])
            still_open = list(await connection.scalars(_ADD, cursor | {"until": until}))
            await connection.execute(delete(sales_cursor))
            await connection.execute(
                insert(sales_cursor).values(position=until, open_positions=still_open)
            )
        return bool(until - cursor["position"] >= limit)

    async def _wait_for_writers(self) -> None:
        """Wait for the transactions that are writing receipts now. Several processes can commit
        out of order, and the cursor must not pass a receipt that is still invisible."""
        writers = await self._writers()
        while writers:
            await asyncio.sleep(_WRITERS_POLL_SECONDS)
            writers &= await self._writers()

    async def _writers(self) -> set[str]:
        return set((await self._database.read(_WRITERS)).scalars())


async def _cursor(connection: AsyncConnection) -> dict[str, Any]:
    row = (await connection.execute(select(sales_cursor))).mappings().one_or_none()
    return dict(row) if row else {"position": 0, "open_positions": []}


async def _next_step(connection: AsyncConnection, limit: int) -> dict[str, Any]:
    """Read the cursor, and the position `until` which the next `limit` receipts reach."""
    cursor = await _cursor(connection)
    return cursor | {"until": await connection.scalar(_STEP_END, cursor | {"limit": limit})}
