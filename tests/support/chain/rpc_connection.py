"""JSON-RPC to an Anvil over a plain socket. HTTP libraries take longer than Anvil's answer."""

import json
import re
import select
import socket
import time
from collections.abc import Iterable
from typing import Any, Final
from urllib.parse import urlsplit

from hexbytes import HexBytes

from rackstream.base.deadline import Deadline

SECONDS_TO_ANSWER: Final = 120
_SECONDS_TO_MINE: Final = 2

_HEAD: Final = (
    b"POST / HTTP/1.1\r\nHost: %b\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n"
)
_LENGTH: Final = re.compile(rb"content-length: *(\d+)", re.IGNORECASE)
_ENCODER: Final = json.JSONEncoder(default=lambda value: HexBytes(value).to_0x_hex())


class RpcConnection:
    """One connection, for one request at a time. Raises OSError if the node does not answer."""

    def __init__(self, url: str) -> None:
        place = urlsplit(url)
        self._host = place.netloc.encode()
        self._socket = socket.create_connection((place.hostname, place.port), SECONDS_TO_ANSWER)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._readable = select.poll()
        self._readable.register(self._socket, select.POLLIN)

    def is_dropped(self) -> bool:
        """Whether the node has closed the connection."""
        return bool(self._readable.poll(0))

    def close(self) -> None:
        self._socket.close()

    def ask(self, method: str, parameters: Iterable[Any]) -> Any:
        """The complete response, with `result` or `error`."""
        if method == "evm_revert":
            self._wait_for_miner()
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": list(parameters)}
        body = _ENCODER.encode(request).encode()
        self._socket.sendall(_HEAD % (self._host, len(body)) + body)
        received = bytearray()
        while (end := received.find(b"\r\n\r\n")) < 0:
            received += self._receive()
        length = _LENGTH.search(received, 0, end)
        assert length is not None, received
        size = end + 4 + int(length[1])
        while len(received) < size:
            received += self._receive()
        return json.loads(received[end + 4 :])

    def _wait_for_miner(self) -> None:
        """Anvil has a receipt before it removes the transaction from its pool. After a revert in
        between, it would mine that transaction again, and leave the next one waiting."""
        deadline = Deadline(_SECONDS_TO_MINE)
        while self._is_mining() and not deadline.has_passed():
            time.sleep(0.001)

    def _is_mining(self) -> bool:
        has_pending = self.ask("txpool_status", [])["result"]["pending"] != "0x0"
        return has_pending and self.ask("anvil_getAutomine", [])["result"]

    def _receive(self) -> bytes:
        if not (data := self._socket.recv(65_536)):
            raise ConnectionResetError("the node closed the connection")
        return data
