"""Serves the local oracle on one FastAPI page: post readings, then read what was measured.

The reading routes are the reporter's own. This application forwards them, and copies their
documentation, so that "Try it out" reaches both halves from one origin.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import cache
from typing import Any, Final

import httpx
from fastapi import APIRouter, FastAPI, Request, Response

from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import LimitedClient
from rackstream.chain.platform import Platform
from rackstream.domain.errors import (
    ConfigurationError,
    NotAuthorised,
    PeerUnavailable,
    Unavailable,
    reason_of,
)
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.kit.cli.connection import Connection, open_platform
from rackstream.kit.service.web.application import make_app
from rackstream.kit.service.web.openapi import problems, read_body, request_body
from rackstream.oracle.agent.push_route import MAX_BYTES, READINGS_PATH
from rackstream.oracle.agent.sources.posts import MIN_SECONDS, Recorded
from rackstream.simulate.readings import history_rows
from rackstream.simulate.readings.bookmarks import Bookmarks
from rackstream.simulate.readings.history import Histories, RecordedHistory
from rackstream.simulate.readings.readings import LocalAgent

_FORWARDED: Final = (
    "/v1/clusters",
    "/v1/clusters/{id}",
    "/v1/clusters/{id}/metrics",
    "/v1/clusters/{id}/reports/{epoch}",
)
_TIMEOUT_SECONDS: Final = 60

_DESCRIPTION: Final = """
1. **Post readings.** They are signed and measured. The example puts one hour on chain.
2. **Get one cluster.** `lastEpoch` has its uptime (`availabilityBps`) and `utilisationBps`, in
   hundredths of a per cent.
"""

_SHARE: Final = {"type": "number", "minimum": 0, "maximum": 1}
_READING: Final = {
    "type": "object",
    "additionalProperties": False,
    "properties": {
        "gpu": {
            "type": "string",
            "description": "Its name, or `*` for all others. Optional if `uptime` is given.",
        },
        "cluster": {
            "type": ["string", "integer"],
            "description": "A symbol or id. The reading is for this cluster's unnamed GPUs.",
        },
        "uptime": _SHARE | {"default": 1, "description": "The share of the time it was up."},
        "utilisation": _SHARE
        | {"default": 0, "description": "The share of the time that it was busy, up to `uptime`."},
        "utilization": _SHARE | {"description": "Another spelling of `utilisation`."},
        "watts": {
            "type": "number",
            "minimum": 0,
            "description": "Its mean power. Default: estimated from the utilisation.",
        },
        "up": {"type": "boolean", "description": "`false` is downtime, and needs no other field."},
        "epoch": {"type": "integer", "description": "The hour that it covers, counted from 1970."},
        "seconds": {
            "type": "integer",
            "minimum": MIN_SECONDS,
            "maximum": EPOCH_SECONDS,
            "description": "The length of its period. Default: 60, or 3600 without `gpu`.",
        },
    },
}
_POST: Final = {"oneOf": [_READING, {"type": "array", "items": _READING, "minItems": 1}]}
_BODY: Final = request_body(_POST, example={"uptime": 0.99, "utilisation": 0.8})
_HISTORY_BODY: Final = request_body(
    {"type": "array", "items": _POST, "minItems": 1, "maxItems": history_rows.MAX_HOURS},
    example=[{"uptime": 1, "utilisation": 0.8, "watts": 420}, {"uptime": 0.5, "watts": 60}],
)
_PROBLEMS: Final = problems(400, 403, 404, 409, 413, 422, 503)


class ForeignPage(NotAuthorised):
    code = "web-page"


def create_app(
    connection: Connection,
    port: int,
    reporters: Sequence[str],
    *,
    database_url: str | None,
    bookmarks: Bookmarks,
    say: Callable[[str], None],
    save: Callable[[], None],
) -> FastAPI:
    """`save` is called before each post is answered, so that no crash undoes that post.
    `database_url` is the reporter's, if this system has started it."""
    router = APIRouter(tags=["readings"])
    one_at_a_time = asyncio.Lock()
    agent = LocalAgent(reporters, bookmarks, say)
    histories = Histories(
        local_agent=agent,
        bookmarks=bookmarks,
        reporters=reporters,
        database_url=database_url,
        say=say,
    )
    own_origins = (None, f"http://127.0.0.1:{port}", f"http://localhost:{port}")

    async def take[Answer](
        request: Request, max_bytes: int, accept: Callable[[Platform, bytes], Awaitable[Answer]]
    ) -> Answer:
        # Browsers send this header with every POST, and no page can remove it.
        if request.headers.get("Origin") not in own_origins:
            raise ForeignPage(
                "pages of another site cannot post readings: use this server's own page, or a"
                " script"
            )
        body = await read_body(request, max_bytes)
        async with one_at_a_time:
            platform = await open_platform(connection, "presence", say)
            try:
                return await accept(platform, body)
            except ConfigurationError as error:
                raise Unavailable(error.message) from error
            finally:
                await platform.client.close()
                await asyncio.to_thread(save)

    @router.post(READINGS_PATH, summary="Post readings", responses=_PROBLEMS, openapi_extra=_BODY)
    async def post_readings(request: Request) -> Recorded:
        """Takes one reading or a list, as a real agent does. If their period has not passed yet,
        this moves the chain's clock to its end. Numbers may be in quotes."""
        return await take(request, MAX_BYTES, agent.accept)

    @router.post(
        "/v1/history", summary="Post many hours", responses=_PROBLEMS, openapi_extra=_HISTORY_BODY
    )
    async def post_history(request: Request) -> RecordedHistory:
        """Takes a list with one row for each hour, up to a year and 16 MiB. A row is a reading or a
        list of readings. All rows are checked first. The first one becomes the chain's next hour,
        unless the rows have an `epoch`. After a failure, the same body continues the history."""
        try:
            return await take(request, history_rows.MAX_BYTES, histories.accept)
        except asyncio.CancelledError:
            # A server that stops waits only a moment for its requests.
            raise Unavailable(
                "the local system is stopping. After its restart, send the same history again"
            ) from None

    app = make_app(
        title="Rackstream oracle",
        summary="Uptime, utilisation and energy of the clusters on your local chain.",
        description=_DESCRIPTION,
        routers=[router],
    )
    if reporters:
        _add_routes_of(reporters[0], app)
    return app


def _add_routes_of(reporter: str, app: FastAPI) -> None:
    def get(path: str, query: str = "") -> httpx.Response:
        url = httpx.URL(reporter, path=path, query=query.encode())
        try:
            with LimitedClient(max_bytes=BULK_MAX_BYTES, trust_env=False) as http:
                return http.get(url, timeout=_TIMEOUT_SECONDS)
        except httpx.HTTPError as error:
            raise PeerUnavailable(reporter, reason_of(error)) from error

    def forward(request: Request) -> Response:
        answer = get(request.url.path, request.url.query)
        return Response(answer.content, answer.status_code, None, answer.headers["content-type"])

    for path in _FORWARDED:
        app.add_api_route(path, forward, include_in_schema=False)
    generate = app.openapi

    @cache
    def openapi() -> dict[str, Any]:
        theirs = get("/openapi.json").json()
        document = generate()
        document["info"]["description"] += f"\n[All routes of the reporter]({reporter}/docs)"
        document["paths"] |= {path: theirs["paths"][path] for path in _FORWARDED}
        document["components"]["schemas"] |= theirs["components"]["schemas"]
        return document

    app.openapi = openapi  # type: ignore[method-assign]
