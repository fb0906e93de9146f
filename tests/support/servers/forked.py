"""Starts services by forking a process that has imported their code.

The imports take two seconds, and the tests start hundreds of services. Each is still a process of
its own, with its own environment, log, signals and exit status. Only Linux forks.
"""

import io
import multiprocessing
import os
import runpy
import subprocess
import sys
import tempfile
import threading
import warnings
from collections.abc import Callable, Mapping, Sequence
from contextlib import chdir
from functools import cache
from multiprocessing import forkserver
from multiprocessing.context import ForkServerContext
from pathlib import Path
from typing import Any

from rackstream.base.http.tls import tls_context
from rackstream.kit.processes import Program


class ForkedProgram(Program):
    """A program whose command is `python -m MODULE …`."""

    def launch(self) -> None:
        # Another path means other code, such as an earlier release.
        has_other_code = self.environment.get("PYTHONPATH") != os.environ.get("PYTHONPATH")
        has_other_code &= not self.command[2].startswith("tests.")
        if sys.platform != "linux" or has_other_code:
            super().launch()
            return
        self.log.parent.mkdir(parents=True, exist_ok=True)
        self.log.touch()
        _python, _option, *arguments = self.command
        self._process = ForkedProcess(
            _run, arguments, dict(self.environment), self.directory, self.log, self.log
        )


def run_forked(module, *arguments, env, cwd=None, typed=""):
    """`subprocess.run` of `python -m MODULE ARGUMENTS…`, with its output as text."""
    if sys.platform != "linux":
        command = [sys.executable, "-m", module, *arguments]
        return subprocess.run(
            command, env=env, cwd=cwd, input=typed, capture_output=True, text=True
        )
    with tempfile.TemporaryDirectory() as folder:
        output, errors = Path(folder, "output"), Path(folder, "errors")
        child = ForkedProcess(_run, [module, *arguments], dict(env), cwd, output, errors, typed)
        try:
            status = child.wait()
        finally:
            child.kill()
        return subprocess.CompletedProcess(module, status, output.read_text(), errors.read_text())


@cache
def _fork_server() -> ForkServerContext:
    """The server finds `tests` only in its working directory, and some tests leave that."""
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["tests.support.servers.preloaded"])
    with chdir(Path(__file__).parents[3]):
        forkserver.ensure_running()
    return context


class ForkedProcess:
    """Calls a function. Has the part of `subprocess.Popen` that programs and tests use."""

    def __init__(self, function: Callable[..., None], *arguments: Any) -> None:
        self._process = _fork_server().Process(target=function, args=arguments, daemon=True)
        self._process.start()
        self.pid = self._process.pid
        self.terminate, self.kill = self._process.terminate, self._process.kill

    @property
    def returncode(self) -> int | None:
        return self._process.exitcode

    def poll(self) -> int | None:
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        self._process.join(timeout)
        if (status := self.poll()) is None:
            raise subprocess.TimeoutExpired(str(self.pid), timeout or 0)
        return status


def _run(
    arguments: Sequence[str],
    environment: Mapping[str, str],
    directory: Path | None,
    output: Path,
    errors: Path,
    typed: str = "",
) -> None:
    settle_in(environment, directory)
    threading.Thread(target=_end_with_tests, daemon=True).start()
    for path, stream in ((output, sys.stdout), (errors, sys.stderr)):
        with path.open("ab") as file:
            os.dup2(file.fileno(), stream.fileno())
    sys.stdin = io.StringIO(typed)
    sys.argv = list(arguments)
    warnings.filterwarnings("ignore", ".*found in sys.modules", RuntimeWarning)
    runpy.run_module(arguments[0], run_name="__main__", alter_sys=True)


def settle_in(environment: Mapping[str, str], directory: Path | None) -> None:
    """Give a forked process its own session, variables and working directory."""
    os.setsid()
    # A daemon may not start workers.
    multiprocessing.current_process().daemon = False
    os.chdir(directory or Path.cwd())
    if environment.get("SSL_CERT_FILE") != os.environ.get("SSL_CERT_FILE"):
        tls_context.cache_clear()
    os.environ.clear()
    os.environ.update(environment)


def _end_with_tests() -> None:
    multiprocessing.parent_process().join()
    os._exit(1)
