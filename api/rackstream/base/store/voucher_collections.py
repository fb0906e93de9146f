"""Stores a gateway's collections, which are the batches of vouchers that it cashes on chain."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any

from sqlalchemy import Row, Select, func, insert, select, text, update
from sqlalchemy.ext.asyncio import AsyncConnection

from rackstream.base.store.database import Database
from rackstream.base.store.journal import channel_columns
from rackstream.base.store.records import record_of
from rackstream.base.store.tables.gateway import channels, charges, collected, collections, receipts
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.types import Address, ClusterId, Digest, Signature

Place = tuple[Address, Address, Work]
"""The key under which charges are summed: the payer, the session key and the (cluster, model)."""

_OPEN = select(collections).where(collections.c.collected_usd6.is_(None))

_DUE = (
    "select coalesce(sum(charged_usd6 - coalesce(collected_usd6, 0)), 0) from charges"
    " left join collected using (payer, key, cluster_id, model_id)"
)

# Assigns a channel's receipts to a lost batch, except the newest ones that are still due.
_WRITE_OFF = text(
    "with lost as (insert into collections (root, calldata, content, leaf_count, formed_at_ms,"  # noqa: S608
    " collected_usd6) values ('', '', '[]', 0, :at_ms, 0) returning id),"
    " waiting as (select id, sum(charge_usd6) over (order by position desc) as total from receipts"
    " where payer = :payer and key = :key and collection_id is null and not is_open)"
    " update receipts set collection_id = (select id from lost) where id in"
    f" (select id from waiting where total > ({_DUE} where payer = :payer and key = :key))"
)


@dataclass(frozen=True, slots=True)
class Due:
    """A channel's uncollected charges for one cluster and model, in 10⁻⁶ dollars. `spent_usd6` is
    the channel's total spending. `promised_usd6` and `signature` come from its highest voucher."""

    payer: Address
    key: Address
    work: Work
    due_usd6: int
    promised_usd6: int
    spent_usd6: int
    signature: Signature


@dataclass(frozen=True, slots=True)
class Leaf:
    """An uncollected receipt, whose hash becomes a Merkle leaf of the next collection."""

    id: bytes
    payer: Address
    key: Address
    hash: Digest
    served_at: int


@dataclass(frozen=True, slots=True)
class Collection:
    """A batch of vouchers to collect on chain. `calldata` calls `collect`, and `content` lists the
    vouchers as JSON. `collected_usd6` is None until the transaction is confirmed."""

    id: int
    root: Digest
    calldata: bytes
    content: bytes
    formed_at_ms: int
    collected_usd6: int | None = None
    tx_hash: Digest | None = None
    block_number: int | None = None

    @property
    def is_lost(self) -> bool:
        """Whether this is a placeholder for a mined batch that the database lost; see
        `write_off`."""
        return not self.root


class CollectionStore:
    """Stores a gateway's batches of vouchers. At most one batch is in progress at a time."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def due(self, limit: int) -> tuple[list[Due], list[Leaf]]:
        """Return the uncollected charges of up to `limit` channels, largest first. Also return the
        receipts of their finished requests that are in no collection yet. Both lists are read from
        the same database snapshot."""
        async with self._database.snapshot() as connection:
            dues = [_due(row) for row in await connection.execute(_dues(limit))]
            rows = await connection.execute(
                text(
                    "select id, payer, key, hash, served_at from receipts"
                    " where collection_id is null and not is_open"
                    " and (payer, key) in (select * from unnest(cast(:payers as bytea[]),"
                    " cast(:keys as bytea[]))) order by position"
                ),
                channel_columns({(due.payer, due.key) for due in dues}),
            )
            return dues, [
                Leaf(id_, to_address(payer), to_address(key), Digest(hash_), served_at)
                for id_, payer, key, hash_, served_at in rows
            ]

    async def form(
        self,
        root: Digest,
        calldata: bytes,
        content: bytes,
        receipt_ids: Sequence[bytes],
        formed_at_ms: int,
    ) -> Collection:
        """Store a batch before it is sent, and assign its receipts to it."""
        async with self._database.writing() as connection:
            row = (
                await connection.execute(
                    insert(collections)
                    .values(
                        root=root,
                        calldata=calldata,
                        content=content,
                        leaf_count=len(receipt_ids),
                        formed_at_ms=formed_at_ms,
                    )
                    .returning(collections)
                )
            ).one()
            await connection.execute(
                text(
                    "update receipts set collection_id = :id where collection_id is null"
                    " and id = any(cast(:ids as bytea[]))"
                ),
                {"id": row.id, "ids": list(receipt_ids)},
            )
        return record_of(Collection, row)

    async def open(self) -> Collection | None:
        rows = await self._database.rows(_OPEN)
        return record_of(Collection, rows[0]) if rows else None

    async def last(self) -> Collection | None:
        """Return the newest completed collection, or None if there is none."""
        query = (
            select(collections)
            .where(collections.c.tx_hash.is_not(None))
            .order_by(collections.c.id.desc())
            .limit(1)
        )
        row = (await self._database.read(query)).one_or_none()
        return None if row is None else record_of(Collection, row)

    async def settle(
        self,
        collection: Collection,
        amounts: Mapping[Place, int],
        tx_hash: Digest,
        block_number: int,
    ) -> None:
        """Record the collected amounts, in 10⁻⁶ dollars, and the transaction."""
        async with self._database.writing() as connection:
            await connection.execute(
                update(collections)
                .where(collections.c.id == collection.id)
                .values(
                    collected_usd6=sum(amounts.values()),
                    tx_hash=tx_hash,
                    block_number=block_number,
                )
            )
            await _add_collected(connection, amounts)

    async def write_off(self, dues: Sequence[Due], usd6: int, at_ms: int) -> None:
        """Mark `usd6` of a channel's charges as already collected.

        Use this if the database has no record of a batch that was mined, as after restoring a
        backup. The receipts of these charges are left out of all later batches.
        """
        amounts = {}
        left = usd6
        for due in dues:
            amounts[due.payer, due.key, due.work] = amount = min(due.due_usd6, left)
            left -= amount
        values = {"payer": address_bytes(dues[0].payer), "key": address_bytes(dues[0].key)}
        async with self._database.writing() as connection:
            await _add_collected(connection, amounts)
            await connection.execute(_WRITE_OFF, values | {"at_ms": at_ms})

    async def due_usd6(self) -> int:
        return int((await self._database.read(text(_DUE))).scalar_one())

    async def give_up(self, collection: Collection) -> None:
        """Close a batch that can never be collected; its receipts go to a later one."""
        async with self._database.writing() as connection:
            await connection.execute(
                update(receipts)
                .where(receipts.c.collection_id == collection.id)
                .values(collection_id=None)
            )
            await connection.execute(
                update(collections)
                .where(collections.c.id == collection.id)
                .values(collected_usd6=0)
            )

    async def of(self, collection_id: int) -> tuple[Collection, list[Digest]] | None:
        """Load a collection and its Merkle leaves. Returns None if the id is unknown."""
        query = select(collections).where(collections.c.id == collection_id)
        row = (await self._database.read(query)).one_or_none()
        if row is None:
            return None
        hashes = await self._database.read(
            select(receipts.c.hash).where(receipts.c.collection_id == collection_id)
        )
        return record_of(Collection, row), [Digest(leaf.hash) for leaf in hashes]


async def _add_collected(connection: AsyncConnection, amounts: Mapping[Place, int]) -> None:
    if amounts:
        await connection.execute(
            text(
                "insert into collected (payer, key, cluster_id, model_id, collected_usd6)"
                " select * from unnest(cast(:payers as bytea[]), cast(:keys as bytea[]),"
                " cast(:clusters as bigint[]), cast(:models as bytea[]),"
                " cast(:amounts as bigint[]))"
                " on conflict (payer, key, cluster_id, model_id) do update set"
                " collected_usd6 = collected.collected_usd6 + excluded.collected_usd6"
            ),
            {
                **channel_columns([(payer, key) for payer, key, _ in amounts]),
                "clusters": [int(work.cluster_id) for _, _, work in amounts],
                "models": [work.model_id for _, _, work in amounts],
                "amounts": list(amounts.values()),
            },
        )


@cache
def _dues(limit: int) -> Select[Any]:
    due = charges.c.charged_usd6 - func.coalesce(collected.c.collected_usd6, 0)
    places = (
        select(
            charges.c.payer,
            charges.c.key,
            charges.c.cluster_id,
            charges.c.model_id,
            due.label("due_usd6"),
            func.sum(due).over(partition_by=(charges.c.payer, charges.c.key)).label("all_due"),
        )
        .outerjoin(
            collected,
            (charges.c.payer == collected.c.payer)
            & (charges.c.key == collected.c.key)
            & (charges.c.cluster_id == collected.c.cluster_id)
            & (charges.c.model_id == collected.c.model_id),
        )
        .where(due > 0)
        .subquery()
    )
    ranked = select(
        places,
        func.dense_rank()
        .over(order_by=(places.c.all_due.desc(), places.c.payer, places.c.key))
        .label("rank"),
    ).subquery()
    return (
        select(ranked, channels.c.promised_usd6, channels.c.spent_usd6, channels.c.signature)
        .join(channels, (channels.c.payer == ranked.c.payer) & (channels.c.key == ranked.c.key))
        .where(ranked.c.rank <= limit, channels.c.signature.is_not(None))
        # Works without a royalty come last. If money is short, the batch still contains the models
        # of all receipts that it pays.
        .order_by(ranked.c.rank, ranked.c.cluster_id, ranked.c.model_id.desc())
    )


def _due(row: Row[*tuple[Any, ...]]) -> Due:
    payer = to_address(row.payer)
    key = to_address(row.key)
    work = Work(ClusterId(row.cluster_id), Digest(row.model_id))
    return record_of(Due, row, payer=payer, key=key, work=work, due_usd6=int(row.due_usd6))
