"""An example hook: one SSH server for each lease, in a sandbox. Needs bubblewrap and OpenSSH.

    python -m rackstream.access.ssh_sandbox [--mb-per-gpu MB] FOLDER open|close

The lessee logs in as `lessee`, and sees only `/usr`, a home folder, the leased GPUs and the lease's
own processes. The sandbox has no network. A supervisor process outside it listens on 127.0.0.1, at
the port in the lease's host (`name:port`), and forwards connections through a Unix socket.

`open` starts the sandbox, or restarts it if its key, GPUs or port have changed. `close` kills its
processes and deletes its files. If root runs this hook, the sandbox runs as the user `nobody`.

The supervisor also measures the sandbox's memory, and restarts a sandbox that exceeds its limit.
"""

import argparse
import asyncio
import fcntl
import json
import os
import pwd
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from asyncio.subprocess import Process
from collections.abc import Collection
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Final

from rackstream.base.files.presence import exists

_SSHD: Final = "/usr/sbin/sshd"
_DRIVER: Final = Path("/proc/driver/nvidia/gpus")
_MB: Final = 10**6
_LEASED_PERCENT: Final = 80
"""By default, the lessees of all GPUs together get this part of the machine's memory."""
_MIN_MB: Final = 100
_MEASURE_SECONDS: Final = 0.25

_ETC: Final = {
    "passwd": "lessee:*:1000:1000::/home/lessee:/bin/bash\n",
    "group": "lessee:x:1000:\n",
    "motd": "",
    "sshd_config": """\
HostKey /etc/host_key
AuthorizedKeysFile /etc/authorized_keys
AuthenticationMethods publickey
LoginGraceTime 20
StrictModes no
Subsystem sftp internal-sftp
""",
}

# Runs in the sandbox, with the listening socket as its standard input.
_ACCEPT: Final = f"""
import socket, subprocess
listener = socket.socket(fileno=0)
while True:
    with listener.accept()[0] as client:
        subprocess.Popen(["{_SSHD}", "-if", "/etc/sshd_config"], stdin=client, stdout=client)
"""


def main() -> None:
    parser = argparse.ArgumentParser(description="Opens or closes the lease on standard input.")
    parser.add_argument("folder", type=Path, help="for the leases' files")
    parser.add_argument("action", choices=["open", "close"])
    parser.add_argument(
        "--mb-per-gpu",
        type=int,
        default=_default_mb_per_gpu(),
        help="a lessee's main memory for each leased GPU (default here: %(default)s)",
    )
    arguments = parser.parse_args()
    if arguments.mb_per_gpu < _MIN_MB:
        parser.error(f"--mb-per-gpu is {arguments.mb_per_gpu}, but must be at least {_MIN_MB}")
    grant = json.load(sys.stdin)
    folder = arguments.folder.resolve() / f"lease-{int(grant['leaseId'])}"
    try:
        if arguments.action == "open":
            _open(folder, grant, arguments.mb_per_gpu * max(len(grant["gpus"]), 1))
        elif exists(folder):
            _stop(folder)
            # The lessee may have left folders that are read-only, or too deep for `rmtree`.
            subprocess.run(["chmod", "-R", "u+rwX", folder], check=True)
            subprocess.run(["rm", "-rf", folder], check=True)
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"{folder}: {error}")


def _default_mb_per_gpu() -> int:
    gpus = max(len(list(_DRIVER.glob("*/information"))), 1)
    total_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    return total_bytes * _LEASED_PERCENT // 100 // gpus // _MB


def _open(folder: Path, grant: dict[str, Any], limit_mb: int) -> None:
    wanted = json.dumps([grant["sshKey"], grant["gpus"], grant["host"]])
    running = folder / "running.json"
    if _supervisor(folder) and exists(running) and running.read_text() == wanted:
        return
    _stop(folder)
    running.unlink(missing_ok=True)
    if grant["sshKey"] is None:
        return
    port = grant["host"].rpartition(":")[2]
    if not port.isdecimal() or not 0 < int(port) < 2**16:
        raise ValueError(f"the lease's host {grant['host']!r} does not end with a port")
    _prepare(folder, grant["sshKey"])
    _start(folder, int(port), gpu_devices(grant["gpus"]), limit_mb)
    running.write_text(wanted)


def _prepare(folder: Path, ssh_key: str) -> None:
    etc = folder / "etc"
    home = folder / "home"
    etc.mkdir(parents=True, exist_ok=True)
    home.mkdir(mode=0o700, exist_ok=True)
    for name, content in (_ETC | {"authorized_keys": f"{ssh_key}\n"}).items():
        (etc / name).write_text(content)
    host_key = etc / "host_key"
    if not exists(host_key):
        subprocess.run(["ssh-keygen", "-qt", "ed25519", "-N", "", "-f", host_key], check=True)
    if owner := _unprivileged():
        for path in (home, host_key):
            os.chown(path, owner["user"], owner["group"])


def _unprivileged() -> dict[str, Any]:
    """Return the `Popen` arguments that run a process as `nobody`, if this process is root."""
    if os.geteuid() != 0:
        return {}
    nobody = pwd.getpwnam("nobody")
    return {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}


def gpu_devices(uuids: Collection[str], driver: Path = _DRIVER) -> list[str]:
    """List these GPUs' device files. The list is empty on a machine without NVIDIA's driver."""
    devices = []
    for information in sorted(driver.glob("*/information")):
        fields = dict(re.findall(r"^(.+?):\s+(\S+)", information.read_text(), re.MULTILINE))
        if fields.get("GPU UUID") in uuids:
            devices.append(f"/dev/nvidia{fields['Device Minor']}")
    if exists(driver) and len(devices) < len(uuids):
        raise ValueError(
            f"the NVIDIA driver finds only {len(devices)} of the {len(uuids)} leased GPUs"
            f" ({', '.join(uuids)})"
        )
    return [*devices, "/dev/nvidiactl", "/dev/nvidia-uvm"] if devices else []


def _bubblewrap(folder: Path, devices: Collection[str]) -> list[str]:
    command = ["bwrap", "--unshare-all", "--unshare-user", "--die-with-parent", "--new-session"]
    command += ["--uid", "1000", "--gid", "1000", "--hostname", folder.name]
    command += ["--proc", "/proc", "--dev", "/dev", "--tmpfs", "/tmp"]  # noqa: S108 - its own
    for path in ("/usr", "/bin", "/lib", "/lib64", "/etc/alternatives", "/etc/ld.so.cache"):
        command += ["--ro-bind-try", path, path]
    for file in (folder / "etc").iterdir():
        command += ["--ro-bind", str(file), f"/etc/{file.name}"]
    for device in devices:
        command += ["--dev-bind", device, device]
    command += ["--bind", str(folder / "home"), "/home/lessee", "--chdir", "/"]
    return [*command, "/usr/bin/python3", "-I", "-c", _ACCEPT]


def _start(folder: Path, port: int, devices: Collection[str], limit_mb: int) -> None:
    """Start a supervisor in the background, and wait until the SSH server answers."""
    with socket.create_server(("127.0.0.1", port)) as public, (folder / "pid").open("w") as lock:
        # The supervisor inherits the lock, and holds it for as long as it lives.
        fcntl.flock(lock, fcntl.LOCK_EX)
        if os.fork() == 0:
            print(os.getpid(), file=lock, flush=True)
            os.setsid()
            os.chdir(folder)
            Path("socket").unlink(missing_ok=True)
            with Path("log").open("w") as log:
                for stream in (sys.stdout, sys.stderr):
                    os.dup2(log.fileno(), stream.fileno())
            asyncio.run(_supervise(public, _bubblewrap(folder, devices), limit_mb))
            sys.exit()
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=30) as probe:
        if probe.recv(4) == b"SSH-":
            return
    _stop(folder)
    raise OSError(f"the SSH server did not start: {(folder / 'log').read_text().strip()}")


async def _supervise(public: socket.socket, command: list[str], limit_mb: int) -> None:
    """Run the sandbox until SIGTERM. Restart it whenever it exceeds its memory limit."""
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    with (
        socket.create_server("socket", family=socket.AF_UNIX) as private,
        closing(await asyncio.start_server(_relay, sock=public)),
    ):
        while True:
            sandbox = await asyncio.create_subprocess_exec(
                *command, stdin=private.fileno(), env={}, **_unprivileged()
            )
            try:
                has_exceeded = await _watch_memory(sandbox, limit_mb, stop)
            finally:
                with suppress(ProcessLookupError):
                    sandbox.kill()
                await sandbox.wait()
            if not has_exceeded:
                return
            notice = f"{time.ctime()}: all jobs were ended, as they used over {limit_mb:,} MB."
            print(notice, flush=True)
            with suppress(OSError):
                await asyncio.to_thread(Path("etc/motd").write_text, f"{notice}\n")


async def _watch_memory(sandbox: Process, limit_mb: int, stop: asyncio.Event) -> bool:
    """Return True once the sandbox exceeds its limit, or False once it ends or must stop."""
    while sandbox.returncode is None and not stop.is_set():
        if await asyncio.to_thread(_exceeds, sandbox.pid, limit_mb * _MB):
            return True
        with suppress(TimeoutError):
            await asyncio.wait_for(stop.wait(), _MEASURE_SECONDS)
    return False


def _exceeds(pid: int, limit_bytes: int) -> bool:
    """Whether the processes below bubblewrap, and their files in memory, exceed a limit."""
    processes = _descendants(pid)
    # Until the sandbox is built, its first process is alone, and sees the machine's files.
    if len(processes) < 2:
        return False
    init, *others = processes
    left = limit_bytes - _file_bytes(init)
    # Exact figures are slow to get. The quick ones count a shared page in each of its processes.
    return all(
        sum(_process_bytes(other, is_exact=is_exact) for other in others) > left
        for is_exact in (False, True)
    )


def _descendants(pid: int) -> list[int]:
    """List the processes below one, parents first. The plain package has no psutil."""
    children: dict[int, list[int]] = {}
    for name in filter(str.isdecimal, (entry.name for entry in Path("/proc").iterdir())):
        with suppress(OSError, IndexError):
            after_name = Path(f"/proc/{name}/stat").read_bytes().rpartition(b")")[2]
            children.setdefault(int(after_name.split()[1]), []).append(int(name))
    found = children.pop(pid, [])
    for parent in found:
        found.extend(children.pop(parent, []))
    return found


def _file_bytes(pid: int) -> int:
    """The size of the files in the sandbox's three file systems in memory."""
    with suppress(OSError):
        return sum(shutil.disk_usage(f"/proc/{pid}/root/{top}").used for top in ("", "dev", "tmp"))
    return 0


def _process_bytes(pid: int, *, is_exact: bool) -> int:
    """A process's memory, without the pages that the kernel can read from disk again."""
    for name in ("smaps_rollup", "status") if is_exact else ("status",):
        with suppress(OSError):
            text = Path(f"/proc/{pid}/{name}").read_bytes()
            if found := re.findall(rb"(?m)^(?:Rss|Pss_)(?:Anon|Shmem):\s+(\d+) kB", text):
                return 1_024 * sum(map(int, found))
    return 0


async def _relay(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
    with suppress(OSError), closing(to_client):
        from_server, to_server = await asyncio.open_unix_connection("socket")
        await asyncio.gather(_copy(from_client, to_server), _copy(from_server, to_client))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError), closing(writer):
        while data := await reader.read(2**16):
            writer.write(data)
            await writer.drain()


def _supervisor(folder: Path) -> int | None:
    """Return the process id of a lease's supervisor, or None if it is not running."""
    with suppress(FileNotFoundError), (folder / "pid").open() as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return int(lock.read())
    return None


def _stop(folder: Path) -> None:
    if pid := _supervisor(folder):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
        with (folder / "pid").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)


if __name__ == "__main__":
    main()
