"""A small HTTP/1.1 client for the frequent requests to RPC nodes and model servers.

It uses the proxy that the environment sets. It follows no redirects, and never retries.
Every failure is a ConnectionError, whose message contains no part of the URL.
"""

from __future__ import annotations

import asyncio
import base64
import errno
import socket
import ssl
from collections.abc import Callable, Iterable
from functools import cache, lru_cache
from typing import Final, NamedTuple, Self, TypeVar, cast
from urllib.parse import SplitResult, quote, unquote_to_bytes, urlsplit

import httptools
from aiohappyeyeballs import start_connection

from rackstream.body_limit import BodyDecoder
from rackstream.proxies import proxy_for

_MAX_HEAD_BYTES: Final = 256 * 1024

# Reading stops while this much of a body waits for its reader.
_MAX_UNREAD_BYTES: Final = 256 * 1024

# The delay before a host's next address is tried too, as RFC 8305 recommends.
_STAGGER_SECONDS: Final = 0.25

_MAX_COOKIES: Final = 16

_URL_CHARACTERS: Final = "%/?:@!$&'()*+,;="

_P = TypeVar("_P", bound=asyncio.Protocol)


class NotConnected(ConnectionError):
    """The server could not be reached, so it has not received the request."""


class ServerDisconnected(ConnectionError):
    """The connection ended before the response did."""


class InvalidResponse(ConnectionError):
    """The server does not speak HTTP."""


class Response:
    """An HTTP response whose body is read in parts. Header names are in lower case. Always call
    `close`, or use it in a `with` statement."""

    __slots__ = (
        "_connection",
        "_failure",
        "_is_complete",
        "_unread",
        "_waiter",
        "headers",
        "status",
    )

    def __init__(self, connection: _Connection) -> None:
        self._connection = connection
        self._unread = bytearray()
        self._is_complete = False
        self._failure: ConnectionError | None = None
        self._waiter: asyncio.Future[None] | None = None
        self.status = 0
        self.headers: list[tuple[bytes, bytes]] = []

    def header(self, name: bytes) -> bytes | None:
        for known, value in self.headers:
            if known == name:
                return value
        return None

    @property
    def is_read(self) -> bool:
        """Whether `read` has returned the whole body."""
        return self._is_complete and not self._unread

    async def read(self) -> bytes:
        """Return the next part of the body, or no bytes at its end. Raises ConnectionError."""
        while not self._unread and not self._is_complete:
            await self._arrival()
        part = bytes(self._unread)
        self._unread.clear()
        if len(part) > _MAX_UNREAD_BYTES and not self._is_complete:
            self._connection.resume()
        return part

    async def read_all(self, max_bytes: int) -> bytes:
        """Return the whole body, decompressed. Raises BodyTooLarge or another ConnectionError."""
        encoding = self.header(b"content-encoding") or b""
        decoder = BodyDecoder(max_bytes, encoding.decode("latin-1"))
        body = bytearray()
        while not self.is_read:
            body += decoder.decode(await self.read())
        decoder.finish()
        return bytes(body)

    def close(self) -> None:
        """Close the connection if the server is still sending."""
        if not self._is_complete:
            self._connection.transport.abort()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _arrival(self) -> asyncio.Future[None]:
        if self._failure is not None:
            raise self._failure
        self._waiter = asyncio.get_running_loop().create_future()
        return self._waiter

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)


class _Connection(asyncio.Protocol):
    """One HTTP connection, for one request at a time. The `on_…` methods are parser callbacks."""

    transport: asyncio.Transport

    def __init__(self, pool: ConnectionPool) -> None:
        self._pool = pool
        self._parser: httptools.HttpResponseParser | None = httptools.HttpResponseParser(self)
        self._response: Response | None = None
        self._head_bytes = 0

    def send(self, request: bytes) -> Response:
        self._response = Response(self)
        self._head_bytes = 0
        # Write in the loop's next turn, so that consecutive requests wake the server only once.
        asyncio.get_running_loop().call_soon(self._write, request, self._response)
        return self._response

    def _write(self, request: bytes, response: Response) -> None:
        if response is self._response and not self.transport.is_closing():
            self.transport.write(request)

    def resume(self) -> None:
        if not self.transport.is_closing():
            self.transport.resume_reading()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self._pool._open.add(self)

    def data_received(self, data: bytes) -> None:
        response = self._response
        if response is None or self._parser is None:
            self.transport.abort()
            return
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade):
            self.fail(InvalidResponse())
            return
        if not response.status:
            self._head_bytes += len(data)
            if self._head_bytes > _MAX_HEAD_BYTES:
                self.fail(InvalidResponse())
        elif not response._is_complete and len(response._unread) > _MAX_UNREAD_BYTES:
            self.transport.pause_reading()
        response._wake()

    # A second response to one request fails these assertions, which the parser reports.

    def on_header(self, name: bytes, value: bytes) -> None:
        assert self._response is not None
        if not self._response.status:
            self._response.headers.append((name.lower(), value))

    def on_headers_complete(self) -> None:
        assert self._response is not None
        assert self._parser is not None
        status = self._parser.get_status_code()
        if status < 200:
            self._response.headers.clear()
        else:
            self._response.status = status

    def on_body(self, part: bytes) -> None:
        assert self._response is not None
        self._response._unread += part

    def on_message_complete(self) -> None:
        assert self._response is not None
        assert self._parser is not None
        if not self._response.status:
            return
        if len(self._response._unread) > _MAX_UNREAD_BYTES:
            self.resume()
        self._response._is_complete = True
        self._response._wake()
        self._response = None
        # A server may refuse a request before it has read all of it.
        if self._parser.should_keep_alive() and not self.transport.get_write_buffer_size():
            self._pool._idle[self] = asyncio.get_running_loop().time()
        else:
            self.transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._pool._open.discard(self)
        self._pool._idle.pop(self, None)
        self._parser = None
        response = self._response
        if response is None:
            return
        has_length = response.header(b"content-length") or response.header(b"transfer-encoding")
        if response.status and not has_length and exc is None:
            # A body without a stated length ends when the server closes the connection.
            response._is_complete = True
            response._wake()
        else:
            failure = ServerDisconnected()
            failure.__cause__ = exc
            self.fail(failure)

    def fail(self, failure: ConnectionError) -> None:
        response = self._response
        self._response = None
        if response is not None:
            response._failure = failure
            response._wake()
        self.transport.abort()


class _Tunnel(asyncio.Protocol):
    """Waits for a proxy's answer to CONNECT. `status` is empty if the connection closes first."""

    def __init__(self) -> None:
        self.status: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self._head = b""

    def data_received(self, data: bytes) -> None:
        self._head += data
        if b"\r\n\r\n" in self._head and not self.status.done():
            self.status.set_result(self._head[9:12].decode("latin-1"))

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.status.done():
            self.status.set_result("")


class Origin:
    """Opens connections to the server at `url`, through the environment's proxy if there is one.
    The URL may contain a path, a user and a password."""

    def __init__(self, url: str, connect_seconds: float, *, upgrades: bool = False) -> None:
        """Set `upgrades` if the connections will switch from HTTP to another protocol. A proxy is
        then used as a tunnel, as it is for TLS. Raises NotConnected if the URL is invalid."""
        try:
            parts = urlsplit(url)
            self._server = _Hop.of(parts)
            authority = parts.netloc.rpartition("@")[2].encode("idna")
            proxy = proxy_for(parts)
            self._next_hop = _Hop.of(proxy or parts)
        except ValueError:
            raise NotConnected from None
        query = f"?{parts.query}" if parts.query else ""
        self.prefix = _target(parts.path + query)
        self.headers = {b"host": authority, b"accept-encoding": b"identity"}
        """The request headers that are derived from the URL."""
        self.headers |= login_header(b"authorization", parts)
        needs_tunnel = upgrades or self._server.is_tls
        self._tunnel_through = proxy if needs_tunnel else None
        if proxy is not None and not needs_tunnel:
            self.prefix = b"http://" + authority + self.prefix
            self.headers |= login_header(b"proxy-authorization", proxy)
        self.connect_seconds = connect_seconds

    async def connect(self, create: Callable[[], _P]) -> _P:
        """Connect to the server or its proxy, trying all its addresses. Raises NotConnected."""
        loop = asyncio.get_running_loop()
        hop = self._next_hop
        try:
            addresses = await loop.getaddrinfo(hop.host, hop.port, type=socket.SOCK_STREAM)
            async with asyncio.timeout(self.connect_seconds):
                sock = await start_connection(addresses, happy_eyeballs_delay=_STAGGER_SECONDS)
                if self._tunnel_through is None:
                    transport, protocol = await hop.open(sock, create)
                else:
                    protocol = create()
                    transport = await self._tunnel(sock, self._tunnel_through, protocol)
        except OSError as error:
            raise NotConnected from error
        if transport.is_closing():
            raise NotConnected from ConnectionAbortedError()
        return protocol

    async def _tunnel(
        self, sock: socket.socket, proxy: SplitResult, protocol: asyncio.Protocol
    ) -> asyncio.Transport:
        """Ask the proxy to connect `protocol` to the server (RFC 9110, 9.3.6)."""
        host, port, is_tls = self._server
        url_host = f"[{host}]" if ":" in host else host
        target = f"{url_host}:{port}".encode()
        headers = {b"host": target} | login_header(b"proxy-authorization", proxy)
        lines = b"\r\n".join(map(b": ".join, headers.items()))
        transport, tunnel = await self._next_hop.open(sock, _Tunnel)
        try:
            transport.write(b"CONNECT %b HTTP/1.1\r\n%b\r\n\r\n" % (target, lines))
            status = await tunnel.status
            if status != "200":
                raise OSError(errno.ECONNREFUSED, f"the proxy answered with status {status!r}")
            if is_tls:
                secured = await asyncio.get_running_loop().start_tls(
                    transport, tunnel, _tls(), server_hostname=host.rstrip(".")
                )
                transport = secured or transport
            if transport.is_closing():
                raise ConnectionAbortedError
        except BaseException:
            transport.abort()
            raise
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        return transport


class _Hop(NamedTuple):
    host: str
    port: int
    is_tls: bool

    @classmethod
    def of(cls, url: SplitResult) -> Self:
        is_tls = url.scheme == "https"
        host = (url.hostname or "").encode("idna").decode()
        default_port = 443 if is_tls else 80
        return cls(host, url.port or default_port, is_tls)

    async def open(
        self, sock: socket.socket, create: Callable[[], _P]
    ) -> tuple[asyncio.Transport, _P]:
        loop = asyncio.get_running_loop()
        if not self.is_tls:
            return await loop.create_connection(create, sock=sock)
        return await loop.create_connection(
            create, sock=sock, ssl=_tls(), server_hostname=self.host.rstrip(".")
        )


class ConnectionPool:
    """Connections to one server. Each is reused unless it was idle for `idle_seconds`.

    Requests carry the server's cookies, so that a load balancer routes them to the same backend.
    """

    def __init__(self, origin: Origin, idle_seconds: float) -> None:
        self.origin = origin
        self._idle_seconds = idle_seconds
        self._open: set[_Connection] = set()
        # The idle connections with the time since when they are idle, newest last.
        self._idle: dict[_Connection, float] = {}
        self._cookies: dict[bytes, bytes] = {}

    async def request(
        self, method: str, path: str, headers: Iterable[tuple[bytes, bytes]], body: bytes
    ) -> Response:
        """Send a request, adding the cookies and Content-Length, and wait for the response's
        headers. Raises ConnectionError."""
        if self._cookies:
            cookies = b"; ".join(name + b"=" + value for name, value in self._cookies.items())
            headers = [*headers, (b"cookie", cookies)]
        connection = self._reuse() or await self.origin.connect(lambda: _Connection(self))
        response = connection.send(
            b"%b %b%b HTTP/1.1\r\n%b\r\ncontent-length: %d\r\n\r\n%b"
            % (
                method.encode(),
                self.origin.prefix,
                _target(path),
                b"\r\n".join(map(b": ".join, headers)),
                len(body),
                body,
            )
        )
        try:
            while not response.status:
                await response._arrival()
        except BaseException:
            response.close()
            raise
        for name, value in response.headers:
            if name == b"set-cookie":
                self._keep_cookie(value)
        return response

    def close(self) -> None:
        """Close all connections. Requests in progress fail."""
        for connection in list(self._open):
            connection.fail(ServerDisconnected())

    def _keep_cookie(self, header: bytes) -> None:
        cookie, _, _ = header.partition(b";")
        name, _, value = cookie.strip().partition(b"=")
        self._cookies.pop(name, None)
        if value and len(self._cookies) < _MAX_COOKIES:
            self._cookies[name] = value

    def _reuse(self) -> _Connection | None:
        oldest = asyncio.get_running_loop().time() - self._idle_seconds
        while self._idle:
            connection, since = self._idle.popitem()
            if since > oldest and not connection.transport.is_closing():
                return connection
            connection.transport.abort()
        return None


def login_header(header: bytes, url: SplitResult) -> dict[bytes, bytes]:
    """Build a Basic authentication header from a URL's user and password; empty without them."""
    if url.username is None:
        return {}
    secret = unquote_to_bytes(f"{url.username}:{url.password or ''}")
    return {header: b"Basic " + base64.b64encode(secret)}


@lru_cache(maxsize=256)
def _target(path: str) -> bytes:
    return quote(path, safe=_URL_CHARACTERS).encode()


@cache
def _tls() -> ssl.SSLContext:
    return ssl.create_default_context()
