"""Fills an index with a made-up history: 32 days, with a block a minute.

Every hour, each cluster has a report, a payment, a distribution and a funding: 3 million events at
full size. A million transfers and a million claims change the accounts. Rows are written in the
order of time, so those of one cluster or account are as far apart as in a real index.
"""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from hashlib import sha256
from math import ceil
from typing import Final

import psycopg

from rackstream.base.store.database import migrate
from rackstream.chain.abi import contract_abi
from rackstream.domain.signing.codec import to_address
from rackstream.domain.types import Address

_HOURS: Final = 32 * 24
_START: Final = 1_790_035_200
"""A midnight."""

_OWNERS: Final = """owners as materialized (
    select a, substr(sha256(int4send(a)), 1, 20) as owner from generate_series(0, {accounts} - 1) a
)"""

# `offset 0` keeps a subquery in the inner loop, and with that the order of the rows.
_ROWS: Final = {
    "chain_events": """
        select b, i, {address}, n % {clusters} + 1, {word},
            case when n < {clusters}
                then {final} || {pad} || int4send(n + 1) || {pad} || int4send({epoch} + b / 60)
                else {word} || {word} || {word} end,
            case when n < {clusters}
                then int8send(0) || int4send(n + 1) || int4send(3000 + b % 997) || int4send(28800)
                    || int4send(28800 - b % 7) || int4send(20000) || int4send(9000 + b % 9973)
                    || {word}
                else {word} end
        from generate_series(0, {blocks} - 1) b, lateral (
            select i, b % 60 * {events} + i as n from generate_series(0, {events} - 1) i offset 0
        ) events""",
    "income_accounts": "with " + _OWNERS + """
        select (2 * a + k) % {clusters} + 1, owner, '', v * {trade},
            case when v < 14 then (v + 1) * {trade} end, 5000000, 5000000, earned, settled, 5, 0
        from (
            select v, v * {trade} * 5e24 as earned, v * {trade} * 1e18 as settled
            from generate_series(0, 14) v offset 0
        ) versions,
        lateral (select v as _, * from owners, generate_series(0, 1) k offset 0) held""",
    # Each funding streams for more than a day.
    "income_streams": """
        select c, b, 1000000000, income_index, 0, 14e18, 0, {start} + 60 * b, 0, ends
        from (
            select b, b * 1e18 as income_index,
                jsonb_object_agg({start} + 60 * b + 14400 * k, 2e18) as ends
            from generate_series(0, {blocks} - 1, 60) b, generate_series(1, 7) k
            group by b order by b
        ) hours, lateral (select b as _, generate_series(1, {clusters}) as c) clusters""",
    "income_splits": """
        select generate_series(1, {clusters}), b, b * 50000::bigint, 0, b * 20000::bigint,
            b * 200000::bigint
        from generate_series(0, {blocks} - 1, 60) b""",
    "income_payments": "with " + _OWNERS + """
        select n / {claims}, n % {claims}, 2 * a % {clusters} + 1, 'income', owner, owner, 4000000
        from generate_series(0, {blocks} * {claims} - 1) n join owners on a = n % {accounts}
        order by n""",
    "chain_blocks": "select b, {word}, {start} + 60 * b from generate_series(0, {blocks} - 1) b",
    "chain_contracts": """
        select substr(sha256(int8send(c)), 1, 20), 'ClusterShare', c, 0
        from generate_series(1, {clusters}) c""",
}  # fmt: skip

_INDEXES: Final = """
select indexrelid::regclass::text, pg_get_indexdef(indexrelid), pg_get_constraintdef(c.oid)
from pg_index left join pg_constraint c on conindid = indexrelid where indrelid = %s::regclass
"""


@dataclass(frozen=True)
class FullIndex:
    """The index at `url`. With a `scale` of 1 it has 1,000 clusters and 5 million events."""

    url: str
    scale: float

    @property
    def clusters(self) -> int:
        return 2 * max(round(500 * self.scale), 5)

    @property
    def accounts(self) -> int:
        return 100 * self.clusters

    def holders(self, cluster_id: int) -> list[Address]:
        """A cluster's holders. Clusters 1 and 2 have the same ones, 3 and 4 too, and so on."""
        numbers = range((cluster_id - 1) // 2, self.accounts, self.clusters // 2)
        return [account(number) for number in numbers]

    def fill(self) -> dict[str, int]:
        """Fill the tables that do not have their rows yet. Returns each one's number of rows."""
        migrate(self.url)
        with ThreadPoolExecutor(2) as workers:
            return dict(zip(_ROWS, workers.map(self._fill, _ROWS), strict=True))

    def _fill(self, table: str) -> int:
        rows = self._rows(table)
        # The table's comment says what it was filled with.
        version = sha256(rows.encode()).hexdigest()
        with psycopg.connect(self.url.replace("+psycopg", ""), autocommit=True) as sql:
            kept = f"select obj_description('{table}'::regclass) from {table} limit 1"
            if sql.execute(kept).fetchone() != (version,):
                sql.execute("set maintenance_work_mem = '512MB'; set work_mem = '256MB'")
                with sql.transaction():
                    _replace_rows(sql, table, rows)
                    sql.execute(f"comment on table {table} is '{version}'")
                sql.execute(f"vacuum analyze {table}")
            return int(sql.execute(f"select count(*) from {table}").fetchall()[0][0])

    def _rows(self, table: str) -> str:
        events, blocks = ceil(self.clusters * 11 / 100), 60 * _HOURS
        constants = {
            "address": bytes(20),
            "pad": bytes(28),
            "word": b"\xab" * 32,
            "final": contract_abi("MetricsOracle").events["FiguresFinal"].topic,
        }
        return _ROWS[table].format(
            start=_START, epoch=_START // 3_600, blocks=blocks, clusters=self.clusters,
            accounts=self.accounts, events=events, claims=ceil(events / 5), trade=blocks // 15,
            **{name: f"'\\x{value.hex()}'::bytea" for name, value in constants.items()},
        )  # fmt: skip


def account(number: int) -> Address:
    return to_address(sha256(number.to_bytes(4)).digest()[:20])


def _replace_rows(sql: psycopg.Connection, table: str, rows: str) -> None:
    """Write the rows without the write-ahead log, and build the table's indexes afterwards."""
    indexes = sql.execute(_INDEXES, [table]).fetchall()
    sql.execute(f"truncate {table}; alter table {table} set unlogged")
    for name, _, key in indexes:
        sql.execute(f"alter table {table} drop constraint {name}" if key else f"drop index {name}")
    sql.execute(f"insert into {table} {rows}")
    for name, index, key in indexes:
        sql.execute(f"alter table {table} add constraint {name} {key}" if key else index)
