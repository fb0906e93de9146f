"""An httpx transport built on `http.pool`. It needs far less CPU time than httpx's own, but does
not stream responses."""

import asyncio

import httpx

from rackstream.base.deadline import Deadline
from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.pool import ConnectionPool, NotConnected, Origin
from rackstream.domain.errors import reason_of

_TIMEOUT_SECONDS = 30.0
_KEEP_ALIVE_SECONDS = 3.0
"""The seconds after which the client closes an idle connection. The services wait longer."""


class FastTransport(httpx.AsyncBaseTransport):
    """A transport for services on this machine. It uses no proxy."""

    def __init__(self) -> None:
        self._pools: dict[bytes, ConnectionPool] = {}

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        """Send a request. Raises httpx.ConnectError if nothing was sent, else httpx.ReadError or
        httpx.ReadTimeout.

        A request that is given up starts again from nothing. With a fixed limit, a busy machine
        would never finish it.
        """
        deadline = Deadline(_TIMEOUT_SECONDS)
        exchange = asyncio.create_task(self._exchange(request))
        try:
            while not exchange.done():
                if deadline.has_passed():
                    raise httpx.ReadTimeout("the server did not answer in time", request=request)
                await asyncio.wait([exchange], timeout=1)
            return exchange.result()
        finally:
            exchange.cancel()

    async def _exchange(self, request: httpx.Request) -> httpx.Response:
        url = request.url
        body = await request.aread()
        if url.netloc not in self._pools:
            origin = Origin(f"{url.scheme}://{url.netloc.decode()}", _TIMEOUT_SECONDS)
            self._pools[url.netloc] = ConnectionPool(origin, _KEEP_ALIVE_SECONDS)
        pool = self._pools[url.netloc]
        path = url.raw_path.decode()
        headers = [
            header for header in request.headers.raw if header[0].lower() != b"content-length"
        ]
        try:
            with await pool.request(request.method, path, headers, body) as answer:
                content = await answer.read_all(BULK_MAX_BYTES)
        except NotConnected as error:
            raise httpx.ConnectError(reason_of(error), request=request) from error
        except OSError as error:
            raise httpx.ReadError(reason_of(error), request=request) from error
        decoded_headers = [header for header in answer.headers if header[0] != b"content-encoding"]
        return httpx.Response(
            answer.status, headers=decoded_headers, stream=httpx.ByteStream(content)
        )

    async def aclose(self) -> None:
        while self._pools:
            _, pool = self._pools.popitem()
            await pool.close()
