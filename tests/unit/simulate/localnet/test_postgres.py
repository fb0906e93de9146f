"""A server that needs a while to come back is waited for."""

import time
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest

from rackstream.domain.errors import ConfigurationError
from rackstream.host.machine import postgres
from rackstream.host.machine.postgres import DatabaseFailure, Postgres
from rackstream.kit.processes import ProcessFailure


class Recovering:
    """An EmbeddedPostgres that fails to start with one error after the other, then runs."""

    pid = 7
    is_running = False

    def __init__(self, errors: Iterator[Exception]) -> None:
        self._errors = errors

    def start(self) -> None:
        for error in self._errors:
            raise error

    def url(self, database: str) -> str:
        return database


def server_that_fails(
    monkeypatch: pytest.MonkeyPatch, folder: Path, *errors: Exception
) -> Postgres:
    left = iter(errors)
    monkeypatch.setattr(postgres, "EmbeddedPostgres", lambda _: Recovering(left))
    monkeypatch.setattr(time, "sleep", lambda _: None)
    return Postgres(folder)


def test_start__still_replaying_its_log__waited_for(monkeypatch, tmp_path):
    errors = (ConfigurationError("shared memory is still in use"), psycopg.OperationalError())
    server = server_that_fails(monkeypatch, tmp_path, *errors)
    server.start()
    assert server.url("postgres") == "postgres"  # The running double's URL is the database's name.


def test_start__not_in_time__process_failure(monkeypatch, tmp_path):
    monkeypatch.setattr(postgres, "_RECOVERY_SECONDS", -1.0)
    server = server_that_fails(monkeypatch, tmp_path, psycopg.OperationalError())
    with pytest.raises(ProcessFailure, match="does not start"):
        server.start()


def test_running__live_server_takes_no_connection__advises_a_restart_and_no_restore(
    monkeypatch, tmp_path
):
    monkeypatch.setattr(postgres, "_RECOVERY_SECONDS", -1.0)
    monkeypatch.setattr(Recovering, "is_running", True)
    server = server_that_fails(monkeypatch, tmp_path, psycopg.OperationalError())
    with pytest.raises(ProcessFailure, match="needs a restart") as failure, server.running():
        pass
    # Only this subclass gets the advice to restore.
    assert not isinstance(failure.value, DatabaseFailure)
