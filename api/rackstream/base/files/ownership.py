"""Decides who owns the files that root writes for another user. For other users, it does nothing.

Root keeps its rights, because it may name files, or use an interpreter, that only it can read.
"""

import os
import pwd
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path
from typing import Any, NamedTuple, Self

from rackstream.base.files.presence import exists


class Owner(NamedTuple):
    uid: int
    gid: int

    @classmethod
    def of(cls, path: Path) -> Self | None:
        """Return a file's owner; None if the file is missing or out of reach."""
        try:
            status = path.stat()
        except OSError:
            return None
        return cls(status.st_uid, status.st_gid)

    @property
    def entry(self) -> pwd.struct_passwd | None:
        """The user's account. One of a container has none outside it."""
        with suppress(KeyError):
            return pwd.getpwuid(self.uid)
        return None

    @property
    def name(self) -> str:
        return self.entry.pw_name if self.entry else str(self.uid)

    @property
    def groups(self) -> list[int]:
        return os.getgrouplist(self.name, self.gid) if self.entry else [self.gid]

    @property
    def home(self) -> Path | None:
        """The user's home folder, if it has one of its own."""
        home = Path(self.entry.pw_dir) if self.entry else None
        found = home and Owner.of(home)
        return home if found and found.uid == self.uid else None

    def may(self, path: Path, access: int) -> bool:
        """Whether a file's mode gives the user an access such as `os.R_OK`. Raises OSError."""
        status = path.stat()
        if status.st_uid == self.uid:
            granted = status.st_mode >> 6
        else:
            granted = status.st_mode >> 3 if status.st_gid in self.groups else status.st_mode
        return granted & access == access

    @property
    def process_options(self) -> dict[str, Any]:
        """The arguments with which `subprocess` runs a program as this user."""
        return {"user": self.uid, "group": self.gid, "extra_groups": self.groups}


_owner: ContextVar[Owner | None] = ContextVar("owner", default=None)
_folders: ContextVar[tuple[Path, ...]] = ContextVar("folders", default=())


@contextmanager
def acting_for(owner: Owner | None, *folders: Path) -> Iterator[None]:
    """Give `owner` what root creates in `folders`, and in those of an enclosing block."""
    earlier_owner = _owner.set(owner)
    earlier_folders = _folders.set((*_folders.get(), *map(Path.resolve, folders)))
    try:
        yield
    finally:
        _folders.reset(earlier_folders)
        _owner.reset(earlier_owner)


def acted_for() -> Owner | None:
    """Return the user for whom root is acting, if any."""
    return _owner.get() if os.geteuid() == 0 else None


def owner_for(path: Path) -> Owner | None:
    """Return who must own a file that is written to `path`; None if that is its writer."""
    if os.geteuid() != 0:
        return None
    existing = Owner.of(path)
    if (owner := _owner.get()) and any(map(path.resolve().is_relative_to, _folders.get())):
        return existing or owner
    # In a shared folder, a stranger could have put the file there to get root's secrets.
    folder = Owner.of(path.parent)
    return existing if existing and folder and existing.uid == folder.uid != 0 else None


def make_folder(path: Path, mode: int = 0o777) -> None:
    """Create a folder and its parents, if they are missing."""
    owner = owner_for(path)
    missing = [folder for folder in (path, *path.parents) if owner and not exists(folder)]
    path.mkdir(mode=mode, parents=True, exist_ok=True)
    for folder in missing:
        give(folder, owner)


def make_file(path: Path) -> Path:
    """Create an empty file if it is missing, so that it can be opened in place. Return `path`."""
    owner = owner_for(path)
    with suppress(FileExistsError):
        path.touch(exist_ok=False)
        give(path, owner)
    return path


def give(path: Path, owner: Owner | None) -> None:
    if owner:
        os.chown(path, *owner, follow_symlinks=False)
