"""The output folder of `rackstream demo` and `rackstream up`. Only one command may use it at
once."""

import fcntl
import shutil
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from rackstream.base.files.presence import exists, is_dir
from rackstream.host.machine.postgres import Postgres
from rackstream.kit.processes import ProcessFailure, signals_deferred


@dataclass(frozen=True)
class Workspace:
    """A command's output folder, which holds its results, its logs and its services' state."""

    output: Path

    @property
    def logs(self) -> Path:
        return self.output / "logs"

    @property
    def state(self) -> Path:
        return self.output / "state"


def clear(folder: Path, keep: str = "") -> None:
    """Create the folder, or delete everything in it except `keep`."""
    folder.mkdir(parents=True, exist_ok=True)
    for path in folder.iterdir():
        if path.name == keep:
            continue
        if is_dir(path) and not path.is_symlink():
            shutil.rmtree(path, ignore_errors=True)
        else:
            path.unlink(missing_ok=True)


@contextmanager
def clearing(folder: Path) -> Iterator[None]:
    """Replace the folder with an empty one. The old files are deleted in the background while the
    `with` block runs, because deleting a database takes seconds."""
    trash = folder.with_name(f".{folder.name}.old")
    trash.mkdir(exist_ok=True)
    if not folder.is_symlink():
        # A missing folder or a mount point cannot be moved.
        with suppress(OSError):
            folder.rename(Path(tempfile.mkdtemp(dir=trash)) / folder.name)
    clear(folder)
    with ThreadPoolExecutor(1) as meanwhile:
        meanwhile.submit(shutil.rmtree, trash, ignore_errors=True)
        yield


@contextmanager
def claimed(workspace: Workspace, folder_option: str = "--out") -> Iterator[None]:
    """Lock the workspace for this command, and stop a database that an earlier run left behind.

    Raises ProcessFailure if another command uses the workspace.
    """
    workspace.output.mkdir(parents=True, exist_ok=True)
    with (workspace.output / ".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise ProcessFailure(
                f"another command is running in {workspace.output}: stop it, or use another folder"
                f" ({folder_option})"
            ) from None
        leftover = workspace.state / "postgres"
        if exists(leftover / "postmaster.pid"):
            # An earlier run was killed, and its database server may still be running.
            abandoned = Postgres(leftover)
            with signals_deferred():
                abandoned.start()
                abandoned.stop()
        yield
