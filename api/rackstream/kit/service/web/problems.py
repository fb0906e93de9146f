"""Returns errors as RFC 9457 problem documents.

    {"type": "urn:rackstream:problem:in-the-future", "title": "In the future", "status": 422,
     "detail": "atMs is …, later than … by the clock", "code": "in-the-future", "value": …,
     "limit": …, "instance": "/v1/samples", "requestId": "…"}

Programs can rely on `code`. The optional `value` is the invalid value, and `limit` is the limit it
violated. Integers above 2^53 − 1 are sent as strings. If a reporter refuses to sign a proposal, it
adds `reason` and `isPassing`. `isPassing` is true if a retry may succeed.

A service for OpenAI's clients adds `error` (see `openai_error`). These clients repeat a request
after 408, 409, 429 and 5xx, unless the header `x-should-retry` forbids it. On the routes of
Anthropic's API, `type` and `error` follow Anthropic's format (see `anthropic_error`).
"""

import json
from collections.abc import Mapping, Sequence
from http import HTTPStatus
from typing import Any, Final

import structlog
from fastapi import FastAPI, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import Response
from starlette.exceptions import HTTPException

from rackstream.domain.errors import (
    BadApiKey,
    BadSignature,
    ChainError,
    ClientDisconnected,
    Conflict,
    ContractReverted,
    InvalidInput,
    Malformed,
    NotAuthorised,
    NotFound,
    Overloaded,
    Oversized,
    PaymentRefused,
    ProposalRefused,
    RackstreamError,
    Unavailable,
    UpstreamFault,
)
from rackstream.domain.signing.codec import json_integer, to_hex
from rackstream.kit.service.web import anthropic_error
from rackstream.kit.service.web.openai_error import openai_error

_log = structlog.get_logger(__name__)

MEDIA_TYPE: Final = "application/problem+json"

# The first match counts. An invalid signature gets 422, since a retry cannot fix it. A valid key
# without permission gets 403, since it may be granted later.
_STATUS: Final[Sequence[tuple[type[RackstreamError], HTTPStatus]]] = (
    (Malformed, HTTPStatus.BAD_REQUEST),
    (Oversized, HTTPStatus.REQUEST_ENTITY_TOO_LARGE),
    (InvalidInput, HTTPStatus.UNPROCESSABLE_ENTITY),
    (PaymentRefused, HTTPStatus.PAYMENT_REQUIRED),
    (BadApiKey, HTTPStatus.UNAUTHORIZED),
    (BadSignature, HTTPStatus.UNPROCESSABLE_ENTITY),
    (NotAuthorised, HTTPStatus.FORBIDDEN),
    (NotFound, HTTPStatus.NOT_FOUND),
    (Conflict, HTTPStatus.CONFLICT),
    # Nobody receives this; it is the status in the log.
    (ClientDisconnected, HTTPStatus.REQUEST_TIMEOUT),
    (Overloaded, HTTPStatus.TOO_MANY_REQUESTS),
    (Unavailable, HTTPStatus.SERVICE_UNAVAILABLE),
    (ChainError, HTTPStatus.BAD_GATEWAY),
    (UpstreamFault, HTTPStatus.BAD_GATEWAY),
)

_RETRY_AFTER_SECONDS: Final = 1

# Errors that clients must not retry: the request would fail again, after the same work.
_FINAL: Final = (Conflict, ContractReverted, UpstreamFault)

_MAX_VALUE_CHARS: Final = 1_000


def status_of(error: RackstreamError) -> HTTPStatus:
    for kind, status in _STATUS:
        if isinstance(error, kind):
            return status
    return HTTPStatus.INTERNAL_SERVER_ERROR


def install(app: FastAPI, *, for_openai_clients: bool = False) -> None:
    """Install handlers that turn every error into a problem document. With `for_openai_clients`,
    the document also contains OpenAI's error object."""
    app.state.is_for_openai_clients = for_openai_clients
    app.add_exception_handler(RackstreamError, rackstream_error)
    app.add_exception_handler(RequestValidationError, _validation)
    app.add_exception_handler(HTTPException, _http)
    app.add_exception_handler(Exception, internal_error)


def problem(
    request: Request,
    status: HTTPStatus,
    code: str,
    detail: str,
    *,
    headers: Mapping[str, str] | None = None,
    field: str | None = None,
    **extra: object,
) -> Response:
    """Create a problem document, with those members of `extra` that are not None. `field` names the
    invalid field of the request. Only the error object for OpenAI's clients shows it."""
    members: dict[str, object] = {
        "type": f"urn:rackstream:problem:{code}",
        "title": code.replace("-", " ").capitalize(),
        "status": int(status),
        "detail": detail,
        "code": code,
        "instance": request.url.path,
        "requestId": request.scope.get("request_id"),
        **extra,
    }
    if getattr(request.app.state, "is_for_openai_clients", False):
        reason = extra.get("reason", code)
        members["error"] = openai_error(status, str(reason), detail, field)
        if request.url.path in anthropic_error.PATHS:
            status = HTTPStatus(anthropic_error.anthropic_status(status))
            members |= anthropic_error.anthropic_error(status, detail) | {"status": int(status)}
    return Response(
        json.dumps({key: _to_json(value) for key, value in members.items() if value is not None}),
        status_code=status,
        media_type=MEDIA_TYPE,
        headers=dict(headers) if headers else None,
    )


def problem_members(error: RackstreamError) -> dict[str, object]:
    """Return the members of an error's problem document that do not depend on the request."""
    members = {
        "status": int(status_of(error)),
        "code": error.code,
        "detail": error.message,
        "value": error.value,
        "limit": error.limit,
    }
    return {key: _to_json(value) for key, value in members.items() if value is not None}


async def rackstream_error(request: Request, error: Exception) -> Response:
    """Convert a RackstreamError to a problem response, with headers that say whether to retry."""
    assert isinstance(error, RackstreamError)
    status = status_of(error)
    extra: dict[str, object] = {"value": error.value, "limit": error.limit}
    is_final = isinstance(error, _FINAL)
    if isinstance(error, ProposalRefused):
        extra |= {"reason": error.reason, "isPassing": error.is_passing}
        is_final = not error.is_passing
    headers = {}
    if isinstance(error, Unavailable):
        headers["Retry-After"] = str(_RETRY_AFTER_SECONDS)
    elif is_final:
        headers["x-should-retry"] = "false"
    field = getattr(error, "field", None)
    return problem(
        request, status, error.code, error.message, headers=headers, field=field, **extra
    )


async def _validation(request: Request, error: Exception) -> Response:
    assert isinstance(error, RequestValidationError)
    first = error.errors()[0]
    field = ".".join(str(part) for part in first["loc"][1:]) or str(first["loc"][0])
    return problem(
        request,
        HTTPStatus.UNPROCESSABLE_ENTITY,
        "invalid-input",
        f"{field}: {first['msg']}",
        field=field,
        value=first.get("input"),
        limit=first["msg"],
    )


async def _http(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    status = HTTPStatus(error.status_code)
    code = status.phrase.lower().replace(" ", "-")
    detail = str(error.detail)
    if detail == status.phrase:
        if status is HTTPStatus.NOT_FOUND:
            detail = _unknown_path(request)
        elif status is HTTPStatus.METHOD_NOT_ALLOWED:
            allowed = (error.headers or {}).get("Allow", "another method")
            detail = f"{request.method} {request.url.path} is not possible; use {allowed}"
    return problem(request, status, code, detail, headers=error.headers)


def _unknown_path(request: Request) -> str:
    """Build a 404 message that suggests the likely path. Often the client's base URL lacks
    `/v1`. An application's `served_elsewhere` has advice, keyed by a path's last part."""
    path = request.url.path
    elsewhere = getattr(request.app.state, "served_elsewhere", {})
    if advice := elsewhere.get(path.rstrip("/").rpartition("/")[2]):
        return f"{path} does not exist here: {advice}"
    known = [route for route in request.app.openapi()["paths"] if route.startswith("/v1/")]
    parts = path.strip("/").split("/")[-3:]
    endings = ["/" + "/".join(parts[start:]) for start in range(len(parts))]
    meant = next((route for ending in endings for route in known if route.endswith(ending)), None)
    if meant is not None:
        return f"{path} does not exist; did you mean {meant}? Check the client's base URL"
    available = ", ".join(route for route in known if "{" not in route)
    return f"{path} does not exist" + (f"; available are {available}" if available else "")


async def internal_error(request: Request, error: Exception) -> Response:
    """Log an unexpected error and answer 500, without revealing the error's message."""
    _log.error("internal error", path=request.url.path, exc_info=error)
    request_id = request.scope.get("request_id")
    return problem(
        request,
        HTTPStatus.INTERNAL_SERVER_ERROR,
        "internal-error",
        f"an internal error; the service's log has the details under request id {request_id}",
    )


def _to_json(value: object) -> Any:
    """Convert a value for JSON, and shorten it if it is long."""
    if isinstance(value, bool) or value is None:
        return value
    if isinstance(value, int):
        return json_integer(value)
    if isinstance(value, bytes):
        return to_hex(value[: _MAX_VALUE_CHARS // 2])
    if isinstance(value, str):
        return value[:_MAX_VALUE_CHARS]
    if isinstance(value, Mapping):
        return {str(key): _to_json(item) for key, item in list(value.items())[:100]}
    if isinstance(value, Sequence):
        return [_to_json(item) for item in value[:100]]
    return str(value)[:_MAX_VALUE_CHARS]
