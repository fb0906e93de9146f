"""Defines the pages, wallet routes and REST routes for waterfalls, payouts and income."""

from datetime import UTC, date, datetime
from pathlib import Path
from typing import Annotated, Final

from fastapi import Query, Request, Response
from starlette.exceptions import HTTPException

from rackstream.domain.errors import InvalidInput, Malformed
from rackstream.domain.signing.codec import parse_address
from rackstream.kit.index.queries import MAX_DAYS, EventPosition
from rackstream.kit.web.api import (
    AddressPath,
    ClusterIdPath,
    CursorQuery,
    LimitQuery,
)
from rackstream.kit.web.index import index_for_api, index_for_page
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.kit.web.wallet import next_step, parse_clusters
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.own.income.plans.claims import plan_payee
from rackstream.own.income.schemas import (
    IncomeAnswer,
    PaidIncome,
    PaymentsAnswer,
    WaterfallAnswer,
    waterfall_answer,
)
from rackstream.own.instalments.plans import plan_release

PAYMENTS_A_PAGE: Final = 100


_FIRST_DAY: Final = date(2020, 1, 1)

routes: Final = Routes(Path(__file__).parent, "portfolios")


@routes.order("/payee", "Change where your income is paid")
async def get_payee(request: Request, address: str, clusters: str, payee: str) -> Response:
    """The transaction that sets the address to which an account's claims in a cluster are paid."""
    platform = site_of(request).platform
    owner = parse_address(address, "address")
    to = parse_address(payee.strip(), "payee")
    return await next_step(
        request, await plan_payee(platform, owner, parse_clusters(clusters)[0], to)
    )


@routes.order("/release", "Release the late instalments")
async def get_release(request: Request, address: str, clusters: str) -> Response:
    """The transaction that passes a cluster's instalments that are due to its holders' stream."""
    parse_address(address, "address")
    plan = await plan_release(site_of(request).platform, parse_clusters(clusters)[0])
    return await next_step(request, plan)


@routes.page("/portfolio/{address}/payments")
async def payments_page(request: Request, address: str, before: str | None = None) -> Response:
    """Show the payments to an account, newest first."""
    queries = index_for_page(site_of(request))
    site = site_of(request)
    owner = parse_address(address, "address")
    try:
        place = None if before is None else EventPosition.parse(before)
    except Malformed:
        raise HTTPException(404) from None
    block = (await queries.position()).number
    found = await queries.payments(
        owner, before=place or EventPosition(block + 1, 0), limit=PAYMENTS_A_PAGE + 1
    )
    payments = found[:PAYMENTS_A_PAGE]
    earlier = payments[-1].position if len(found) > PAYMENTS_A_PAGE else None
    return site.page(
        "payments.html", index_block=block, owner=owner, payments=payments, earlier=earlier
    )


@routes.api(
    "/v1/clusters/{id}/waterfall", "Get the split of a cluster's income", 404, tag="clusters"
)
async def get_waterfall(request: Request, cluster_id: ClusterIdPath) -> WaterfallAnswer:
    """Returns the total income assigned so far to operator, loans, reserve and holders."""
    reading = await site_of(request).get(ChainReader).latest()
    cluster, tranches = await reading.waterfall(cluster_id)
    return waterfall_answer(reading.block, cluster, tranches)


@routes.api(
    "/v1/portfolio/{address}/payments", "List payouts to an address", 400, 404, reads_chain=False
)
async def get_payments(
    request: Request,
    address: AddressPath,
    after: CursorQuery = None,
    limit: LimitQuery = 50,
    sales: Annotated[
        bool, Query(description="Whether to list the money from sales of shares.")
    ] = True,
) -> PaymentsAnswer:
    """Lists payments, newest first. A payment that arrives while you page does not shift the
    pages."""
    owner = parse_address(address, "address")
    queries = index_for_api(site_of(request))
    position = await queries.position()
    before = EventPosition(position.number + 1, 0) if after is None else EventPosition.parse(after)
    found = await queries.payments(owner, before=before, limit=limit + 1, sales=sales)
    return PaymentsAnswer(
        block=position,
        owner=owner,
        next=str(found[limit - 1].position) if len(found) > limit else None,
        payments=[
            PaidIncome.from_record(payment, paid_at=payment.time, transaction=payment.tx_hash)
            for payment in found[:limit]
        ],
    )


@routes.api(
    "/v1/portfolio/{address}/income", "List an address's income by day", 400, 404, reads_chain=False
)
async def get_income(
    request: Request,
    address: AddressPath,
    days: Annotated[int, Query(ge=1, le=MAX_DAYS, description="The number of days to list.")] = 30,
    last: Annotated[date | None, Query(description="The last day to list. Default: today.")] = None,
) -> IncomeAnswer:
    """Days are in UTC. Today's income is counted up to the block that the response names."""
    owner = parse_address(address, "address")
    queries = index_for_api(site_of(request))
    position = await queries.position()
    _check_day(last, position.time)
    found = await queries.account_days(owner, days, last, until=position)
    return IncomeAnswer(block=position, owner=owner, days=found)


def _check_day(last: date | None, now: int) -> None:
    present = datetime.fromtimestamp(now, UTC).date()
    if last is not None and not _FIRST_DAY <= last <= present:
        raise InvalidInput(
            f"the query parameter `last` is {last}, but must be between {_FIRST_DAY} and {present}",
            value=str(last),
            limit=[str(_FIRST_DAY), str(present)],
        )
