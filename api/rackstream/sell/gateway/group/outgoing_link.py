"""Forwards clients' requests over a link to another process, and relays the responses."""

import asyncio
from collections import deque
from itertools import chain, count
from typing import Self

from starlette.types import Scope, Send

from rackstream.base.http.pool import NotConnected, Origin, ServerDisconnected
from rackstream.kit.service.web.server import CLOSED
from rackstream.sell.gateway.group.link import (
    PATH,
    PROTOCOL,
    SECRET_HEADER,
    WINDOW_BYTES,
    Kind,
    Link,
    headers_of,
)


class _Reply:
    """A queue of one request's response frames that have yet to be relayed to the client."""

    __slots__ = ("frames", "waiter")

    def __init__(self) -> None:
        self.frames: deque[tuple[int, list[bytes], bytes]] = deque()
        self.waiter: asyncio.Future[None] | None = None

    def add(self, kind: int, head: list[bytes], body: bytes) -> None:
        self.frames.append((kind, head, body))
        if self.waiter is not None and not self.waiter.done():
            self.waiter.set_result(None)

    def client_left(self, _: object) -> None:
        self.frames.clear()
        self.add(Kind.CLIENT_LEFT, [], b"")


class OutgoingLink(Link):
    """Forwards requests to one other process."""

    def __init__(self) -> None:
        super().__init__()
        self._numbers = count(1)
        self._replies: dict[int, _Reply] = {}
        self._is_stopping = False
        self._is_upgraded: asyncio.Future[bool] = self._loop.create_future()
        self._http_head = b""

    @classmethod
    async def open(cls, origin: Origin, secret: bytes) -> Self:
        """Connect to a process. Raises NotConnected."""
        link = await origin.connect(cls)
        try:
            link.transport.write(
                b"GET %b HTTP/1.1\r\nhost: %b\r\nconnection: upgrade\r\nupgrade: %b\r\n"
                b"%b: %b\r\n\r\n"
                % (PATH.encode(), origin.headers[b"host"], PROTOCOL, SECRET_HEADER, secret)
            )
            await asyncio.wait([link._is_upgraded], timeout=origin.connect_seconds)
            if not (link._is_upgraded.done() and link._is_upgraded.result()):
                raise NotConnected
        except BaseException:
            link.transport.abort()
            raise
        link.keep_alive()
        return link

    @property
    def is_usable(self) -> bool:
        return not self._is_stopping and not self.transport.is_closing()

    async def forward(self, partition: int, scope: Scope, body: bytes, send: Send) -> bool:
        """Forward a request, and relay its response for as long as the client is connected.

        Returns False if the other process does not own the partition. Raises ServerDisconnected if
        the response is incomplete. The other process may have served the request despite that
        error.
        """
        number = next(self._numbers)
        reply = _Reply()
        closed = scope[CLOSED]
        client = scope["client"][0] if scope.get("client") else "unknown"
        head = (
            b"%d" % partition,
            scope["method"].encode(),
            scope["raw_path"],
            scope["query_string"],
            scope["scheme"].encode(),
            client.encode(),
            *chain.from_iterable(scope["headers"]),
        )
        self.send(Kind.REQUEST, number, head, body)
        self._replies[number] = reply
        closed.add_done_callback(reply.client_left)
        kind: int = Kind.CLIENT_LEFT
        try:
            kind = await self._relay(number, reply, send)
        finally:
            closed.remove_done_callback(reply.client_left)
            del self._replies[number]
            if kind == Kind.CLIENT_LEFT:
                self.send(Kind.CLIENT_LEFT, number)
            self._close_if_done()
        if kind == Kind.FAILED:
            raise ServerDisconnected
        return kind != Kind.NOT_OWNER

    async def _relay(self, number: int, reply: _Reply, send: Send) -> int:
        """Relay a response to its client, and return the kind of the last frame."""
        delivered = 0
        while True:
            while not reply.frames:
                reply.waiter = self._loop.create_future()
                await reply.waiter
            kind, head, body = reply.frames.popleft()
            if kind == Kind.START:
                status = int(head[0])
                headers = headers_of(head[1:])
                await send({"type": "http.response.start", "status": status, "headers": headers})
            elif kind == Kind.PART:
                await send({"type": "http.response.body", "body": body, "more_body": True})
                delivered += len(body)
                if delivered >= WINDOW_BYTES // 4:
                    self.send(Kind.DELIVERED, number, [b"%d" % delivered])
                    delivered = 0
            else:
                if kind == Kind.LAST_PART:
                    await send({"type": "http.response.body", "body": body})
                return kind

    def data_received(self, data: bytes) -> None:
        if not self._is_upgraded.done():
            self._http_head += data
            head, end, data = self._http_head.partition(b"\r\n\r\n")
            if not end:
                return
            self._is_upgraded.set_result(head.startswith(b"HTTP/1.1 101"))
        if self._is_upgraded.result():
            super().data_received(data)

    def received(self, kind: int, number: int, head: list[bytes], body: bytes) -> None:
        if (reply := self._replies.get(number)) is not None:
            reply.add(kind, head, body)
        elif kind == Kind.STOPPING:
            self._is_stopping = True
            self._close_if_done()

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        if not self._is_upgraded.done():
            self._is_upgraded.set_result(False)
        for reply in self._replies.values():
            reply.add(Kind.FAILED, [], b"")

    def _close_if_done(self) -> None:
        if self._is_stopping and not self._replies:
            self.transport.abort()
