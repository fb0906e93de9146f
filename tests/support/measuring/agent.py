"""The agent as a process, `rackstream agent`, replaying a trace."""

import os
import resource
import signal
import sys
from pathlib import Path

from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.servers.forked import ForkedProgram

ROOT = Path(__file__).resolve().parents[3]


class AgentProcess:
    """An agent with its own folder. Its disk can be made full."""

    def __init__(self, account: Account, environment: dict[str, str], folder: Path) -> None:
        self.account = account
        self._log = folder / f"{account.name}.log"
        self._program = ForkedProgram(
            account.name,
            [sys.executable, "-m", "rackstream.oracle.agent"],
            environment | {"RACKSTREAM_AGENT_DATA_DIR": str(folder / account.name)},
            self._log,
            lambda: True,
            directory=ROOT,
        )
        self._is_disk_full = False

    def start(self) -> None:
        """Start the process without waiting."""
        self._program.launch()
        self._limit()

    def kill(self) -> None:
        """Kill it with SIGKILL."""
        if self._program.pid is not None:
            os.kill(self._program.pid, signal.SIGKILL)
        self._program.stop()

    def fill_disk(self) -> None:
        """From now on the kernel rejects every write that would extend one of its files."""
        self._is_disk_full = True
        self._limit()

    def free_disk(self) -> None:
        self._is_disk_full = False
        self._limit()

    @property
    def is_alive(self) -> bool:
        return self._program.is_alive()

    @property
    def status(self) -> int | None:
        """Its exit status; None if it is running or was never started."""
        process = self._program._process
        return None if process is None else process.poll()

    def log(self) -> str:
        return self._log.read_text(errors="replace") if self._log.exists() else ""

    def _limit(self) -> None:
        pid = self._program.pid
        if pid is not None:
            _, hard = resource.prlimit(pid, resource.RLIMIT_FSIZE)
            soft = 0 if self._is_disk_full else hard
            resource.prlimit(pid, resource.RLIMIT_FSIZE, (soft, hard))
