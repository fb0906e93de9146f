"""Bounds the bytes of all requests that a process is receiving, queueing or serving."""

from collections import Counter
from typing import Final

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from rackstream.domain.errors import Busy
from rackstream.kit.service.web.rate_limit import client_ip

_SMALL_BYTES: Final = 1024**2


class BodyBudget:
    """Middleware that counts a body from its arrival to the end of its answer. Reading past the
    budget raises Busy. Large bodies may fill only half of it, so photos cannot crowd out text.

    A client IP may hold only as many bytes as remain free, so it cannot crowd out other clients.
    """

    def __init__(self, app: ASGIApp, max_bytes: int) -> None:
        self._app = app
        self._max_bytes = max_bytes
        self._bytes = 0
        self._bytes_by_client: Counter[str] = Counter()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        client = client_ip(scope)
        size = 0

        async def receive_counted() -> Message:
            nonlocal size
            message = await receive()
            added = len(message.get("body", b""))
            size += added
            self._bytes += added
            self._bytes_by_client[client] += added
            limit = self._max_bytes if size <= _SMALL_BYTES else self._max_bytes // 2
            held = self._bytes_by_client[client]
            free = max(limit - self._bytes, 0)
            if added and held > free:
                text = "too many large requests are in progress; try again later"
                raise Busy(text, value=held, limit=free)
            return message

        try:
            await self._app(scope, receive_counted, send)
        finally:
            self._bytes -= size
            self._bytes_by_client[client] -= size
            if not self._bytes_by_client[client]:
                del self._bytes_by_client[client]
