"""The embedded PostgreSQL as a process."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg
import pytest
from sqlalchemy import make_url

from rackstream.errors import ConfigurationError
from rackstream.store.embedded import EmbeddedPostgres

START_SCRIPT = """
import pathlib, sys
from rackstream.store.embedded import EmbeddedPostgres
EmbeddedPostgres(pathlib.Path(sys.argv[1])).start()
"""


@pytest.fixture
def server() -> Iterator[EmbeddedPostgres]:
    """A server for this test only; `tests.support.servers.database` explains its folder."""
    with (
        TemporaryDirectory(prefix="rackstream-postgres-") as folder,
        EmbeddedPostgres(Path(folder) / 'Zoë\'s "data", $HOME & 100%') as server,
    ):
        yield server


def test_stop__server_was_killed__succeeds_and_can_restart(server):
    os.kill(server.pid, signal.SIGKILL)
    server.stop()
    server.start()
    with psycopg.connect(server.url("postgres").replace("+psycopg", "")) as connection:
        assert connection.execute("select 1").fetchone() == (1,)


def test_start__already_running__attaches(server):
    second = EmbeddedPostgres(server.data_dir).start()
    assert second.pid == server.pid
    assert second.url("a") == server.url("a")


def test_start__old_id_belongs_to_another_program__starts_a_server_at_the_same_url(server):
    url = server.url("a")
    file = server.data_dir / "postmaster.pid"
    stale = file.read_text().replace(str(server.pid), "1", 1)
    server.stop()
    file.write_text(stale)
    assert server.start().pid != 1
    assert server.url("a") == url


def test_start__folder_deleted_under_a_server__replaces_that_server(server):
    shutil.rmtree(server.data_dir)
    with EmbeddedPostgres(server.data_dir) as new:
        assert new.pid != server.pid
        assert new.url("a")


def test_start__first_start_was_killed_during_initdb__creates_the_database(server):
    server.stop()
    shutil.rmtree(server.data_dir)
    command = [sys.executable, "-c", START_SCRIPT, server.data_dir]
    with subprocess.Popen(command, start_new_session=True) as first_start:
        # initdb writes this file before any data.
        while not any(server.data_dir.rglob("PG_VERSION")):
            assert first_start.poll() is None
            time.sleep(0.01)
        os.killpg(first_start.pid, signal.SIGKILL)

    assert server.start().url("a")


def test_start__files_but_no_version_file__is_refused_and_keeps_them(server):
    server.stop()
    (server.data_dir / "PG_VERSION").unlink()
    files = set(server.data_dir.iterdir())

    with pytest.raises(ConfigurationError, match="but no database"):
        server.start()

    assert set(server.data_dir.iterdir()) == files


def test_start__socket_folder_open_to_others__is_refused(server):
    folder = Path(make_url(server.url("a")).query["host"])
    server.stop()
    folder.mkdir()
    folder.chmod(0o777)
    with pytest.raises(ConfigurationError, match="other users can reach"):
        server.start()
    folder.rmdir()


def test_start__bad_configuration__quotes_the_log(server):
    server.stop()
    (server.data_dir / "postgresql.auto.conf").write_text("work_mem = 'much'")
    with pytest.raises(ConfigurationError, match="contains errors"):
        server.start()
