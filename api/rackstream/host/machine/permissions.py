"""Finds the user who runs a machine, lets root act for that user, and names files closed to them.

A machine belongs to the owner of `rackstream.toml`, unless root has run its services.
"""

import os
import shlex
import stat
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Final

from rackstream.base.files import ownership
from rackstream.base.files.ownership import Owner

DATABASE: Final = "var/postgres"

_READ: Final = ("gpus.json", "deployments", "deployments/*", "keys", "keys/**/*")
_WRITTEN: Final = ("backups", "var", "var/*", "var/*/*", f"{DATABASE}/*/**/*")

_OPEN_TO_OTHERS: Final = 0o027
"""PostgreSQL refuses a data folder that has any of these permissions."""


def owner_of(config_path: Path) -> Owner | None:
    """Return the user who runs a machine; None if that is root, or if there is no machine."""
    # `restore` can bring back a lost `rackstream.toml`.
    owner = Owner.of(config_path) or Owner.of(config_path.with_name("keys"))
    served_by = _served_by(config_path)
    if owner is None or owner.uid == 0:
        return None
    if served_by is None:
        # Files that root has unpacked can belong to a user of another machine.
        return owner if owner.entry or os.geteuid() != 0 else None
    return owner if served_by.uid != 0 else None


def _served_by(config_path: Path) -> Owner | None:
    return Owner.of(config_path.with_name("var") / "logs")


def _folders_of(config_path: Path) -> list[Path]:
    """Data and keys may be links to another disk."""
    folder = config_path.resolve().parent
    return [folder, (folder / "var").resolve(), (folder / "keys").resolve()]


def acting_for_owner(config_path: Path) -> AbstractContextManager[None]:
    """Let the machine's user own what root creates for the machine."""
    owner = owner_of(config_path.resolve())
    folders = _folders_of(config_path)
    if owner and owner.home:
        folders.append(owner.home)
    return ownership.acting_for(owner, *folders)


def serving_user(warn: Callable[[str], None]) -> Owner | None:
    """Return the user who must run the services instead of root, if that user can."""
    if (owner := ownership.acted_for()) is None:
        return None
    with suppress(OSError, subprocess.CalledProcessError):
        probe = [sys.executable, "-c", "import rackstream"]
        subprocess.run(probe, check=True, capture_output=True, **owner.process_options)
        return owner
    warn(
        f"warning: this machine belongs to {owner.name}, who cannot run {sys.executable}. So the"
        f" services run as root. To avoid that, run this command as {owner.name}."
    )
    return None


def become(owner: Owner) -> None:
    """Give up root's rights and folders for good, as `sudo --user` does."""
    os.setgroups(owner.groups)
    os.setgid(owner.gid)
    os.setuid(owner.uid)
    for name in [name for name in os.environ if name.startswith("XDG_")]:
        del os.environ[name]
    home = owner.entry.pw_dir if owner.entry else "/"
    os.environ.update(HOME=home, USER=owner.name, LOGNAME=owner.name)


def closed_files(config_path: Path) -> dict[Path, str]:
    """Return the repair of each file or folder whose permissions stand in the way of the machine's
    user. A folder stands for its content."""
    user = ownership.acted_for() or Owner(os.geteuid(), os.getegid())
    if user.uid == 0:
        return {}
    if Owner.of(config_path) and not _can_use(user, config_path, os.R_OK):
        return {config_path: describe_repair(config_path, config_path)}
    closed: dict[Path, str] = {}
    for path, needed in _needed_access(config_path):
        # PostgreSQL deletes files at any time.
        with suppress(OSError):
            if not _can_use(user, path, needed) and closed.keys().isdisjoint(path.parents):
                closed[path] = describe_repair(config_path, path)
    database = config_path.parent / DATABASE
    with suppress(OSError):
        if database.stat().st_mode & _OPEN_TO_OTHERS:
            closed.setdefault(database, f"run `chmod -R go= {shlex.quote(str(database))}`")
    return closed


def _needed_access(config_path: Path) -> Iterator[tuple[Path, int]]:
    for patterns, needed in ((_READ, os.R_OK), (_WRITTEN, os.R_OK | os.W_OK)):
        for pattern in patterns:
            with suppress(OSError):
                for path in config_path.parent.glob(pattern):
                    if path.name != "lost+found":
                        yield path, needed


def _can_use(user: Owner, path: Path, needed: int) -> bool:
    if stat.S_ISDIR(path.stat().st_mode):
        needed |= os.X_OK
    if user.uid == os.geteuid():
        return os.access(path, needed, effective_ids=True)
    return user.may(path, needed)


def describe_repair(config_path: Path, path: Path) -> str:
    """Say how to get at a file of the machine, or at the closed folder above it."""
    # Root may have taken `rackstream.toml` itself.
    owner = owner_of(config_path) or _served_by(config_path)
    closed = next(filter(os.path.exists, (path, *path.absolute().parents)))
    folders = _folders_of(config_path)
    is_inside = any(map(closed.resolve().is_relative_to, folders))
    if not (is_inside and (owner or Owner.of(config_path))):
        return "give this user access to it, or choose another path"
    if owner is None or owner.uid == 0 or os.geteuid() not in (0, owner.uid):
        return f"run this as {owner.name if owner else 'root'}, who runs this machine"
    quoted = shlex.quote(str(closed))
    if closed.stat().st_uid == owner.uid:
        return f"run `chmod -R u+rwX {quoted}`"
    return f"run `sudo chown -R {owner.name} {quoted}`"
