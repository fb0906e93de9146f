"""Commands as processes of their own, with everything that they start in sight."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

import psutil
import pytest

from rackstream.simulate.localnet.anvil import rpc
from tests.e2e.installations import wheel  # noqa: F401
from tests.support.deployments.fixtures import income_cluster, record, records, terminal  # noqa: F401

ROOT = Path(__file__).resolve().parents[2]

# Forked services have the command line of the fork server, and a name of their own.
_MODULES = {
    "reporter": "rackstream.oracle",
    "agent": "rackstream.oracle.agent",
    "gateway": "rackstream.sell.gateway",
    "upstream": "rackstream.sell.ngram",
}


@dataclass
class Command:
    """A running command; `folder` is its --out."""

    process: subprocess.Popen[str]
    folder: Path
    output: Path

    def text(self) -> str:
        """What it said so far."""
        return self.output.read_text()

    def started(self) -> list[psutil.Process]:
        """Everything that it started and that runs, its database server included."""
        found: list[psutil.Process] = psutil.Process(self.process.pid).children(recursive=True)
        pid = self.database_pid()
        if pid is not None and psutil.pid_exists(pid):
            found.append(psutil.Process(pid))
        return found

    def database_pid(self) -> int | None:
        file = self.folder / "state" / "postgres" / "postmaster.pid"
        try:
            # Negative while `initdb` runs a server of its own.
            return abs(int(file.read_text().split()[0]))
        except FileNotFoundError, IndexError:
            return None

    def pids(self, word: str) -> list[int]:
        """Process ids of its children that run this program or module, oldest first."""
        found: list[tuple[float, int]] = []
        for child in psutil.Process(self.process.pid).children(recursive=True):
            try:
                command = child.cmdline()
                if "rackstream.simulate.localnet.fork_server" in command:
                    command = [_MODULES.get(child.name().partition("-")[0], "")]
                if any(Path(part).name == word for part in command):
                    found.append((child.create_time(), child.pid))
            except psutil.NoSuchProcess:
                # It ended between being listed and being asked.
                continue
        return [pid for _, pid in sorted(found)]

    def chain_hour(self) -> int:
        """The hour of the newest block, since 1970. Its anvil has to run."""
        command = psutil.Process(self.pids("anvil")[0]).cmdline()
        port = int(command[command.index("--port") + 1])
        newest = rpc(port, "eth_getBlockByNumber", "latest", False)
        return int(newest["timestamp"], 16) // 3_600

    def settled(self) -> int:
        """How many reports the reporters' logs say are on chain."""
        logs = (self.folder / "logs").glob("reporter-*.log")
        return sum(log.read_text().count('"on_chain"') for log in logs)

    def wait_until(self, what: str, is_so: Callable[[], bool], seconds: float = 300) -> None:
        deadline = time.monotonic() + seconds
        while not is_so():
            assert self.process.poll() is None, f"ended before {what}:\n{self.text()}"
            assert time.monotonic() < deadline, f"no {what} in {seconds} s:\n{self.text()}"
            time.sleep(0.05)

    def wait(self, seconds: float = 480) -> int:
        """Its exit status."""
        return self.process.wait(seconds)


class Start(Protocol):
    """Starts a script; `hours_later` is how far its clock is ahead of the machine's."""

    def __call__(self, script: str, arguments: Sequence[str], hours_later: int = 0) -> Command: ...


_LATER = """
import time
from scripts.{script} import cli
now = time.time
time.time = lambda: now() + {seconds}
cli()
"""


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    """Start a script with its own --out, which a later start of it has too; whatever is left of it
    is ended with the test.
    """
    # `up` writes a profile, which later tests must not find.
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    commands: list[Command] = []

    def run(script: str, arguments: Sequence[str], hours_later: int = 0) -> Command:
        folder, output = tmp_path / f"{script}-out", tmp_path / f"{script}.txt"
        environment = {**os.environ, "COLUMNS": "200"}
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        program = ["-m", "rackstream", script]
        if hours_later:
            program = ["-c", _LATER.format(script=script, seconds=hours_later * 3_600)]
        with output.open("w") as sink:
            process = subprocess.Popen(
                [sys.executable, *program, "--out", str(folder), *arguments],
                cwd=ROOT,
                env=environment,
                stdout=sink,
                stderr=subprocess.STDOUT,
                text=True,
                start_new_session=True,
            )
        commands.append(Command(process, folder, output))
        return commands[-1]

    yield run
    for command in commands:
        if command.process.poll() is None:
            command.process.send_signal(signal.SIGTERM)
            command.process.wait(60)


def stop_and_list_survivors(
    command: Command, number: int, seconds: float = 60
) -> tuple[int, list[int]]:
    """Send a signal; the exit status, and what it had started that still runs."""
    started = command.started()
    command.process.send_signal(number)
    status = command.wait(seconds)
    _, alive = psutil.wait_procs(started, timeout=5)
    return status, [process.pid for process in alive]
