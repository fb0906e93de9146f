"""Declares a feature's routes: pages, wallet routes and its part of the REST API."""

import json
from collections.abc import Callable, Mapping
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from fastapi import APIRouter, Response
from fastapi.responses import HTMLResponse

from rackstream.kit.service.web.openapi import problems
from rackstream.kit.web.api import CachedRoute
from rackstream.kit.web.event_streams import MEDIA_TYPE
from rackstream.kit.web.wallet import WalletRoute

ROWS: Final = 50
"""The maximum rows of a list on a web page, since anybody can add rows. The API has no limit."""

FIRST_ROWS: Final = 3
"""The rows of a list beside a ticket, until the reader asks for all of them."""


class Routes:
    """Collects a feature's web pages, wallet routes and REST routes.

    `folder` holds its `templates/` and `examples.json`. `tag` is its section in the API's
    documentation. `filters` are added to all templates.
    """

    def __init__(
        self, folder: Path, tag: str = "", filters: Mapping[str, Callable[..., Any]] | None = None
    ) -> None:
        self.folder = folder
        self.filters = filters or {}
        self.pages = APIRouter(default_response_class=HTMLResponse, include_in_schema=False)
        self.wallets = APIRouter(
            prefix="/portfolio/{address}", route_class=WalletRoute, include_in_schema=False
        )
        self.rest = APIRouter(route_class=CachedRoute)
        self._tag = tag

    @cached_property
    def examples(self) -> dict[str, Any]:
        """The example responses, recorded on a local chain, by route path."""
        return dict(json.loads((self.folder / "examples.json").read_bytes()))

    def page[Endpoint: Callable[..., Any]](self, path: str) -> Callable[[Endpoint], Endpoint]:
        """Declare a page, whose handler returns `Site.page`."""
        return self.pages.api_route(path, methods=["GET", "HEAD"])

    def wallet[Endpoint: Callable[..., Any]](self, path: str) -> Callable[[Endpoint], Endpoint]:
        """Declare a route below `/portfolio/{address}` that answers the pages' scripts."""
        return self.wallets.get(path)

    def order[Endpoint: Callable[..., Any]](
        self, path: str, title: str
    ) -> Callable[[Endpoint], Endpoint]:
        """Declare a wallet route that returns a transaction to sign. Its review has this `title`,
        unless the plan has a more exact one."""
        return self.wallets.get(path, summary=title)

    def api[Endpoint: Callable[..., Any]](
        self, path: str, summary: str, *errors: int, tag: str = "", reads_chain: bool = True
    ) -> Callable[[Endpoint], Endpoint]:
        """Declare a REST route. Its handler returns a JSON model, which its return type names.

        `errors` are the route's own HTTP error statuses, for the API's documentation. 422 and 503
        are always added, and so is 502 if `reads_chain` is true.
        """
        responses: dict[int | str, dict[str, Any]] = {
            200: {"content": {"application/json": {"example": self.examples[path]}}},
            304: {"description": "The client has this answer already."},
            **problems(*errors, 422, *([502] if reads_chain else []), 503),
        }

        def add(endpoint: Endpoint) -> Endpoint:
            self.rest.head(path, include_in_schema=False)(endpoint)
            get = self.rest.get(path, summary=summary, tags=[tag or self._tag], responses=responses)
            return get(endpoint)

        return add

    def events[Endpoint: Callable[..., Any]](
        self, path: str, summary: str, *errors: int
    ) -> Callable[[Endpoint], Endpoint]:
        """Declare the route `X/events`, which streams the data of route `X` as server-sent
        events."""
        data = json.dumps(self.examples[path.removesuffix("/events")], separators=(",", ":"))
        example = f"id: 1-{'5d' * 8}\ndata: {data[:60]}…\n\n"
        responses: dict[int | str, dict[str, Any]] = {
            200: {"content": {MEDIA_TYPE: {"schema": {"type": "string"}, "example": example}}},
            **problems(*errors, 422, 502, 503),
        }
        return self.rest.get(
            path, summary=summary, tags=[self._tag], response_class=Response, responses=responses
        )
