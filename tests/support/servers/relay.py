"""An HTTP relay for fault injection: it can drop connections, delay requests or change responses.

It supports the subset of HTTP/1.1 that the services use: sequential requests on a connection,
bodies with a Content-Length. The relay's `behaviour` decides what happens to a request, and can be
changed at any time.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

HOST: Final = "127.0.0.1"

_LENGTH: Final = re.compile(rb"^content-length: *(\d+) *\r$", re.IGNORECASE | re.MULTILINE)
# Limit of the stream reader for the header.
_MAX_HEAD_BYTES: Final = 64 * 1024


@dataclass(frozen=True)
class Message:
    """A request or response. `head`: everything up to and including the empty line."""

    head: bytes
    body: bytes

    @property
    def status(self) -> int:
        """Status of a response."""
        return int(self.head.split(b" ", 2)[1])

    @property
    def path(self) -> str:
        """Path of a request."""
        return self.head.split(b" ", 2)[1].decode()

    def with_body(self, body: bytes) -> Message:
        head = _LENGTH.sub(b"content-length: %d\r" % len(body), self.head)
        return replace(self, head=head, body=body)


Forward = Callable[[Message], Awaitable[Message]]
Behaviour = Callable[[Message, Forward], Awaitable[Message | None]]
"""Handles a request: returns the response, or None to close the connection."""


async def honest(request: Message, forward: Forward) -> Message:
    """The default behaviour: forward unchanged."""
    return await forward(request)


class Relay:
    """Listens on a fixed port and forwards to the port `target`.

    If the target is down, the relay closes connections, as without a relay.
    """

    def __init__(self, target: int) -> None:
        self.target = target
        self.port = 0
        self.behaviour: Behaviour = honest
        self._server: asyncio.Server | None = None
        self._connections: set[asyncio.Task[None]] = set()

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.port}"

    async def start(self) -> None:
        self._server = await asyncio.start_server(self._serve, HOST, 0, limit=_MAX_HEAD_BYTES)
        self.port = self._server.sockets[0].getsockname()[1]

    async def close(self) -> None:
        if self._server is not None:
            self._server.close()
            self.drop()
            await self._server.wait_closed()

    def become(self, behaviour: Behaviour) -> None:
        """Change the behaviour, and close all connections with pending requests."""
        self.behaviour = behaviour
        self.drop()

    def drop(self) -> None:
        """Close all connections."""
        for connection in self._connections:
            connection.cancel()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection, line = asyncio.current_task(), _Upstream()
        assert connection is not None
        self._connections.add(connection)

        async def forward(message: Message) -> Message:
            return await line.ask(self.target, message)

        try:
            with suppress(OSError, EOFError, asyncio.CancelledError):
                while True:
                    # The behaviour can change while a connection is idle.
                    request = await _read(reader)
                    answer = await self.behaviour(request, forward)
                    if answer is None:
                        break
                    writer.write(answer.head + answer.body)
                    await writer.drain()
        finally:
            line.close()
            self._connections.discard(connection)
            writer.transport.abort()


class _Upstream:
    """The connection to the target for one client."""

    def __init__(self) -> None:
        self._target: int | None = None
        self._reader: asyncio.StreamReader | None = None
        self._writer: asyncio.StreamWriter | None = None

    async def ask(self, target: int, message: Message) -> Message:
        """Forward a request. Raises OSError or EOFError if the target is down."""
        if self._reader is None or self._reader.at_eof() or target != self._target:
            self.close()
            self._reader, self._writer = await asyncio.open_connection(
                HOST, target, limit=_MAX_HEAD_BYTES
            )
            self._target = target
        assert self._writer is not None
        self._writer.write(message.head + message.body)
        await self._writer.drain()
        return await _read(self._reader)

    def close(self) -> None:
        if self._writer is not None:
            self._writer.transport.abort()
            self._reader = self._writer = None


async def _read(reader: asyncio.StreamReader) -> Message:
    head = await reader.readuntil(b"\r\n\r\n")
    length = _LENGTH.search(head)
    return Message(head, await reader.readexactly(int(length[1])) if length else b"")
