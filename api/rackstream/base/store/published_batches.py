"""Reads the public data of a gateway's payment batches: Merkle roots, leaves and transactions.

A batch is published once it has a root, usually when it is formed. If x402 payments were settled
before their usage was known, their batch gets its root only when the usage is known. An abandoned
batch is never published: it is not on chain, and its receipts move to a later batch.
"""

from collections.abc import AsyncGenerator
from typing import Any, Final

from sqlalchemy import Row, text

from rackstream.base.store.database import Database
from rackstream.domain.errors import NotFound
from rackstream.domain.payments.published_batches import BatchKind, BatchSummary
from rackstream.domain.types import UINT64_MAX, Address, Digest

LEAVES_AT_ONCE: Final = 20_000
"""Leaves per query. Reading in pages keeps a slow client from holding a database connection."""

_LAST: Final = UINT64_MAX // 2
"""The largest value of PostgreSQL's type `bigint`."""

# A batch without receipts of its own collects the rest of earlier charges. It repeats the root of
# an earlier batch, whose leaves are published with both.
_VOUCHERS: Final = (
    "select 'vouchers' as kind, b.id, b.root, b.formed_at_ms, b.tx_hash, b.block_number,"
    " b.tx_hash is not null as is_final,"
    " (select leaf_count from collections where id = (select min(id) from collections o"
    " where o.root = b.root and (o.tx_hash is not null or o.collected_usd6 is null))) as leaf_count"
    " from collections b where (b.tx_hash is not null or b.collected_usd6 is null)"
)

# The root is in the transaction that reports the usage. If several were mined, only the payments'
# own one had an effect.
_X402: Final = (
    "select 'x402' as kind, b.id, b.root, b.formed_at_ms, t.hash as tx_hash, t.block_number,"
    " b.state = 'closed' as is_final,"
    " coalesce(length(b.leaves), 0) / 32 as leaf_count"
    " from exact_batches b left join lateral (select hash, block_number from transactions"
    " where purpose = case b.kind when 'ahead' then 'allocate/' else 'settle/' end || b.id"
    " and state = 'mined' order by exists (select from exact_payments p where p.batch_id = b.id"
    " and p.tx_hash = transactions.hash) desc, transactions.id limit 1) t on true"
    " where b.root is not null and (b.state <> 'closed' or t.hash is not null)"
)

_BATCHES: Final = {BatchKind.VOUCHERS: _VOUCHERS, BatchKind.X402: _X402}

_PLACES: Final = {
    BatchKind.VOUCHERS: text("select formed_at_ms from collections where id = :id"),
    BatchKind.X402: text("select formed_at_ms from exact_batches where id = :id"),
}

_LEAVES: Final = {
    BatchKind.VOUCHERS: text(
        "select hash from receipts where collection_id = (select min(id) from collections"
        " where root = :root and (tx_hash is not null or collected_usd6 is null))"
        " and hash > :after order by hash limit :limit"
    ),
    BatchKind.X402: text(
        "select hash from exact_batches b, generate_series(1, length(b.leaves), 32) as place,"
        " substr(b.leaves, place, 32) as hash where b.id = :id and hash > :after"
        " order by hash limit :limit"
    ),
}


class PublishedBatchStore:
    def __init__(self, database: Database, gateway: Address) -> None:
        self._database = database
        self._gateway = gateway

    async def newest(
        self, limit: int, before: tuple[BatchKind, int] | None = None
    ) -> list[BatchSummary]:
        """Return up to `limit` batches, newest first. If `before` (a kind and a number) is given,
        list only older batches. Raises NotFound if `before` is unknown."""
        # Batches of the same millisecond are sorted by kind, then by number.
        place = _LAST, BatchKind.VOUCHERS, 0
        found = list[Row[*tuple[Any, ...]]]()
        async with self._database.snapshot() as connection:
            if before is not None:
                kind, number = before
                formed_at_ms = await connection.scalar(_PLACES[kind], {"id": number})
                if formed_at_ms is None:
                    raise _unknown(kind.batch_id(number))
                place = formed_at_ms, kind, number
            values = dict(zip(("formed_at_ms", "kind", "id"), place, strict=True))
            for kind, batches in _BATCHES.items():
                rows = await connection.execute(
                    text(
                        f"{batches} and (b.formed_at_ms, '{kind}', b.id)"
                        " < (:formed_at_ms, :kind, :id)"
                        " order by b.formed_at_ms desc, b.id desc limit :limit"
                    ),
                    {**values, "limit": limit},
                )
                found += rows
        found.sort(key=lambda row: (row.formed_at_ms, row.kind, row.id), reverse=True)
        return [self._summary(row) for row in found[:limit]]

    async def find(self, kind: BatchKind, number: int) -> BatchSummary:
        """Find a batch by its kind and number. Raises NotFound."""
        query = text(f"{_BATCHES[kind]} and b.id = :id")
        row = (await self._database.read(query, {"id": number})).one_or_none()
        if row is None:
            raise _unknown(kind.batch_id(number))
        return self._summary(row)

    async def find_root(self, root: Digest) -> BatchSummary:
        """Find the first batch with this Merkle root. Raises NotFound."""
        for batches in _BATCHES.values():
            query = text(f"{batches} and b.root = :root order by b.id limit 1")
            row = (await self._database.read(query, {"root": root})).one_or_none()
            if row is not None:
                return self._summary(row)
        raise _unknown(f"0x{root.hex()}")

    async def leaves(
        self, batch: BatchSummary, at_once: int = LEAVES_AT_ONCE
    ) -> AsyncGenerator[list[Digest]]:
        """The leaves under a batch's root in ascending order, in lists of at most `at_once`."""
        known = {"id": batch.number} if batch.kind is BatchKind.X402 else {"root": batch.root}
        after = b""
        while True:
            rows = await self._database.read(
                _LEAVES[batch.kind], {**known, "after": after, "limit": at_once}
            )
            leaves = [Digest(row.hash) for row in rows]
            if leaves:
                yield leaves
                after = leaves[-1]
            if len(leaves) < at_once:
                return

    def _summary(self, row: Row[*tuple[Any, ...]]) -> BatchSummary:
        return BatchSummary(
            kind=BatchKind(row.kind),
            number=row.id,
            gateway=self._gateway,
            root=Digest(row.root),
            tx_hash=None if row.tx_hash is None else Digest(row.tx_hash),
            block_number=row.block_number,
            formed_at=row.formed_at_ms // 1_000,
            is_final=row.is_final,
            leaf_count=row.leaf_count,
        )


def _unknown(batch: str) -> NotFound:
    return NotFound(f"this gateway has no batch {batch} among its published receipts", value=batch)
