"""Reads the index of past events for the web pages and the REST API.

Each query reads only a few rows per row that it returns, however large the index is.
"""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from psycopg.rows import namedtuple_row

from rackstream.base.store.chain_index import (
    IndexedBlock,
    StoredPayment,
    account_of,
    stream_of,
)
from rackstream.base.store.connection import WatchedConnection
from rackstream.base.store.database import Database
from rackstream.base.store.driver import driver
from rackstream.base.store.records import record_of
from rackstream.base.store.tables.index import IS_FINAL_HOUR
from rackstream.domain.revenue.stream.earned_income import IncomeIndex
from rackstream.domain.revenue.stream.share_replay import IncomeAccount
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.types import Address, ClusterId, Digest

EventPlace = tuple[int, int]
"""A block number and the event's index in that block."""

Position = tuple[IndexedBlock, bool]
"""The last indexed block, and whether all contracts were indexed up to it. The share token of a new
cluster is indexed a moment after the other contracts."""

_NEWEST_PLACE: Final = (2**62, 0)

_POSITION: Final = """
select number, hash, mined_at,
    not exists (select from chain_contracts where next_block is not null) as is_complete
from chain_blocks order by number desc limit 1
"""

_CLUSTERS_OF: Final = f"""
select *, array(
    select cluster_id from income_accounts
    where owner = %(account)s and payee = '' and until_block is null order by cluster_id
) as clusters from ({_POSITION}) position
"""  # noqa: S608

# The account in each cluster, and the lost wallets whose income it has received there.
_FAMILY: Final = """
with recursive family(cluster_id, account) as (
    (select cluster_id, owner from income_accounts
        where owner = %(account)s and payee = '' and until_block is null
    union
    select cluster_id, payee from income_accounts
        where payee = %(account)s and payee <> '' and until_block is null)
    union
    select lost.cluster_id, lost.owner from family join income_accounts lost
        on lost.successor = family.account and lost.cluster_id = family.cluster_id
        where lost.until_block is null and lost.successor is not null
)
select * from family
"""

_BLOCKS_BEFORE: Final = """
select place, coalesce((
    select number from chain_blocks where mined_at < at.second
    order by mined_at desc, number desc limit 1
), -1) as block_number
from unnest(cast(%(seconds)s as bigint[])) with ordinality at(second, place) order by place
"""

_ACCOUNTS_AT: Final = f"""
with at as materialized ({_BLOCKS_BEFORE}), family as (
    select * from unnest(cast(%(clusters)s as bigint[]), cast(%(accounts)s as bytea[]))
        family(cluster_id, account)
), accounts as (
    select cluster_id, account as owner, ''::bytea as payee from family
    union all
    select a.cluster_id, a.owner, a.payee from family join income_accounts a
        on a.cluster_id = family.cluster_id and a.payee = family.account
        where a.payee <> '' and a.until_block is null
)
select at.place, state.*, stream.supply, stream.income_index, stream.index_remainder, stream.rate,
    stream.funding_remainder, stream.checkpoint, stream.behind, stream.rates_by_end
from accounts
cross join at
cross join lateral (
    select * from income_accounts a where a.cluster_id = accounts.cluster_id
        and a.owner = accounts.owner and a.payee = accounts.payee
        and a.block_number <= at.block_number
    order by a.block_number desc limit 1
) state
cross join lateral (
    select * from income_streams s where s.cluster_id = accounts.cluster_id
        and s.block_number <= at.block_number
    order by s.block_number desc limit 1
) stream
order by at.place, state.cluster_id
"""  # noqa: S608

_PAYMENTS: Final = """
select paid.*, mined_at, tx_hash from (
    (select * from income_payments where account = %(account)s and (%(sales)s or kind <> 'sale')
        and (block_number, log_index) < (%(block)s, %(log_index)s)
        order by block_number desc, log_index desc limit %(limit)s)
    union all
    select p.* from unnest(cast(%(clusters)s as bigint[]), cast(%(accounts)s as bytea[]))
        lost(cluster_id, account)
        join income_payments p on p.account = lost.account and p.cluster_id = lost.cluster_id
        where (p.block_number, p.log_index) < (%(block)s, %(log_index)s)
        and (%(sales)s or kind <> 'sale')
) paid
join chain_blocks on number = paid.block_number
join chain_events e on e.block_number = paid.block_number and e.log_index = paid.log_index
order by paid.block_number desc, paid.log_index desc limit %(limit)s
"""

# As of a block: rows that are the newest now, and those that were replaced since.
_HOLDERS: Final = """
select owner, balance from (
    (select owner, balance from income_accounts
        where cluster_id = %(cluster_id)s and until_block is null and balance > 0
        and block_number <= %(block_number)s
        and balance <= %(balance)s and (balance < %(balance)s or owner > %(owner)s)
        order by balance desc, owner limit %(limit)s)
    union all
    (select owner, balance from income_accounts
        where cluster_id = %(cluster_id)s and until_block > %(block_number)s and balance > 0
        and block_number <= %(block_number)s
        and balance <= %(balance)s and (balance < %(balance)s or owner > %(owner)s)
        order by balance desc, owner limit %(limit)s)
) found order by balance desc, owner limit %(limit)s
"""


@dataclass(frozen=True, slots=True)
class IndexedAccount:
    """A holder's income account and its cluster's income stream, at one point in time.

    `accounts_at` takes a list of times, and `place` is this record's index in that list. `is_own`
    is false for income that another owner has assigned to the holder.
    """

    place: int
    cluster_id: ClusterId
    owner: Address
    is_own: bool
    account: IncomeAccount
    stream: IncomeIndex


class IndexSnapshot:
    """Queries the event index in one consistent database snapshot."""

    def __init__(self, connection: WatchedConnection) -> None:
        self._rows = partial(_rows, connection)
        self._families: dict[Address, tuple[list[int], list[bytes]]] = {}

    async def position(self) -> Position | None:
        """Return the last indexed block, if any, and whether all contracts are indexed up to it."""
        return _position_in(await self._rows(_POSITION))

    async def _family(self, account: Address) -> tuple[list[int], list[bytes]]:
        if account not in self._families:
            rows = await self._rows(_FAMILY, account=address_bytes(account))
            self._families[account] = [row[0] for row in rows], [row[1] for row in rows]
        return self._families[account]

    async def accounts_at(self, account: Address, seconds: Sequence[int]) -> list[IndexedAccount]:
        """Return an account's state in each of its clusters, just after each Unix time in
        `seconds`. This includes income assigned to it, and the lost wallets that it replaced."""
        clusters, accounts = await self._family(account)
        if not clusters:
            return []
        ends = [second + 1 for second in seconds]
        rows = await self._rows(_ACCOUNTS_AT, clusters=clusters, accounts=accounts, seconds=ends)
        return [
            IndexedAccount(
                place=row.place - 1,
                cluster_id=row.cluster_id,
                owner=to_address(row.owner),
                is_own=not row.payee,
                account=account_of(row),
                stream=stream_of(row),
            )
            for row in rows
        ]

    async def holders(
        self, cluster_id: ClusterId, block: int, after: tuple[int, Address] | None, limit: int
    ) -> list[tuple[Address, int]]:
        """A page of holders and their shares at a block, largest first, starting after `after`."""
        balance, owner = (2**62, b"") if after is None else (after[0], address_bytes(after[1]))
        rows = await self._rows(
            _HOLDERS,
            cluster_id=cluster_id,
            block_number=block,
            balance=balance,
            owner=owner,
            limit=limit,
        )
        return [(to_address(row.owner), row.balance) for row in rows]

    async def supply_at(self, cluster_id: ClusterId, block: int) -> int:
        rows = await self._rows(
            "select supply from income_streams where cluster_id = %(cluster_id)s"
            " and block_number <= %(block_number)s order by block_number desc limit 1",
            cluster_id=cluster_id,
            block_number=block,
        )
        return int(rows[0][0]) if rows else 0

    async def holder_count(self, cluster_id: ClusterId) -> int:
        rows = await self._rows(
            "select count(*) from income_accounts where cluster_id = %(cluster_id)s"
            " and until_block is null and balance > 0",
            cluster_id=cluster_id,
        )
        return int(rows[0][0])

    async def final_hours(
        self, cluster_id: ClusterId, block: int, limit: int
    ) -> list[tuple[bytes, bytes]]:
        """Return the topics and data of a cluster's `FiguresFinal` events up to `block`, newest
        first."""
        rows = await self._rows(
            f"select topics, data from chain_events where {IS_FINAL_HOUR}"  # noqa: S608
            " and cluster_id = %(cluster_id)s and block_number <= %(block_number)s"
            " order by block_number desc, log_index desc limit %(limit)s",
            cluster_id=cluster_id,
            block_number=block,
            limit=limit,
        )
        return [(row.topics, row.data) for row in rows]

    async def latest_events(
        self, cluster_id: ClusterId, topics: Sequence[bytes], block: int, among: int
    ) -> list[tuple[int, bytes, bytes, bytes]]:
        """Return a cluster's recent events whose first topic is in `topics`, newest first.

        Each event is a tuple of time, transaction, topics and data. The search covers only the
        blocks of the cluster's newest events of any kind. `among` is the number of those events.
        """
        rows = await self._rows(
            "select mined_at, tx_hash, topics, data from chain_events"
            " join chain_blocks on number = block_number"
            " where cluster_id = %(cluster_id)s and substr(topics, 1, 32) = any(%(topics)s)"
            " and block_number between coalesce((select block_number from chain_events"
            " where cluster_id = %(cluster_id)s and block_number <= %(block_number)s"
            " order by block_number desc offset %(among)s limit 1), 0) and %(block_number)s"
            " order by block_number desc, log_index desc",
            cluster_id=cluster_id,
            topics=list(topics),
            block_number=block,
            among=among,
        )
        return [(row.mined_at, row.tx_hash, row.topics, row.data) for row in rows]

    async def payments(
        self, account: Address, before: EventPlace | None, limit: int, sales: bool
    ) -> list[tuple[StoredPayment, int, Digest]]:
        """List an account's payments with their time and transaction, newest first. Payments to
        lost wallets that the account has replaced are included."""
        block, log_index = before or _NEWEST_PLACE
        me = address_bytes(account)
        lost = [pair for pair in zip(*await self._family(account), strict=True) if pair[1] != me]
        rows = await self._rows(
            _PAYMENTS,
            account=me,
            block=block,
            log_index=log_index,
            limit=limit,
            sales=sales,
            clusters=[cluster for cluster, _ in lost],
            accounts=[wallet for _, wallet in lost],
        )
        return [(_payment(row), row.mined_at, Digest(row.tx_hash)) for row in rows]


class IndexReader:
    def __init__(self, database: Database) -> None:
        self._database = database

    @asynccontextmanager
    async def snapshot(self) -> AsyncIterator[IndexSnapshot]:
        """Open a consistent snapshot of the index. Raises StoreUnavailable."""
        async with driver(self._database.snapshot()) as connection:
            yield IndexSnapshot(connection)

    async def clusters_of(self, account: Address) -> tuple[Position | None, list[ClusterId]]:
        """Return the index's position, and the clusters in which an account has ever held shares.
        Raises StoreUnavailable."""
        async with driver(self._database.reading()) as connection:
            rows = await _rows(connection, _CLUSTERS_OF, account=address_bytes(account))
        return _position_in(rows), rows[0].clusters if rows else []


async def _rows(connection: WatchedConnection, query: str, **values: object) -> list[Any]:
    # Bypass SQLAlchemy, which would take longer than the queries themselves.
    cursor = connection.cursor(binary=True, row_factory=namedtuple_row)
    return await (await cursor.execute(query.encode(), values)).fetchall()


def _payment(row: Any) -> StoredPayment:
    account = to_address(row.account)
    paid_to = to_address(row.paid_to)
    return record_of(StoredPayment, row, account=account, paid_to=paid_to)


def _position_in(rows: Sequence[Any]) -> Position | None:
    if not rows:
        return None
    (row,) = rows
    return IndexedBlock(row.number, Digest(row.hash), row.mined_at), row.is_complete
