"""The choice among the PostgreSQL servers that a machine has."""

from pathlib import Path

import pytest

from rackstream.base.store.postgres_programs import find_programs


def install(root: Path, folder: str, version: str, missing: str = "") -> Path:
    programs = root / folder
    programs.mkdir(parents=True)
    for name in {"initdb", "pg_ctl", "postgres"} - {missing}:
        program = programs / name
        program.write_text(f"#!/bin/sh\necho 'postgres (PostgreSQL) {version}'\n")
        program.chmod(0o755)
    return programs


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    return tmp_path


def test_find_programs__several__newest_or_the_one_that_reads_the_data(root):
    old = install(root, "usr/lib/postgresql/13/bin", "13.20 (Debian 13.20-0+deb11u1)")
    debian = install(root, "usr/lib/postgresql/15/bin", "15.12 (Debian 15.12-0+deb12u2)")
    conda = install(root, "bin", "17.4")
    install(root, "usr/lib/postgresql/18/bin", "18.1", missing="initdb")

    assert find_programs(root=root) == conda
    assert find_programs(major=15, root=root) == debian
    assert find_programs(major=13, root=root) == old
    assert find_programs(major=18, root=root) is None


def test_find_programs__none_or_too_old__nothing(root):
    assert find_programs(root=root) is None
    install(root, "usr/pgsql-12/bin", "12.1")
    assert find_programs(root=root) is None
