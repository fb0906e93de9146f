"""Runs the local system in a process of its own, which the user's program calls over a socket.

If that program is killed, the socket closes. The host then still saves the chain, stops every
service and deletes its temporary folder.
"""

import atexit
import gc
import os
import subprocess
import sys
import threading
import weakref
from contextlib import ExitStack, suppress
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from typing import Any, Final

from rackstream.domain.errors import RackstreamError
from rackstream.kit.processes import (
    ProcessFailure,
    service_environment,
    signals_deferred,
    stopped_by_signals,
)
from rackstream.simulate.local.options import Options
from rackstream.simulate.localnet.launcher import Launcher

_IDLE_SECONDS: Final = 2.0
_STOP_SECONDS: Final = 120
"""A host that needs longer to save its chain finishes on its own."""

_stopping: dict[subprocess.Popen[bytes], Connection] = {}
_hosts: weakref.WeakSet[Host] = weakref.WeakSet()


class Host:
    """Starts the host's process, and calls the methods of its `LocalSystem`."""

    def __init__(self, options: Options) -> None:
        # A dropped host may still hold this one's folder or ports.
        _wait_for_stopping()
        self._socket, theirs = Pipe()
        with theirs:
            process = _start_process(theirs)
        self.process = process
        self._lock = threading.Lock()
        self._request_stop = weakref.finalize(self, _request_stop, process, self._socket)
        _hosts.add(self)
        self._socket.send(options)

    @property
    def is_open(self) -> bool:
        return self._request_stop.alive

    def close(self) -> None:
        """Stop the system, and wait until it has saved its chain."""
        self._request_stop()
        _wait_for_stopping()

    def call(self, method: str, **arguments: object) -> Any:
        """Call a method, once the system has started. Raises its error, or that of the start.

        A KeyboardInterrupt stops the system, so callers defer the first one.
        """
        with self._lock:
            try:
                # After a failed start, the host has left its error and gone.
                with suppress(BrokenPipeError):
                    self._socket.send((method, arguments))
                answer = self._socket.recv()
            except EOFError, OSError:
                raise ProcessFailure(
                    "the local system has stopped: start it again with rackstream.local()"
                ) from None
            except KeyboardInterrupt:
                # The next call would get this call's answer.
                self.close()
                raise
        if isinstance(answer, RackstreamError):
            raise answer
        return answer


def _start_process(socket: Connection) -> subprocess.Popen[bytes]:
    program = f"from {__name__} import main; main({socket.fileno()}, {os.getpid()})"
    return subprocess.Popen(
        # With -P, files in the user's folder cannot shadow modules.
        [sys.executable, "-P", "-c", program],
        env=service_environment(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        pass_fds=[socket.fileno()],
        start_new_session=True,
    )


def _request_stop(process: subprocess.Popen[bytes], socket: Connection) -> None:
    """Signal the host. This is a finalizer, so it must not wait."""
    process.terminate()
    _stopping[process] = socket


def _wait_for_stopping() -> None:
    for process in _stopping.copy():
        with suppress(subprocess.TimeoutExpired):
            process.wait(_STOP_SECONDS)
        if socket := _stopping.pop(process, None):
            socket.close()


@atexit.register
def _close_all() -> None:
    for host in list(_hosts):
        host.close()
    _wait_for_stopping()


def main(descriptor: int, parent: int) -> None:
    # With the default threshold, garbage collection slows the imports down.
    gc.set_threshold(20_000)
    socket = Connection(descriptor)
    with suppress(KeyboardInterrupt, EOFError, ConnectionError), stopped_by_signals():
        ending = ExitStack()
        try:
            _serve(socket, parent, ending)
        except RackstreamError as error:
            socket.send(error)
        finally:
            with signals_deferred():
                ending.close()


def _serve(socket: Connection, parent: int, ending: ExitStack) -> None:
    # The launcher imports the services' code while this process imports its own.
    launcher = ending.enter_context(Launcher())

    from rackstream.simulate.local.system import LocalSystem

    system = LocalSystem(socket.recv(), launcher, ending)
    system.start()
    # A child that the program has forked would keep the socket open.
    while os.getppid() == parent:
        if not socket.poll(_IDLE_SECONDS):
            system.tend_if_due()
            system.compact_if_due()
            continue
        method, arguments = socket.recv()
        try:
            socket.send(getattr(system, method)(**arguments))
        except RackstreamError as error:
            socket.send(error)
