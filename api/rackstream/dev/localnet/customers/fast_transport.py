"""An httpx transport built on `http_client`. It needs far less CPU time than httpx's own, but does
not stream responses."""

from __future__ import annotations

import asyncio

import httpx

from rackstream.errors import reason_of
from rackstream.http_client import ConnectionPool, NotConnected, Origin

_TIMEOUT_SECONDS = 30.0
_KEEP_ALIVE_SECONDS = 3.0
"""The seconds after which the client closes an idle connection. The services wait longer."""


class FastTransport(httpx.AsyncBaseTransport):
    """A transport for services on this machine. It uses no proxy."""

    def __init__(self) -> None:
        self._pools: dict[bytes, ConnectionPool] = {}

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        """Send a request. Raises httpx.ConnectError if nothing was sent, else httpx.ReadError."""
        url, body = request.url, await request.aread()
        if url.netloc not in self._pools:
            origin = Origin(f"{url.scheme}://{url.netloc.decode()}", _TIMEOUT_SECONDS)
            self._pools[url.netloc] = ConnectionPool(origin, _KEEP_ALIVE_SECONDS)
        pool, path, parts = self._pools[url.netloc], url.raw_path.decode(), []
        headers = [
            header for header in request.headers.raw if header[0].lower() != b"content-length"
        ]
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                with await pool.request(request.method, path, headers, body) as answer:
                    while not answer.is_read:
                        parts.append(await answer.read())
        except NotConnected as error:
            raise httpx.ConnectError(reason_of(error), request=request) from error
        except OSError as error:
            raise httpx.ReadError(reason_of(error), request=request) from error
        content = httpx.ByteStream(b"".join(parts))
        return httpx.Response(answer.status, headers=answer.headers, stream=content)

    async def aclose(self) -> None:
        for pool in self._pools.values():
            pool.close()
