"""Serves `POST /v1/readings`, where monitoring posts plain readings.

Holders pay for the posted watts. So the route checks a token, and refuses every web page: any site
that the operator visits could otherwise post to this machine.
"""

import asyncio
import hmac
from http import HTTPStatus
from typing import Final

import structlog
from aiohttp import web

from rackstream.base.clock import Clock
from rackstream.domain.errors import (
    Conflict,
    InvalidInput,
    Malformed,
    NotFound,
    Oversized,
    RackstreamError,
)
from rackstream.oracle.agent.sources.push import PushSource

_log = structlog.get_logger(__name__)

READINGS_PATH: Final = "/v1/readings"

MAX_BYTES: Final = 2 * 1024 * 1024
"""Room for the readings of more than 10,000 GPUs."""

_BODY_SECONDS: Final = 30

_STATUS: Final = (
    (Malformed, HTTPStatus.BAD_REQUEST),
    (Oversized, HTTPStatus.REQUEST_ENTITY_TOO_LARGE),
    (InvalidInput, HTTPStatus.UNPROCESSABLE_ENTITY),
    (NotFound, HTTPStatus.NOT_FOUND),
    (Conflict, HTTPStatus.CONFLICT),
    (RackstreamError, HTTPStatus.SERVICE_UNAVAILABLE),
)


def push_route(source: PushSource, clock: Clock, token: str | None) -> web.RouteDef:
    async def post_readings(request: web.Request) -> web.Response:
        # Browsers send this header with every POST, and no page can remove it.
        if "Origin" in request.headers:
            detail = "web pages cannot post readings: use a script, which sends no header `Origin`"
            return _problem(HTTPStatus.FORBIDDEN, "web-page", detail)
        if token is not None and not _has_token(request, token):
            detail = "send the agent's token in the header `Authorization: Bearer TOKEN`"
            refusal = _problem(HTTPStatus.UNAUTHORIZED, "bad-token", detail)
            refusal.headers["WWW-Authenticate"] = "Bearer"
            return refusal
        try:
            async with asyncio.timeout(_BODY_SECONDS):
                body = await request.clone(client_max_size=MAX_BYTES).read()
        except web.HTTPRequestEntityTooLarge:
            detail = f"the body has more than {MAX_BYTES:,} bytes: post fewer readings at once"
            return _problem(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "oversized", detail)
        except TimeoutError, web.RequestPayloadError:
            detail = "the body did not arrive whole: send it again"
            return _problem(HTTPStatus.BAD_REQUEST, "malformed", detail)
        try:
            return web.json_response(source.accept(body, clock.now_ms()).model_dump())
        except RackstreamError as error:
            _log.warning("readings refused", error=error.message)
            status = next(status for kind, status in _STATUS if isinstance(error, kind))
            next_epoch = {"limit": error.limit} if isinstance(error, Conflict) else {}
            return _problem(status, error.code, error.message, **next_epoch)

    return web.post(READINGS_PATH, post_readings)


def _has_token(request: web.Request, token: str) -> bool:
    scheme, _, given = request.headers.get("Authorization", "").partition(" ")
    is_equal = hmac.compare_digest(given.strip().encode(errors="replace"), token.encode())
    return scheme.lower() == "bearer" and is_equal


def _problem(status: HTTPStatus, code: str, detail: str, **more: object) -> web.Response:
    document = {"title": status.phrase, "status": int(status), "code": code, "detail": detail}
    return web.json_response(
        document | more, status=status, content_type="application/problem+json"
    )
