"""Starts Rackstream's services by forking a process that has already imported their code.

Imports take most of a service's startup time. With forking they run only once, while the chain is
being set up. Each service is still a separate process, which `top` shows under its own name.

This is done only on Linux. On other systems forking is unsafe, so services start normally.
"""

import ctypes
import json
import os
import select
import signal
import subprocess
import sys
import tempfile
import threading
import weakref
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Self

from rackstream.kit.processes import (
    Process,
    ProcessFailure,
    Program,
    service_environment,
)

PRELOADED: Final = (
    "rackstream.oracle.__main__",
    "rackstream.sell.gateway.__main__",
    "rackstream.oracle.agent.__main__",
    "rackstream.sell.ngram.__main__",
    # The services import these only when they need them.
    "alembic.command",
    "anyio._backends._asyncio",
    "httpcore",
    "pydantic.v1",
    "rackstream.domain.telemetry.shard_close",
    "uvicorn.protocols.websockets.auto",
    "uvloop",
)

_PIDFD_SEND_SIGNAL: Final = 424
_PIDFD_OPEN: Final = 434


def _system_call(number: int, *arguments: int) -> int:
    """Call Linux directly, because some builds of Python, such as conda's, lack `os.pidfd_open`."""
    libc = ctypes.CDLL(None, use_errno=True)
    result: int = libc.syscall(*map(ctypes.c_long, (number, *arguments)))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def _can_fork() -> bool:
    """Whether this system supports process file descriptors (Linux 5.3 and later)."""
    if sys.platform != "linux":
        return False
    try:
        os.close(_system_call(_PIDFD_OPEN, os.getpid(), 0))
    except OSError:
        return False
    return True


class Launcher:
    """A context manager that starts services through a fork server. Enter it early, so that the
    server's imports overlap with other work. Leave it only after the services have stopped."""

    def __init__(self) -> None:
        self._server: subprocess.Popen[bytes] | None = None
        self._lock = threading.Lock()

    def __enter__(self) -> Self:
        self._errors = tempfile.TemporaryFile()
        if _can_fork():
            self._server = self._start()
        return self

    def __exit__(self, *_: object) -> None:
        if self._server is not None:
            with self._server:
                self._server.kill()
        self._errors.close()

    def fork(self, program: PythonProgram) -> Process | None:
        """Fork a program, or return None if this system cannot fork. Raises ProcessFailure."""
        request = {
            "name": program.name,
            "module": program.module,
            "environment": dict(program.environment),
            "directory": str(program.directory or Path.cwd()),
            "log": str(program.log.resolve()),
        }
        with self._lock:
            if self._server is None:
                return None
            if self._server.poll() is not None:
                with self._server:
                    self._server = self._start()
            assert self._server.stdin is not None
            assert self._server.stdout is not None
            try:
                self._server.stdin.write(json.dumps(request).encode() + b"\n")
                return _Forked(int(self._server.stdout.readline()))
            except OSError, ValueError:
                self._errors.seek(0)
                errors = self._errors.read().decode(errors="replace")
                raise ProcessFailure(
                    f"{program.name} cannot be started: {errors or f'see {program.log}'}"
                ) from None

    def _start(self) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            [sys.executable, "-m", "rackstream.simulate.localnet.fork_server", *PRELOADED],
            bufsize=0,
            # Otherwise numpy starts threads, which a fork would lose.
            env=service_environment(OPENBLAS_NUM_THREADS="1"),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            start_new_session=True,
        )


@dataclass
class PythonProgram(Program):
    """A program that runs `python -m MODULE`. The launcher forks it where possible."""

    launcher: Launcher = field(kw_only=True)

    @property
    def module(self) -> str:
        return self.command[-1]

    def _spawn(self) -> Process:
        return self.launcher.fork(self) or super()._spawn()


class _Forked:
    """A child of the fork server. Its real exit status is unavailable, so 0 is reported."""

    def __init__(self, pid: int) -> None:
        self.pid = pid
        # Unlike a process id, this handle is never reused. It becomes readable at the exit.
        self._handle = _system_call(_PIDFD_OPEN, pid, 0)
        weakref.finalize(self, os.close, self._handle)

    def poll(self) -> int | None:
        return 0 if self._has_ended(0) else None

    def terminate(self) -> None:
        self._signal(signal.SIGTERM)

    def kill(self) -> None:
        self._signal(signal.SIGKILL)

    def wait(self, timeout: float | None = None) -> int:
        if not self._has_ended(timeout):
            raise subprocess.TimeoutExpired(str(self.pid), timeout or 0)
        return 0

    def _has_ended(self, within_seconds: float | None) -> bool:
        return bool(select.select([self._handle], [], [], within_seconds)[0])

    def _signal(self, number: int) -> None:
        with suppress(ProcessLookupError):
            _system_call(_PIDFD_SEND_SIGNAL, self._handle, number, 0, 0)
