"""Tells `status` whether `access` runs in a data folder, and how it fares. It needs no port."""

import fcntl
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Final

from pydantic import BaseModel, ValidationError

from rackstream.base.deadline import Deadline
from rackstream.base.files.atomic import write_atomically
from rackstream.domain.errors import ConfigurationError

_LOCK_FILE: Final = "lock"
_HEALTH_FILE: Final = "health.json"

_LOCK_SECONDS: Final = 1.0
"""How long a start waits for the lock, which `read` holds for a moment."""


class Health(BaseModel):
    """`gpus` has the UUIDs that the process serves, or is None until it has reported them.
    `failures` says, by the id of the running lease, why the hook's last call failed."""

    gpus: tuple[str, ...] | None = None
    failures: dict[int, str] = {}


@contextmanager
def claimed(folder: Path) -> Iterator[None]:
    """Be the folder's only process. Raises ConfigurationError."""
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / _LOCK_FILE).open("w") as lock:
        deadline = Deadline(_LOCK_SECONDS)
        while not _takes(lock, fcntl.LOCK_EX):
            if deadline.has_passed():
                raise ConfigurationError(
                    f"another process uses {folder}: stop it, or choose another folder"
                )
            time.sleep(0.05)
        (folder / _HEALTH_FILE).unlink(missing_ok=True)
        yield


def write(folder: Path, health: Health) -> None:
    write_atomically(folder / _HEALTH_FILE, health.model_dump_json().encode())


def read(folder: Path) -> Health | None:
    """Return the health of the folder's process; None if none runs. Raises OSError."""
    try:
        with (folder / _LOCK_FILE).open() as lock:
            if _takes(lock, fcntl.LOCK_SH):
                return None
    except FileNotFoundError:
        return None
    with suppress(FileNotFoundError, ValidationError):
        return Health.model_validate_json((folder / _HEALTH_FILE).read_bytes())
    return Health()


def _takes(lock: IO[str], kind: int) -> bool:
    try:
        fcntl.flock(lock, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
