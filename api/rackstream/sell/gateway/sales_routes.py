"""Defines the endpoint that publishes a cluster's sales by day and model."""

from typing import Annotated

from fastapi import APIRouter, Query, Request

from rackstream.domain.errors import NotFound
from rackstream.domain.payments.spending import DEFAULT_DAYS
from rackstream.domain.types import DAY_SECONDS, LOCAL_CHAIN_ID, UINT32_MAX
from rackstream.kit.service.web.gateway_sales import MAX_REPORTED_DAYS, GatewaySale, GatewaySales
from rackstream.kit.service.web.openapi import problems
from rackstream.kit.service.web.rate_limit import mark_unpaid
from rackstream.sell.gateway.routes import gateway_of

sales = APIRouter(tags=["payment"], responses=problems(429))


@sales.get(
    "/v1/sales", summary="Get a cluster's sales by day and model", responses=problems(404, 422, 503)
)
async def get_sales(
    request: Request,
    cluster: Annotated[int, Query(ge=1, le=UINT32_MAX, description="The cluster's id.")],
    days: Annotated[
        int,
        Query(
            ge=1, le=MAX_REPORTED_DAYS, description="How many days (UTC) to list, including today."
        ),
    ] = DEFAULT_DAYS,
) -> GatewaySales:
    """Returns the sums of this gateway's receipts. They name no payer. On a public chain, the
    gateway lists only finished days, and answers 404 unless its operator publishes them."""
    mark_unpaid(request)
    gateway = gateway_of(request)
    chain_id = gateway.terms.chain_id
    today = gateway.now() // DAY_SECONDS
    period = published_days(today, days, chain_id=chain_id, setting=gateway.publish_sales)
    listed = [
        GatewaySale.from_record(sale, start=sale.day * DAY_SECONDS, charge_usd6=sale.income_usd6)
        for sale in await gateway.sales.read(cluster, period)
    ]
    return GatewaySales(chain_id=chain_id, gateway=gateway.address, sales=listed)


def published_days(today: int, count: int, *, chain_id: int, setting: bool | None) -> range:
    """Select the public days among the last `count`. Raises NotFound if sales are private."""
    is_local = chain_id == LOCAL_CHAIN_ID
    is_published = is_local if setting is None else setting
    if not is_published:
        raise NotFound("this gateway does not publish its sales")
    days = range(today - count + 1, today + 1)
    # Polling today's sums would reveal the size and time of single requests.
    return days if is_local else days[:-1]
