"""Finds a machine's damaged, missing or inaccessible files, and names the remedy for each."""

import json
import os
import shlex
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import Final

from rackstream.base.files.config import is_damaged_json, read_table
from rackstream.base.files.presence import exists, is_file
from rackstream.chain import deployments
from rackstream.domain.errors import ConfigurationError, InvalidInput, RackstreamError
from rackstream.host.machine.checks.machine import BACKUP_FILE
from rackstream.host.machine.gas import REFILLS_FILE
from rackstream.host.machine.keystores import (
    NEXT,
    OWNERS_PASSWORD,
    damaged_key_files,
    write_private,
)
from rackstream.host.machine.permissions import DATABASE, closed_files, describe_repair
from rackstream.host.machine.postgres import DatabaseFailure
from rackstream.kit.service.preflight.findings import Finding, bad, noted

WHOLE_BACKUP_FILE: Final = "last-whole-backup"

_MAX_CLOSED_FILES: Final = 10

_OLDER_BACKUPS_FILE: Final = "older-backups.json"
"""For each file that the last backup lacks, the newest backup that has it."""


def check_files(config_path: Path) -> Iterator[Finding]:
    """Wrong permissions are only noted, unless they keep the services from running."""
    closed = closed_files(config_path)
    unusable = {config_path} if config_path in closed else dict(_remedies(config_path))
    for file, repair in islice(closed.items(), _MAX_CLOSED_FILES):
        text = f"{file} has the wrong owner or permissions"
        if file in unusable or file.is_relative_to(config_path.parent / DATABASE):
            yield bad("files", text, repair)
        else:
            yield noted("files", f"{text}: {repair}")
    if config_path not in closed:
        yield from check_damage(config_path)


def check_damage(config_path: Path) -> Iterator[Finding]:
    """A missing file is only noted, because its owner may keep it elsewhere."""
    closed = closed_files(config_path).keys()
    for file, remedy in _remedies(config_path):
        if not closed.isdisjoint([file, *file.parents]):
            continue
        if exists(file):
            yield bad("files", f"{file} is damaged", remedy)
        else:
            yield noted("files", f"{file} is missing: {remedy}")


@contextmanager
def naming_permissions(config_path: Path) -> Iterator[None]:
    """Turn a denied access to a file into an error that names the repair."""
    try:
        yield
    except PermissionError as error:
        if not (name := error.filename2 or error.filename):
            raise
        repair = describe_repair(config_path, Path(name))
        raise ConfigurationError(f"access to {name} is denied: {repair}") from error


@contextmanager
def naming_remedies(config_path: Path) -> Iterator[None]:
    """Add the damaged and inaccessible files to the error of a failed command."""
    try:
        with naming_permissions(config_path):
            yield
    except RackstreamError as error:
        lines = [error.message, *map(str, check_files(config_path))]
        is_denied = isinstance(error.__cause__, PermissionError) or closed_files(config_path)
        if isinstance(error, DatabaseFailure) and not is_denied:
            last = _noted_backup(config_path.parent, BACKUP_FILE)
            lines.append(
                "Restart the machine, and check that disk and memory are not full. Only if the"
                f" database still does not start, its files are damaged: run `{_restore(last)}`."
            )
        error.reword("\n".join(lines))
        raise


def _remedies(config_path: Path) -> Iterator[tuple[Path, str]]:
    """This cannot use a `Config`, which needs an intact GPU manifest."""
    folder = config_path.parent

    def restore(file: Path) -> str:
        return f"run `{_restore(_backup_with(folder, file))} --files-only`"

    for file in damaged_key_files(folder / "keys"):
        if file.stem != "owner":
            name = file.stem.removesuffix(NEXT).replace("session", "api")
            anew = f"move its files out of keys/, and run `rackstream key replace {name}`"
            yield file, f"{restore(file)}. If no backup has the key, {anew}"
        elif exists(file) or file.name != OWNERS_PASSWORD:
            yield file, restore(file)
    files = [*(folder / deployments.DIRECTORY).glob("*.json"), folder / "var" / REFILLS_FILE]
    with suppress(InvalidInput, KeyError, TypeError):
        manifest = folder / read_table(config_path)["cluster"]["gpuManifest"]
        files.append(manifest)
        if not exists(manifest):
            yield manifest, restore(manifest)
    for file in filter(is_damaged_json, files):
        yield file, f"correct it, or {restore(file)}"
    if is_damaged_json(fleet := folder / "var" / "fleet.json"):
        yield fleet, "`rackstream apply` writes it again"


def note_lacking_files(config_path: Path) -> None:
    """Note the backups that have the damaged files. Call this before a new backup is noted."""
    folder = config_path.parent
    older = {
        _name_of(folder, file): _backup_with(folder, file) for file, _ in _remedies(config_path)
    }
    paths = {name: str(backup) for name, backup in older.items() if backup}
    write_private(folder / "var" / _OLDER_BACKUPS_FILE, json.dumps(paths))


def needed_backups(folder: Path) -> set[Path]:
    """Return the older backups that must not be pruned."""
    whole = _noted_backup(folder, WHOLE_BACKUP_FILE)
    return {*filter(None, [whole]), *(_older_backups(folder) or {}).values()}


def _backup_with(folder: Path, file: Path) -> Path | None:
    """Return the newest backup that has an intact copy of a file."""
    last = _noted_backup(folder, BACKUP_FILE)
    older = _older_backups(folder)
    if older is None:
        # Earlier releases noted only the last backup without a warning.
        return _noted_backup(folder, WHOLE_BACKUP_FILE) or last
    return older.get(_name_of(folder, file), last)


def _name_of(folder: Path, file: Path) -> str:
    """A keystore and its password are saved together, so they share a name."""
    return os.path.relpath(file.with_suffix(""), folder)


def _older_backups(folder: Path) -> dict[str, Path] | None:
    with suppress(OSError, ValueError, TypeError, AttributeError):
        paths = json.loads((folder / "var" / _OLDER_BACKUPS_FILE).read_bytes())
        return {name: Path(path) for name, path in paths.items()}
    return None


def _noted_backup(folder: Path, note: str) -> Path | None:
    with suppress(OSError, ValueError):
        _, path = (folder / "var" / note).read_text(encoding="utf-8").split(" ", 1)
        return Path(path) if is_file(Path(path)) else None
    return None


def _restore(backup: Path | None) -> str:
    return shlex.join(["rackstream", "restore", str(backup or "BACKUP.tar")])
