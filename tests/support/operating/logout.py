"""What systemd's RemoveIPC does at a user's last logout, but only to one test's processes."""

import subprocess
from pathlib import Path

import psutil

from tests.support.operating.ordinary_user import IS_ROOT

_SHARED = Path("/dev/shm")


def remove_ipc_of(server: psutil.Process, data: Path) -> list[str]:
    """Remove the shared memory of the PostgreSQL server in `data`, and return its names."""
    # Root in a container cannot read another user's memory maps.
    uid, gid = server.uids().real, server.gids().real
    as_owner = {"user": uid, "group": gid} if IS_ROOT else {}
    maps = subprocess.check_output(["cat", f"/proc/{server.pid}/maps"], text=True, **as_owner)
    paths = {Path(line.split(maxsplit=5)[-1]) for line in maps.splitlines()}
    files = [path for path in paths if path.parent == _SHARED and path.is_file()]
    for file in files:
        file.unlink()
    _key, segment = (data / "postmaster.pid").read_text().splitlines()[6].split()
    subprocess.run(["ipcrm", "--shmem-id", segment], check=True, **as_owner)
    return [segment, *map(str, files)]
