"""Runs a service's application on its socket until the process is stopped or fails.

Slow clients cannot hold a connection:

1. A whole request must arrive within a time limit. For the first request, the time starts when the
   connection opens. For a later request, it starts at the request's first byte.
2. If a client reads nothing of a response for that same time, it is disconnected.

A slow client gets no error response, because it would not read one. The application sees a normal
disconnection, and charges for what was sent until then.
"""

import asyncio
import resource
import signal
import socket
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final, Protocol, cast

import structlog
import uvicorn
from starlette.requests import Request
from starlette.types import ASGIApp
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from rackstream.base.concurrency import cancel
from rackstream.domain.errors import ConfigurationError, PortTaken, RackstreamError

_log = structlog.get_logger(__name__)

PATIENCE_SECONDS: Final = 30.0

_OPEN_FILES: Final = 65_536

_ACCEPTS_PER_PASS: Final = 32
"""uvloop accepts one connection from each listening socket in a pass of its loop. The passes of a
busy service are slow, so a burst would wait for seconds if the socket had no duplicates."""

_IDLE_PART: Final = 5 / 6
"""An idle connection is closed after this fraction of the request timeout. Clients drop idle
connections much sooner, so they rarely send a request just as the server closes one."""

CLOSED: Final = "rackstream_closed"
"""The key in the ASGI scope that holds a future, which completes when the connection closes."""

UPGRADE: Final = "rackstream_upgrade"
"""The ASGI scope of an upgrade request has an async function under this key. Call it with a
protocol's name and an `Upgraded`. The function answers the request, then runs that protocol on the
connection."""


class Upgraded(Protocol):
    """An `asyncio.Protocol` that takes over a connection."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None: ...

    async def run(self) -> None:
        """Run the protocol until the connection ends."""

    def shutdown(self) -> None:
        """Ask the protocol to end its connection soon, because the server is stopping."""


def disconnected(request: Request) -> Awaitable[None]:
    """Return a future that completes when the client disconnects. Read the request's body first.

    Do not cancel the future: all requests on the connection share it.
    """
    closed: asyncio.Future[None] | None = request.scope.get(CLOSED)
    return _receive_until_disconnected(request) if closed is None else closed


async def _receive_until_disconnected(request: Request) -> None:
    while (await request.receive())["type"] != "http.disconnect":
        pass


class _JoinedWrites:
    """A transport that writes a response's headers together with its body, if the body's length is
    known. This saves a system call and a packet."""

    __slots__ = ("_head", "_is_first", "_transport")

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        self._head = b""
        self._is_first = True

    def write(self, data: bytes) -> None:
        if self._is_first and b"\r\ncontent-length: " in data:
            self._head = data
        else:
            self._transport.write(self._head + data)
            self._head = b""
        self._is_first = False

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)


class _TimedProtocol(HttpToolsProtocol):
    """An HTTP protocol with timeouts. A subclass must set `patience_seconds`."""

    patience_seconds: float

    _request_due_at: float | None = None
    _request_timer: asyncio.TimerHandle | None = None
    _write_timer: asyncio.TimerHandle | None = None
    _upgraded: Upgraded | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._closed: asyncio.Future[None] = self.loop.create_future()
        self._expect_request()

    def on_message_begin(self) -> None:
        super().on_message_begin()
        self.scope[CLOSED] = self._closed  # type: ignore[typeddict-unknown-key]
        # There is no cycle before the first request.
        if getattr(self.cycle, "response_complete", False):
            self._expect_request()

    def on_headers_complete(self) -> None:
        super().on_headers_complete()
        if self.parser.should_upgrade():
            self.scope[UPGRADE] = self._upgrade  # type: ignore[typeddict-unknown-key]
        elif self.scope["method"] == "POST":
            self.cycle.transport = cast(asyncio.Transport, _JoinedWrites(self.transport))

    async def _upgrade(self, name: bytes, protocol: Upgraded) -> None:
        if self.transport.is_closing():
            return
        # Uvicorn then expects no response.
        self.cycle.disconnected = True
        self._upgraded = protocol
        self.transport.write(
            b"HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: %b\r\n\r\n" % name
        )
        self.transport.set_protocol(cast(asyncio.Protocol, protocol))
        protocol.connection_made(self.transport)
        try:
            await protocol.run()
        finally:
            self.connection_lost(None)

    def _unsupported_upgrade_warning(self) -> None:
        if not (self._get_upgrade() or b"").startswith(b"rackstream"):
            super()._unsupported_upgrade_warning()

    def shutdown(self) -> None:
        if self._upgraded is None:
            super().shutdown()
        else:
            self._upgraded.shutdown()

    def on_message_complete(self) -> None:
        super().on_message_complete()
        if not self.pipeline:
            # After a large body, reading is paused, and a disconnection would not be noticed.
            self.flow.resume_reading()
        self._request_due_at = None

    def on_response_complete(self) -> None:
        super().on_response_complete()
        self._request_due_at = None
        # The next request may already have arrived completely.
        if self.cycle.response_complete or self.cycle.more_body:
            self._expect_request()

    def pause_writing(self) -> None:
        super().pause_writing()
        self._write_timer = self.loop.call_later(
            self.patience_seconds, self._disconnect, "response not read in time"
        )

    def resume_writing(self) -> None:
        super().resume_writing()
        _cancel(self._write_timer)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._closed.set_result(None)
        _cancel(self._request_timer)
        _cancel(self._write_timer)

    def _expect_request(self) -> None:
        """Start the timeout for a request. To save work, one timer serves the whole connection."""
        self._request_due_at = self.loop.time() + self.patience_seconds
        if self._request_timer is None:
            self._check_request()

    def _check_request(self) -> None:
        self._request_timer = None
        if self._request_due_at is None:
            return
        if self.loop.time() < self._request_due_at:
            self._request_timer = self.loop.call_at(self._request_due_at, self._check_request)
        else:
            self._disconnect("request not received in time")

    def _disconnect(self, reason: str) -> None:
        _log.warning("client disconnected", reason=reason, seconds=self.patience_seconds)
        # `close` would wait for the client to read the rest.
        self.transport.abort()


def _cancel(timer: asyncio.TimerHandle | None) -> None:
    if timer is not None:
        timer.cancel()


def timed_protocol(seconds: float) -> type[asyncio.Protocol]:
    """Create an HTTP protocol class that waits at most `seconds` for a client."""
    members: dict[str, Any] = {"patience_seconds": seconds}
    return type("TimedProtocol", (_TimedProtocol,), members)


def listen(host: str, port: int) -> socket.socket:
    """Open a listening socket. Raises PortTaken."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        listener.bind((host, port))
        listener.listen(1_024)
    except OSError as error:
        listener.close()
        raise PortTaken(host, port, error.strerror or str(error)) from None
    return listener


class _Server(uvicorn.Server):
    """A Uvicorn server that calls `on_stop` at shutdown, before it waits for open responses."""

    def __init__(self, config: uvicorn.Config, on_stop: Callable[[], None]) -> None:
        super().__init__(config)
        self._on_stop = on_stop

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        self._on_stop()
        await super().shutdown(sockets)


def _allow_open_files() -> None:
    """Raise the soft limit, which is 1,024 under systemd and in most shells. A gateway needs two
    connections for each request."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = _OPEN_FILES if hard == resource.RLIM_INFINITY else min(hard, _OPEN_FILES)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        # macOS has another maximum, which it does not report.
        with suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def serve(
    app: ASGIApp,
    listener: socket.socket,
    work: Callable[[], Awaitable[None]] | None = None,
    *,
    patience_seconds: float = PATIENCE_SECONDS,
    on_stop: Callable[[], None] = lambda: None,
) -> int:
    """Serve until SIGTERM or SIGINT. Returns the exit status: 0, or 1 after a failure.

    `work` runs in the background until the last response is sent. If `work` fails, the server
    stops; a ConfigurationError is then re-raised. A client is disconnected if it takes longer than
    `patience_seconds` to send a request or to read. `on_stop` is called at shutdown, and should
    close any streams that never end by themselves.
    """
    _allow_open_files()
    failures: list[BaseException] = []

    async def run() -> None:
        def ended(task: asyncio.Future[None]) -> None:
            if not task.cancelled() and (error := task.exception()) is not None:
                failures.append(error)
                server.should_exit = True

        server = _Server(
            uvicorn.Config(
                app,
                http=timed_protocol(patience_seconds),
                log_config=None,
                access_log=False,
                server_header=False,
                timeout_keep_alive=max(1, int(patience_seconds * _IDLE_PART)),
                timeout_graceful_shutdown=5,
            ),
            on_stop,
        )
        host, port = listener.getsockname()[:2]
        _log.info("listening", host=host, port=port)
        background = asyncio.ensure_future(work() if work else asyncio.Future())
        background.add_done_callback(ended)
        duplicates = [listener.dup() for _ in range(_ACCEPTS_PER_PASS - 1)]
        try:
            await server.serve(sockets=[listener, *duplicates])
        finally:
            await cancel(background)

    # Uvicorn raises the signal again after it has stopped, which would skip the remaining cleanup.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)
    _run_loop(run())
    for error in failures:
        if isinstance(error, ConfigurationError):
            raise error
        if isinstance(error, RackstreamError):
            _log.error("failed", code=error.code, error=error.message)
        else:
            _log.error("failed", exc_info=error)
        return 1
    _log.info("stopped")
    return 0


@contextmanager
def serving_in_thread(app: ASGIApp, listener: socket.socket) -> Iterator[None]:
    """Serve during the `with` block, in a process whose main thread has other work."""
    config = uvicorn.Config(
        app, loop="asyncio", log_config=None, access_log=False, timeout_graceful_shutdown=1
    )
    server = uvicorn.Server(config)
    thread = threading.Thread(target=server.run, args=([listener],), daemon=True)
    thread.start()
    try:
        yield
    finally:
        server.should_exit = True
        thread.join()


def _run_loop(work: Coroutine[None, None, None]) -> None:
    if sys.platform == "win32":
        asyncio.run(work)
    else:
        import uvloop

        uvloop.run(work)
