"""Requests the web application without a socket, and reads figures from its pages."""

import html
import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from decimal import Decimal

import httpx
from ape import networks

from rackstream.base.settings import WebSettings
from rackstream.chain.batches import BatchingClient
from rackstream.chain.deployments import Deployment
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.host.web.app import create_app
from rackstream.kit.index.chain_index import ChainIndex
from tests.support.clock import ManualClock


def web_settings(**given) -> WebSettings:
    """Settings without a cache. The application gets its client, so the node's URL is not used."""
    defaults = {"chain_id": LOCAL_CHAIN_ID, "rpc_urls": ("unused",), "cache_ms": 0}
    return WebSettings.model_construct(**defaults | given)


@asynccontextmanager
async def visiting(
    deployment: Deployment, database_url: str | None = None, **settings
) -> AsyncIterator[httpx.AsyncClient]:
    """With a database, the index follows the chain."""
    client = BatchingClient(str(networks.active_provider.http_uri), chain_id=deployment.chain_id)
    index = database_url and ChainIndex(
        database_url, client, lambda: deployment, depth=0, poll_seconds=0.02
    )
    app = create_app(client, deployment, ManualClock(0), web_settings(**settings), index=index)
    async with (
        app.router.lifespan_context(app),
        httpx.AsyncClient(transport=httpx.ASGITransport(app=app), base_url="http://pages") as http,
    ):
        http.chain_client = client
        yield http


def text_of(page: str) -> str:
    """A page or a command's table as one line of text."""
    return " ".join(html.unescape(re.sub(r"<[^>]+>", " ", page)).split())


def tips_of(page: str) -> list[list[str]]:
    """The texts that each chart shows when it is pointed at, from left to right."""
    charts = re.findall(r'data-tips="([^"]+)"', page)
    return [[text for _, text in json.loads(html.unescape(chart))] for chart in charts]


def dollars_after(label: str, text: str) -> int:
    """The amount that follows a label, in 10⁻⁶ dollars."""
    found = re.search(rf"{re.escape(label)}[ ÷]*\$([\d,]+(?:\.\d+)?)", text)
    assert found, f"no amount follows {label!r} in {text}"
    return int(Decimal(found[1].replace(",", "")) * 10**6)
