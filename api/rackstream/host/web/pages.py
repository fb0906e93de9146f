"""Serves the pages that use several features, such as the operator, statement and health pages."""

from collections.abc import Mapping
from datetime import UTC, datetime
from http import HTTPStatus
from pathlib import Path
from typing import Annotated, Final

from fastapi import Query, Request, Response
from fastapi.responses import JSONResponse
from starlette.exceptions import HTTPException

from rackstream.domain.errors import (
    Busy,
    InvalidInput,
    Malformed,
    NotFound,
    NotStarted,
    RackstreamError,
    StoreUnavailable,
)
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.telemetry.nodes import NodeStates
from rackstream.domain.types import EPOCH_SECONDS, SILENT_AFTER_SECONDS, Address
from rackstream.host.web.machine.node_states import NodeStateReader
from rackstream.host.web.operator_page import (
    Actor,
    DueCallReader,
    OperatorTask,
    node_tasks,
    operator_tasks,
)
from rackstream.host.web.statements import MEDIA_TYPES, StatementService
from rackstream.invest.notices.leases import lease_duties
from rackstream.invest.portfolios.routes import rates_of
from rackstream.invest.statement.income_statement import FIRST_YEAR, parse_period
from rackstream.kit.index.chain_index import ChainIndex
from rackstream.kit.service.metrics import CONTENT_TYPE
from rackstream.kit.service.web.problems import status_of
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import Site, parse_id, since_block, site_of
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.clusters.reader.operator_pay import read_operator_pay
from rackstream.sell.leases.reader.cache import LeaseCache
from rackstream.sell.sales.page import sales_section
from rackstream.sell.sales.reader import SalesCache

routes: Final = Routes(Path(__file__).parent)


@routes.page("/cluster/{cluster_id}/operator")
async def get_operator(request: Request, cluster_id: str) -> Response:
    """Show what a cluster's operator, its reporters and a keeper have to do now."""
    site = site_of(request)
    number = parse_id(cluster_id)
    reading = await site.get(ChainReader).since(since_block(request))
    found, tranches = await reading.waterfall(number)
    cluster = ClusterPage(found, reading.block.time)
    due = await site.get(DueCallReader).read(found.id, reading.block.number)
    reporters = site.find(NodeStateReader)
    nodes: NodeStates | None = NodeStates(0, 0, 0, 0, ())
    # Reporters keep no samples from before the first measured hour.
    expected_from = found.registered.first_epoch * EPOCH_SECONDS + SILENT_AFTER_SECONDS
    if reporters is not None and found.reports.next_epoch and cluster.now >= expected_from:
        nodes = await reporters.read(found.id, found.spec.gpu_set_root, reading.block.time)
    for_lessees = [
        OperatorTask(Actor.OPERATOR, duty.label, duty.text, duty.action.command)
        for duty in await lease_duties(site.get(LeaseCache), reading, found.id)
    ]
    pay = await read_operator_pay(site.platform, found.id, reading.block.number)
    tasks = [*node_tasks(nodes), *for_lessees, *operator_tasks(cluster, due, tranches, pay)]
    sold = sales_section(await site.get(SalesCache).find(reading, number))
    return site.page(
        "operator.html",
        reading=reading,
        cluster=cluster,
        tasks=tasks,
        nodes=nodes,
        sold=sold,
        pay=pay,
    )


@routes.page("/glossary")
async def get_glossary(request: Request) -> Response:
    """Show the glossary. `static/glossary.js` explains each term where a page first uses it."""
    response = site_of(request).page("glossary.html")
    response.headers["Cache-Control"] = "max-age=3600"
    return response


@routes.page("/portfolio/{address}/statement")
async def get_statement_form(request: Request, address: str) -> Response:
    site = site_of(request)
    return _statement_form(site, parse_address(address, "address"), request.query_params)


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
    """Download an account's income statement, or show it as a page to print. Dates replace the
    year, which the form fills in."""
    site = site_of(request)
    if kind not in (*MEDIA_TYPES, "html"):
        raise HTTPException(HTTPStatus.NOT_FOUND)
    owner = parse_address(address, "address")
    try:
        period = parse_period(None if first or last else _parse_year(year), first, last, zone)
        rates = await rates_of(site, currency)
        statements = site.get(StatementService)
        if kind == "html":
            summary = await statements.summary(owner, period, rates)
            query = request.url.query
            return site.page("statement_summary.html", owner=owner, summary=summary, query=query)
        content = await statements.file(owner, period, kind, rates)
    except (InvalidInput, NotFound, Busy) as error:
        return _statement_form(site, owner, request.query_params, error)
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
    answers: Mapping[str, str],
    error: RackstreamError | None = None,
) -> Response:
    """Render the form for an income statement, with the visitor's `answers`. `error` says why
    the last submission failed."""
    present = datetime.fromtimestamp(site.clock.now_ms() / 1_000, UTC).year
    return site.page(
        "statement.html",
        status=200 if error is None else status_of(error),
        owner=owner,
        answers=answers,
        first_year=FIRST_YEAR,
        last_year=present,
        problem=None if error is None else error.message,
    )
