"""Builds the application of `rackstream web`, which serves the pages and the REST API."""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, nullcontext
from hashlib import sha256
from http import HTTPStatus
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from fastapi import FastAPI
from fastapi.middleware.gzip import GZipMiddleware
from fastapi.staticfiles import StaticFiles
from starlette.datastructures import MutableHeaders
from starlette.exceptions import HTTPException
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from rackstream.base.clock import Clock
from rackstream.base.concurrency import cancel
from rackstream.base.settings import WebSettings
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.networks import TEST_NETWORKS, network_name, wallet_parameters
from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import RackstreamError
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.finance.auctions.routes import routes as auctions_routes
from rackstream.finance.loans.routes import routes as loans_routes
from rackstream.finance.offerings.contract import Offering
from rackstream.finance.offerings.routes import routes as offerings_routes
from rackstream.finance.votes.routes import routes as votes_routes
from rackstream.host.web import (
    cluster_pages,
    front_page,
    market_pages,
    offices,
    outcomes,
    own_figures,
    pages,
    platform_file,
    portfolio_page,
    ready,
    tickets,
    trial_account,
)
from rackstream.host.web.api import ApiPaths, create_api
from rackstream.host.web.errors import crashed_page, failed_page, refused_page
from rackstream.host.web.machine.gpu_map import GpuMapReader
from rackstream.host.web.machine.modelled_energy import ModelledEnergyReader
from rackstream.host.web.machine.node_states import NodeStateReader
from rackstream.host.web.operator_page import DueCallReader
from rackstream.host.web.overviews import Overviews
from rackstream.host.web.statements import StatementService
from rackstream.invest.history.reader import HistoryReader
from rackstream.invest.history.routes import routes as history_routes
from rackstream.invest.notices.routes import routes as notices_routes
from rackstream.invest.outlooks.order_terms import OrderTerms
from rackstream.invest.outlooks.reader import OutlookReader
from rackstream.invest.outlooks.routes import routes as outlooks_routes
from rackstream.invest.parties.reader import PartyReader
from rackstream.invest.parties.routes import routes as parties_routes
from rackstream.invest.portfolios.notices import NoticePolls
from rackstream.invest.portfolios.rate_file import RateFiles
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.invest.portfolios.returns.reader import ReturnReader
from rackstream.invest.portfolios.returns.routes import routes as returns_routes
from rackstream.invest.portfolios.routes import routes as portfolios_routes
from rackstream.invest.share_loans.routes import routes as share_loans_routes
from rackstream.invest.trades.routes import routes as trades_routes
from rackstream.kit.caches import loading_page
from rackstream.kit.index.chain_index import ChainIndex
from rackstream.kit.service.paymaster import Paymaster
from rackstream.kit.service.web.application import add_routes
from rackstream.kit.service.web.request_log import RequestLog
from rackstream.kit.web.admissions import AdmissionsClient
from rackstream.kit.web.api import ClusterSymbols
from rackstream.kit.web.event_streams import EventStreams
from rackstream.kit.web.site import Site
from rackstream.own.clusters.documents import DocumentFolder
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.own.clusters.routes import routes as clusters_routes
from rackstream.own.income.routes import routes as income_routes
from rackstream.own.income.sources import PayerReader
from rackstream.own.shares.routes import routes as shares_routes
from rackstream.sell.leases.routes import routes as leases_routes
from rackstream.sell.payments.gateway_reader import GatewayReader
from rackstream.sell.payments.paid_request import ReceiptReader
from rackstream.sell.payments.routes import BalanceTurns
from rackstream.sell.payments.routes import routes as payments_routes
from rackstream.sell.prepayments.reader import PrepaidCache
from rackstream.sell.prepayments.routes import routes as prepayments_routes
from rackstream.sell.sales.reader import SalesCache, SalesReader
from rackstream.sell.sales.routes import routes as sales_routes

# Routes are matched in order, so the most visited pages come first.
ROUTES: Final = (
    front_page.routes,
    cluster_pages.routes,
    portfolio_page.routes,
    pages.routes,
    market_pages.routes,
    clusters_routes,
    shares_routes,
    income_routes,
    prepayments_routes,
    payments_routes,
    sales_routes,
    offerings_routes,
    loans_routes,
    votes_routes,
    auctions_routes,
    notices_routes,
    trades_routes,
    leases_routes,
    outlooks_routes,
    history_routes,
    parties_routes,
    share_loans_routes,
    portfolios_routes,
    returns_routes,
    outcomes.routes,
    own_figures.routes,
    tickets.routes,
    offices.routes,
    ready.routes,
)

SCAN_SECONDS: Final = 5.0
"""If a scan of past events takes longer, pages meanwhile show the parts that need no events."""

_STATIC: Final = Path(__file__).parent / "static"

HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self';"
    " font-src data:; img-src 'self' data:; connect-src 'self'; form-action 'self';"
    " base-uri 'none'; frame-ancestors 'none'",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


def create_app(
    client: ChainClient,
    deployment: Deployment,
    clock: Clock,
    settings: WebSettings,
    *,
    stopping: asyncio.Event | None = None,
    index: ChainIndex | None = None,
    paymaster: Paymaster | None = None,
    record: Callable[[], Deployment] | None = None,
) -> FastAPI:
    """Create the web application. It keeps `index` up to date, and closes `client` at shutdown.

    Open event streams end when `stopping` is set. `record` rereads the deployment record, which
    `platform_file.py` serves.
    """
    platform = Platform(client, deployment)
    directory = Directory(client, platform.oracle.address, settings.platform_url)
    platform.reporters.urls = settings.reporters
    held = None if index is None else index.held_clusters
    chain = ChainReader(
        platform,
        depth=settings.depth,
        cache_seconds=_cache_seconds(settings),
        held=held,
        scan_seconds=SCAN_SECONDS,
    )
    portfolios = PortfolioReader(platform, PayerReader(platform, 10 * _cache_seconds(settings)))
    accounts = portfolios.accounts
    outlooks = OutlookReader(accounts.notices, accounts.trades, accounts.leases)
    gateway = GatewayReader(settings.gateway_url)
    admissions = AdmissionsClient(settings.admissions_url) if settings.admissions_url else None
    streams = EventStreams(
        chain,
        stopping or asyncio.Event(),
        limit=settings.max_streams,
        poll_seconds=_cache_seconds(settings),
    )
    optional = (admissions, paymaster, index, index and index.queries)
    site = Site(
        platform,
        clock,
        readers=[
            *(chain, streams, gateway),
            platform_file.PlatformFile(record or (lambda: deployment), directory),
            *_investment_readers(chain, portfolios, outlooks=outlooks, settings=settings),
            *_operation_readers(chain, portfolios, directory, settings),
            *(part for part in optional if part is not None),
        ],
        notices=accounts.notices,
        order_terms=OrderTerms(platform, outlooks).read,
        templates=[routes.folder / "templates" for routes in ROUTES],
        filters={name: function for routes in ROUTES for name, function in routes.filters.items()},
        constants=_constants(deployment, settings, gateway),
    )
    app = FastAPI(
        openapi_url=None,
        redirect_slashes=False,
        lifespan=lambda _: _running(site, directory, settings),
    )
    _add_pages(app, deployment)
    _add_middleware(app, site, settings)
    return app


def _cache_seconds(settings: WebSettings) -> float:
    return settings.cache_ms / 1_000


def _investment_readers(
    chain: ChainReader, portfolios: PortfolioReader, outlooks: OutlookReader, settings: WebSettings
) -> list[object]:
    """Build the readers of investors' pages. They share the caches of `portfolios`."""
    platform = portfolios.platform
    accounts = portfolios.accounts
    notices = accounts.notices
    return [
        *(notices, notices.offerings, notices.loans, notices.votes, notices.auctions),
        *(notices.payers, portfolios, accounts.trades, accounts.leases, accounts.share_loans),
        outlooks,
        HistoryReader(outlooks, portfolios.books),
        ReturnReader(portfolios),
        NoticePolls(chain, accounts, portfolios.notices),
        StatementService(platform),
        PrepaidCache(platform),
        Overviews(_cache_seconds(settings)),
        ClusterSymbols(platform, _cache_seconds(settings)),
        DocumentFolder(settings.documents_dir),
        RateFiles(settings.rates),
        trial_account.TrialAccount(),
    ]


def _operation_readers(
    chain: ChainReader, portfolios: PortfolioReader, directory: Directory, settings: WebSettings
) -> list[object]:
    """Build the readers of who runs the clusters, what they sell, and what their nodes do."""
    platform = portfolios.platform
    notices = portfolios.accounts.notices
    seconds = _cache_seconds(settings)
    own_gateways = [settings.gateway_url] if settings.gateway_url else []
    sales = SalesReader(
        platform, directory, own_gateways, payers=notices.payers, cache_seconds=10 * seconds
    )
    readers = [
        PartyReader(
            platform, chain=chain, shared=notices, directory=directory, cache_seconds=seconds
        ),
        SalesCache(sales, 10 * seconds),
        DueCallReader(platform),
        ReceiptReader(platform),
        BalanceTurns(),
        ModelledEnergyReader(platform.reporters),
    ]
    if settings.reporters or settings.platform_url:
        reporter_urls = settings.reporters or directory.reporter_urls
        readers += [NodeStateReader(reporter_urls), GpuMapReader(reporter_urls)]
    return readers


@asynccontextmanager
async def _running(site: Site, directory: Directory, settings: WebSettings) -> AsyncIterator[None]:
    """Run the background work while the application serves, and then close its connections."""
    gateway = site.get(GatewayReader)
    index = site.find(ChainIndex)

    async def read_platform_file() -> None:
        await directory.current("party")
        if not settings.gateway_url:
            await gateway.use_published(directory, site.platform)

    lists = front_page.read_front_page, market_pages.read_market
    tasks = [asyncio.create_task(site.get(Overviews).keep_fresh(site, *lists))]
    if settings.platform_url:
        tasks.append(asyncio.create_task(directory.follow(read_platform_file)))
    async with nullcontext() if index is None else index.running():
        yield
    await cancel(*tasks)
    await site.platform.client.close()
    await gateway.close()
    if admissions := site.find(AdmissionsClient):
        await admissions.aclose()
    if paymaster := site.find(Paymaster):
        await paymaster.close()


def _add_pages(app: FastAPI, deployment: Deployment) -> None:
    for routes in ROUTES:
        add_routes(app, routes.pages)
    for routes in ROUTES:
        add_routes(app, routes.wallets)
    add_routes(app, ready.relays)
    add_routes(app, platform_file.router)
    if trial_account.has_trial_account(deployment):
        add_routes(app, trial_account.router)
    app.mount("/static", StaticFiles(directory=_STATIC))
    app.add_exception_handler(RackstreamError, failed_page)
    app.add_exception_handler(HTTPException, refused_page)


def _add_middleware(app: FastAPI, site: Site, settings: WebSettings) -> None:
    """The last one added sees a request first. It passes the REST API's paths to that API."""
    api = create_api(ROUTES, settings.cors_origins)
    app.state.site = api.state.site = site
    app.add_middleware(RequestLog, on_error=crashed_page)
    app.add_middleware(_tracking_missing_parts)
    app.add_middleware(_Headers, gateway=site.get(GatewayReader))
    app.add_middleware(GZipMiddleware, compresslevel=5)
    app.add_middleware(ApiPaths, api=api)


def _tracking_missing_parts(app: ASGIApp) -> ASGIApp:
    async def track(scope: Scope, receive: Receive, send: Send) -> None:
        with loading_page():
            await app(scope, receive, send)

    return track


def _wallet_rpc_url(settings: WebSettings) -> str | None:
    """Return the chain node's URL for browser wallets, or None. A configured URL is preferred. The
    server's own URL can contain secrets, so it is used only for a local chain on this machine."""
    if settings.chain_id in TEST_NETWORKS:
        return settings.wallet_rpc_url or TEST_NETWORKS[settings.chain_id].rpc_url
    url = settings.rpc_urls[0]
    is_local = re.fullmatch(r"http://(127\.0\.0\.1|localhost)(:\d+)?/?", url)
    is_shown = is_local and settings.chain_id == LOCAL_CHAIN_ID
    return settings.wallet_rpc_url or (url if is_shown else None)


def _constants(
    deployment: Deployment, settings: WebSettings, gateway: GatewayReader
) -> dict[str, object]:
    """Return the values that all templates can use."""
    offering = deployment.find(Offering.ABI)
    rpc_url = _wallet_rpc_url(settings)
    return {
        "chain_id": deployment.chain_id,
        "network": network_name(deployment.chain_id),
        "is_test_money": deployment.is_test_money or deployment.chain_id == LOCAL_CHAIN_ID,
        "contracts": {name: record.address for name, record in deployment.contracts.items()},
        "offering_address": None if offering is None else offering.address,
        "has_market": deployment.find("ShareMarket") is not None,
        "has_share_loans": deployment.find("ShareLoans") is not None,
        "has_trial_account": trial_account.has_trial_account(deployment),
        "has_admissions": bool(settings.admissions_url),
        "has_rates": bool(settings.rates),
        "gateway_url": lambda: gateway.url,
        "kyc_url": settings.kyc_url,
        "chain_parameters": rpc_url and json.dumps(wallet_parameters(deployment.chain_id, rpc_url)),
        "statuses": ClusterStatus,
        "version": _digest_of_assets(),
    }


class _Headers:
    """Adds HEADERS to every response, and lets browsers cache the versioned static files."""

    def __init__(self, app: ASGIApp, gateway: GatewayReader) -> None:
        self._app = app
        self._gateway = gateway

    def _headers(self) -> dict[str, str]:
        if self._gateway.url is None:
            return HEADERS
        # The chat calls the gateway directly from the browser.
        gateway = urlsplit(self._gateway.url)
        policy = HEADERS["Content-Security-Policy"].replace(
            "connect-src 'self'", f"connect-src 'self' {gateway.scheme}://{gateway.netloc}"
        )
        return HEADERS | {"Content-Security-Policy": policy}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                headers.update(self._headers())
                if scope["path"].startswith("/static/") and message["status"] == HTTPStatus.OK:
                    headers["Cache-Control"] = "public, max-age=31536000, immutable"
            await send(message)

        await self._app(scope, receive, send_with_headers)


def _digest_of_assets() -> str:
    content = b"".join(path.read_bytes() for path in sorted(_STATIC.iterdir()))
    return sha256(content).hexdigest()[:12]
