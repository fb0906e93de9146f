"""Builds the REST API as a web application that is separate from the web pages."""

from collections.abc import Sequence
from typing import Final

from fastapi import FastAPI
from fastapi.middleware.cors import CORSMiddleware
from starlette.types import ASGIApp, Receive, Scope, Send

from rackstream.kit.service.web.application import make_app
from rackstream.kit.service.web.request_log import REQUEST_ID_HEADER
from rackstream.kit.web.routes import Routes

_DESCRIPTION: Final = """
Read clusters and portfolios from the contracts. It needs no key.

All figures of an answer are from one final block, which `block` names. Names that end in `Usd6` are
amounts in 10⁻⁶ dollars, and `Units` are 10⁻⁶ shares; both are strings. Names that end in `Bps` are
ratios in basis points (1/10,000). Times are Unix seconds.

An amount that streams grows between blocks. At a later second it is the amount at the block's time
plus the sum of each rate × the seconds for which it applied. `rates` lists when the rate changes.

Answers have an `ETag`: send it as `If-None-Match`, and you get `304` until there is a new block.
Errors are problem documents (RFC 9457) with a stable `code`.
"""

_TAGS: Final = [
    {"name": "clusters", "description": "Income, GPUs and specification."},
    {"name": "offerings", "description": "Shares that pay for hardware, and loans."},
    {"name": "owners", "description": "The holders' votes, and auctions of whole clusters."},
    {"name": "market", "description": "Offers of shares, leases of GPUs, and their prices."},
    {"name": "share loans", "description": "Loans to holders against their shares."},
    {"name": "portfolios", "description": "An address's holdings, income and claims."},
]

_EXPOSED_HEADERS: Final = ("ETag", REQUEST_ID_HEADER, "Retry-After")


def create_api(features: Sequence[Routes], cors_origins: Sequence[str]) -> FastAPI:
    """Create the REST API's application. Browsers may call it from `cors_origins`."""
    app = make_app(
        title="Rackstream clusters and portfolios",
        summary="What GPU clusters earn, and who gets it.",
        description=_DESCRIPTION,
        tags=_TAGS,
        routers=[feature.rest for feature in features],
    )
    if cors_origins:
        app.add_middleware(
            CORSMiddleware,
            allow_origins=cors_origins,
            allow_methods=["GET"],
            allow_headers=["*"],
            expose_headers=_EXPOSED_HEADERS,
        )
    return app


class ApiPaths:
    """Middleware that routes `/v1` and the API docs to `api`, and everything else to the pages."""

    def __init__(self, app: ASGIApp, api: ASGIApp) -> None:
        self._app = app
        self._api = api

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        path = scope.get("path", "")
        is_api = path in ("/v1", "/docs", "/openapi.json") or path.startswith(("/v1/", "/docs/"))
        await (self._api if is_api else self._app)(scope, receive, send)
