"""Finds a machine's damaged or missing files, and names the remedy for each. It changes nothing."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from rackstream.chain import deployments
from rackstream.config_files import is_damaged_json, read_table
from rackstream.errors import InvalidInput, RackstreamError
from rackstream.hosting.checks.machine import BACKUP_FILE
from rackstream.hosting.gas import REFILLS_FILE
from rackstream.hosting.keystores import NEXT, OWNERS_PASSWORD, damaged_key_files
from rackstream.hosting.postgres import DatabaseFailure
from rackstream.service.preflight.findings import Finding, bad, noted

WHOLE_BACKUP_FILE: Final = "last-whole-backup"


def check_files(config_path: Path) -> Iterator[Finding]:
    """A missing file is only noted, because its owner may keep it elsewhere."""
    for file, remedy in _remedies(config_path):
        if file.exists():
            yield bad("files", f"{file} is damaged", remedy)
        else:
            yield noted("files", f"{file} is missing: {remedy}")


@contextmanager
def naming_remedies(config_path: Path) -> Iterator[None]:
    """Add the damaged files to the error of a failed command."""
    try:
        yield
    except RackstreamError as error:
        lines = [error.message, *map(str, check_files(config_path))]
        if isinstance(error, DatabaseFailure):
            lines.append(f"If its files are damaged, run `{_restore(config_path.parent)}`.")
        error.reword("\n".join(lines))
        raise


def _remedies(config_path: Path) -> Iterator[tuple[Path, str]]:
    """This cannot use a `Config`, which needs an intact GPU manifest."""
    folder = config_path.parent
    restore = f"run `{_restore(folder)} --files-only`"
    for file in damaged_key_files(folder / "keys"):
        if file.stem != "owner":
            name = file.stem.removesuffix(NEXT).replace("session", "api")
            anew = f"move its files out of keys/, and run `rackstream key replace {name}`"
            yield file, f"{restore}. If no backup has the key, {anew}"
        elif file.exists() or file.name != OWNERS_PASSWORD:
            yield file, restore
    files = [*(folder / deployments.DIRECTORY).glob("*.json"), folder / "var" / REFILLS_FILE]
    with suppress(InvalidInput, KeyError, TypeError):
        manifest = folder / read_table(config_path)["cluster"]["gpuManifest"]
        files.append(manifest)
        if not manifest.exists():
            yield manifest, restore
    for file in filter(is_damaged_json, files):
        yield file, f"correct it, or {restore}"
    if is_damaged_json(fleet := folder / "var" / "fleet.json"):
        yield fleet, "`rackstream apply` writes it again"


def last_whole_backup(folder: Path) -> Path | None:
    """Return the last backup that was made without a warning, or else the last one."""
    for note in (WHOLE_BACKUP_FILE, BACKUP_FILE):
        with suppress(OSError, ValueError):
            _, path = (folder / "var" / note).read_text(encoding="utf-8").split(" ", 1)
            if Path(path).is_file():
                return Path(path)
    return None


def _restore(folder: Path) -> str:
    return shlex.join(["rackstream", "restore", str(last_whole_backup(folder) or "BACKUP.tar")])
