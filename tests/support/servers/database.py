"""A real PostgreSQL server for tests, with empty tables for each test."""

import secrets
import shutil
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from sqlalchemy import text

from rackstream.base.store.database import Database, migrate
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.base.store.tables import metadata


class Postgres(EmbeddedPostgres):
    def migrated_url(self, database: str) -> str:
        """As `url`, but a new database has the tables. Copying them is quicker than migrating."""
        return self.url(database, self._template)

    def stop_housekeeping(self) -> None:
        """Vacuum would visit each of the tests' many databases once a minute."""
        with self._connect() as connection:
            connection.execute("alter system set autovacuum = off")
            connection.execute("select pg_reload_conf()")

    @cached_property
    def _template(self) -> str:
        # The caller may be in an event loop.
        with ThreadPoolExecutor() as thread:
            thread.submit(migrate, self.url("tables")).result()
        return "tables"


def _memory_folder() -> Path | None:
    """Linux's file system in memory, if it has room for all workers' databases."""
    folder = Path("/dev/shm")
    return folder if folder.is_dir() and shutil.disk_usage(folder).free > 8 * 2**30 else None


@pytest.fixture(scope="session")
def postgres() -> Iterator[Postgres]:
    with (
        TemporaryDirectory(prefix="rackstream-postgres-", dir=_memory_folder()) as folder,
        # Tests kill processes, never the machine: what they commit need not reach the disk.
        Postgres(Path(folder) / "data", is_disposable=True) as server,
    ):
        server.stop_housekeeping()
        yield server


@pytest.fixture
def url(postgres: EmbeddedPostgres) -> str:
    """The address of an empty database."""
    return postgres.url(f"t{secrets.token_hex(6)}")


@pytest.fixture(scope="session")
def migrated(postgres: Postgres) -> str:
    """The address of the database with the tables."""
    return postgres.migrated_url("migrated")


@pytest.fixture
async def database(migrated: str) -> AsyncIterator[Database]:
    """A database with empty tables. Tables that an earlier test created are dropped."""
    database = Database(migrated)
    async with database.writing() as connection:
        found = text("select tablename from pg_tables where schemaname = 'public'")
        for name in set(await connection.scalars(found)) - {*metadata.tables, "alembic_version"}:
            await connection.execute(text(f"drop table {name}"))
        names = ", ".join(metadata.tables)
        await connection.execute(text(f"truncate {names} cascade"))
    yield database
    await database.close()
