"""The package's httpx clients. They limit the size of every response, and share a TLS context.

The limit covers streams, redirects and error pages too. A request can set its own:

    async with AsyncLimitedClient(timeout=10) as http:
        response = await http.get(url, extensions=at_most(8_192))
"""

from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from typing import Any, Final

import httpx

from rackstream.base.http.body_limit import (
    DEFAULT_MAX_BYTES,
    BodyDamaged,
    BodyDecoder,
    BodyTooLarge,
)
from rackstream.base.http.tls import tls_context

ACCEPTED_ENCODING: Final = "gzip"

_TIMEOUT_SECONDS: Final = 5.0
_EXTENSION: Final = "max_response_bytes"


class ResponseTooLarge(httpx.TransportError):
    """A response exceeded its limit. The rest of it was not read."""


class LimitedClient(httpx.Client):
    """An `httpx.Client` that raises ResponseTooLarge for a body of more than `max_bytes`."""

    def __init__(self, *, max_bytes: int = DEFAULT_MAX_BYTES, **options: Any) -> None:
        super().__init__(**_with_defaults(options))
        self.headers["accept-encoding"] = ACCEPTED_ENCODING

        def on_response(response: httpx.Response) -> None:
            limit_body(response, response.request.extensions.get(_EXTENSION, max_bytes))

        self.event_hooks["response"].insert(0, on_response)


class AsyncLimitedClient(httpx.AsyncClient):
    """An `httpx.AsyncClient` that raises ResponseTooLarge for a body of more than `max_bytes`."""

    def __init__(self, *, max_bytes: int = DEFAULT_MAX_BYTES, **options: Any) -> None:
        super().__init__(**_with_defaults(options))
        self.headers["accept-encoding"] = ACCEPTED_ENCODING

        async def on_response(response: httpx.Response) -> None:
            limit_body(response, response.request.extensions.get(_EXTENSION, max_bytes))

        self.event_hooks["response"].insert(0, on_response)


def at_most(max_bytes: int) -> dict[str, int]:
    """Return the `extensions` of a request whose response has its own limit."""
    return {_EXTENSION: max_bytes}


def limit_body(response: httpx.Response, max_bytes: int = DEFAULT_MAX_BYTES) -> None:
    """Make reading the response fail after `max_bytes`. Only transports need to call this."""
    if response.is_stream_consumed:
        with _as_httpx_errors():
            BodyDecoder(max_bytes).decode(response.content)
        return
    # If httpx saw this header, it would decompress the body itself, without a limit.
    encoding = response.headers.pop("content-encoding", "")
    response.stream = _LimitedStream(response.stream, BodyDecoder(max_bytes, encoding))


class _LimitedStream(httpx.SyncByteStream, httpx.AsyncByteStream):
    """Passes a synchronous or asynchronous stream through a decoder."""

    def __init__(self, stream: Any, decoder: BodyDecoder) -> None:
        self._stream = stream
        self._decoder = decoder

    def __iter__(self) -> Iterator[bytes]:
        with _as_httpx_errors():
            for part in self._stream:
                yield self._decoder.decode(part)
            self._decoder.finish()

    async def __aiter__(self) -> AsyncIterator[bytes]:
        with _as_httpx_errors():
            async for part in self._stream:
                yield self._decoder.decode(part)
            self._decoder.finish()

    def close(self) -> None:
        self._stream.close()

    async def aclose(self) -> None:
        await self._stream.aclose()


@contextmanager
def _as_httpx_errors() -> Iterator[None]:
    try:
        yield
    except BodyTooLarge as error:
        raise ResponseTooLarge(str(error.strerror)) from error
    except BodyDamaged as error:
        raise httpx.DecodingError(str(error)) from error


def _with_defaults(options: dict[str, Any]) -> dict[str, Any]:
    options = {"timeout": _TIMEOUT_SECONDS} | options
    if "verify" in options or "transport" in options:
        return options
    return options | {"verify": tls_context()}
