"""Makes `rackstream.local` fork its host and its launcher, which saves their imports.

This applies only in the tests' own process. Examples, notebooks and commands start both normally.
"""

import os
import signal
import sys
from collections.abc import Mapping
from multiprocessing.connection import Connection
from pathlib import Path

from rackstream.kit.processes import service_environment
from rackstream.simulate.local import host
from rackstream.simulate.localnet.launcher import Launcher
from tests.support.servers.forked import ForkedProcess, settle_in

start_host_normally = host._start_process
"""For tests that read the host's messages: a forked host has the fork server's standard error."""


def fork_local_systems() -> None:
    if sys.platform == "linux":
        host._start_process = _fork_host


def _fork_host(socket: Connection) -> ForkedProcess:
    return ForkedProcess(_run_host, socket, service_environment(), Path.cwd())


def _run_host(socket: Connection, environment: Mapping[str, str], directory: Path) -> None:
    settle_in(environment, directory)
    Launcher._start = lambda launcher: _ForkedLauncher(launcher._errors.fileno())
    host.main(os.dup(socket.fileno()), os.getppid())


class _ForkedLauncher:
    """The launcher's fork server, with the part of `subprocess.Popen` that the launcher uses."""

    def __init__(self, errors: int) -> None:
        their_input, requests = os.pipe()
        answers, their_output = os.pipe()
        self._pid = os.fork()
        if self._pid == 0:
            os.close(requests)
            _serve(their_input, their_output, errors)
        os.close(their_input)
        os.close(their_output)
        self.stdin = os.fdopen(requests, "wb", buffering=0)
        self.stdout = os.fdopen(answers, "rb", buffering=0)

    def poll(self) -> None:
        """No test kills this server."""

    def kill(self) -> None:
        os.kill(self._pid, signal.SIGKILL)

    def __enter__(self) -> None: ...

    def __exit__(self, *_: object) -> None:
        os.waitpid(self._pid, 0)


def _serve(*streams: int) -> None:
    """Run the fork server like a new program, with these standard streams and default signals."""
    from rackstream.simulate.localnet import fork_server

    os.setsid()
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    sys.stdin = os.fdopen(0)
    sys.argv = [fork_server.__name__]
    os._exit(fork_server.main())
