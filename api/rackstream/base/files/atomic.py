"""Replaces files so that a reader, or a restart after a crash, never sees half of one."""

import errno
import os
import stat
import time
from pathlib import Path

from rackstream.base.files import ownership


def write_atomically(path: Path, content: bytes, mode: int | None = 0o644) -> None:
    """Write `content` to a temporary file, then move that file to `path`. If `mode` is None, the
    umask decides. Raises OSError."""
    temporary = path.with_name(f"{path.name}{os.urandom(4).hex()}.part")
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
    descriptor = os.open(temporary, flags, 0o666 if mode is None else 0o600)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        if mode is not None:
            temporary.chmod(mode)
        ownership.give(temporary, ownership.owner_for(path))
        temporary.replace(path)
    finally:
        temporary.unlink(missing_ok=True)


def write_export(path: Path, content: bytes) -> None:
    """Write a file that the user named, and keep its permissions. A target that cannot be replaced,
    such as a link, a pipe or a mounted file, is written in place. Raises OSError."""
    mode = path.lstat().st_mode if os.path.lexists(path) else None
    if mode is None or (stat.S_ISREG(mode) and os.access(path, os.W_OK)):
        try:
            write_atomically(path, content, mode and stat.S_IMODE(mode))
            return
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO):
                raise OSError(error.errno, error.strerror, str(path)) from None
    path.write_bytes(content)


def set_aside(path: Path) -> Path:
    """Rename a damaged file, so that it can be made anew. Return its new path."""
    return path.rename(f"{path}.damaged-{time.time_ns()}")
