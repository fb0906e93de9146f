"""Database owner, lock, migrations, and a server that stops."""

import asyncio
import struct
import zlib
from compression import zstd
from dataclasses import replace

import psycopg
import pytest
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.config import Config
from alembic.migration import MigrationContext
from alembic.script import ScriptDirectory
from sqlalchemy import create_engine, make_url, text

from rackstream.base.store.database import HEAD, MIGRATIONS, Database, DatabaseIdentity, migrate
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.base.store.errors import DatabaseBusy, DatabaseOfAnother, DatabasePooled
from rackstream.base.store.samples.batches import BatchStore
from rackstream.base.store.samples.commits import CommitStore, key_of
from rackstream.base.store.tables import metadata
from rackstream.domain.errors import ConfigurationError, StoreUnavailable
from rackstream.domain.telemetry.packed_batches import HEADER, SAMPLE, unpack_batches
from rackstream.domain.telemetry.samples import Sample, SampleBatch, SignedBatch
from rackstream.domain.telemetry.shard_jobs import batches_in
from rackstream.domain.types import Address, Digest, EnergySource
from tests.support.servers.pooler import TransactionPooler

IDENTITY = DatabaseIdentity(
    Address("0x" + "11" * 20), 31337, Address("0x" + "22" * 20), Digest(b"\x33" * 32)
)

# Two collections, of which the second has no receipts; x402 batches that were settled after and
# before their usage was known, and one whose usage is not known yet. One payment of each failed.
_BATCHES_OF_0014 = (
    "insert into collections (root, calldata, content, formed_at_ms, collected_usd6)"
    " select 'r', '', '', 1, 1 from generate_series(1, 2)",
    "insert into receipts (id, payer, key, cluster_id, model_id, charge_usd6, served_at, content,"
    " hash, signature, is_open, collection_id)"
    " select id, 'p', 'k', 1, 'm', 1, 1, '', id, '', false, collection_id"
    " from (values ('a'::bytea, 1), ('b', 1), ('c', null)) as r (id, collection_id)",
    "insert into exact_batches (kind, target, calldata, model_id, root, formed_at_ms, state)"
    " select kind, 't', '', 'm', root, 1, 'closed' from"
    " (values ('settle', 'r'::bytea), ('ahead', 'r'), ('ahead', null)) as b (kind, root)",
    "insert into exact_payments (payer, nonce, pay_to, value_usd6, valid_after, valid_before,"
    " signature, model_id, from_block, taken_at_ms, receipt_hash, batch_id, state)"
    " select 'p', hash || batch::text::bytea, 't', 1, 1, 1, '', 'm', 1, 1, hash, batch, state"
    " from (values ('b'::bytea, 'failed'), ('a', 'settled')) as p (hash, state),"
    " generate_series(1, 3) as batch",
)


def alembic_config(**attributes: object) -> Config:
    configuration = Config(attributes=attributes)
    configuration.set_main_option("script_location", str(MIGRATIONS))
    return configuration


def test_migrate__empty_database__creates_the_declared_tables(url):
    migrate(url)
    migrate(url)
    engine = create_engine(url)
    with engine.connect() as connection:
        assert compare_metadata(MigrationContext.configure(connection), metadata) == []
    engine.dispose()


async def test_migrate__four_services_start_together__all_succeed(url):
    databases = [Database(url) for _ in range(4)]

    async def start(database: Database) -> None:
        await database.migrate()
        await database.bind(IDENTITY)

    await asyncio.gather(*map(start, databases))
    assert (await databases[0].inspect()).identity == IDENTITY
    for database in databases:
        await database.close()


def test_migrate__transactions_of_the_first_version__keep_report_and_sender(url):
    engine = create_engine(url)
    with engine.begin() as connection:
        configuration = alembic_config(connection=connection)
        command.upgrade(configuration, "0001")
        connection.execute(
            text(
                "insert into identity (reporter, chain_id, oracle, origin)"
                " values ('r', 1, 'o', 'b')"
            )
        )
        connection.execute(
            text(
                "insert into transactions (reporter_set_id, root, nonce, hash, raw, max_fee,"
                " max_priority_fee, created_at_ms, state) values"
                " (3, decode('5d', 'hex'), 7, 'h', 'r', 1, 1, 1, 'pending')"
            )
        )
        command.upgrade(configuration, "head")
        migrated = connection.execute(text("select purpose, sender from transactions")).one()
        assert migrated.purpose == "report/3/5d"
        assert bytes(migrated.sender) == b"r"
    engine.dispose()


def test_migrate__batches_without_their_leaves__get_them(url):
    """The first of two collections has receipts "a" and "b". Three x402 batches have both too, but
    "b" failed. They were settled after usage, before it, and with usage still unknown."""
    engine = create_engine(url)
    with engine.begin() as connection:
        configuration = alembic_config(connection=connection)
        command.upgrade(configuration, "0014")
        for statement in _BATCHES_OF_0014:
            connection.execute(text(statement))
        command.upgrade(configuration, "head")
        counts = connection.scalars(text("select leaf_count from collections order by id"))
        assert counts.all() == [2, 0]
        leaves = connection.scalars(text("select leaves from exact_batches order by id"))
        assert leaves.all() == [b"ab", b"a", None]
    engine.dispose()


async def test_migrate__sample_batches_as_json__are_read_whole_with_the_agents_progress(url):
    hour_ms = 3_600_000
    agent = Address("0x" + "11" * 20)
    # Number 1 is long before the others; 2, 5 and 7 are missing; 8 was used twice.
    times = [(1, hour_ms), *((n, 9 * hour_ms + n - 1) for n in (3, 4, 6, 8)), (8, 9 * hour_ms + 8)]
    batches = [
        SignedBatch(
            SampleBatch.of(
                1,
                agent,
                n,
                at,
                EnergySource.METERED,
                [Sample(b"g" * 32, at, busy_bps=2, billable_bps=1, energy_mj=2**60, xid=0)],
            ),
            b"s" * 65,
        )
        for n, at in times
    ]
    engine = create_engine(url)
    with engine.begin() as connection:
        configuration = alembic_config(connection=connection)
        command.upgrade(configuration, "0016")
        for signed, (n, at) in zip(batches, times, strict=True):
            connection.exec_driver_sql(
                "insert into batches (id, cluster_id, agent, sequence, through_ms, first_at_ms,"
                " last_at_ms, sample_count, received_at_ms, body)"
                " values (%s, 1, %s, %s, %s, %s, %s, 1, 7, %s)",
                (b"%d" % at, b"\x11" * 20, n, at, at, at, zlib.compress(signed.to_json())),
            )
    engine.dispose()

    database = Database(url)
    await database.migrate()
    stored = await BatchStore(database).read_shards(
        cluster_id=1, shards=[0x11], from_ms=0, until_ms=10 * hour_ms
    )
    async with CommitStore(database).commit() as commit:
        await commit.lock([key_of(batches[0].batch)], create=[])
        (state,) = commit.agents.values()
    await database.close()
    assert {(it.signed, it.received_at_ms) for it in batches_in(stored[0x11])} == {
        (signed, 7) for signed in batches
    }
    assert state.sequences.has(1) is None  # Too old to be known.
    assert all(state.sequences.has(n) is True for n in (3, 4, 6, 8))
    assert all(state.sequences.has(n) is False for n in (2, 5, 7, 9))
    # Progress stops at batch 4, because batch 5 is missing.
    assert state.sequences.progress(9 * hour_ms) == (4, 9 * hour_ms + 3)
    assert state.sequences.through_ms == 9 * hour_ms + 8


async def test_migrate__block_in_one_frame__is_read_whole(url):
    """A block is built by hand in the format of revision 0021. Its shard, 17, is the first byte of
    the agent's address."""
    # Sample count, cluster, agent, sequence, throughMs, arrival, energy source, root, signature.
    header = HEADER.pack(2, 1, b"\x11" * 20, 2, 3, 4, 1, b"r" * 32, b"s" * 65)
    samples = [(b"h" * 32, 5, 7, 6, 0x0102030405060708, 8), (b"g" * 32, 6, 3, 2, 2**60, 0)]
    _, times, busy, billable, energies, xids = zip(*samples, strict=True)
    sizes = struct.pack("<III", 1, 2, 2)
    gpu_ids = b"g" * 32 + b"h" * 32
    # Two columns are stored by byte: all lowest bytes first.
    gpu_column = b"\1" + bytes(7)
    energy_column = bytes(energy >> 8 * byte & 255 for byte in range(8) for energy in energies)
    content = sizes + gpu_ids + header + gpu_column
    content += struct.pack("<2Q4H16s2H", *times, *busy, *billable, energy_column, *xids)
    engine = create_engine(url)
    with engine.begin() as connection:
        configuration = alembic_config(connection=connection)
        command.upgrade(configuration, "0021")
        connection.exec_driver_sql(
            "insert into blocks (cluster_id, shard, first_at_ms, last_at_ms, sample_count, data)"
            " values (1, 17, 5, 6, 2, %s)",
            (zstd.compress(content),),
        )
    engine.dispose()

    database = Database(url)
    await database.migrate()
    stored = await BatchStore(database).read_shards(
        cluster_id=1, shards=[17], from_ms=0, until_ms=10
    )
    await database.close()
    packed = header + b"".join(SAMPLE.pack(*sample) for sample in samples)
    assert list(batches_in(stored[17])) == list(unpack_batches(packed))


def test_head__migrations__is_the_newest():
    assert ScriptDirectory.from_config(alembic_config()).get_heads() == [HEAD]


async def test_bind__same_owner_twice__does_not_raise(database):
    await database.bind(IDENTITY)
    await database.bind(IDENTITY)


@pytest.mark.parametrize(
    "change",
    [
        {"account": Address("0x" + "44" * 20)},
        {"chain_id": 1},
        {"contract": Address("0x" + "44" * 20)},
        {"origin": Digest(b"\x44" * 32)},
    ],
    ids=lambda change: next(iter(change)),
)
async def test_bind__another_owner__refused_with_both(database, change):
    await database.bind(IDENTITY)
    with pytest.raises(DatabaseOfAnother) as refusal:
        await database.bind(replace(IDENTITY, **change))
    assert refusal.value.value != refusal.value.limit


async def test_acquire__held_by_another__refused_until_released(database, migrated):
    other = Database(migrated)
    await database.lock.acquire()
    with pytest.raises(DatabaseBusy):
        await other.lock.acquire()
    await database.lock.release()
    await other.lock.acquire()
    await other.close()
    # Closing lets go as well.
    await database.lock.acquire()


async def test_acquire__pooler_in_transaction_mode__refused_by_name(migrated):
    direct = make_url(migrated)
    pooler = TransactionPooler(f"{direct.query['host']}/.s.PGSQL.5432")
    port = await pooler.start()
    pooled = Database(
        direct.set(host="127.0.0.1", port=port, query={}).render_as_string(hide_password=False)
    )
    with pytest.raises(DatabasePooled, match="use the server's direct address"):
        await pooled.lock.acquire()
    state = await pooled.inspect()
    assert state.revision == HEAD
    assert type(state.obstacle) is DatabasePooled
    await pooled.close()
    await pooler.close()


async def test_inspect__direct_connection__not_pooled(database):
    assert (await database.inspect()).obstacle is None


async def test_acquire__server_restarted__is_acquired_again(database, postgres, migrated):
    await database.lock.acquire()
    postgres.stop()
    with pytest.raises(StoreUnavailable):
        await database.lock.acquire()

    postgres.start()
    await database.lock.acquire()
    other = Database(migrated)
    with pytest.raises(DatabaseBusy):
        await other.lock.acquire()
    await other.close()


async def test_ping__server_stopped__unavailable_until_it_is_back(database, postgres):
    await database.ping()
    postgres.stop()
    with pytest.raises(StoreUnavailable):
        await database.ping()
    postgres.start()
    await database.ping()


async def test_ping__only_open_connections_work__is_unavailable(database, postgres):
    await database.ping()
    name = make_url(database.url).database
    with psycopg.connect(
        postgres.url("postgres").replace("+psycopg", ""), autocommit=True
    ) as admin:
        admin.execute(f'alter database "{name}" allow_connections false')
        with pytest.raises(StoreUnavailable):
            await database.ping()
        admin.execute(f'alter database "{name}" allow_connections true')


async def test_snapshot__write_between_two_queries__is_not_seen(database):
    await database.write(text("create table notes (note text)"))
    count = text("select count(*) from notes")
    async with database.snapshot() as connection:
        assert await connection.scalar(count) == 0
        await database.write(text("insert into notes values ('late')"))
        assert await connection.scalar(count) == 0
    assert (await database.read(count)).scalar() == 1


async def test_writing__error__rolls_back(database):
    with pytest.raises(RuntimeError, match="stop"):
        async with database.writing() as connection:
            await connection.execute(
                metadata.tables["identity"]
                .insert()
                .values(account=b"", chain_id=1, contract=b"", origin=b"")
            )
            raise RuntimeError("stop")
    # This would fail if the other identity had been stored.
    await database.bind(IDENTITY)


def test_url__called_twice__is_the_same_database(postgres):
    assert postgres.url("twice") == postgres.url("twice")


@pytest.mark.parametrize("name", ["", "Upper", "1st", 'x"; drop database postgres', "a" * 64])
def test_url__invalid_database_name__refused(postgres, name):
    with pytest.raises(ConfigurationError, match="not a valid database name"):
        postgres.url(name)


def test_url__not_started__refused(tmp_path):
    with pytest.raises(ConfigurationError, match="not started"):
        EmbeddedPostgres(tmp_path / "data").url("x")
