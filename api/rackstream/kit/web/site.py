"""The context of a route: the platform, the readers that all visitors share, and templates."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from http import HTTPStatus
from pathlib import Path
from typing import Any, Protocol

from fastapi import Request
from fastapi.responses import HTMLResponse
from jinja2 import Environment, FileSystemLoader, StrictUndefined
from starlette.exceptions import HTTPException

from rackstream.base.clock import Clock
from rackstream.chain.plan import Party
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from rackstream.kit.caches import missing_parts
from rackstream.kit.web import charts
from rackstream.kit.web.filters import FILTERS


class AtBlock(Protocol):
    """Any result that was read at one block."""

    @property
    def block(self) -> Block: ...


class Notices(Protocol):
    """The interface of `invest/notices`, for features that must not import that package."""

    async def read_many(self, reading: Any, cluster_ids: Iterable[int]) -> Mapping[int, object]:
        """Read each cluster's notices, which the macros in `notice_macros.html` display."""

    async def protections(self, reading: Any, cluster_id: int, party: Party) -> Sequence[object]:
        """Read a party's protections, which the macros in `notice_macros.html` display."""

    async def trouble(self, reading: Any, cluster_id: int) -> object:
        """Read a cluster's way to a sale, which the macros in `trouble_macros.html` display."""


ReadOrderTerms = Callable[[Iterable[int], Party | None, Address], Awaitable[list[str]]]
"""Reads the lines to show before somebody invests in some clusters."""


class Site:
    """The context of all routes: the platform, clock, templates, and readers looked up by class.
    Template names must be unique across features."""

    def __init__(
        self,
        platform: Platform,
        clock: Clock,
        *,
        readers: Iterable[object],
        notices: Notices,
        order_terms: ReadOrderTerms,
        templates: Iterable[Path],
        filters: Mapping[str, Callable[..., Any]],
        constants: Mapping[str, object],
    ) -> None:
        self.platform = platform
        self.clock = clock
        self.notices = notices
        self.order_terms = order_terms
        self._readers: dict[type, Any] = {type(reader): reader for reader in readers}
        self._templates = Environment(
            loader=FileSystemLoader([Path(__file__).with_name("templates"), *templates]),
            autoescape=True,
            auto_reload=False,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
        )
        self._templates.filters.update({**FILTERS, **filters})
        self._templates.globals.update(constants, charts=charts)

    def get[Reader](self, kind: type[Reader]) -> Reader:
        reader: Reader = self._readers[kind]
        return reader

    def find[Reader](self, kind: type[Reader]) -> Reader | None:
        """Return an optional reader, such as the index; None if it is not configured."""
        return self._readers.get(kind)

    def render(self, template: str, **values: object) -> str:
        return self._templates.get_template(template).render(**values)

    def page(
        self,
        template: str,
        *,
        status: int = 200,
        reading: AtBlock | None = None,
        index_block: int | None = None,
        is_outdated: bool = False,
        **values: object,
    ) -> HTMLResponse:
        """Render a template as a page. Caching is forbidden, because amounts grow every second.

        The footer shows the block of `reading`, and the block of the indexed figures,
        `index_block`. A page says if it lacks a part. Then, or if it `is_outdated`, its script soon
        loads it again.
        """
        now = None if reading is None else max(self.clock.now_ms() / 1_000, reading.block.time)
        text = self.render(
            template,
            now=now,
            reading=reading,
            index_block=index_block,
            is_incomplete=bool(missing_parts()),
            is_outdated=is_outdated,
            **values,
        )
        return HTMLResponse(text, status, headers={"Cache-Control": "no-store"})


def site_of(request: Request) -> Site:
    site: Site = request.app.state.site
    return site


def since_block(request: Request) -> int:
    """Return the block of the visitor's last transaction, or 0. The browser keeps it in the cookie
    `since`, so that every page shows the transaction. A link can name it in the query too."""
    sources = request.query_params, request.cookies
    return max(parse_block(source.get("since", "")) for source in sources)


def parse_block(text: str) -> int:
    """Parse a block's number. Anything else counts as 0."""
    return int(text) if text.isascii() and text.isdecimal() and len(text) <= 20 else 0


def visitor_of(request: Request) -> Address | None:
    """Parse the query parameter `for`: the connected wallet, on pages with a personal part."""
    text = request.query_params.get("for")
    return parse_address(text, "for") if text else None


def parse_id(text: str) -> int:
    """Parse an id in a page's URL. An invalid id results in the "not found" page."""
    if not (text.isascii() and text.isdecimal() and len(text) <= 10):
        raise HTTPException(HTTPStatus.NOT_FOUND)
    return int(text)
