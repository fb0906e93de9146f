"""A connection pooler for PostgreSQL that behaves like PgBouncer in transaction mode.

All clients share one session of the server. A client has it from the first message of a transaction
until the server reports that the transaction is over.
"""

import asyncio
import struct
from contextlib import suppress
from typing import Final

HOST: Final = "127.0.0.1"

# Requests for encryption, which are sent before the startup message.
_ENCRYPTION_REQUESTS: Final = {80877103, 80877104}

_TERMINATE: Final = b"X"
_READY: Final = b"Z"
_ENDS_REQUEST: Final = {b"Q", b"S"}


class TransactionPooler:
    """Forwards to the server at a Unix socket."""

    def __init__(self, socket: str) -> None:
        self._socket = socket
        self._turn = asyncio.Lock()
        self._greeting = b""
        self._clients: list[asyncio.StreamWriter] = []

    async def start(self) -> int:
        """Returns the port."""
        self._listener = await asyncio.start_server(self._serve, HOST, 0)
        return int(self._listener.sockets[0].getsockname()[1])

    async def close(self) -> None:
        self._listener.close()
        for writer in (self._writer, *self._clients):
            writer.transport.abort()
        # The sockets close in the loop's next iteration.
        await asyncio.sleep(0)

    async def _serve(self, client: asyncio.StreamReader, answers: asyncio.StreamWriter) -> None:
        self._clients.append(answers)
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            startup = await _startup(client, answers)
            async with self._turn:
                if not self._greeting:
                    self._reader, self._writer = await asyncio.open_unix_connection(self._socket)
                    self._writer.write(startup)
                    self._greeting, _ = await self._answer()
            answers.write(self._greeting)
            while True:
                kind, message = await _message(client)
                if kind == _TERMINATE:
                    break
                async with self._turn:
                    is_open = True
                    while is_open:
                        self._writer.write(message)
                        if kind in _ENDS_REQUEST:
                            answer, is_open = await self._answer()
                            answers.write(answer)
                        if is_open:
                            kind, message = await _message(client)
        answers.close()

    async def _answer(self) -> tuple[bytes, bool]:
        """Everything until the server is ready again, and whether a transaction is open."""
        answer = b""
        while True:
            kind, message = await _message(self._reader)
            answer += message
            if kind == _READY:
                return answer, message[-1:] != b"I"


async def _startup(client: asyncio.StreamReader, answers: asyncio.StreamWriter) -> bytes:
    while True:
        length, code = struct.unpack("!II", await client.readexactly(8))
        if code not in _ENCRYPTION_REQUESTS:
            return struct.pack("!II", length, code) + await client.readexactly(length - 8)
        answers.write(b"N")


async def _message(reader: asyncio.StreamReader) -> tuple[bytes, bytes]:
    """One message: its type, and all its bytes."""
    head = await reader.readexactly(5)
    kind, length = struct.unpack("!cI", head)
    return kind, head + await reader.readexactly(length - 4)
