"""Runs the embedded PostgreSQL server as a supervised service, and manages its databases."""

import os
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Any, Final, LiteralString

import psycopg

from rackstream.base.deadline import Deadline
from rackstream.base.files.presence import exists
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.base.store.postgres_programs import CannotRun
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.types import Address
from rackstream.kit.processes import ProcessFailure, Supervisor, signals_deferred

# After a crash the server refuses to start until its old processes have ended.
_RECOVERY_SECONDS = 30.0

_UNCOMPRESSED_SAMPLES: Final = "alter table if exists batches alter packed set storage external"


class DatabaseFailure(ProcessFailure):
    """The server does not work even after a new start."""


class Postgres:
    """An embedded PostgreSQL server with its files in `data`, run as a `Service`."""

    name = "postgresql"

    def __init__(self, data: Path) -> None:
        self._data = data
        self._server = EmbeddedPostgres(data)
        self._pid: int | None = None

    def start(self) -> None:
        """Start the server unless it runs, and wait until it takes a connection."""
        was_running = self._server.is_running
        deadline = Deadline(_RECOVERY_SECONDS)
        while True:
            try:
                self._server.start()
                self._server.url("postgres")
                self._pid = self._server.pid
                return
            except CannotRun as error:
                raise ProcessFailure(error.message) from error
            except (ConfigurationError, OSError, psycopg.Error) as error:
                if not (deadline.has_passed() or isinstance(error, PermissionError)):
                    time.sleep(0.25)
                elif was_running and isinstance(error, psycopg.Error):
                    raise ProcessFailure(
                        f"the database takes no connection: {error}\nIt needs a restart: stop"
                        " `rackstream serve` if it runs, and start it again"
                    ) from error
                else:
                    raise DatabaseFailure(f"the database does not start: {error}") from error

    @contextmanager
    def starting(
        self,
        supervisor: Supervisor,
        databases: Sequence[str],
        migrate: Callable[[str], None],
        *,
        is_disposable: bool = False,
    ) -> Iterator[None]:
        """Start the server and create its databases, in a thread that runs during the `with` block.

        On a new server, `migrate` prepares the first database, and the others are copies of that
        one. With `is_disposable`, writes are not flushed to disk, so a machine crash can lose them.
        Samples are then not compressed either, which saves time.
        """

        def start() -> None:
            is_new = not exists(self._data)
            self._server.is_disposable = is_disposable
            self.start()
            supervisor.add(self)
            if is_new:
                first, *others = databases
                migrate(self.url(first))
                if is_disposable:
                    with self._connect(first) as connection:
                        connection.execute(_UNCOMPRESSED_SAMPLES)
                for database in others:
                    self._server.url(database, template=first)

        pool = ThreadPoolExecutor(1)
        try:
            started = pool.submit(start)
            yield
        finally:
            with signals_deferred():
                pool.shutdown()
        started.result()

    def url(self, database: str) -> str:
        """Return a database's SQLAlchemy URL. Create the database if it does not exist."""
        return self._server.url(database)

    @property
    def has_process(self) -> bool:
        """Whether some process has started the server, and not stopped it."""
        return exists(self._data / "postmaster.pid")

    @contextmanager
    def running(self) -> Iterator[Postgres]:
        """Run the server during the `with` block. If it was running before, leave it running."""
        was_running = self._server.is_running
        try:
            self.start()
            yield self
        finally:
            if not was_running:
                self.stop()

    def databases(self) -> list[str]:
        query = "select datname from pg_database where not datistemplate and datname <> 'postgres'"
        return [name for (name,) in self._execute("postgres", query)]

    def dump(self, database: str) -> AbstractContextManager[IO[bytes]]:
        """Stream a consistent dump of a database in use. The caller must read all of it."""
        return self._output_of("pg_dump", database, "--format=custom")

    def load(self, database: str, file: Path, first_number: int) -> None:
        """Restore a dump into a new database, and restart its id sequences at `first_number`."""
        options = "--single-transaction", "--no-owner", str(file)
        with self._output_of("pg_restore", database, *options) as output:
            output.read()
        renumber = "select setval(oid, %s, false) from pg_class where relkind = 'S'"
        self._execute(database, renumber, first_number)

    def hand_over(self, database: str, account: Address, *, keeps_rows: bool) -> str | None:
        """Prepare a service's database for `account`, the account that the service now signs with.

        The database may belong to another account. If `keeps_rows` is true, `account` takes the
        database over. Otherwise such a database is renamed, so that the service starts with an
        empty one. Returns the new name, or None if the database was not renamed.
        """
        if self._execute(database, "select to_regclass('identity')") == [(None,)]:
            return None
        own = address_bytes(account)
        if keeps_rows:
            self._execute(database, "update identity set account = %s returning 1", own)
        others = self._execute(database, "select account from identity where account <> %s", own)
        if not others:
            return None
        (other,) = others[0]
        name = f"{database}_{other.hex()}"
        with self._connect("postgres") as connection:
            connection.execute(f"alter database {database} rename to {name}".encode())
        return name

    def _connect(self, database: str) -> psycopg.Connection[Any]:
        return psycopg.connect(self.url(database).replace("+psycopg", ""), autocommit=True)

    def _execute(self, database: str, query: LiteralString, *values: object) -> list[Any]:
        with self._connect(database) as connection:
            return connection.execute(query, values).fetchall()

    @contextmanager
    def _output_of(self, program: str, database: str, *options: str) -> Iterator[IO[bytes]]:
        url = self.url(database).replace("+psycopg", "")
        command = [str(self._server.program(program)), f"--dbname={url}", *options]
        with TemporaryFile("w+") as errors:
            with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors) as process:
                assert process.stdout is not None
                yield process.stdout
            if process.returncode:
                errors.seek(0)
                raise ProcessFailure(f"{program} of {database} failed: {errors.read().strip()}")

    def is_alive(self) -> bool:
        if self._pid is None:
            return False
        try:
            os.kill(self._pid, 0)
        except ProcessLookupError:
            return False
        return True

    def stop(self) -> None:
        self._server.stop()
        self._pid = None

    @property
    def pid(self) -> int | None:
        return self._pid if self.is_alive() else None
