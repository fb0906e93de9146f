"""Calls a service's busiest endpoints without FastAPI's routing and dependency resolution."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from fastapi import FastAPI, Request, Response
from starlette.datastructures import Headers
from starlette.middleware import Middleware
from starlette.types import ASGIApp, Receive, Scope, Send

Endpoints = Mapping[str, Callable[[Request], Awaitable[Response]]]
"""Maps paths to POST endpoints whose only argument is the request."""


def post_directly(app: FastAPI, endpoints: Endpoints) -> None:
    """Serve POST requests to these endpoints without FastAPI's routing, which is slow. Middleware
    and error handlers still apply."""
    app.user_middleware.append(Middleware(_DirectRoutes, endpoints))


class _Headers(Headers):
    """Request headers with a fast lookup, which raises no exception for a missing header."""

    def __init__(self, scope: Scope) -> None:
        super().__init__(scope=scope)
        self._first: dict[bytes, bytes] = dict(reversed(scope["headers"]))

    def get(self, key: str, default: Any = None) -> Any:
        value = self._first.get(key.lower().encode("latin-1"))
        return default if value is None else value.decode("latin-1")


class _Request(Request):
    headers: Headers = None  # type: ignore[assignment]

    def __init__(self, scope: Scope, receive: Receive) -> None:
        super().__init__(scope, receive)
        self.headers = _Headers(scope)


class _DirectRoutes:
    def __init__(self, app: ASGIApp, endpoints: Endpoints) -> None:
        self._app = app
        self._endpoints = endpoints

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        endpoint = self._endpoints.get(scope["path"]) if scope.get("method") == "POST" else None
        if endpoint is None:
            await self._app(scope, receive, send)
            return
        request = _Request(scope, receive)
        try:
            response = await endpoint(request)
        except Exception as error:
            handlers = request.app.exception_handlers
            kind = next(kind for kind in type(error).__mro__ if kind in handlers)
            if kind is Exception:
                raise
            response = await handlers[kind](request, error)
            # Clear the traceback. It would keep growing if one error object is raised repeatedly.
            error.__traceback__ = None
        await response(scope, receive, send)
