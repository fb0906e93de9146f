"""Processes that live and die together."""

import asyncio
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from rackstream.base.concurrency import cancel
from rackstream.host.machine.watchdog import kill_when_frozen
from rackstream.kit.processes import (
    MAX_DEATHS,
    PortTaken,
    ProcessFailure,
    Program,
    Supervisor,
    free_ports,
    is_listening,
    require_free,
    run_stopped_by_signals,
    service_environment,
    stopped_by_signals,
)

PRINT_HERE_AND_SLEEP = "import time\nprint('here', flush=True)\ntime.sleep(600)"


def python_program(folder: Path, code: str, *, name: str = "worker", **changes: object) -> Program:
    values: dict[str, object] = {
        "is_ready": lambda: True,
        "ready_seconds": 60.0,
    } | changes
    return Program(
        name,
        [sys.executable, "-c", code],
        service_environment(),
        folder / f"{name}.log",
        **values,
    )


def until(is_so: Callable[[], bool], seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while not is_so():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_free_ports__several_calls__differ_and_are_free():
    ports = free_ports(500) + free_ports(500)
    assert len(set(ports)) == 1_000
    assert not any(is_listening(port) for port in ports)


def test_free_ports__given_to_another_process__is_skipped_but_takes_a_server(monkeypatch):
    (port,) = free_ports(1)
    # A second process knows nothing of the first, and can draw the same port.
    monkeypatch.setattr("rackstream.kit.processes._given_ports", set())
    monkeypatch.setattr("rackstream.kit.processes._QUIET_PORTS", [port] * 101)
    assert port not in free_ports(1)
    with socket.create_server(("127.0.0.1", port)):
        assert is_listening(port)


def test_require_free__somebody_listens__refused_with_port_and_remedy():
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        with pytest.raises(PortTaken, match=f"port {port} for anvil .*: choose PORT="):
            require_free("anvil", port, "choose PORT=")

    # The port is free again, so this does not raise.
    require_free("anvil", port, "choose PORT=")


def test_service_environment__settings_of_another_process__left_out(monkeypatch):
    monkeypatch.setenv("RACKSTREAM_ORACLE_KEY", "0x01")
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    environment = service_environment(RACKSTREAM_CLOCK="chain")
    assert "RACKSTREAM_ORACLE_KEY" not in environment
    assert "PYTHONDONTWRITEBYTECODE" not in environment
    assert environment["RACKSTREAM_CLOCK"] == "chain"
    assert environment["PATH"] == os.environ["PATH"]


def test_start__ends_at_once__says_so_with_the_end_of_its_log(tmp_path):
    failing = python_program(
        tmp_path, "import sys; sys.exit('no luck today')", is_ready=lambda: False
    )
    with pytest.raises(ProcessFailure, match=r"worker ended while starting:\n  no luck today"):
        failing.start()


def test_start__never_ready__gives_up_after_its_time(tmp_path):
    slow = python_program(tmp_path, PRINT_HERE_AND_SLEEP, is_ready=lambda: False, ready_seconds=0.3)
    with pytest.raises(ProcessFailure, match="not ready within 0 seconds"):
        slow.start()
    slow.stop()
    assert slow.pid is None


def test_start__no_such_program__says_which(tmp_path):
    missing = Program("worker", ["no-such-program"], {}, tmp_path / "log", lambda: True)
    with pytest.raises(ProcessFailure, match="worker cannot be started: no-such-program"):
        missing.start()


def test_stop__deaf_to_sigterm__killed(tmp_path, monkeypatch):
    monkeypatch.setattr("rackstream.kit.processes.STOP_SECONDS", 0.3)
    deaf = "import signal\nsignal.signal(signal.SIGTERM, signal.SIG_IGN)\n" + PRINT_HERE_AND_SLEEP
    stubborn = python_program(tmp_path, deaf)
    stubborn.start()
    until(lambda: "here" in stubborn.log.read_text())
    pid = stubborn.pid
    assert pid is not None
    stubborn.stop()
    assert not psutil.pid_exists(pid)


def test_supervisor__a_program_dies__started_again_and_counted(tmp_path):
    messages: list[str] = []
    with Supervisor(messages.append) as supervisor:
        worker = python_program(tmp_path, PRINT_HERE_AND_SLEEP)
        worker.start()
        supervisor.add(worker)
        first = worker.pid
        assert first is not None
        os.kill(first, signal.SIGKILL)
        until(lambda: supervisor.restarts.get("worker") == 1)
        second = worker.pid
        assert second not in (None, first)
        supervisor.check()
    assert messages == ["worker died; restarting it", "worker is running again"]
    assert not psutil.pid_exists(second or 0)


def test_supervisor__keeps_dying__gives_up_and_says_so(tmp_path):
    with Supervisor(lambda _: None) as supervisor:
        worker = python_program(tmp_path, "pass")
        worker.start()
        supervisor.add(worker)
        until(lambda: supervisor.failure is not None)
        with pytest.raises(ProcessFailure, match=f"worker died {MAX_DEATHS + 1} times"):
            supervisor.check()


def test_release__some_of_them__end_and_stay_ended(tmp_path):
    with Supervisor(lambda _: None) as supervisor:
        workers = [
            python_program(tmp_path, PRINT_HERE_AND_SLEEP, name=f"worker-{n}") for n in range(3)
        ]
        for worker in workers:
            worker.start()
            supervisor.add(worker)
        *released, kept = workers

        supervisor.release(released)
        os.kill(kept.pid, signal.SIGKILL)
        until(lambda: supervisor.restarts)
        assert [worker.is_alive() for worker in workers] == [False, False, True]
        assert supervisor.restarts == {"worker-2": 1}


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_stopped_by_signals__any_of_them__interrupts(number):
    before = signal.getsignal(number)
    with pytest.raises(KeyboardInterrupt), stopped_by_signals():
        os.kill(os.getpid(), number)
        time.sleep(5)
    assert signal.getsignal(number) is before


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_run_stopped_by_signals__any_of_them__cancels(number):
    before = signal.getsignal(number)
    ended: list[str] = []

    async def main() -> None:
        try:
            threading.Timer(0.1, os.kill, (os.getpid(), number)).start()
            await asyncio.sleep(60)
        finally:
            await asyncio.to_thread(ended.append, "in order")

    with pytest.raises(KeyboardInterrupt), stopped_by_signals():
        run_stopped_by_signals(main())
    assert ended == ["in order"]
    assert signal.getsignal(number) is before


def test_run_stopped_by_signals__signal_as_it_ends__interrupts():
    async def main():
        signal.raise_signal(signal.SIGINT)

    with pytest.raises(KeyboardInterrupt), stopped_by_signals():
        run_stopped_by_signals(main())


def test_run_stopped_by_signals__cancellation_is_lost__cancels_again(monkeypatch):
    monkeypatch.setattr("rackstream.base.concurrency._CLEANUP_SECONDS", 0.01)

    async def main():
        signal.raise_signal(signal.SIGINT)
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(5)
        await asyncio.sleep(5)
        finished.append(True)

    finished = []
    with pytest.raises(KeyboardInterrupt), stopped_by_signals():
        run_stopped_by_signals(main())
    assert not finished


def test_run_stopped_by_signals__undisturbed__gives_the_result():
    assert run_stopped_by_signals(asyncio.sleep(0, result=7)) == 7


class InterruptedServer:
    """A Service that gets Ctrl-C while it starts, and again while it stops."""

    name = "server"
    pid = None
    is_running = False

    def start(self) -> None:
        self.is_running = True
        signal.raise_signal(signal.SIGINT)

    def is_alive(self) -> bool:
        return self.is_running

    def stop(self) -> None:
        signal.raise_signal(signal.SIGINT)
        self.is_running = False


def test_start__interrupted_while_starting_and_stopping__the_service_is_stopped():
    server = InterruptedServer()
    with pytest.raises(KeyboardInterrupt), stopped_by_signals(), Supervisor(print) as supervisor:
        supervisor.start(server)
    assert not server.is_running


async def test_kill_when_frozen__errors_and_then_silence__restarts_only_after_silence(tmp_path):
    (port,) = free_ports(1)
    answers_only_errors = (
        "from http.server import *\n"
        f"HTTPServer(('127.0.0.1', {port}), BaseHTTPRequestHandler).serve_forever()"
    )
    worker = python_program(tmp_path, answers_only_errors, is_ready=lambda: is_listening(port))
    messages = []
    with Supervisor(messages.append) as supervisor:
        supervisor.start(worker)
        watching = asyncio.create_task(
            kill_when_frozen(worker, f"http://127.0.0.1:{port}", messages.append, seconds=3)
        )
        # There are nine checks in 3 seconds, so these errors last longer than the limit.
        await asyncio.to_thread(until, lambda: worker.log.read_text().count("GET /livez") > 12)
        assert messages == []

        os.kill(worker.pid, signal.SIGSTOP)  # now it answers nothing
        await asyncio.to_thread(until, lambda: supervisor.restarts == {"worker": 1}, seconds=300)
        await cancel(watching)

    assert messages[0].startswith("worker has not answered for")
