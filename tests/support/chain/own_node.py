"""A node for a single test, which can start, kill and pause it."""

import os
import signal
import subprocess
import time
from tempfile import TemporaryDirectory

import httpx

from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import LOCAL_CHAIN_ID
from tests.support.servers.ports import standing_ports

# Code that returns, or reverts with, what it was called with: calldatacopy, then return or revert.
ECHO_CODE = "0x365f5f37365ff3"
REFUSE_CODE = "0x365f5f37365ffd"

_TRANSFER_WITH_BYTES = keccak256(
    b"transferWithAuthorization(address,address,uint256,uint256,uint256,bytes32,bytes)"
)[:4].hex()


def older_usdc(code: str) -> str:
    """TestUsd's code as of USDC before v2.2: it takes signatures as v, r and s only."""
    assert _TRANSFER_WITH_BYTES in code
    return code.replace(_TRANSFER_WITH_BYTES, "ff" * 4)


class Node:
    """An anvil process that keeps its port when it is restarted."""

    def __init__(self) -> None:
        (self.port,) = standing_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"
        self._process: subprocess.Popen[bytes] | None = None

    def start(self, chain_id: int = LOCAL_CHAIN_ID, accounts: int = 10, *more: str) -> None:
        """Start it with this number of accounts of the well-known mnemonic, and more options."""
        numbers = {"--port": self.port, "--chain-id": chain_id, "--accounts": accounts}
        options = [str(part) for option in numbers.items() for part in option]
        # Anvil saves past states below the home folder, and leaves them there if it is killed.
        self._history = TemporaryDirectory(prefix="anvil-")
        options += ["--cache-path", self._history.name]
        self._process = subprocess.Popen(["anvil", *options, *more, "--silent"])
        deadline = time.monotonic() + 120
        while True:
            try:
                self.rpc("eth_chainId")
                return
            except httpx.HTTPError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.02)

    def kill(self) -> None:
        if self._process is not None:
            self._process.send_signal(signal.SIGCONT)
            self._process.kill()
            self._process.wait()
            self._process = None
            self._history.cleanup()

    def pause(self) -> None:
        assert self._process is not None
        self._process.send_signal(signal.SIGSTOP)
        # A busy machine lets it answer for a moment longer.
        os.waitpid(self._process.pid, os.WUNTRACED)

    def go_on(self) -> None:
        assert self._process is not None
        self._process.send_signal(signal.SIGCONT)

    def rpc(self, method: str, *parameters: object) -> object:
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": list(parameters)}
        answer = httpx.post(self.url, json=body).json()
        assert "error" not in answer, answer
        return answer["result"]
