"""The embedded PostgreSQL as a process."""

import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil
import psycopg
import pytest
from sqlalchemy import make_url

from rackstream.base.store import postgres_programs
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.errors import ConfigurationError
from tests.support.operating.logout import remove_ipc_of
from tests.support.operating.ordinary_user import IS_ROOT, link_or_copy

START_SCRIPT = """
import pathlib, sys
from rackstream.base.store.embedded import EmbeddedPostgres
EmbeddedPostgres(pathlib.Path(sys.argv[1])).start()
"""


@pytest.fixture
def server() -> Iterator[EmbeddedPostgres]:
    """A server for this test only, in a folder whose path cannot hold a socket."""
    with (
        TemporaryDirectory(prefix="rackstream-postgres-") as folder,
        EmbeddedPostgres(Path(folder) / 'Zoë\'s "data", $HOME & 100%') as server,
    ):
        yield server


def select_one(server):
    with psycopg.connect(server.url("postgres").replace("+psycopg", "")) as connection:
        return connection.execute("select 1").fetchone()


def test_start__below_a_private_folder__leaves_it_private(tmp_path):
    home = tmp_path / "home"
    home.mkdir(mode=0o700)
    modes = {folder: folder.stat().st_mode for folder in (home, *home.parents)}

    with EmbeddedPostgres(home / "data", is_disposable=True) as server:
        assert select_one(server) == (1,)

    assert {folder: folder.stat().st_mode for folder in modes} == modes


@pytest.mark.skipif(not IS_ROOT, reason="only root runs the server as another user")
def test_start__programs_below_a_private_folder__runs_a_copy(tmp_path, monkeypatch):
    programs = postgres_programs.wheel_programs()
    packages = programs.parents[2]
    private = tmp_path / "private"
    private.mkdir(mode=0o700)
    for folder in (programs.parent, *packages.glob("*pgserver.libs")):
        shutil.copytree(folder, private / folder.relative_to(packages), copy_function=link_or_copy)
    hidden = private / programs.relative_to(packages)
    monkeypatch.setattr(postgres_programs, "find_programs", lambda *_, **__: None)
    monkeypatch.setattr(postgres_programs, "wheel_programs", lambda _: hidden)

    with TemporaryDirectory(dir="/tmp") as cache:
        Path(cache).chmod(0o755)
        monkeypatch.setattr(postgres_programs, "_COPIES", Path(cache, "rackstream"))
        with EmbeddedPostgres(private / "data", is_disposable=True) as server:
            assert select_one(server) == (1,)

    assert private.stat().st_mode & 0o777 == 0o700


def test_start__given_folder_is_open_to_others__is_refused_and_unchanged(tmp_path):
    tmp_path.chmod(0o755)
    before = tmp_path.stat()
    with pytest.raises(ConfigurationError, match="chmod 700"):
        EmbeddedPostgres(tmp_path).start()
    assert (tmp_path.stat().st_mode, tmp_path.stat().st_uid) == (before.st_mode, before.st_uid)


@pytest.mark.skipif(sys.platform != "linux", reason="only systemd removes shared memory")
def test_url__shared_memory_removed_at_a_logout__still_connects(server):
    assert remove_ipc_of(psutil.Process(server.pid), server.data_dir)
    assert select_one(server) == (1,)


def test_stop__server_was_killed__succeeds_and_can_restart(server):
    os.kill(server.pid, signal.SIGKILL)
    server.stop()
    assert select_one(server.start()) == (1,)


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
