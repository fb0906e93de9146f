"""What the pages of trades and of loans take from a request."""

from __future__ import annotations

from typing import Final

from fastapi import Request
from starlette.exceptions import HTTPException

from rackstream.web.figures import ClusterPage
from rackstream.web.pages import Site
from rackstream.web.readings import BlockReader

ROWS: Final = 50
"""Of a list that strangers can make long. The API has all rows."""


async def open_site(request: Request) -> tuple[Site, BlockReader]:
    """A page that has sent a transaction asks for the figures `since` its block."""
    site: Site = request.app.state.site
    return site, await site.reader.since(parse_number(request.query_params.get("since", "0")))


async def cluster_page(reading: BlockReader, cluster_id: int) -> ClusterPage:
    return ClusterPage(await reading.cluster(cluster_id), reading.block.time)


def parse_number(text: str) -> int:
    if not (text.isascii() and text.isdecimal() and len(text) <= 20):
        raise HTTPException(404)
    return int(text)
