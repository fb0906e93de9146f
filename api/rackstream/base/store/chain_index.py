"""Writes the index of past events: the events themselves, and the state derived from them.

The newest row of `chain_blocks` is the position: everything up to that block was read. It is stored
in the same transaction as the events, so that a process can be killed at any moment.

Derived state is never overwritten: each block that changes it adds a row. So undoing a
reorganisation only deletes rows, and the state at any earlier time can be looked up.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, LiteralString

import psycopg
from sqlalchemy import Row, delete, text
from sqlalchemy.ext.asyncio import AsyncConnection

from rackstream.base.store.database import Database
from rackstream.base.store.driver import unwrap
from rackstream.base.store.records import record_of, row_of
from rackstream.base.store.tables import index as tables
from rackstream.domain.revenue.stream.earned_income import EarnedIncome, IncomeIndex
from rackstream.domain.revenue.stream.share_replay import IncomeAccount
from rackstream.domain.revenue.stream.stream_attribution import Earner
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.types import Address, ClusterId, Digest


@dataclass(frozen=True, slots=True)
class IndexedBlock:
    number: int
    hash: Digest
    time: int


@dataclass(frozen=True, slots=True)
class IndexedContract:
    """A contract whose events are indexed. `known_since` is the block in which it was discovered.

    `next_block` is the next block to read for its older events, or None once all have been read.
    """

    address: Address
    name: str
    cluster_id: ClusterId | None
    known_since: int
    next_block: int | None


@dataclass(frozen=True, slots=True)
class StoredEvent:
    """A raw event log. `topics` holds up to four concatenated 32-byte topics."""

    block_number: int
    log_index: int
    contract: Address
    cluster_id: ClusterId | None
    tx_hash: bytes
    topics: bytes
    data: bytes


@dataclass(frozen=True, slots=True)
class SplitTotals:
    """The totals that a cluster's waterfall has paid to each party, in 10⁻⁶ dollars."""

    operator_usd6: int = 0
    lenders_usd6: int = 0
    reserve_usd6: int = 0
    holders_usd6: int = 0


@dataclass(frozen=True, slots=True)
class StoredPayment:
    """A payment to a holder: income, assigned income, capital, or the price of sold shares."""

    block_number: int
    log_index: int
    cluster_id: ClusterId
    kind: str
    account: Address
    paid_to: Address
    amount_usd6: int


@dataclass(slots=True)
class IndexBatch:
    """The rows that one transaction adds to the index. Lists are in the order of the blocks.

    Attributes:
        blocks: The blocks with events, and the new position if there is one.
        accounts: Each account's state after each block that changed it.
        shares: Shares that were registered, with their cluster and the block.
        progress: For each contract being backfilled, its next block; None once it has caught up.
    """

    blocks: list[IndexedBlock] = field(default_factory=list)
    events: list[StoredEvent] = field(default_factory=list)
    streams: list[tuple[ClusterId, int, IncomeIndex]] = field(default_factory=list)
    accounts: dict[tuple[ClusterId, Earner], list[tuple[int, IncomeAccount]]] = field(
        default_factory=dict
    )
    splits: list[tuple[ClusterId, int, SplitTotals]] = field(default_factory=list)
    payments: list[StoredPayment] = field(default_factory=list)
    shares: list[tuple[ClusterId, int, Address]] = field(default_factory=list)
    progress: Mapping[Address, int | None] = field(default_factory=dict)


_BY_BLOCK: Final = (
    tables.chain_events,
    tables.income_streams,
    tables.income_accounts,
    tables.income_splits,
    tables.income_payments,
)

# Both statements find an account's newest row by the primary key. With `until_block is null`,
# PostgreSQL visits every row that was replaced since the last vacuum, and each batch takes longer
# than the one before. An owner's accounts are found one by one, in descending order of the payees.
_NEWEST_ACCOUNTS: Final = """
with recursive found as (
    select newest.* from unnest(cast(:clusters as bigint[]), cast(:owners as bytea[]))
        wanted(cluster_id, owner), lateral (
        select * from income_accounts where cluster_id = wanted.cluster_id and owner = wanted.owner
        order by payee desc, block_number desc limit 1
    ) newest
    union all
    select newest.* from found, lateral (
        select * from income_accounts where cluster_id = found.cluster_id and owner = found.owner
            and payee < found.payee
        order by payee desc, block_number desc limit 1
    ) newest where found.payee <> ''
)
select * from found
"""

_SUPERSEDE: Final = """
update income_accounts a set until_block = changed.block_number
from unnest(
    cast(:clusters as bigint[]), cast(:owners as bytea[]), cast(:payees as bytea[]),
    cast(:blocks as bigint[])
) changed(cluster_id, owner, payee, block_number), lateral (
    select ctid from income_accounts where cluster_id = changed.cluster_id
        and owner = changed.owner and payee = changed.payee
    order by block_number desc limit 1
) newest
where a.ctid = newest.ctid
"""

# A replacement wallet inherits the lost wallet's claimed income, but not its capital.
_PAID_TO_OWNER: Final = """
with recursive family(account) as (
    select cast(:owner as bytea)
    union
    select lost.owner from family join income_accounts lost on lost.successor = family.account
        where lost.cluster_id = :cluster_id and lost.until_block is null
)
select sum(amount_usd6) filter (where kind = 'income'),
    sum(amount_usd6) filter (where kind = 'capital' and account = :owner)
from income_payments where cluster_id = :cluster_id and account = any(array(table family))
"""

# Payments of assigned income name the payee, but not the owner.
_PAID_TO_PAYEE: Final = """
select (
    select coalesce(sum(amount_usd6), 0) from income_payments
        where account = :payee and cluster_id = :cluster_id and kind = 'assigned'
) - (
    select coalesce(sum(claimed_usd6), 0) from income_accounts
        where payee = :payee and payee <> '' and until_block is null
        and cluster_id = :cluster_id and owner <> :owner
), 0
"""


class ChainIndexStore:
    """Writes the event index, and reads the state that the indexer needs to continue."""

    def __init__(self, database: Database) -> None:
        self.database = database

    # -- reading ----------------------------------------------------------------------------------

    async def position(self) -> IndexedBlock | None:
        """Return the last block that was indexed."""
        return await self.block_until(2**62)

    async def block_until(self, number: int) -> IndexedBlock | None:
        """Return the newest stored block whose number is at most `number`."""
        query = "select * from chain_blocks where number <= :number order by number desc limit 1"
        row = (await self.database.read(text(query), {"number": number})).one_or_none()
        return None if row is None else IndexedBlock(row.number, Digest(row.hash), row.mined_at)

    async def contracts(self) -> list[IndexedContract]:
        rows = await self.database.read(text("select * from chain_contracts order by address"))
        return [record_of(IndexedContract, row, address=to_address(row.address)) for row in rows]

    async def streams(self, clusters: Iterable[ClusterId]) -> dict[ClusterId, IncomeIndex]:
        """Return the current state of each cluster's income stream to its holders."""
        rows = await self._newest("income_streams", clusters)
        return {row.cluster_id: stream_of(row) for row in rows}

    async def splits(self, clusters: Iterable[ClusterId]) -> dict[ClusterId, SplitTotals]:
        """Return how each cluster's waterfall has split its income so far."""
        rows = await self._newest("income_splits", clusters)
        return {row.cluster_id: split_of(row) for row in rows}

    async def _newest(
        self, table: LiteralString, clusters: Iterable[ClusterId]
    ) -> Sequence[Row[*tuple[Any, ...]]]:
        query = (
            "select found.* from unnest(cast(:clusters as bigint[])) wanted cross join lateral"  # noqa: S608
            f" (select * from {table} where cluster_id = wanted"
            " order by block_number desc limit 1) found"
        )
        return (await self.database.read(text(query), {"clusters": list(clusters)})).all()

    async def accounts(
        self, owners: Iterable[tuple[ClusterId, Address]]
    ) -> dict[ClusterId, dict[Earner, IncomeAccount]]:
        """Return the newest state of each of these owners' income accounts, by cluster."""
        pairs = list(owners)
        values = {
            "clusters": [cluster for cluster, _ in pairs],
            "owners": [address_bytes(owner) for _, owner in pairs],
        }
        found: dict[ClusterId, dict[Earner, IncomeAccount]] = {}
        for row in await self.database.read(text(_NEWEST_ACCOUNTS), values):
            found.setdefault(row.cluster_id, {})[key_of(row)] = account_of(row)
        return found

    async def paid(self, cluster_id: ClusterId, key: Earner) -> tuple[int, int]:
        """Sum the income, and separately the capital, paid to an account, in 10⁻⁶ dollars."""
        query = _PAID_TO_OWNER if key.payee is None else _PAID_TO_PAYEE
        values = {"cluster_id": cluster_id, "owner": address_bytes(key.owner), "payee": _payee(key)}
        income, capital = (await self.database.read(text(query), values)).one()
        return int(income or 0), int(capital or 0)

    async def any_account(self, near: bytes) -> tuple[ClusterId, Earner] | None:
        """Pick an account for a spot check. Take the first owner whose address is `near` or higher,
        wrapping around to the lowest address. Return None if there are no accounts."""
        query = (
            "select cluster_id, owner, payee from income_accounts where until_block is null"
            " and owner = (select owner from income_accounts where until_block is null"
            " and owner >= :near order by owner limit 1) order by random() limit 1"
        )
        for start in (near, b""):
            row = (await self.database.read(text(query), {"near": start})).one_or_none()
            if row is not None:
                return row.cluster_id, key_of(row)
        return None

    # -- writing ----------------------------------------------------------------------------------

    async def add_contracts(self, contracts: Iterable[IndexedContract]) -> None:
        """Add contracts to the index. Those that it already has are ignored."""
        async with self.database.writing() as connection:
            for contract in contracts:
                await connection.execute(
                    text(
                        "insert into chain_contracts values"
                        " (:address, :name, :cluster_id, :known_since, :next_block)"
                        " on conflict do nothing"
                    ),
                    row_of(contract, address=address_bytes(contract.address)),
                )

    async def advance(self, batch: IndexBatch, before: IndexedBlock | None) -> None:
        """Add a batch in one transaction. `before` is the last block indexed before this batch."""
        async with self.database.writing() as connection:
            await _add_blocks(connection, batch.blocks)
            if before is not None and batch.blocks and batch.blocks[-1].number > before.number:
                await _forget_position(connection, before.number)
            async with (await unwrap(connection)).cursor() as cursor:
                await _copy(cursor, "chain_events", map(_event_row, batch.events))
                await _copy(cursor, "income_streams", map(_stream_row, batch.streams))
                await _copy(cursor, "income_splits", map(_split_row, batch.splits))
                await _copy(cursor, "income_payments", map(_payment_row, batch.payments))
                if batch.accounts:
                    await _supersede(connection, batch)
                    await _copy(cursor, "income_accounts", _account_rows(batch))
            for cluster_id, block, share in batch.shares:
                # Nothing happens to a share before its cluster is registered.
                await connection.execute(
                    text(
                        "insert into chain_contracts select cast(:share as bytea), 'ClusterShare',"
                        " cast(:cluster_id as bigint), cast(:block as bigint), min(block_number)"
                        " from chain_events where cluster_id = :cluster_id on conflict do nothing"
                    ),
                    {"share": address_bytes(share), "cluster_id": cluster_id, "block": block},
                )
            for address, next_block in batch.progress.items():
                await connection.execute(
                    text("update chain_contracts set next_block = :next where address = :address"),
                    {"next": next_block, "address": address_bytes(address)},
                )

    async def roll_back(self, until: int) -> None:
        """Delete everything after block `until`, to undo a reorganisation. `until` must be a stored
        block, or be older than all stored blocks."""
        at = {"until": until}
        async with self.database.writing() as connection:
            await connection.execute(text("delete from chain_blocks where number > :until"), at)
            for table in _BY_BLOCK:
                await connection.execute(delete(table).where(table.c.block_number > until))
            await connection.execute(
                text("update income_accounts set until_block = null where until_block > :until"), at
            )
            gone = await connection.execute(
                text("delete from chain_contracts where known_since > :until returning *"), at
            )
            for row in gone.all():
                await _delete_contract(connection, row)
            await connection.execute(
                text(
                    "update chain_contracts set next_block = :until + 1 where next_block > :until"
                ),
                at,
            )


async def _delete_contract(connection: AsyncConnection, row: Row[*tuple[Any, ...]]) -> None:
    """Delete the events of a contract whose registration was undone by a reorganisation."""
    await connection.execute(
        text("delete from chain_events where contract = :address"), {"address": row.address}
    )
    if row.cluster_id is not None:
        for table in (tables.income_streams, tables.income_accounts, tables.income_payments):
            await connection.execute(delete(table).where(table.c.cluster_id == row.cluster_id))


async def _add_blocks(connection: AsyncConnection, blocks: Sequence[IndexedBlock]) -> None:
    # Another contract may have had events in the same block.
    await connection.execute(
        text(
            "insert into chain_blocks select * from unnest(cast(:numbers as bigint[]),"
            " cast(:hashes as bytea[]), cast(:times as bigint[])) on conflict do nothing"
        ),
        {
            "numbers": [block.number for block in blocks],
            "hashes": [block.hash for block in blocks],
            "times": [block.time for block in blocks],
        },
    )


async def _forget_position(connection: AsyncConnection, number: int) -> None:
    """Delete the row of a block that was stored only to mark progress, and has no events."""
    await connection.execute(
        text(
            "delete from chain_blocks where number = :number and not exists"
            " (select from chain_events where block_number = :number)"
        ),
        {"number": number},
    )


async def _supersede(connection: AsyncConnection, batch: IndexBatch) -> None:
    """Set `until_block` in the current row of each account that the batch changes."""
    keys = list(batch.accounts)
    await connection.execute(
        text(_SUPERSEDE),
        {
            "clusters": [cluster_id for cluster_id, _ in keys],
            "owners": [address_bytes(key.owner) for _, key in keys],
            "payees": [_payee(key) for _, key in keys],
            "blocks": [states[0][0] for states in batch.accounts.values()],
        },
    )


async def _copy(
    cursor: psycopg.AsyncCursor[Any], table: LiteralString, rows: Iterable[Sequence[Any]]
) -> None:
    async with cursor.copy(f"copy {table} from stdin") as copy:
        for row in rows:
            await copy.write_row(row)


def _event_row(event: StoredEvent) -> Sequence[Any]:
    return (
        event.block_number,
        event.log_index,
        address_bytes(event.contract),
        event.cluster_id,
        event.tx_hash,
        event.topics,
        event.data,
    )


def _stream_row(entry: tuple[ClusterId, int, IncomeIndex]) -> Sequence[Any]:
    cluster_id, block, stream = entry
    return (
        cluster_id,
        block,
        stream.supply,
        stream.index,
        stream.index_remainder,
        stream.rate,
        stream.funding_remainder,
        stream.checkpoint,
        stream.behind,
        json.dumps(stream.rates_by_end),
    )


def _split_row(entry: tuple[ClusterId, int, SplitTotals]) -> Sequence[Any]:
    cluster_id, block, totals = entry
    return (
        cluster_id,
        block,
        totals.operator_usd6,
        totals.lenders_usd6,
        totals.reserve_usd6,
        totals.holders_usd6,
    )


def _payment_row(payment: StoredPayment) -> Sequence[Any]:
    return (
        payment.block_number,
        payment.log_index,
        payment.cluster_id,
        payment.kind,
        address_bytes(payment.account),
        address_bytes(payment.paid_to),
        payment.amount_usd6,
    )


def _account_rows(batch: IndexBatch) -> Iterable[Sequence[Any]]:
    for (cluster_id, key), states in batch.accounts.items():
        ends: list[int | None] = [block for block, _ in states[1:]]
        for (block, account), until in zip(states, [*ends, None], strict=True):
            yield (
                cluster_id,
                address_bytes(key.owner),
                _payee(key),
                block,
                until,
                account.balance,
                account.income.units,
                account.income.earned,
                account.income.index,
                account.claimed_usd6,
                account.inherited,
                account.successor and address_bytes(account.successor),
                json.dumps(account.pledged) if account.pledged else None,
            )


def _payee(key: Earner) -> bytes:
    return b"" if key.payee is None else address_bytes(key.payee)


def key_of(row: Row[*tuple[Any, ...]]) -> Earner:
    return Earner(to_address(row.owner), to_address(row.payee) if row.payee else None)


def account_of(row: Any) -> IncomeAccount:
    return IncomeAccount(
        balance=row.balance,
        income=EarnedIncome(row.units, int(row.earned), int(row.settled_index)),
        claimed_usd6=row.claimed_usd6,
        inherited=int(row.inherited),
        successor=None if row.successor is None else to_address(row.successor),
        pledged=row.pledged or {},
    )


def stream_of(row: Any) -> IncomeIndex:
    return IncomeIndex(
        supply=row.supply,
        index=int(row.income_index),
        index_remainder=int(row.index_remainder),
        rate=int(row.rate),
        funding_remainder=row.funding_remainder,
        checkpoint=row.checkpoint,
        behind=row.behind,
        rates_by_end={int(end): rate for end, rate in row.rates_by_end.items()},
    )


def split_of(row: Any) -> SplitTotals:
    return SplitTotals(row.operator_usd6, row.lenders_usd6, row.reserve_usd6, row.holders_usd6)
