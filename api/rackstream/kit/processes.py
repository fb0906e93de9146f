"""Starts processes, restarts those that die, and stops all of them together.

Each child runs in its own session, so Ctrl-C reaches only the supervisor. The supervisor then stops
the children in order. If the supervisor is killed, Linux terminates them. Children log to files.
"""

import asyncio
import ctypes
import http.client
import os
import random
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.request
from collections import deque
from collections.abc import Callable, Container, Coroutine, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from types import FrameType
from typing import Final, Protocol

from rackstream.base.concurrency import cancel
from rackstream.base.deadline import Deadline
from rackstream.base.files.presence import exists
from rackstream.domain.errors import RackstreamError

STOP_SECONDS = 10.0
WATCH_SECONDS = 0.1
# Stop restarting a service that dies this often within this time.
MAX_DEATHS = 6
DEATHS_WITHIN_SECONDS = 60.0
# This range is below the ephemeral ports of Linux, macOS and Windows. Browsers block 10080.
_QUIET_PORTS = range(10_100, 20_000)
_given_ports: set[int] = set()
# The file descriptors that reserve ports, oldest first.
_reservations: deque[int] = deque()
_MAX_RESERVATIONS = 32
_PR_SET_PDEATHSIG = 1
_PR_SET_NAME = 15
_LIBC = ctypes.CDLL(None) if sys.platform == "linux" else None


class ProcessFailure(RackstreamError):
    """A process did not start, did not become ready, or keeps dying."""


class PortTaken(ProcessFailure):
    """A port that a service needs is in use by another program."""

    def __init__(self, what: str, port: int, remedy: str) -> None:
        super().__init__(f"port {port} for {what} is used by another program: {remedy}")
        self.port = port


class Service(Protocol):
    """A process that a supervisor can restart."""

    name: str

    def start(self) -> None:
        """Start the service and wait until it is ready. Raises ProcessFailure."""

    def is_alive(self) -> bool:
        """Whether the service is running."""

    def stop(self) -> None:
        """Stop the service and wait until it exits. Do nothing if it is not running."""


def free_ports(count: int) -> list[int]:
    """Return `count` free ports outside the range that outgoing connections use.

    A port looks free until its server has started. So no port is returned twice, and the newest
    ones are reserved against other processes that call this function.
    """
    unused = [port for port in _QUIET_PORTS if port not in _given_ports]
    candidates = random.SystemRandom().sample(unused, count + 100)
    reserved = (port for port in candidates if is_free(port) and _reserve(port))
    ports = list(islice(reserved, count))
    _given_ports.update(ports)
    return ports


def preferred_port(port: int | None, taken: Container[int] = ()) -> int:
    """Return `port` if it is free, or else any free port. `taken` has those of servers that have
    not started yet."""
    if port is not None and port <= 65_535 and port not in taken and is_free(port):
        return port
    return free_ports(1)[0]


def _reserve(port: int) -> bool:
    """Reserve a TCP port by holding the UDP port of that number, which hinders no TCP server.
    Return False if another process holds it."""
    with socket.socket(type=socket.SOCK_DGRAM) as holder:
        try:
            holder.bind(("127.0.0.1", port))
        except OSError:
            return False
        _reservations.append(holder.detach())
    if len(_reservations) > _MAX_RESERVATIONS:
        os.close(_reservations.popleft())
    return True


def is_free(port: int, host: str = "127.0.0.1") -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError:
            return False
    return True


def require_free(what: str, port: int, remedy: str, host: str = "127.0.0.1") -> None:
    if not is_free(port, host):
        raise PortTaken(what, port, remedy)


def is_listening(port: int) -> bool:
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=1):
            return True
    except OSError:
        return False


def is_answering(url: str) -> bool:
    try:
        with urllib.request.urlopen(url, timeout=2) as answer:  # noqa: S310 - http, ours
            return bool(answer.status == 200)
    except OSError, http.client.HTTPException:
        return False


def end_with_parent() -> None:
    """Make Linux terminate this child when the supervisor's thread ends. Runs before `exec`."""
    if _LIBC is not None:
        _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGTERM)


def name_process(name: str) -> None:
    """Set this process's name in `top` and `ps`, on Linux."""
    if _LIBC is not None:
        _LIBC.prctl(_PR_SET_NAME, name.encode())


class Process(Protocol):
    """The part of `subprocess.Popen` that a Program uses."""

    pid: int

    def poll(self) -> int | None: ...

    def terminate(self) -> None: ...

    def kill(self) -> None: ...

    def wait(self, timeout: float | None = None) -> int: ...


@dataclass
class Program:
    """A child process that a `Supervisor` can start, stop and restart.

    Attributes:
        environment: The complete environment of the process.
        is_ready: Polled after the start until it returns True.
        ready_seconds: The time limit for becoming ready on an idle machine.
    """

    name: str
    command: Sequence[str]
    environment: Mapping[str, str]
    log: Path
    is_ready: Callable[[], bool]
    ready_seconds: float = 60.0
    directory: Path | None = None
    _process: Process | None = field(default=None, init=False)

    def launch(self) -> None:
        """Start the process without waiting. Raises ProcessFailure if it cannot be executed."""
        self.log.parent.mkdir(parents=True, exist_ok=True)
        self._process = self._spawn()

    def _spawn(self) -> Process:
        with self.log.open("ab") as log:
            try:
                return subprocess.Popen(
                    list(self.command),
                    env=dict(self.environment),
                    cwd=self.directory,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=subprocess.STDOUT,
                    start_new_session=True,
                    preexec_fn=end_with_parent,
                )
            except OSError as error:
                raise ProcessFailure(
                    f"{self.name} cannot be started: {self.command[0]}: {error.strerror}"
                ) from None

    def wait_until_ready(self) -> None:
        """Wait until the process is ready. Raises ProcessFailure if it dies or times out."""
        deadline = Deadline(self.ready_seconds)
        while not self.is_ready():
            self.require_alive()
            if deadline.has_passed():
                raise ProcessFailure(
                    f"{self.name} was not ready within {self.ready_seconds:.0f} seconds:\n"
                    f"{self.log_tail()}"
                )
            time.sleep(0.05)

    def require_alive(self) -> None:
        """Raise ProcessFailure, with the end of the log, if the process has died at its start."""
        if not self.is_alive():
            raise ProcessFailure(f"{self.name} ended while starting:\n{self.log_tail()}")

    def start(self) -> None:
        self.launch()
        self.wait_until_ready()

    def is_alive(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def ask_to_stop(self) -> None:
        """Send SIGTERM to the process, without waiting for it to exit."""
        if self._process is not None and self.is_alive():
            self._process.terminate()

    def kill(self) -> None:
        """Send SIGKILL to the process. Its supervisor then restarts it."""
        if process := self._process:
            process.kill()

    def stop(self) -> None:
        if self._process is None:
            return
        if self.is_alive():
            self._process.terminate()
            try:
                self._process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                self._process.kill()
        self._process.wait()
        self._process = None

    @property
    def pid(self) -> int | None:
        # The supervisor's thread may replace the process meanwhile.
        process = self._process
        return process.pid if process is not None and process.poll() is None else None

    def log_tail(self) -> str:
        """Return the last lines of the process's log, followed by the log's path."""
        text = self.log.read_text(errors="replace") if exists(self.log) else ""
        tail = "\n".join(f"  {line}" for line in text.splitlines()[-15:])
        return f"{tail}\n  (complete log: {self.log})"


class Supervisor:
    """Restarts services that die, until it is closed. Use as a context manager.

    `on_event` is called with a message about each death and restart.
    """

    def __init__(self, on_event: Callable[[str], None]) -> None:
        self._on_event = on_event
        self._services: list[Service] = []
        self._lock = threading.RLock()
        self._closing = threading.Event()
        self._deaths: dict[str, list[float]] = {}
        self.restarts: dict[str, int] = {}
        self.failure: ProcessFailure | None = None
        self._watcher = threading.Thread(target=self._watch, name="supervisor", daemon=True)

    def start(self, service: Service) -> None:
        """Start a service and watch it. Raises ProcessFailure.

        Signals are deferred meanwhile. A signal between the two steps could leave the service
        running with nothing to stop it.
        """
        with signals_deferred():
            service.start()
            self.add(service)

    def start_together(self, programs: Sequence[Program]) -> None:
        """Start programs, wait until all are ready, and watch them. Raises ProcessFailure."""
        try:
            for program in programs:
                program.launch()
            for program in programs:
                program.wait_until_ready()
        finally:
            # Add failed ones too, so that closing the supervisor stops them.
            for program in programs:
                self.add(program)

    def add(self, service: Service) -> None:
        """Watch a running service. Services are stopped in reverse order."""
        with self._lock:
            self._services.append(service)

    def release(self, programs: Sequence[Program]) -> None:
        """Stop watching programs, and stop them all at once."""
        with self._lock:
            self._services = [service for service in self._services if service not in programs]
        for program in programs:
            program.ask_to_stop()
        for program in programs:
            program.stop()

    @property
    def programs(self) -> list[Program]:
        return [service for service in self._services if isinstance(service, Program)]

    def check(self) -> None:
        """Raise the failure of a service that could not be kept running."""
        if self.failure is not None:
            raise self.failure

    def _watch(self) -> None:
        while not self._closing.wait(WATCH_SECONDS):
            with self._lock:
                dead = [service for service in self._services if not service.is_alive()]
                for service in dead:
                    if not self._closing.is_set() and self.failure is None:
                        self._revive(service)

    def _revive(self, service: Service) -> None:
        now = time.monotonic()
        recent = [
            at for at in self._deaths.get(service.name, []) if at > now - DEATHS_WITHIN_SECONDS
        ]
        self._deaths[service.name] = [*recent, now]
        if len(recent) >= MAX_DEATHS:
            self.failure = ProcessFailure(
                f"{service.name} died {len(recent) + 1} times within"
                f" {DEATHS_WITHIN_SECONDS:.0f} seconds"
            )
            return
        self._on_event(f"{service.name} died; restarting it")
        try:
            service.stop()
            service.start()
        except ProcessFailure as failure:
            # Counts as another death: the next check retries until the limit is reached.
            self._on_event(str(failure))
            return
        self.restarts[service.name] = self.restarts.get(service.name, 0) + 1
        self._on_event(f"{service.name} is running again")

    def close(self) -> None:
        """Stop all `Program`s at once. Then stop the other services, which the programs needed, in
        reverse order. If one service fails to stop, the rest are still stopped."""
        self._closing.set()
        if self._watcher.is_alive():
            self._watcher.join()
        self.release(self.programs)
        with self._lock:
            services = list(reversed(self._services))
            self._services = []
        for service in services:
            try:
                service.stop()
            except (OSError, subprocess.SubprocessError, ProcessFailure) as error:
                self._on_event(f"{service.name} could not be stopped: {error}")

    def __enter__(self) -> Supervisor:
        self._watcher.start()
        return self

    def __exit__(self, *_: object) -> None:
        # A second Ctrl-C must not skip the services that are stopped last.
        with signals_deferred():
            self.close()


_STOPPING: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


@contextmanager
def stopped_by_signals() -> Iterator[None]:
    """Let SIGINT, SIGTERM and SIGHUP raise KeyboardInterrupt in the main thread.

    Event loops in it must be run with `run_stopped_by_signals`.
    """

    def interrupt(number: int, frame: FrameType | None) -> None:
        raise KeyboardInterrupt

    before = {number: signal.signal(number, interrupt) for number in _STOPPING}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextmanager
def signals_deferred(on_signal: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Defer SIGINT, SIGTERM and SIGHUP until the block ends, but call `on_signal` at once.

    Only the main thread can use this.
    """
    received: list[int] = []

    def note(number: int, frame: FrameType | None) -> None:
        received.append(number)
        on_signal()

    before = {number: signal.signal(number, note) for number in _STOPPING}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        if received:
            signal.raise_signal(received[0])


def run_stopped_by_signals[Result](
    main: Coroutine[None, None, Result],
    new_loop: Callable[[], asyncio.AbstractEventLoop] = asyncio.new_event_loop,
) -> Result:
    """Like `asyncio.run`, but a stop signal first cancels `main`, then raises KeyboardInterrupt.

    Raising at once could interrupt the event loop while it starts a thread. That half-started
    thread would keep the process from exiting.
    """
    loop = new_loop()
    task = loop.create_task(main)

    def stop() -> None:
        if not task.done():
            asyncio.run_coroutine_threadsafe(cancel(task), loop)

    # The loop's own signal handlers would lose a signal that arrives as `main` ends.
    with stopped_by_signals(), signals_deferred(stop), asyncio.Runner(loop_factory=lambda: loop):
        return loop.run_until_complete(task)


def service_environment(**values: str) -> dict[str, str]:
    """Return this process's environment without `RACKSTREAM_*` variables, plus `values`."""
    inherited = {
        name: value for name, value in os.environ.items() if not name.startswith("RACKSTREAM_")
    }
    inherited.pop("PYTHONDONTWRITEBYTECODE", None)
    return {**inherited, **values}
