"""A gateway's billing journal: channels, charges and receipts.

One atomic SQL statement writes a whole batch of entries, however many requests they belong to.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from sqlalchemy import Row, select, text

from rackstream.base.store.database import Database
from rackstream.base.store.processes import LEAD, PAYER_PARTITIONS
from rackstream.base.store.records import record_of
from rackstream.base.store.tables.gateway import channels, receipts
from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.types import Address, ClusterId, Digest, Signature


@dataclass(frozen=True, slots=True)
class StoredChannel:
    """A payment channel's stored totals, in 10⁻⁶ dollars. `signature` belongs to the channel's
    largest voucher, and is None until there is a voucher."""

    payer: Address
    key: Address
    promised_usd6: int
    signature: Signature | None = field(repr=False)
    spent_usd6: int


@dataclass(frozen=True, slots=True)
class StoredReceipt:
    """A receipt with its Merkle leaf and the gateway's signature. An open receipt's charge may
    still change. `is_cut_off` says whether the answer ended early; None if unknown."""

    id: bytes
    payer: Address
    key: Address
    work: Work
    charge_usd6: int
    served_at: int
    content: bytes
    hash: Digest
    signature: Signature
    is_open: bool
    collection_id: int | None = None
    is_cut_off: bool | None = None


@dataclass(frozen=True, slots=True)
class JournalEntry:
    """One update of a request's charge. It is stored before the customer gets the charged output.

    Closing a receipt adds its charge to the channel's total for that cluster and model. Receipts
    of x402 payments have the placeholder key NOBODY, and change no channel.

    Attributes:
        promised_usd6, signature: The channel's largest voucher.
        added_usd6: The increase of the receipt's charge since the previous entry.
        receipt: The current receipt; replaces an earlier one with the same id.
    """

    promised_usd6: int
    signature: Signature | None = field(repr=False)
    added_usd6: int
    receipt: StoredReceipt


# Writes a whole batch. A closed receipt and another payer's receipt are never changed, and a
# receipt is added to the charges only once.
_NOTE: Final = (
    "with promised as (insert into channels (payer, key, promised_usd6, signature, spent_usd6)"
    " select * from unnest(%(channel_payers)b::bytea[], %(channel_keys)b::bytea[],"
    " %(promised)b::bigint[], %(vouchers)b::bytea[], %(spent)b::bigint[])"
    " on conflict (payer, key) do update set"
    " signature = case when excluded.promised_usd6 > channels.promised_usd6"
    " then excluded.signature else channels.signature end,"
    " promised_usd6 = greatest(channels.promised_usd6, excluded.promised_usd6),"
    " spent_usd6 = channels.spent_usd6 + excluded.spent_usd6),"
    " noted as (insert into receipts (id, payer, key, cluster_id, model_id, charge_usd6, served_at,"
    " content, hash, signature, is_open, is_cut_off)"
    " select * from unnest(%(ids)b::bytea[], %(payers)b::bytea[], %(keys)b::bytea[],"
    " %(clusters)b::bigint[], %(models)b::bytea[], %(charged)b::bigint[], %(served)b::bigint[],"
    " %(contents)b::bytea[], %(hashes)b::bytea[], %(signatures)b::bytea[], %(open)b::boolean[],"
    " %(cut_off)b::boolean[])"
    " on conflict (id) do update set charge_usd6 = excluded.charge_usd6,"
    " served_at = excluded.served_at, content = excluded.content, hash = excluded.hash,"
    " signature = excluded.signature, is_open = excluded.is_open,"
    " is_cut_off = excluded.is_cut_off where receipts.is_open"
    " and receipts.payer = excluded.payer and receipts.key = excluded.key"
    " returning payer, key, cluster_id, model_id, charge_usd6, is_open)"
    " insert into charges (payer, key, cluster_id, model_id, charged_usd6)"
    " select payer, key, cluster_id, model_id, sum(charge_usd6) from noted where not is_open"
    " and key <> %(nobody)b::bytea"
    " group by payer, key, cluster_id, model_id"
    " on conflict (payer, key, cluster_id, model_id) do update set"
    " charged_usd6 = charges.charged_usd6 + excluded.charged_usd6"
)

_NOBODY: Final = address_bytes(NOBODY)

# An interrupted response is charged up to its last journal entry.
_CLOSE: Final = text(
    "with closed as (update receipts set is_open = false, is_cut_off = true"  # noqa: S608
    " where is_open and not id = any(cast(:live as bytea[]))"
    f" and case when key = :nobody then {LEAD} else get_byte(payer, 19) % {PAYER_PARTITIONS} end"
    " = any(cast(:partitions as integer[]))"
    " returning payer, key, cluster_id, model_id, charge_usd6)"
    " insert into charges (payer, key, cluster_id, model_id, charged_usd6)"
    " select payer, key, cluster_id, model_id, sum(charge_usd6) from closed where key <> :nobody"
    " group by payer, key, cluster_id, model_id"
    " on conflict (payer, key, cluster_id, model_id) do update set"
    " charged_usd6 = charges.charged_usd6 + excluded.charged_usd6"
)


class JournalStore:
    def __init__(self, database: Database, partitions: Collection[int] = range(LEAD + 1)) -> None:
        """`partitions` are the groups of payers that this process serves. The set may change."""
        self._database = database
        self._partitions = partitions

    async def write(self, entries: Sequence[JournalEntry]) -> None:
        """Write all entries or none. After StoreUnavailable, the outcome is unknown."""
        promised: dict[tuple[Address, Address], JournalEntry] = {}
        spent: dict[tuple[Address, Address], int] = {}
        newest: dict[bytes, StoredReceipt] = {}
        for entry in entries:
            receipt = entry.receipt
            if receipt.key != NOBODY:
                channel = receipt.payer, receipt.key
                known = promised.get(channel)
                if known is None or entry.promised_usd6 >= known.promised_usd6:
                    promised[channel] = entry
                spent[channel] = spent.get(channel, 0) + entry.added_usd6
            before = newest.get(receipt.id)
            if before is None or before.is_open:
                newest[receipt.id] = receipt
        await self._database.commit(
            _NOTE,
            {
                "channel_payers": [address_bytes(payer) for payer, _ in promised],
                "channel_keys": [address_bytes(key) for _, key in promised],
                "promised": [entry.promised_usd6 for entry in promised.values()],
                "vouchers": [entry.signature for entry in promised.values()],
                "spent": [spent[channel] for channel in promised],
                **_columns(list(newest.values())),
                "nobody": _NOBODY,
            },
        )

    async def channel(self, payer: Address, key: Address) -> StoredChannel | None:
        query = select(channels).where(
            channels.c.payer == address_bytes(payer), channels.c.key == address_bytes(key)
        )
        row = (await self._database.read(query)).one_or_none()
        return None if row is None else _channel(row)

    async def indebted_keys(self, payer: Address) -> list[Address]:
        """Return the payer's keys that have uncollected charges."""
        query = text(
            "select distinct key from charges"
            " left join collected using (payer, key, cluster_id, model_id)"
            " where payer = :payer and charged_usd6 > coalesce(collected_usd6, 0)"
        ).bindparams(payer=address_bytes(payer))
        return [to_address(row.key) for row in await self._database.read(query)]

    async def record_collected(self, payer: Address, key: Address, collected_usd6: int) -> None:
        """Increase a channel's spent amount to at least the amount collected on chain. The stored
        amount can be lower only after a data loss."""
        await self._database.write(
            text(
                "insert into channels (payer, key, promised_usd6, spent_usd6)"
                " values (:payer, :key, 0, :spent) on conflict (payer, key) do update"
                " set spent_usd6 = greatest(channels.spent_usd6, excluded.spent_usd6)"
            ),
            {
                "payer": address_bytes(payer),
                "key": address_bytes(key),
                "spent": collected_usd6,
            },
        )

    async def channels(
        self, places: Collection[tuple[Address, Address]]
    ) -> dict[tuple[Address, Address], StoredChannel]:
        """Wait for earlier writes, then load the stored channels of these (payer, key) pairs."""
        async with self._database.settled() as connection:
            rows = await connection.execute(
                text(
                    "select * from channels where (payer, key) in (select * from"
                    " unnest(cast(:payers as bytea[]), cast(:keys as bytea[])))"
                ),
                channel_columns(places),
            )
            found = [_channel(row) for row in rows]
        return {(channel.payer, channel.key): channel for channel in found}

    async def close_open(self, live: Collection[bytes] = ()) -> None:
        """Close the open receipts of this process's partitions, except the ids in `live`."""
        async with self._database.settled() as connection:
            await connection.execute(
                _CLOSE,
                {"live": list(live), "partitions": list(self._partitions), "nobody": _NOBODY},
            )

    async def receipt(self, receipt_id: bytes) -> StoredReceipt | None:
        query = select(receipts).where(receipts.c.id == receipt_id)
        row = (await self._database.read(query)).one_or_none()
        return None if row is None else stored_receipt(row)


def channel_columns(places: Collection[tuple[Address, Address]]) -> dict[str, list[Any]]:
    return {
        "payers": [address_bytes(payer) for payer, _ in places],
        "keys": [address_bytes(key) for _, key in places],
    }


def _columns(rows: Sequence[StoredReceipt]) -> Mapping[str, list[Any]]:
    return {
        "ids": [row.id for row in rows],
        "payers": [address_bytes(row.payer) for row in rows],
        "keys": [address_bytes(row.key) for row in rows],
        "clusters": [int(row.work.cluster_id) for row in rows],
        "models": [row.work.model_id for row in rows],
        "charged": [row.charge_usd6 for row in rows],
        "served": [row.served_at for row in rows],
        "contents": [row.content for row in rows],
        "hashes": [row.hash for row in rows],
        "signatures": [row.signature for row in rows],
        "open": [row.is_open for row in rows],
        "cut_off": [row.is_cut_off for row in rows],
    }


def _channel(row: Row[*tuple[Any, ...]]) -> StoredChannel:
    return record_of(StoredChannel, row, payer=to_address(row.payer), key=to_address(row.key))


def stored_receipt(row: Row[*tuple[Any, ...]]) -> StoredReceipt:
    payer = to_address(row.payer)
    key = to_address(row.key)
    work = Work(ClusterId(row.cluster_id), Digest(row.model_id))
    return record_of(StoredReceipt, row, payer=payer, key=key, work=work)
