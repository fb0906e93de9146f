"""Sends the frequent requests to RPC nodes and model servers, through aiohttp.

It uses the proxy that the environment sets. It follows no redirects, and never repeats a POST.
Every failure is a ConnectionError, whose message contains no part of the URL.
"""

import asyncio
import base64
import errno
import socket
import ssl
from collections.abc import Callable, Iterable
from functools import cache
from typing import Final, NamedTuple, Self
from urllib.parse import SplitResult, quote, unquote_to_bytes, urlsplit

import aiohttp
from aiohappyeyeballs import start_connection
from aiohttp.http import HttpProcessingError
from yarl import URL

from rackstream.base.http.body_limit import BodyDecoder
from rackstream.base.http.proxies import proxy_for
from rackstream.base.http.tls import lenient

# The delay before a host's next address is tried too, as RFC 8305 recommends.
_STAGGER_SECONDS: Final = 0.25

_MAX_HEADER_BYTES: Final = 64 * 1024

_URL_CHARACTERS: Final = "%/?:@!$&'()*+,;="


class NotConnected(ConnectionError):
    """The server could not be reached, so it has not received the request."""


class ServerDisconnected(ConnectionError):
    """The connection ended before the response did."""


class InvalidResponse(ConnectionError):
    """The server does not speak HTTP."""


class Response:
    """An HTTP response whose body is read in parts. Header names are in lower case. Always call
    `close`, or use it in a `with` statement."""

    def __init__(self, response: aiohttp.ClientResponse, session: aiohttp.ClientSession) -> None:
        self._response = response
        self._session = session
        self.status = response.status
        self.headers = [(name.lower(), value) for name, value in response.raw_headers]
        has_length = self.header(b"content-length") or self.header(b"transfer-encoding")
        connection = None if has_length else response.connection
        self._ends_with = connection.protocol if connection else None
        """The connection whose end is the body's end, if the server states no length."""
        self._paused: asyncio.Transport | None = None

    def header(self, name: bytes) -> bytes | None:
        return next((value for known, value in self.headers if known == name), None)

    @property
    def is_read(self) -> bool:
        """Whether `read` has returned the whole body."""
        content = self._response.content
        return content.at_eof() and content.exception() is None and not self._is_cut_off

    @property
    def _is_cut_off(self) -> bool:
        """aiohttp ends a body of unstated length with its connection, however that ended. Only an
        orderly close by the server completes the body."""
        if self._ends_with is None:
            return False
        return self._session.closed or isinstance(self._ends_with.exception(), OSError)

    def pause(self) -> None:
        """Leave the body in the socket until the next `read`, which then takes it in one call."""
        # There is no connection after the body's end: it may already serve another request.
        connection = self._response.connection
        self._paused = connection.transport if connection else None
        if self._paused is not None:
            self._paused.pause_reading()

    def _resume(self) -> None:
        if self._paused is not None and not self._paused.is_closing():
            self._paused.resume_reading()
        self._paused = None

    async def read(self) -> bytes:
        """Return the next part of the body, or no bytes at its end. Raises ConnectionError."""
        self._resume()
        content = self._response.content
        try:
            part = await content.readany()
        except aiohttp.ClientError, HttpProcessingError:
            # A customer gets what arrived before the failure. No public method returns it.
            if part := content._read_nowait(-1):
                return part
            raise ServerDisconnected from None
        if not part and self._is_cut_off:
            raise ServerDisconnected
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
        self._resume()
        self._response.release()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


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
    """The server at `url`, and the environment's proxy for it. The URL may contain a path, a user
    and a password."""

    def __init__(self, url: str, connect_seconds: float) -> None:
        """Raises NotConnected if the URL is invalid."""
        try:
            parts = urlsplit(url)
            self._server = _Hop.of(parts)
            authority = parts.netloc.rpartition("@")[2].encode("idna")
            self.proxy = proxy_for(parts)
            self._next_hop = _Hop.of(self.proxy or parts)
        except ValueError:
            raise NotConnected from None
        query = f"?{parts.query}" if parts.query else ""
        target = quote(parts.path + query, safe=_URL_CHARACTERS)
        self.base = f"{parts.scheme}://{authority.decode()}{target}"
        self.needs_tls = self._server.is_tls or self._next_hop.is_tls
        self.headers = {b"host": authority, b"accept-encoding": b"identity"}
        """The request headers that are derived from the URL."""
        self.headers |= _login_header(b"authorization", parts)
        self.connect_seconds = connect_seconds

    async def connect[P: asyncio.Protocol](self, create: Callable[[], P]) -> P:
        """Open a connection for another protocol than HTTP, which aiohttp cannot do. A proxy is
        used as a tunnel. Raises NotConnected."""
        loop = asyncio.get_running_loop()
        hop = self._next_hop
        try:
            addresses = await loop.getaddrinfo(hop.host, hop.port, type=socket.SOCK_STREAM)
            async with asyncio.timeout(self.connect_seconds):
                sock = await start_connection(addresses, happy_eyeballs_delay=_STAGGER_SECONDS)
                if self.proxy is None:
                    transport, protocol = await hop.open(sock, create)
                else:
                    protocol = create()
                    transport = await self._tunnel(sock, self.proxy, protocol)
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
        headers = {b"host": target} | _login_header(b"proxy-authorization", proxy)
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

    async def open[P: asyncio.Protocol](
        self, sock: socket.socket, create: Callable[[], P]
    ) -> tuple[asyncio.Transport, P]:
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
        connector = aiohttp.TCPConnector(
            limit=0, keepalive_timeout=idle_seconds, ssl=_tls() if origin.needs_tls else True
        )
        self._session = aiohttp.ClientSession(
            connector=connector,
            proxy=origin.proxy.geturl() if origin.proxy else None,
            timeout=aiohttp.ClientTimeout(sock_connect=origin.connect_seconds),
            cookie_jar=aiohttp.CookieJar(unsafe=True, quote_cookie=False),
            skip_auto_headers=("accept", "content-type", "user-agent"),
            auto_decompress=False,
            max_field_size=_MAX_HEADER_BYTES,
        )

    async def request(
        self, method: str, path: str, headers: Iterable[tuple[bytes, bytes]], body: bytes
    ) -> Response:
        """Send a request, and wait for the response's headers. Raises ConnectionError."""
        if self._session.closed:
            raise NotConnected
        url = URL(self.origin.base + quote(path, safe=_URL_CHARACTERS), encoded=True)
        texts = [(name.decode(), value.decode()) for name, value in headers]
        try:
            response = await self._session.request(
                method, url, headers=texts, data=body, allow_redirects=False
            )
        except aiohttp.ClientHttpProxyError as error:
            cause = OSError(errno.ECONNREFUSED, f"the proxy answered with status '{error.status}'")
            raise NotConnected from cause
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
            raise NotConnected from error.__cause__
        except aiohttp.InvalidURL, aiohttp.NonHttpUrlClientError:
            raise NotConnected from None
        except aiohttp.ClientResponseError:
            raise InvalidResponse from None
        except aiohttp.ClientError:
            raise ServerDisconnected from None
        return Response(response, self._session)

    async def close(self) -> None:
        """Close all connections. Requests in progress fail."""
        await self._session.close()


def _login_header(header: bytes, url: SplitResult) -> dict[bytes, bytes]:
    """Build a Basic authentication header from a URL's user and password; empty without them."""
    if url.username is None:
        return {}
    secret = unquote_to_bytes(f"{url.username}:{url.password or ''}")
    return {header: b"Basic " + base64.b64encode(secret)}


@cache
def _tls() -> ssl.SSLContext:
    return lenient(ssl.create_default_context())
