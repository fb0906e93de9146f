"""Serves requests that another process of this gateway forwards over a connection (a link)."""

import asyncio
from collections.abc import Awaitable, Callable
from itertools import chain
from urllib.parse import unquote

import structlog
from starlette.types import Message, Receive, Scope, Send

from rackstream.kit.service.web.server import CLOSED
from rackstream.sell.gateway.group.link import WINDOW_BYTES, Kind, Link, headers_of

_log = structlog.get_logger(__name__)

Serve = Callable[[int, Scope, Receive, Send], Awaitable[bool]]
"""Serves a request for a partition of the payers. Returns False if another process owns it."""


class IncomingLink(Link):
    """Serves forwarded requests. `scope` is the ASGI scope of the request that opened the link."""

    def __init__(self, scope: Scope, serve: Serve) -> None:
        super().__init__()
        self._scope = dict(scope)
        self._serve = serve
        self._exchanges: dict[int, _Exchange] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._closed: asyncio.Future[None] = self._loop.create_future()

    async def run(self) -> None:
        """Keep the link alive until it closes, then wait for its requests to end."""
        self.keep_alive()
        try:
            await asyncio.shield(self._closed)
            if self._tasks:
                await asyncio.wait(self._tasks)
        finally:
            self.transport.abort()
            for task in self._tasks:
                task.cancel()

    def shutdown(self) -> None:
        """Ask the other process to close the link once its requests are answered."""
        self.send(Kind.STOPPING)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._closed.set_result(None)
        for exchange in self._exchanges.values():
            exchange.end()

    def received(self, kind: int, number: int, head: list[bytes], body: bytes) -> None:
        if kind == Kind.REQUEST:
            self._exchanges[number] = _Exchange(self, number, body, self._loop.create_future())
            task = self._loop.create_task(self._answer(number, head))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
            return
        exchange = self._exchanges.get(number)
        if kind == Kind.PING or exchange is None:
            return
        if kind == Kind.DELIVERED:
            exchange.delivered(int(head[0]))
        else:
            exchange.end()

    async def _answer(self, number: int, head: list[bytes]) -> None:
        exchange = self._exchanges[number]
        outcome = Kind.FAILED
        try:
            partition, method, path, query, scheme, client, *headers = head
            scope = {
                **self._scope,
                "method": method.decode(),
                "path": unquote(path.decode()),
                "raw_path": path,
                "query_string": query,
                "scheme": scheme.decode(),
                "client": (client.decode(), 0),
                "headers": headers_of(headers),
                CLOSED: exchange.ended,
            }
            if not await self._serve(int(partition), scope, exchange.receive, exchange.send):
                outcome = Kind.NOT_OWNER
        except Exception as error:  # noqa: BLE001 - the other requests go on
            _log.error("forwarded request failed", exc_info=error)
        finally:
            del self._exchanges[number]
            if not exchange.ended.done():
                self.send(outcome, number)
                exchange.end()


class _Exchange:
    """The ASGI `receive` and `send` of one forwarded request. The future `ended` completes when the
    response has been sent or the client has disconnected."""

    __slots__ = ("_body", "_has_room", "_link", "_number", "_undelivered_bytes", "ended")

    def __init__(self, link: Link, number: int, body: bytes, ended: asyncio.Future[None]) -> None:
        self._link = link
        self._number = number
        self._body: bytes | None = body
        self._undelivered_bytes = 0
        self._has_room: asyncio.Event | None = None
        self.ended = ended

    async def receive(self) -> Message:
        body = self._body
        self._body = None
        if body is not None:
            return {"type": "http.request", "body": body}
        await asyncio.shield(self.ended)
        return {"type": "http.disconnect"}

    async def send(self, message: Message) -> None:
        while self._undelivered_bytes > WINDOW_BYTES and not self.ended.done():
            self._has_room = asyncio.Event()
            await self._has_room.wait()
        if self.ended.done():
            return
        if message["type"] == "http.response.start":
            head = (b"%d" % message["status"], *chain.from_iterable(message["headers"]))
            self._link.send(Kind.START, self._number, head)
        elif message.get("more_body"):
            self._undelivered_bytes += len(message["body"])
            self._link.send(Kind.PART, self._number, body=message["body"])
        else:
            self._link.send(Kind.LAST_PART, self._number, body=message.get("body", b""))
            self.end()

    def delivered(self, count: int) -> None:
        self._undelivered_bytes -= count
        if self._has_room is not None:
            self._has_room.set()

    def end(self) -> None:
        if not self.ended.done():
            self.ended.set_result(None)
            # Wake a `send` that waits for room.
            self.delivered(0)
