"""`rackstream web` as one application: pages for people, and the REST API for programs."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, nullcontext

from fastapi import FastAPI

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.clock import Clock
from rackstream.index.chain_index import ChainIndex
from rackstream.web import finance_pages, receipt_page, wallet_routes
from rackstream.web.finance_desk import FinanceDesk
from rackstream.web.index_pages import index_pages
from rackstream.web.market import market_pages, trade_routes
from rackstream.web.market.market_desk import MarketDesk
from rackstream.web.node_states import NodeStateReader
from rackstream.web.operator_page import DueCallReader
from rackstream.web.pages import create_pages
from rackstream.web.readings import ChainReader
from rackstream.web.rest.api import ApiPaths, create_api
from rackstream.web.rest.event_streams import EventStreams
from rackstream.web.share_loans import loan_pages, loan_routes
from rackstream.web.share_loans.loan_readings import ShareLoanReadings
from rackstream.web.statements import StatementDesk


def create_app(
    client: ChainClient,
    deployment: Deployment,
    clock: Clock,
    *,
    depth: int | None,
    cache_seconds: float,
    max_streams: int = 200,
    stopping: asyncio.Event | None = None,
    cors_origins: Sequence[str] = (),
    index: ChainIndex | None = None,
    reporter_urls: Sequence[str] = (),
) -> FastAPI:
    """The application; it closes `client` when it ends, and keeps `index` up to date until then.

    For `depth` and `cache_seconds` see `ChainReader`. At most `max_streams` event streams are open;
    they end when `stopping` is set. Web pages of `cors_origins` can use the API. Operators
    see the state of their nodes if there are `reporter_urls`.
    """

    @asynccontextmanager
    async def lifespan(_: FastAPI) -> AsyncIterator[None]:
        async with nullcontext() if index is None else index.running():
            yield
        await client.close()

    reader = ChainReader(
        client,
        deployment,
        depth=depth,
        cache_seconds=cache_seconds,
        held=None if index is None else index.held_clusters,
    )
    streams = EventStreams(
        reader, stopping or asyncio.Event(), limit=max_streams, poll_seconds=cache_seconds
    )
    finance = FinanceDesk(client, deployment)
    app = create_pages(
        reader,
        StatementDesk(client, deployment),
        DueCallReader(client, deployment),
        finance,
        deployment,
        clock,
    )
    wallet_routes.install(app, client, deployment)
    finance_pages.install(app, client, deployment)
    receipt_page.install(app, client, deployment)
    app.router.lifespan_context = lifespan
    app.state.index = index
    app.state.nodes = NodeStateReader(reporter_urls) if reporter_urls else None
    for router in (
        index_pages,
        market_pages.router,
        trade_routes.router,
        loan_pages.router,
        loan_routes.router,
    ):
        app.include_router(router)
    api = create_api(
        reader, streams, finance, cors_origins, None if index is None else index.queries
    )
    app.state.market = api.state.market = market = MarketDesk(client, deployment)
    loans = ShareLoanReadings(client, deployment, market.offer_reader)
    app.state.share_loans = api.state.share_loans = loans
    app.add_middleware(ApiPaths, api=api)
    return app
