"""Queries a customer's receipts and daily spending."""

import asyncio
from dataclasses import dataclass
from typing import Final

from sqlalchemy import text

from rackstream.base.store.database import Database
from rackstream.base.store.journal import StoredReceipt, stored_receipt
from rackstream.domain.errors import NotFound
from rackstream.domain.payments.published_batches import BatchKind
from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.payments.spending import Spending
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.types import DAY_SECONDS, UINT64_MAX, Address

_LAST: Final = UINT64_MAX // 2
"""The largest value of PostgreSQL's type `bigint`."""

# One index scan for each key, because a payer can have a million receipts. x402 payments have no
# key. The batches are looked up for the receipts of the page alone.
_PAGE: Final = text(
    "with page as (select r.* from (select key from channels where payer = :payer"
    " and (cast(:key as bytea) is null or key = :key)"
    " union select :nobody where cast(:key as bytea) is null) as keys"
    " cross join lateral (select * from receipts where payer = :payer and key = keys.key"
    " and position < :before order by position desc limit :limit) r"
    " order by position desc limit :limit)"
    " select page.*, (select b.id from exact_payments p join exact_batches b on b.id = p.batch_id"
    " where page.key = :nobody and p.payer = page.payer and p.receipt_hash = page.hash"
    " and p.state = 'settled' and b.root is not null) as x402_batch_id"
    " from page order by position desc"
)

_STEP: Final = 10_000
_PAUSE_SECONDS: Final = 10.0

# The receipts of `keys` that are not yet in the daily sums, in the same form as those sums.
_UNSUMMED: Final = (
    "select r.* from keys cross join lateral (select payer, key, served_at / 86400 as day, model,"
    ' 1 as requests, "inputTokens" as input_tokens, "outputTokens" as output_tokens, charge_usd6,'
    " position as last_position from receipts, json_to_record(convert_from(content, 'utf8')::json)"
    ' as fields(model varchar, "inputTokens" bigint, "outputTokens" bigint)'
    " where payer = keys.payer and key = keys.key and position <= keys.until and position >"
    " (select coalesce(max(last_position), 0) from daily_spending"
    " where payer = keys.payer and key = keys.key) offset 0) r"
)
_NUMBERS: Final = ("requests", "input_tokens", "output_tokens", "charge_usd6")
_SUMS: Final = ", ".join(f"sum({name})::bigint" for name in _NUMBERS)
_INCREASES: Final = ", ".join(f"{name} = old.{name} + excluded.{name}" for name in _NUMBERS)

# The charge of an open receipt may still change, so a key's sums end before it.
_ADD: Final = text(
    "with open as materialized (select payer, key, position from receipts where is_open),"  # noqa: S608
    " keys as (select payer, key, least(max(position), (select min(position) - 1 from open"
    " where payer = r.payer and key = r.key)) as until from receipts r"
    " where position > :after and position <= :until group by payer, key)"
    f" insert into daily_spending as old select payer, key, day, model, {_SUMS}, max(last_position)"
    f" from ({_UNSUMMED}) new group by payer, key, day, model on conflict (payer, key, day, model)"
    f" do update set {_INCREASES}, last_position = excluded.last_position"
)

_READ: Final = text(
    "with keys as (select cast(:payer as bytea) as payer, key, 9223372036854775807 as until"  # noqa: S608
    " from (select key from channels where payer = :payer union select :nobody) own"
    " where cast(:key as bytea) is null or key = :key)"
    f" select to_char(date '1970-01-01' + day::integer, 'YYYY-MM-DD'), model, key, {_SUMS}"
    " from (select daily_spending.* from daily_spending"
    f" join keys using (payer, key) union all {_UNSUMMED}) parts"
    " where day >= :first group by day, model, key order by day desc, model, key"
)


@dataclass(frozen=True, slots=True)
class ListedReceipt:
    """A receipt and the id of its on-chain batch. The id is None until the charge is collected."""

    stored: StoredReceipt
    batch_id: str | None


class CustomerReceipts:
    def __init__(self, database: Database) -> None:
        self._database = database

    async def newest(
        self, payer: Address, key: Address | None, limit: int, before: bytes | None = None
    ) -> list[ListedReceipt]:
        """Return up to `limit` receipts of a payer, newest first. If `key` is given, list only that
        key's receipts. If `before` is given, start after the receipt with that id.

        Raises NotFound if `before` is not one of these receipts.
        """
        async with self._database.snapshot() as connection:
            position: int | None = _LAST
            if before is not None:
                position = await connection.scalar(
                    text(
                        "select position from receipts where id = :id and payer = :payer"
                        " and (cast(:key as bytea) is null or key = :key)"
                    ),
                    {"id": before, **_whose(payer, key)},
                )
                if position is None:
                    raise NotFound(
                        f"the parameter `before` is {before.hex()}, which is not the id of one of"
                        f" your receipts: use `next` from the previous page",
                        value=before.hex(),
                    )
            rows = await connection.execute(
                _PAGE,
                {
                    **_whose(payer, key),
                    "nobody": address_bytes(NOBODY),
                    "before": position,
                    "limit": limit,
                },
            )
            return [
                ListedReceipt(stored_receipt(row), _batch_id(row.collection_id, row.x402_batch_id))
                for row in rows
            ]


class DailySpending:
    """Maintains each customer's spending totals by day and model.

    Receipts are added to the totals in the background, so that no request waits. A query must
    therefore add the newest receipts itself: those after the key's highest `last_position`. This
    misses none, because a single process writes all of a key's receipts, in order of `position`.
    """

    def __init__(self, database: Database) -> None:
        self._database = database
        self._after: int | None = None

    async def read(self, payer: Address, key: Address | None, since: int) -> list[Spending]:
        """Return a payer's daily spending, newest first, from the day that contains the Unix time
        `since`. If `key` is given, count only that key's spending."""
        values = {
            **_whose(payer, key),
            "nobody": address_bytes(NOBODY),
            "first": since // DAY_SECONDS,
        }
        return [
            Spending(day, model, to_address(own), *numbers)
            for day, model, own, *numbers in await self._database.read(_READ, values)
        ]

    async def run(self) -> None:
        """Add new receipts to the spending totals until cancelled. Raises StoreUnavailable."""
        while True:
            if not await self.add():
                await asyncio.sleep(_PAUSE_SECONDS)

    async def add(self, limit: int = _STEP) -> bool:
        """Add up to `limit` new receipts to their keys' totals. Return whether more remain."""
        async with self._database.writing() as connection:
            # A former leader may not have finished. Readers are not blocked.
            await connection.execute(text("lock table daily_spending in exclusive mode"))
            if self._after is None:
                newest = text("select coalesce(max(last_position), 0) from daily_spending")
                self._after = await connection.scalar(newest)
            step = text(
                "select count(*), coalesce(max(position), :after) from (select position"
                " from receipts where position > :after order by position limit :limit) step"
            )
            count, until = (
                await connection.execute(step, {"after": self._after, "limit": limit})
            ).one()
            await connection.execute(_ADD, {"after": self._after, "until": until})
        self._after = until
        return bool(count == limit)


def _whose(payer: Address, key: Address | None) -> dict[str, bytes | None]:
    return {"payer": address_bytes(payer), "key": None if key is None else address_bytes(key)}


def _batch_id(collection_id: int | None, x402_batch_id: int | None) -> str | None:
    if collection_id is not None:
        return BatchKind.VOUCHERS.batch_id(collection_id)
    return None if x402_batch_id is None else BatchKind.X402.batch_id(x402_batch_id)
