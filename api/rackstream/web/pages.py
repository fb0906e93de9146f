"""Serves the pages that use several features, such as the operator, portfolio and health pages."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime
from fractions import Fraction
from http import HTTPStatus
from pathlib import Path
from typing import Annotated, Final

from fastapi import Query, Request, Response
from fastapi.responses import JSONResponse, RedirectResponse
from starlette.exceptions import HTTPException

from rackstream.domain.signing.codec import parse_address
from rackstream.domain.telemetry.nodes import NodeStates
from rackstream.errors import (
    Busy,
    InvalidInput,
    Malformed,
    NotFound,
    NotStarted,
    RackstreamError,
    StoreUnavailable,
)
from rackstream.features.clusters.reader.blocks import BlockReader, ChainReader
from rackstream.features.clusters.reader.figures import ClusterPage, GrowingAmount, Rate
from rackstream.features.income.reader import portfolio_page, total
from rackstream.features.portfolios.account import AccountReading
from rackstream.features.portfolios.positions import Position, held_units, total_of
from rackstream.features.portfolios.reader import PortfolioReader
from rackstream.features.portfolios.returns.annual import read_annual_return
from rackstream.features.portfolios.returns.reader import ReturnReader
from rackstream.features.portfolios.routes import rates_of
from rackstream.features.sales.page import sales_section
from rackstream.features.sales.reader import SalesCache
from rackstream.features.share_loans.reader.cache import ShareLoanCache
from rackstream.index.chain_index import ChainIndex
from rackstream.index.queries import IndexQueries
from rackstream.kit.caches import in_time
from rackstream.kit.web.routes import ROWS, Routes
from rackstream.kit.web.site import Site, parse_id, since_block, site_of
from rackstream.service.metrics import CONTENT_TYPE
from rackstream.service.web.problems import status_of
from rackstream.statement.income_statement import FIRST_YEAR, parse_period
from rackstream.types import EPOCH_SECONDS, SILENT_AFTER_SECONDS, Address, ClusterId
from rackstream.web.errors import NoHoldings
from rackstream.web.history import account_history
from rackstream.web.node_states import NodeStateReader
from rackstream.web.operator_page import DueCallReader, node_tasks, operator_tasks
from rackstream.web.statements import MEDIA_TYPES, StatementService

_PATIENCE_SECONDS: Final = 5
"""The time limit for each optional section of a portfolio page. Slower sections are left out."""

routes: Final = Routes(Path(__file__).parent)


@routes.page("/cluster/{cluster_id}/operator")
async def get_operator(request: Request, cluster_id: str) -> Response:
    """Show what a cluster's operator, its reporters and a keeper have to do now."""
    site = site_of(request)
    number = parse_id(cluster_id)
    reading = await site.get(ChainReader).latest()
    found, tranches = await reading.waterfall(number)
    cluster = ClusterPage(found, reading.block.time)
    due = await site.get(DueCallReader).read(found.id, reading.block.number)
    reporters = site.find(NodeStateReader)
    nodes: NodeStates | None = NodeStates(0, 0, 0, 0, ())
    # Reporters keep no samples from before the first measured hour.
    expected_from = found.registered.first_epoch * EPOCH_SECONDS + SILENT_AFTER_SECONDS
    if reporters is not None and found.reports.next_epoch and cluster.now >= expected_from:
        nodes = await reporters.read(found.id, found.spec.gpu_set_root, reading.block.time)
    tasks = [*node_tasks(nodes), *operator_tasks(cluster, due, tranches)]
    sold = sales_section(await site.get(SalesCache).find(reading, number))
    return site.page(
        "operator.html", reading=reading, cluster=cluster, tasks=tasks, nodes=nodes, sold=sold
    )


@routes.page("/portfolio")
async def get_portfolio_form(request: Request, address: str | None = None) -> Response:
    """Show the form for an address, or redirect a submitted address to its portfolio."""
    site = site_of(request)
    if address is None:
        return site.page("address.html", address="", expected=None)
    owner = parse_address(address.strip(), "address")
    return RedirectResponse(f"/portfolio/{owner}", HTTPStatus.SEE_OTHER)


@routes.page("/portfolio/{address}")
async def get_portfolio(
    request: Request, address: str, currency: str = "", span: str = ""
) -> Response:
    """Show an account's notices, holdings and income."""
    site = site_of(request)
    owner = parse_address(address, "address")
    reading = await site.get(ChainReader).since(since_block(request))
    reader = site.get(PortfolioReader)
    now = site.clock.now_ms() // 1_000
    holdings, borrowed, account = await asyncio.gather(
        reading.holdings(owner),
        site.get(ShareLoanCache).unsettled_in_time(reading.block, owner),
        in_time("account", reader.accounts.read(reading, owner), _PATIENCE_SECONDS),
    )
    wallets = account.wallets if account else ()
    history = await account_history(site.find(IndexQueries), owner, holdings, span, wallets)
    portfolio = portfolio_page(owner, holdings, reading.block.time)
    rates = None
    rate_problem = None
    try:
        rates = await rates_of(site, currency)
    except InvalidInput as error:
        rate_problem = error.message
    notices = None
    positions = None
    valuation = None
    protections = None
    annual_return = None
    if account is not None:
        notices, positions, valuation, protections = await asyncio.gather(
            in_time("notices", reader.notices.read(reading, account), _PATIENCE_SECONDS),
            in_time("positions", reader.positions(reading, account), _PATIENCE_SECONDS),
            in_time("valuation", reader.valuation(reading, account, rates, now), _PATIENCE_SECONDS),
            in_time("protections", reader.protections(reading, account), _PATIENCE_SECONDS),
        )
        if positions:
            measuring = read_annual_return(site.get(ReturnReader), reading, account, positions)
            annual_return = await in_time("annual return", measuring, _PATIENCE_SECONDS)
        has_any = any([portfolio.rows, positions != [], borrowed, account.leases, account.dues])
        # After a withdrawal, a refreshed page can be empty. That is not an error.
        if not (has_any or notices or since_block(request)):
            raise NoHoldings(f"{owner} has no shares", value=owner)
    dues = GrowingAmount(
        account.due_usd6 if account else 0, (Rate(reading.block.time, Fraction()),)
    )
    ready = total([dues, *(row.ready for row in portfolio.rows)])
    return site.page(
        "portfolio.html",
        names=await _names(reading, account, positions or ()) if account else {},
        reading=reading,
        owner=owner,
        portfolio=portfolio,
        ready=ready,
        account=account,
        notices=notices,
        positions=positions,
        total=total_of(positions or ()),
        annual_return=annual_return,
        protections=protections or {},
        valuation=valuation,
        rate_problem=rate_problem,
        borrowed=borrowed,
        history=history,
        index_block=None if history is None else history.block,
        origin=str(request.base_url).rstrip("/"),
        rows=ROWS,
    )


async def _names(
    reading: BlockReader, account: AccountReading, positions: Sequence[Position]
) -> dict[ClusterId, str]:
    cluster_ids = {*held_units(account), *(entry.cluster_id for entry in account.entries)}
    clusters = await reading.by_id(cluster_ids | {position.cluster_id for position in positions})
    return {row.id: ClusterPage(row, reading.block.time).name for row in clusters.values()}


@routes.page("/glossary")
async def get_glossary(request: Request) -> Response:
    """Show the glossary. `static/glossary.js` explains each term where a page first uses it."""
    response = site_of(request).page("glossary.html")
    response.headers["Cache-Control"] = "max-age=3600"
    return response


@routes.page("/portfolio/{address}/statement")
async def get_statement_form(request: Request, address: str) -> Response:
    site = site_of(request)
    return _statement_form(site, parse_address(address, "address"))


@routes.pages.get("/portfolio/{address}/statement.{kind}")
async def get_statement(
    request: Request,
    address: str,
    kind: str,
    year: str = "",
    zone: str = "UTC",
    currency: str = "",
    first: Annotated[str, Query(alias="from")] = "",
    last: Annotated[str, Query(alias="to")] = "",
) -> Response:
    """Download an account's income statement. Dates replace the year, which the form fills in."""
    site = site_of(request)
    if kind not in MEDIA_TYPES:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    owner = parse_address(address, "address")
    try:
        period = parse_period(
            None if first or last else _parse_year(year), first, last, zone.strip()
        )
        content = await site.get(StatementService).file(
            owner, period, kind, await rates_of(site, currency)
        )
    except (InvalidInput, NotFound, Busy) as error:
        return _statement_form(site, owner, year, zone, error)
    name = period.file_name(owner, kind)
    headers = {"Content-Disposition": f'attachment; filename="{name}"', "Cache-Control": "no-store"}
    return Response(content, headers=headers, media_type=MEDIA_TYPES[kind])


def _parse_year(year: str) -> int:
    if not (year.isascii() and year.isdecimal() and len(year) == 4):
        raise Malformed("year", year, "four digits")
    return int(year)


@routes.page("/livez")
async def get_livez() -> Response:
    return JSONResponse({"isAlive": True})


@routes.page("/readyz")
async def get_readyz(request: Request) -> Response:
    """Answer 200 if the contracts can be read, or else 503 with the reason."""
    site = site_of(request)
    try:
        reading = await site.get(ChainReader).latest()
    except RackstreamError as error:
        return JSONResponse({"isReady": False, "failures": [error.message]}, 503)
    index = await index_status(request)
    return JSONResponse({"isReady": True, "block": reading.block.number, **index})


@routes.pages.get("/metrics")
async def get_metrics(request: Request) -> Response:
    index = site_of(request).find(ChainIndex)
    if index is None:
        raise HTTPException(404)
    return Response(index.metrics.text(), media_type=CONTENT_TYPE)


async def index_status(request: Request) -> dict[str, object]:
    """Return the index's entry in `/readyz`, or {} without an index. A failing index does not make
    the service unready, because the pages work without it."""
    index = site_of(request).find(ChainIndex)
    if index is None:
        return {}
    try:
        status = await index.status()
    except (StoreUnavailable, NotStarted) as error:
        return {"index": {"failures": [error.message]}}
    return {
        "index": {
            "block": status.block,
            "behindBlocks": status.behind_blocks,
            "differentAccounts": status.different_accounts,
        }
    }


def _statement_form(
    site: Site,
    owner: Address,
    year: str = "",
    zone: str = "UTC",
    error: RackstreamError | None = None,
) -> Response:
    """Render the form for an income statement. `error` says why the last submission failed."""
    present = datetime.fromtimestamp(site.clock.now_ms() / 1_000, UTC).year
    return site.page(
        "statement.html",
        status=200 if error is None else status_of(error),
        owner=owner,
        year=year or present,
        zone=zone,
        first_year=FIRST_YEAR,
        last_year=present,
        problem=None if error is None else error.message,
    )
