"""The HTML pages: their routes, errors and headers."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from functools import partial
from hashlib import sha256
from http import HTTPStatus
from math import ceil
from pathlib import Path
from typing import Final

import structlog
from fastapi import APIRouter, FastAPI, Request, Response
from fastapi.middleware.gzip import GZipMiddleware
from fastapi.responses import HTMLResponse, JSONResponse, RedirectResponse
from fastapi.staticfiles import StaticFiles
from jinja2 import Environment, PackageLoader, StrictUndefined
from starlette.datastructures import MutableHeaders
from starlette.exceptions import HTTPException
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from rackstream.chain.deployments import Deployment
from rackstream.chain.finance_contracts import offering_record
from rackstream.chain.networks import network_name
from rackstream.chain.views import ClusterStatus
from rackstream.clock import Clock
from rackstream.domain.signing.codec import parse_address
from rackstream.errors import (
    Busy,
    ChainError,
    InvalidInput,
    Malformed,
    MistypedAddress,
    NotFound,
    RackstreamError,
    Unavailable,
    UnknownCluster,
    WrongChain,
)
from rackstream.features.share_loans.contract import ShareLoans
from rackstream.features.share_loans.messages import describe_event, describe_phase
from rackstream.features.trades.contract import ShareMarket
from rackstream.features.trades.messages import share_count
from rackstream.service.web.problems import status_of
from rackstream.service.web.request_log import RequestLog
from rackstream.statement.income_statement import FIRST_YEAR, Year, parse_zone
from rackstream.types import EPOCH_SECONDS, SILENT_AFTER_SECONDS, Address, ClusterId
from rackstream.web import charts, wording
from rackstream.web.figures import ClusterPage, GrowingAmount, portfolio_page
from rackstream.web.finance_desk import FinanceDesk
from rackstream.web.finance_pages import account_investments, investments_in_time
from rackstream.web.history import account_history, cluster_history
from rackstream.web.index_pages import index_status, queries_of
from rackstream.web.machine_hours import HOURS, ZOOMS
from rackstream.web.node_states import NodeState, NodeStateReader
from rackstream.web.offering_figures import multiple
from rackstream.web.operator_page import DueCallReader, node_tasks, operator_tasks
from rackstream.web.readings import BlockReader, ChainReader
from rackstream.web.share_loans.loan_readings import share_loans_of
from rackstream.web.statements import MEDIA_TYPES, StatementDesk

_log = structlog.get_logger("rackstream.web")

_STATIC: Final = Path(__file__).parent / "static"

CLUSTERS_A_PAGE: Final = 50

HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self';"
    " font-src data:; img-src data:; connect-src 'self'; form-action 'self'; base-uri 'none';"
    " frame-ancestors 'none'",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}

pages = APIRouter(default_response_class=HTMLResponse, include_in_schema=False)
_get = partial(pages.api_route, methods=["GET", "HEAD"])


class NoHoldings(NotFound):
    """A valid address that has never held shares of these clusters."""

    code = "no-holdings"


class Site:
    """What the pages need: readings, templates, the time."""

    def __init__(
        self,
        reader: ChainReader,
        statements: StatementDesk,
        due_calls: DueCallReader,
        finance: FinanceDesk,
        deployment: Deployment,
        clock: Clock,
    ) -> None:
        self.reader = reader
        self.statements = statements
        self.due_calls = due_calls
        self.finance = finance
        self._clock = clock
        self._templates = Environment(
            loader=PackageLoader("rackstream.web"),
            autoescape=True,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
        )
        self._templates.filters |= wording.FILTERS | {
            "multiple": multiple,
            "share_count": share_count,
            "loan_event": describe_event,
            "loan_phase": describe_phase,
        }
        offering = offering_record(deployment)
        self._templates.globals |= {
            "charts": charts,
            "chain_id": deployment.chain_id,
            "network": network_name(deployment.chain_id),
            "contracts": {name: one.address for name, one in deployment.contracts.items()},
            "offering_address": None if offering is None else offering.address,
            "has_market": deployment.find(ShareMarket.ABI) is not None,
            "has_share_loans": deployment.find(ShareLoans.ABI) is not None,
            "statuses": ClusterStatus,
            "version": _digest_of_assets(),
        }

    def page(
        self,
        template: str,
        *,
        status: int = 200,
        reading: BlockReader | None = None,
        index_block: int | None = None,
        **values: object,
    ) -> HTMLResponse:
        """Render a template. Browsers do not keep it, because its amounts grow. Its foot names the
        block of `reading`, and that of what comes from the index.
        """
        now = None if reading is None else max(self._clock.now_ms() / 1_000, reading.block.time)
        text = self._templates.get_template(template).render(
            now=now, reading=reading, index_block=index_block, **values
        )
        return HTMLResponse(text, status, headers={"Cache-Control": "no-store"})

    def statement_form(
        self,
        owner: Address,
        year: str = "",
        zone: str = "UTC",
        error: RackstreamError | None = None,
    ) -> HTMLResponse:
        """The form for an income statement; `error` says why there is none for these answers."""
        present = datetime.fromtimestamp(self._clock.now_ms() / 1_000, UTC).year
        return self.page(
            "statement.html",
            status=200 if error is None else status_of(error),
            owner=owner,
            year=year or present,
            zone=zone,
            first_year=FIRST_YEAR,
            last_year=present,
            problem=None if error is None else error.message,
        )


def create_pages(
    reader: ChainReader,
    statements: StatementDesk,
    due_calls: DueCallReader,
    finance: FinanceDesk,
    deployment: Deployment,
    clock: Clock,
) -> FastAPI:
    """The pages as an application."""
    app = FastAPI(openapi_url=None, redirect_slashes=False)
    app.state.site = Site(reader, statements, due_calls, finance, deployment, clock)
    app.include_router(pages)
    app.mount("/static", StaticFiles(directory=_STATIC))
    app.add_exception_handler(RackstreamError, _failed)
    app.add_exception_handler(HTTPException, _refused)
    app.add_middleware(RequestLog, on_error=_crashed)
    app.add_middleware(_Headers)
    app.add_middleware(GZipMiddleware, compresslevel=5)
    return app


@_get("/")
async def get_clusters(request: Request, after: str = "0") -> Response:
    """The first clusters with an id above `after`, and the way to the others."""
    site: Site = request.app.state.site
    reading = await site.reader.latest()
    first = _cluster_id(after)
    if first and first >= reading.cluster_count:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    clusters = [
        ClusterPage(one, reading.block.time)
        for one in await reading.clusters(first, CLUSTERS_A_PAGE)
    ]
    return site.page(
        "clusters.html",
        reading=reading,
        clusters=clusters,
        before=max(first - CLUSTERS_A_PAGE, 0) if first else None,
        after=first + len(clusters) if first + len(clusters) < reading.cluster_count else None,
    )


@_get("/cluster/{cluster_id}")
async def get_cluster(request: Request, cluster_id: str, hours: str = "") -> Response:
    """`hours` zooms the charts of the machine."""
    zoom = next((one for one in ZOOMS if str(one) == hours), HOURS)
    site: Site = request.app.state.site
    number = _cluster_id(cluster_id)
    reading = await site.reader.latest()
    cluster = ClusterPage(await reading.cluster(number), reading.block.time)
    history = await cluster_history(queries_of(request), ClusterId(number), zoom)
    return site.page(
        "cluster.html",
        reading=reading,
        cluster=cluster,
        history=history,
        index_block=None if history is None else history.block,
        zoom=zoom,
        zooms=ZOOMS,
        has_index=queries_of(request) is not None,
        has_financing=await site.finance.offering(reading, number) is not None,
    )


@_get("/cluster/{cluster_id}/operator")
async def get_operator(request: Request, cluster_id: str) -> Response:
    """What the cluster's operator, its reporters and a keeper have to do now."""
    site: Site = request.app.state.site
    number = _cluster_id(cluster_id)
    reading = await site.reader.latest()
    found, tranches = await reading.waterfall(number)
    cluster = ClusterPage(found, reading.block.time)
    due = await site.due_calls.read(found.id, reading.block.number)
    reporters: NodeStateReader | None = request.app.state.nodes
    nodes: list[NodeState] | None = []
    # Reporters keep no samples from before the first measured hour.
    expected_from = found.registered.first_epoch * EPOCH_SECONDS + SILENT_AFTER_SECONDS
    if reporters is not None and found.reports.next_epoch and cluster.now >= expected_from:
        nodes = await reporters.read(found.id, found.spec.gpu_set_root, reading.block.time)
    tasks = [*node_tasks(nodes or ()), *operator_tasks(cluster, due, tranches)]
    return site.page("operator.html", reading=reading, cluster=cluster, tasks=tasks, nodes=nodes)


def _cluster_id(text: str) -> int:
    if not (text.isascii() and text.isdecimal() and len(text) <= 10):
        raise HTTPException(HTTPStatus.NOT_FOUND)
    return int(text)


@_get("/portfolio")
async def get_portfolio_form(request: Request, address: str | None = None) -> Response:
    """The form to enter an address, and the way from there to its page."""
    site: Site = request.app.state.site
    if address is None:
        return site.page("address.html", address="", expected=None)
    owner = parse_address(address.strip(), "address")
    return RedirectResponse(f"/portfolio/{owner}", HTTPStatus.SEE_OTHER)


@_get("/portfolio/{address}")
async def get_portfolio(request: Request, address: str, since: str = "0") -> Response:
    """An account's shares and income. A page that has sent a transaction asks for the figures
    `since` its block.
    """
    site: Site = request.app.state.site
    owner = parse_address(address, "address")
    is_block = since.isascii() and since.isdecimal() and len(since) <= 20
    reading = await site.reader.since(int(since) if is_block else 0)
    holdings, borrowed = await asyncio.gather(
        reading.holdings(owner), share_loans_of(request).unsettled_in_time(reading.block, owner)
    )
    portfolio = portfolio_page(owner, holdings, reading.block.time)
    if not portfolio.rows:
        investments = await account_investments(site.finance, reading, owner)
        # A renewed page can have lost its only subscription.
        if investments or borrowed is None or borrowed or since != "0":
            return site.page(
                "investments.html",
                reading=reading,
                owner=owner,
                investments=investments,
                borrowed=borrowed,
            )
        raise NoHoldings(f"{owner} has no shares", value=owner)
    history = await account_history(queries_of(request), owner)
    return site.page(
        "portfolio.html",
        reading=reading,
        portfolio=portfolio,
        history=history,
        index_block=None if history is None else history.block,
        chart=_chart_of(portfolio.claimable),
        owner=owner,
        borrowed=borrowed,
        investments=await investments_in_time(site.finance, reading, owner),
    )


@_get("/portfolio/{address}/statement")
async def get_statement_form(request: Request, address: str) -> Response:
    site: Site = request.app.state.site
    return site.statement_form(parse_address(address, "address"))


@pages.get("/portfolio/{address}/statement.{kind}")
async def get_statement(
    request: Request, address: str, kind: str, year: str = "", zone: str = "UTC"
) -> Response:
    """The income statement of a year as a file."""
    site: Site = request.app.state.site
    if kind not in MEDIA_TYPES:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    owner = parse_address(address, "address")
    try:
        content = await site.statements.file(owner, _parse_year(year, zone.strip()), kind)
    except (InvalidInput, NotFound, Busy) as error:
        return site.statement_form(owner, year, zone, error)
    name = f"statement-{year}-{owner[:10]}.{kind}"
    headers = {"Content-Disposition": f'attachment; filename="{name}"', "Cache-Control": "no-store"}
    return Response(content, headers=headers, media_type=MEDIA_TYPES[kind])


def _parse_year(year: str, zone: str) -> Year:
    if not (year.isascii() and year.isdecimal() and len(year) == 4):
        raise Malformed("year", year, "four digits")
    return Year(int(year), parse_zone(zone))


@_get("/livez")
async def get_livez() -> Response:
    """Whether the process lives."""
    return JSONResponse({"isAlive": True})


@_get("/readyz")
async def get_readyz(request: Request) -> Response:
    """200 if the contracts can be read, else 503 with the reason."""
    site: Site = request.app.state.site
    try:
        reading = await site.reader.latest()
    except RackstreamError as error:
        return JSONResponse({"isReady": False, "failures": [error.message]}, 503)
    index = await index_status(request)
    return JSONResponse({"isReady": True, "block": reading.block.number, **index})


def _chart_of(income: GrowingAmount) -> str:
    """The income of each coming hour at the rates known now; empty if there is none."""
    now, end = income.rates[0].since, income.ends_at
    if not income.to_come:
        return ""
    slots = ceil((end - now) / EPOCH_SECONDS)
    values = [
        float(income.rate_at(now + slot * EPOCH_SECONDS)) * EPOCH_SECONDS for slot in range(slots)
    ]
    until = wording.moment(end, now)
    text = f"Income already received by the hour. It falls in steps and ends at {until}."
    return charts.steps(values, [(0, "Now"), (slots, until)], text)


async def _failed(request: Request, error: Exception) -> Response:
    assert isinstance(error, RackstreamError)
    site: Site = request.app.state.site
    status = status_of(error)
    if isinstance(error, UnknownCluster):
        return site.page("unknown_cluster.html", status=status, cluster_id=error.value)
    if isinstance(error, NoHoldings):
        return site.page("no_holdings.html", status=status, address=error.value)
    if isinstance(error, MistypedAddress):
        return site.page(
            "mistyped_address.html", status=status, address=error.value, advice=error.ADVICE
        )
    if isinstance(error, Malformed):
        return site.page("address.html", status=status, address=error.value, expected=error.limit)
    if isinstance(error, WrongChain):
        status = HTTPStatus.SERVICE_UNAVAILABLE
    elif not isinstance(error, Unavailable | ChainError):
        return await _crashed(request, error)
    _log.warning("page failed", path=request.url.path, code=error.code, reason=error.message)
    response = site.page("unavailable.html", status=status)
    response.headers["Retry-After"] = "5"
    return response


async def _refused(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    site: Site = request.app.state.site
    response = site.page("no_page.html", status=error.status_code, path=request.url.path)
    response.headers.update(error.headers or {})
    return response


async def _crashed(request: Request, error: Exception) -> Response:
    _log.error("internal error", path=request.url.path, exc_info=error)
    site: Site = request.app.state.site
    request_id = request.scope.get("request_id")
    return site.page("internal_error.html", status=500, request_id=request_id)


class _Headers:
    """Adds HEADERS to every response. Assets have a version in their address and never change."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                headers.update(HEADERS)
                if scope["path"].startswith("/static/") and message["status"] == HTTPStatus.OK:
                    headers["Cache-Control"] = "public, max-age=31536000, immutable"
            await send(message)

        await self._app(scope, receive, send_with_headers)


def _digest_of_assets() -> str:
    content = b"".join(path.read_bytes() for path in sorted(_STATIC.iterdir()))
    return sha256(content).hexdigest()[:12]
