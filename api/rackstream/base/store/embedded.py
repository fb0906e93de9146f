"""Runs a private PostgreSQL server for a service, on machines where none is set up.

It is the default for the demo, tests and development. In production, use your own server. The rest
of the code treats both alike.

- It uses the PostgreSQL programs installed on the machine. If there are none, or the data has
  another major version, it uses the programs in a Python wheel.
- The server listens only on a Unix socket and trusts local connections.
- Durability settings have PostgreSQL's defaults: a committed transaction survives a crash.
- The server keeps running after the process that started it has ended, unless `stop` is called.
- PostgreSQL refuses to run as root. So root runs it as the owner of the data. For root's own data,
  this module creates the system user `pgserver`. The folders above the data and the programs keep
  their permissions.
"""

import fcntl
import hashlib
import os
import re
import shlex
import shutil
import signal
import stat
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, Final, Self
from urllib.parse import quote

import psutil
import psycopg

from rackstream.base.deadline import Deadline
from rackstream.base.files.ownership import make_folder
from rackstream.base.files.presence import exists
from rackstream.base.store.postgres_programs import CannotRun, Programs
from rackstream.domain.errors import ConfigurationError

# A socket's path has at most 103 bytes on macOS, and PostgreSQL reads its folder as a list.
_SOCKET_FOLDER: Final = re.compile(r"[A-Za-z0-9_./-]{1,85}")
_POLL_SECONDS: Final = 0.02
_STOP_SECONDS: Final = 60.0
_PID_FILE_LINES: Final = 8
_VERSION_FILE: Final = "PG_VERSION"
_UNFINISHED: Final = "rackstream-unfinished-"

_DATABASE_NAME: Final = re.compile(r"[a-z][a-z0-9_]{0,62}")

# Enough connections for several services with a pool each; tests exceed the default of 100.
_CONFIGURATION: Final = """
# Rackstream: room for several services; nothing here weakens durability.
max_connections = 200
log_min_messages = fatal
"""
# systemd deletes an ordinary user's POSIX shared memory at the last logout (RemoveIPC). So dynamic
# shared memory comes from the server's anonymous mapping, and from files once that is used up.
_SHARED_MEMORY: Final = ("--min_dynamic_shared_memory=16MB", "--dynamic_shared_memory_type=mmap")
_DISPOSABLE: Final = """
fsync = off
full_page_writes = off
jit = off
wal_init_zero = off
"""


@dataclass(frozen=True)
class _Server:
    """A server that accepts connections."""

    process: psutil.Process
    socket_folder: str
    programs: Programs


class EmbeddedPostgres:
    """One PostgreSQL server with its data in `data_dir`.

    Use it as a context manager, or call `start` and `stop`. If the folder's server already runs,
    `start` attaches to it. `stop` ends the server for all its users.
    """

    def __init__(self, data_dir: Path, *, is_disposable: bool = False) -> None:
        """With `is_disposable`, new data is never flushed, so a machine crash can lose it."""
        self.is_disposable = is_disposable
        self.data_dir = data_dir.resolve()
        self._pid_file = self.data_dir / "postmaster.pid"
        self._server: _Server | None = None

    def start(self) -> Self:
        """Create the data folder if necessary, start the server and wait until it responds.

        Raises ConfigurationError with PostgreSQL's own message.
        """
        make_folder(self.data_dir, 0o700)
        with _locked(self.data_dir):
            version = self.data_dir / _VERSION_FILE
            if exists(version) and not re.fullmatch(rb"\d{2,}\s*", version.read_bytes()):
                raise ConfigurationError(f"{version} is damaged: restore the database's backup")
            self._drop_damaged_pid_file()
            programs = Programs.choose(version)
            if not exists(version):
                self._create(programs)
            programs.give_folder(self.data_dir)
            self._server = self._attach(programs) or self._launch(programs)
        return self

    def stop(self) -> None:
        """Stop the server and wait until it has ended; no effect if it does not run."""
        if self._server is None:
            return
        self._end(self._server.process)
        if self._server.socket_folder != str(self.data_dir):
            with suppress(OSError):
                Path(self._server.socket_folder).rmdir()
        self._server = None

    @property
    def is_running(self) -> bool:
        """Whether a server runs in the folder, whoever started it."""
        return any(map(self._is_server, psutil.process_iter()))

    @property
    def pid(self) -> int:
        """The id of the server's main process."""
        return int(self._running().process.pid)

    def url(self, database: str, template: str = "template1") -> str:
        """Return the SQLAlchemy URL of `database`, creating it from `template` if it is missing.

        A name is a lower-case letter and up to 62 lower-case letters, digits or underscores.
        """
        for name in (database, template):
            if not _DATABASE_NAME.fullmatch(name):
                raise ConfigurationError(
                    f"{name!r} is not a valid database name: use up to 63 lower-case letters,"
                    f" digits or underscores, starting with a letter"
                )
        with self._connect() as connection:
            known = connection.execute(
                "select 1 from pg_database where datname = %s", (database,)
            ).fetchone()
            if known is None:
                # Identifiers cannot be parameters; the pattern above makes these names safe.
                connection.execute(f'create database "{database}" template "{template}"')
        host = quote(self._running().socket_folder)
        return f"postgresql+psycopg://postgres:@/{database}?host={host}"

    def program(self, name: str) -> Path:
        """Return the path of a PostgreSQL program, such as pg_dump, that matches this server."""
        return self._running().programs.folder / name

    def _drop_damaged_pid_file(self) -> None:
        """Remove an incomplete lock file. No server may run without it, so stop that first."""
        with suppress(FileNotFoundError):
            if self._pid_file.read_bytes().count(b"\n") < _PID_FILE_LINES:
                for process in filter(self._is_server, psutil.process_iter()):
                    self._end(process)
                self._pid_file.unlink()

    def _create(self, programs: Programs) -> None:
        """Build the data in a subfolder, and then move it up. The version file comes last, so that
        an interrupted attempt is never taken for a database."""
        # A server whose folder was deleted runs on for a minute, and then removes the new socket.
        for process in filter(self._is_server, psutil.process_iter()):
            self._end(process, signal.SIGQUIT)
        built = self.data_dir / "rackstream-built"
        if not exists(built):
            self._build(programs).rename(built)
        for path in sorted(built.iterdir(), key=lambda path: path.name == _VERSION_FILE):
            path.rename(self.data_dir / path.name)
        built.rmdir()

    def _build(self, programs: Programs) -> Path:
        """Run initdb in a new subfolder, because a killed attempt may still write to its own."""
        for path in self.data_dir.iterdir():
            if not path.name.startswith(_UNFINISHED):
                raise ConfigurationError(
                    f"{self.data_dir} contains {path.name}, but no database: use an empty folder"
                )
            shutil.rmtree(path, ignore_errors=True)
        if self.data_dir.stat().st_mode & 0o077:
            raise CannotRun(
                f"other users can enter the database's folder: run `chmod 700"
                f" {shlex.quote(str(self.data_dir))}`"
            )
        programs.give_folder(self.data_dir)
        folder = Path(mkdtemp(prefix=_UNFINISHED, dir=self.data_dir))
        programs.give_folder(folder)
        programs.initdb(folder, is_flushed=not self.is_disposable)
        with (folder / "postgresql.conf").open("a", encoding="utf-8") as configuration:
            configuration.write(_CONFIGURATION)
            if self.is_disposable:
                configuration.write(_DISPOSABLE)
        return folder

    def _launch(self, programs: Programs) -> _Server:
        options = ["-D", str(self.data_dir), "-h", "", "-k", str(self._socket_folder(programs))]
        programs.start_server(self.data_dir, shlex.join([*options, *_SHARED_MEMORY]))
        server = self._attach(programs)
        if server is None:
            raise ConfigurationError(
                f"PostgreSQL exited right after it started: see {self.data_dir / 'log'}"
            )
        return server

    def _attach(self, programs: Programs) -> _Server | None:
        """Wait while the folder's server starts or stops. Return None if it does not run."""
        while True:
            try:
                lines = os.fsdecode(self._pid_file.read_bytes()).split("\n")
                process = psutil.Process(int(lines[0]))
            except FileNotFoundError, ValueError, psutil.NoSuchProcess:
                return None
            if not self._is_server(process):
                return None
            if "ready" in map(str.strip, lines):
                return _Server(process, str(self.data_dir / lines[4]), programs)
            time.sleep(_POLL_SECONDS)

    def _is_server(self, process: psutil.Process) -> bool:
        """Whether a process serves this folder. An id in a copied or old file proves nothing."""
        try:
            return process.name() == "postgres" and str(self.data_dir) in process.cmdline()
        except psutil.Error:
            return False

    def _end(self, process: psutil.Process, how: signal.Signals = signal.SIGINT) -> None:
        """Stop a server. SIGINT is PostgreSQL's fast shutdown, and SIGQUIT the immediate one."""
        with suppress(psutil.NoSuchProcess):
            process.send_signal(how)
            deadline = Deadline(_STOP_SECONDS)
            while process.is_running():
                # A killed server leaves its file, which blocks a new one until the zombie is gone.
                if process.status() == psutil.STATUS_ZOMBIE and not exists(self._pid_file):
                    return
                if deadline.has_passed():
                    process.kill()
                    return
                time.sleep(_POLL_SECONDS)

    def _socket_folder(self, programs: Programs) -> Path:
        """Return the data folder as "." if it can hold a socket, or else create a private folder.

        Its name is the same at every start, so that clients find a restarted server.
        """
        if _SOCKET_FOLDER.fullmatch(str(self.data_dir)):
            return Path()
        owner = self.data_dir.stat().st_uid
        digest = hashlib.sha256(bytes(self.data_dir)).hexdigest()[:16]
        # TMPDIR can be as unsuitable as the data folder.
        folder = Path(f"/tmp/rackstream-{owner}-{digest}")  # noqa: S108 - checked below
        with suppress(FileExistsError):
            folder.mkdir(mode=0o700)
        found = folder.lstat()
        is_private = stat.S_ISDIR(found.st_mode) and not found.st_mode & 0o077
        if not is_private or found.st_uid not in (owner, os.geteuid()):
            raise ConfigurationError(
                f"other users can reach PostgreSQL's socket folder {folder}: delete that folder"
                f" and start again"
            )
        programs.give_folder(folder)
        return folder

    def _connect(self) -> psycopg.Connection[Any]:
        host = self._running().socket_folder
        return psycopg.connect(host=host, user="postgres", dbname="postgres", autocommit=True)

    def _running(self) -> _Server:
        if self._server is None:
            raise ConfigurationError(f"PostgreSQL in {self.data_dir} was not started")
        return self._server

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()


@contextmanager
def _locked(folder: Path) -> Iterator[None]:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        # NFS cannot lock a folder. PostgreSQL's own lock file still refuses a second server.
        with suppress(OSError):
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


@contextmanager
def database_of(given: str | None, data_dir: Path, name: str) -> Iterator[str]:
    """Yield the URL of a service's database: `given`, if it is set. Otherwise run an embedded
    server in `data_dir` until the context ends, and yield the URL of its database `name`."""
    if given is not None:
        yield given
        return
    data_dir.mkdir(parents=True, exist_ok=True)
    with EmbeddedPostgres(data_dir / "postgres") as server:
        yield server.url(name)
