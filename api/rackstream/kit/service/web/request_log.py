"""Logs JSON lines to standard error. All lines of a request contain its `request_id`."""

import logging
import random
import sys
import time
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Final, TextIO, cast

import structlog
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send
from structlog.tracebacks import ExceptionDictTransformer
from structlog.typing import EventDict

from rackstream.base.logs import LogStream, redact_event, redact_libraries
from rackstream.kit.service.web import anthropic_error
from rackstream.kit.service.web.problems import internal_error

_log = structlog.get_logger("rackstream.service.web.http")

REQUEST_ID_HEADER: Final = "x-request-id"
_ID_HEADER: Final = REQUEST_ID_HEADER.encode()
_ID_HEADERS: Final = (_ID_HEADER, anthropic_error.REQUEST_ID_HEADER.encode())
_MAX_REQUEST_ID_CHARS: Final = 64

PROBES: Final = frozenset({"/livez", "/readyz", "/metrics"})

_request_id: Final = ContextVar("request_id", default="")


def _add_request_id(_logger: object, _method: str, event: EventDict) -> EventDict:
    if request_id := _request_id.get():
        event.setdefault("request_id", request_id)
    return event


def configure(level: str, **always: object) -> None:
    """Set up JSON logging. `level` is debug, info, warning or error. The other keyword arguments
    are added as fields to every line."""
    number = logging.getLevelNamesMapping()[level.upper()]
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            _add_request_id,
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso"),
            # Without local variables, which can contain keys and passwords.
            structlog.processors.ExceptionRenderer(ExceptionDictTransformer(show_locals=False)),
            redact_event,
            structlog.processors.JSONRenderer(),
        ],
        wrapper_class=structlog.make_filtering_bound_logger(number),
        logger_factory=structlog.PrintLoggerFactory(cast(TextIO, LogStream(sys.stderr))),
        cache_logger_on_first_use=True,
    )
    structlog.contextvars.bind_contextvars(**always)
    # Libraries use standard logging; only their warnings and errors are logged.
    logging.basicConfig(level=logging.WARNING, stream=sys.stderr)
    redact_libraries()


class RequestLog:
    """Middleware that gives each request an id and logs its status. `on_error` turns an unexpected
    exception into a response."""

    def __init__(
        self,
        app: ASGIApp,
        on_error: Callable[[Request, Exception], Awaitable[Response]] = internal_error,
    ) -> None:
        self._app = app
        self._on_error = on_error
        self._is_logged = _log.is_enabled_for

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        given = dict(scope["headers"]).get(_ID_HEADER, b"").decode("latin-1")
        is_usable = given.isascii() and given.isprintable()
        request_id = given[:_MAX_REQUEST_ID_CHARS] if given and is_usable else _new_id()
        scope["request_id"] = request_id
        started = time.monotonic()
        status = 0

        async def send_with_id(message: Message) -> None:
            nonlocal status
            if message["type"] == "http.response.start":
                status = message["status"]
                others = [header for header in message["headers"] if header[0] not in _ID_HEADERS]
                message["headers"] = [*others, (_ID_HEADER, request_id.encode())]
                if scope["path"] in anthropic_error.PATHS:
                    message["headers"].append((_ID_HEADERS[1], request_id.encode()))
            await send(message)

        token = _request_id.set(request_id)
        try:
            await self._app(scope, receive, send_with_id)
        except Exception as error:
            if status:
                raise
            # Starlette would respond outside of all middleware, so without this id.
            response = await self._on_error(Request(scope), error)
            await response(scope, receive, send_with_id)
        finally:
            level = logging.DEBUG if status < 400 or scope["path"] in PROBES else logging.INFO
            if self._is_logged(level):
                _log.log(
                    level,
                    "request",
                    method=scope["method"],
                    path=scope["path"],
                    status=status,
                    milliseconds=round((time.monotonic() - started) * 1_000, 1),
                )
            _request_id.reset(token)


def _new_id() -> str:
    """Create a request id. It is no secret, so a fast random source suffices."""
    return random.randbytes(16).hex()  # noqa: S311
