"""A connection between two processes that carries many requests at once.

It begins as an HTTP request that upgrades to PROTOCOL. Then both ends send frames. A frame has a
kind, a request number, the lengths of head and body, the head (a list of lines), and the body.

To save system calls, all frames of one event loop iteration are written together.
"""

import asyncio
import struct
from collections.abc import Iterable, Sequence
from enum import IntEnum
from typing import Final, cast

PATH: Final = "/peer"
PROTOCOL: Final = b"rackstream-peer"
SECRET_HEADER: Final = b"rackstream-peer"

WINDOW_BYTES: Final = 256 * 1024
"""A streamed response pauses when this many of its bytes are still waiting to reach the client."""

PING_SECONDS: Final = 2.0

_MAX_SILENT_PINGS: Final = 15

_FRAME: Final = struct.Struct("!BQII")


class Kind(IntEnum):
    PING = 0

    # To the owner.
    REQUEST = 1
    """Starts a request. The head has its partition, method, path, query, scheme, client IP and
    headers."""
    DELIVERED = 2
    """Head: the number of response bytes relayed to the client since the previous such frame."""
    CLIENT_LEFT = 3

    # From the owner.
    START = 4
    """Starts a response. The head has the status, followed by the headers."""
    PART = 5
    LAST_PART = 6
    NOT_OWNER = 7
    """The receiver did not serve the request, because it does not own the request's partition."""
    FAILED = 8
    STOPPING = 9
    """Asks the receiver to send no more requests, and to close the link when all are answered."""


def headers_of(lines: Sequence[bytes]) -> list[tuple[bytes, bytes]]:
    """Pair up a frame's head lines, which alternate between header names and values."""
    return list(zip(lines[::2], lines[1::2], strict=True))


class Link(asyncio.Protocol):
    """One end of a link. It closes the link when the other end is silent for half a minute."""

    transport: asyncio.Transport

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._incoming = bytearray()
        self._outgoing: list[bytes] = []
        self._silent_pings = 0
        self._ping_timer: asyncio.TimerHandle | None = None

    def received(self, kind: int, number: int, head: list[bytes], body: bytes) -> None:
        raise NotImplementedError

    def send(
        self, kind: Kind, number: int = 0, head: Iterable[bytes] = (), body: bytes = b""
    ) -> None:
        """Send a frame. The items of `head` are joined by newlines, so they must contain none."""
        if not self._outgoing:
            self._loop.call_soon(self._flush)
        lines = b"\n".join(head)
        self._outgoing += _FRAME.pack(kind, number, len(lines), len(body)), lines, body

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)

    def keep_alive(self) -> None:
        """Ping the other end periodically, and abort the link if it stays silent."""
        self._silent_pings += 1
        if self._silent_pings > _MAX_SILENT_PINGS:
            self.transport.abort()
        elif not self.transport.is_closing():
            self.send(Kind.PING)
            self._ping_timer = self._loop.call_later(PING_SECONDS, self.keep_alive)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._ping_timer is not None:
            self._ping_timer.cancel()

    def data_received(self, data: bytes) -> None:
        self._silent_pings = 0
        incoming = self._incoming
        frame_at = 0
        incoming += data
        while (head_at := frame_at + _FRAME.size) <= len(incoming):
            kind, number, head_bytes, body_bytes = _FRAME.unpack_from(incoming, frame_at)
            body_at = head_at + head_bytes
            if body_at + body_bytes > len(incoming):
                break
            frame_at = body_at + body_bytes
            head = bytes(incoming[head_at:body_at]).split(b"\n")
            self.received(kind, number, head, bytes(incoming[body_at:frame_at]))
        del incoming[:frame_at]

    def _flush(self) -> None:
        frames = self._outgoing
        self._outgoing = []
        if not self.transport.is_closing():
            self.transport.write(b"".join(frames))
