"""Anvil with checkpoints, so that the local chain survives a crash.

Anvil keeps its chain in memory. A checkpoint atomically writes blocks, receipts and state to a
file. After a crash, the chain continues from the newest checkpoint. To clients this looks like a
reorganisation: transactions since the checkpoint are lost, and must be sent again.
"""

import gzip
import http.client
import json
import shutil
import threading
from collections.abc import Mapping, Sequence
from functools import partial
from operator import itemgetter
from pathlib import Path
from typing import Any

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists
from rackstream.kit.processes import ProcessFailure, Program, service_environment

HOST = "127.0.0.1"
MNEMONIC = "test test test test test test test test test test test junk"
"""The public mnemonic of anvil, hardhat and ape, for local chains only."""

_TIMEOUT_SECONDS = 30.0

RpcCall = tuple[str, Sequence[object]]
"""A JSON-RPC method and its parameters."""


class NodeGone(Exception):
    """The node does not answer."""


class RpcRefused(Exception):
    """The node answered with an error. After a revert, `data` holds the revert data in hex."""

    def __init__(self, method: str, error: Any) -> None:
        super().__init__(f"{method}: {error.get('message', error)}")
        self.data = error.get("data")


def rpc(port: int, method: str, *parameters: object, timeout: float = _TIMEOUT_SECONDS) -> Any:
    """Send one JSON-RPC request to a node on this machine. Raises NodeGone or RpcRefused."""
    return _result(method, _post(port, _request(method, parameters, 1), timeout))


def rpc_batch(port: int, calls: Sequence[RpcCall], timeout: float = _TIMEOUT_SECONDS) -> list[Any]:
    """Send several calls in one request. Raises NodeGone or RpcRefused."""
    requests = [_request(*call, number) for number, call in enumerate(calls)]
    answers = sorted(_post(port, requests, timeout), key=itemgetter("id")) if calls else []
    return [_result(method, answer) for (method, _), answer in zip(calls, answers, strict=True)]


def is_answering(port: int) -> bool:
    try:
        rpc(port, "eth_chainId", timeout=2)
    except NodeGone, RpcRefused:
        return False
    return True


def _request(method: str, parameters: Sequence[object], number: int) -> dict[str, object]:
    return {"jsonrpc": "2.0", "id": number, "method": method, "params": list(parameters)}


def _post(port: int, body: object, timeout: float) -> Any:
    connection = http.client.HTTPConnection(HOST, port, timeout=timeout)
    try:
        connection.request("POST", "/", json.dumps(body), {"Content-Type": "application/json"})
        return json.loads(connection.getresponse().read())
    except (OSError, http.client.HTTPException, ValueError) as error:
        raise NodeGone(f"the node on port {port} does not answer: {error}") from error
    finally:
        connection.close()


def _result(method: str, answer: Any) -> Any:
    if "error" in answer:
        raise RpcRefused(method, answer["error"])
    return answer["result"]


def newest_block(state: Path) -> tuple[int, int]:
    """Return the number and Unix time of the newest block in a checkpoint file. Raises OSError, or
    ValueError if the file is not a checkpoint."""
    try:
        headers = [block["header"] for block in json.loads(state.read_bytes())["blocks"]]
        return max((int(header["number"], 16), int(header["timestamp"], 16)) for header in headers)
    except (KeyError, TypeError, ValueError) as error:
        raise ValueError(f"{state} is not a checkpoint of anvil: {error!r}") from error


class Anvil:
    """Runs Anvil as a supervised process, and saves its checkpoints in the file `state`.

    `generation` increases at each start. When it changes, clients must check which of their
    transactions were lost.
    """

    name = "anvil"
    options: Sequence[str] = ()
    """Extra arguments for anvil's command line."""
    variables: Mapping[str, str] = {}
    """Extra variables for anvil's environment."""

    def __init__(
        self,
        port: int,
        state: Path,
        log: Path,
        *,
        genesis_time: int,
        confirmations: int = 0,
        accounts: int = 40,
    ) -> None:
        """
        Args:
            genesis_time: Time of the first block, in Unix seconds. If `state` has a checkpoint,
                the clock continues from that instead.
            confirmations: Clients read this many blocks behind the newest one. A checkpoint has no
                state for earlier blocks, so a restart mines this many empty blocks.
        """
        self.port = port
        self.url = f"http://{HOST}:{port}"
        self.generation = 0
        self._restored_number = 0
        """The newest block of the checkpoint that the last start has loaded."""
        self._state = state
        self._history = state.with_suffix(".history")
        self._genesis_time = genesis_time
        self._confirmations = confirmations
        self._accounts = accounts
        self._checkpointing = threading.Lock()
        self._program = Program(
            "anvil",
            [],
            service_environment(**self.variables),
            log,
            partial(is_answering, port),
            ready_seconds=30,
        )

    def start(self) -> None:
        restored = exists(self._state)
        if self.generation and not restored:
            raise ProcessFailure("anvil died before its first checkpoint, so it cannot be restored")
        # The clock of a restored chain must not go back.
        self._restored_number, clock = (
            newest_block(self._state) if restored else (0, self._genesis_time)
        )
        command = [
            "anvil",
            "--silent",
            "--host",
            HOST,
            "--port",
            str(self.port),
            "--accounts",
            str(self._accounts),
            "--mnemonic",
            MNEMONIC,
            "--hardfork",
            "cancun",
            "--timestamp",
            str(clock),
            "--cache-path",
            str(self._history),
            *self.options,
        ]
        if restored:
            command += ["--load-state", str(self._state)]
        # Anvil writes hundreds of megabytes of past states there, and does not delete them.
        shutil.rmtree(self._history, ignore_errors=True)
        self._program.command = command
        # Increased before the node answers, so that no client mistakes the old chain for the new.
        self.generation += 1
        self._program.start()
        if restored:
            try:
                self.mine(self._confirmations)
            except (NodeGone, RpcRefused) as error:
                self._program.stop()
                raise ProcessFailure(f"anvil could not be restored: {error}") from error

    def mine(self, blocks: int) -> None:
        """Mine empty blocks that all have the same timestamp. Raises NodeGone."""
        if blocks:
            rpc(self.port, "anvil_mine", hex(blocks), "0x0")

    def checkpoint(self) -> None:
        """Save the current chain. Raises NodeGone if the node died."""
        with self._checkpointing:
            self._save()

    def _save(self) -> None:
        content = self._dump()
        self._state.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(self._state, content)

    def _dump(self) -> bytes:
        dump = bytes.fromhex(rpc(self.port, "anvil_dumpState")[2:])
        return gzip.decompress(dump) if dump[:2] == b"\x1f\x8b" else dump

    def is_alive(self) -> bool:
        return self._program.is_alive()

    def stop(self) -> None:
        self._program.stop()
        shutil.rmtree(self._history, ignore_errors=True)

    @property
    def pid(self) -> int | None:
        return self._program.pid
