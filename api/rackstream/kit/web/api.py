"""Shared parts of REST routes: parameters, and answers that clients can cache.

An answer's ETag is a hash of its body. A client that sends the ETag in `If-None-Match` gets an
empty 304 response while the answer is unchanged. A new final block changes the answer.
"""

from collections.abc import Callable, Coroutine
from hashlib import sha256
from http import HTTPStatus
from typing import Annotated, Any, Final

from fastapi import Depends, Header, Path, Query, Request, Response
from fastapi.responses import StreamingResponse
from fastapi.routing import APIRoute

from rackstream.chain.contracts.symbols import ClusterNames, read_symbols
from rackstream.chain.platform import Platform
from rackstream.domain.errors import InvalidInput, OutOfRange
from rackstream.domain.types import UINT32_MAX
from rackstream.kit.caches import Cache
from rackstream.kit.web.site import site_of

MAX_PAGE: Final = 100

_ID_OR_SYMBOL: Final = Path(
    alias="id", max_length=64, description="The cluster's id or symbol.", examples=["1"]
)


class ClusterSymbols(ClusterNames):
    """Looks up clusters by symbol. All visitors share one reading for `seconds`."""

    def __init__(self, platform: Platform, seconds: float) -> None:
        symbols = Cache(lambda: read_symbols(platform.registry), seconds)
        super().__init__(platform.registry, "GET /v1/clusters", symbols.get)


async def _cluster_id(request: Request, name: Annotated[str, _ID_OR_SYMBOL]) -> int:
    if not name.isprintable():
        raise InvalidInput("id must be a cluster's id or symbol")
    try:
        return await site_of(request).get(ClusterSymbols).find(name)
    except OutOfRange as error:
        # This API answers every invalid parameter with the code `invalid-input`.
        raise InvalidInput(error.message) from None


ClusterIdPath = Annotated[int, Depends(_cluster_id)]
AddressPath = Annotated[
    str,
    Path(
        pattern="^0x[0-9a-fA-F]{40}$",
        description="A wallet's address. If it is in mixed case, its checksum must match.",
        examples=["0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"],
    ),
]
_NEXT: Final = "Where to continue: the `next` value of the previous page."
AfterQuery = Annotated[int, Query(ge=0, le=UINT32_MAX, description=_NEXT)]
BeforeQuery = Annotated[int, Query(ge=1, le=UINT32_MAX, description=_NEXT)]
LimitQuery = Annotated[int, Query(ge=1, le=MAX_PAGE, description="Maximum number of entries.")]

LastEventId = Annotated[
    str, Header(alias="Last-Event-ID", description="The id of the last event that was received.")
]

CursorQuery = Annotated[
    str | None,
    Query(max_length=200, description="Where to continue: the `next` value of the previous page."),
]


class CachedRoute(APIRoute):
    """A route that adds an ETag to its JSON, and answers 304 if `If-None-Match` names it."""

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        handle = super().get_route_handler()

        async def answer(request: Request) -> Response:
            response = await handle(request)
            if isinstance(response, StreamingResponse):
                return response
            etag = f'"{sha256(response.body).hexdigest()[:32]}"'
            if _is_known(etag, request.headers.get("if-none-match", "")):
                response = Response(status_code=HTTPStatus.NOT_MODIFIED)
            # The browser may cache the answer, but must revalidate it each time.
            response.headers.update({"ETag": etag, "Cache-Control": "no-cache"})
            return response

        return answer


def _is_known(etag: str, if_none_match: str) -> bool:
    """Whether `If-None-Match` is `*` or weakly matches the ETag (RFC 9110, 13.1.2)."""
    tags = [tag.strip().removeprefix("W/") for tag in if_none_match.split(",")]
    return etag in tags or tags == ["*"]
