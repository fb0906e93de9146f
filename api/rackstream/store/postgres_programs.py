"""Finds the PostgreSQL programs of this machine: those on PATH, or where packages install them."""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path
from typing import Final

MIN_MAJOR: Final = 14
"""The oldest major version of PostgreSQL that the services support."""

# Debian and Ubuntu; Fedora and Red Hat; Homebrew on ARM and Intel. None of them is on PATH.
_FOLDERS: Final = (
    "usr/lib/postgresql/*/bin",
    "usr/pgsql-*/bin",
    "opt/homebrew/opt/postgresql@*/bin",
    "usr/local/opt/postgresql@*/bin",
)
_NEEDED: Final = ("initdb", "pg_ctl", "postgres")
_VERSION: Final = re.compile(r"postgres \(PostgreSQL\) (\d+)")


def find_programs(
    major: int | None = None, *, user: str | None = None, root: Path = Path("/")
) -> Path | None:
    """The folder of the newest installed PostgreSQL server; None if there is none.

    Args:
        major: Find this major version instead of the newest, for example to open existing data.
        user: The system user that will run the programs. The default is the current user.
        root: Where the packages' folders are looked for.
    """
    on_path = shutil.which("pg_ctl")
    folders = [] if on_path is None else [Path(on_path).resolve().parent]
    folders += [folder for pattern in _FOLDERS for folder in root.glob(pattern)]
    found = {
        version: folder
        for folder in reversed(folders)
        if (version := _version(folder, user)) is not None
    }
    if major is not None:
        return found.get(major)
    newest = max(found, default=0)
    return found[newest] if newest >= MIN_MAJOR else None


def _version(folder: Path, user: str | None) -> int | None:
    """The major version of the programs in a folder; None if some are missing, or the user cannot
    run them.
    """
    try:
        if not all((folder / name).is_file() for name in _NEEDED):
            return None
        said = subprocess.run(
            [folder / "postgres", "--version"],
            capture_output=True,
            text=True,
            timeout=10,
            user=user,
            cwd="/",
        ).stdout
    except (OSError, subprocess.SubprocessError):
        return None
    found = _VERSION.match(said)
    return None if found is None else int(found[1])
