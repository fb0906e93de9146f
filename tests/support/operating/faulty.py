"""A provider that omits events, lags and drops transactions, and commands that run behind it.

As a program, this is `rackstream` with short pauses, and with the test chain treated as public.
"""

from __future__ import annotations

import shlex
import sys
import time
from pathlib import Path

from rackstream.__main__ import main
from rackstream.chain import providers, signer
from rackstream.domain.signing.hashing import keccak256
from rackstream.kit.processes import service_environment
from tests.support.forked import ForkedProgram
from tests.support.operating.hosted import Hosted


class Faulty(Hosted):
    """`omitted` is the chance that an answer lacks an event. `fates` says what happens to the next
    transactions: "sent", "dropped", or "hidden" until the next command is about to sign. The
    command is killed once it has sent the last of them."""

    def __init__(self, node_url: str, folder: Path, records: Path) -> None:
        super().__init__(node_url, folder)
        self.omitted = 0.0
        self.fates: list[str] = []
        self.cache = folder / "cache"
        self._due: list[str] = []
        self._log = folder / "command.log"
        self._environment = service_environment(
            XDG_CACHE_HOME=str(self.cache),
            SSL_CERT_FILE=str(self.ca),
            RACKSTREAM_RPC_URL=self.url,
            RACKSTREAM_DEPLOYMENTS_DIR=str(records),
        )

    def run(self, line: str, account=None) -> str:
        """Run a command until it ends or is killed, and return its output."""
        self._due += self.withheld
        self.withheld = []
        self._log.write_text("")
        signing = ["--yes", "--account", f"TEST::{account.index}"] if account else []
        command = [sys.executable, "-m", __name__, *shlex.split(line), *signing]
        self._program = ForkedProgram("command", command, self._environment, self._log, bool)
        self._program.launch()
        try:
            while self._program.is_alive():
                time.sleep(0.02)
        finally:
            self._program.stop()
        self.fates = []
        return self._log.read_text()

    def _answer(self, method: str, parameters: list) -> dict:
        if method == "eth_maxPriorityFeePerGas":
            while self._due:
                self._ask("eth_sendRawTransaction", self._due.pop(0))
                self._ask("evm_mine")
        if method == "eth_sendRawTransaction" and self.fates:
            return self._send(parameters[0], self.fates.pop(0))
        answer = super()._answer(method, parameters)
        # The event that shows that a node has its history is left alone.
        if method == "eth_getLogs" and "result" in answer and not _asks_for_history(parameters[0]):
            kept = [log for log in answer["result"] if self.draw.random() >= self.omitted]
            return {"result": kept}
        return answer

    def _send(self, raw: str, fate: str) -> dict:
        answer = {"result": "0x" + keccak256(bytes.fromhex(raw[2:])).hex()}
        if fate == "sent":
            answer = self._ask("eth_sendRawTransaction", raw)
        if fate == "hidden":
            self.withheld.append(raw)
        if not self.fates:
            self._program._process.kill()
        return answer


def _asks_for_history(wanted: dict) -> bool:
    return not wanted["topics"] and wanted.get("fromBlock") == wanted.get("toBlock")


if __name__ == "__main__":
    providers.LOCAL_CHAIN_ID = None
    providers.MAX_HEAD_AGE_SECONDS = 10**10
    providers.LAG_PAUSES = (0.005,) * 30
    signer.RESEND_SECONDS = 0.5
    signer.MINING_SECONDS = 20
    sys.exit(main())
