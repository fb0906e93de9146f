"""Defines the REST route of a cluster's sales."""

from pathlib import Path
from typing import Annotated, Final

from fastapi import Query, Request

from rackstream.domain.payments.spending import DEFAULT_DAYS, MAX_DAYS
from rackstream.kit.web.api import ClusterIdPath
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.sell.sales.messages import count_text, describe_business, rough_count
from rackstream.sell.sales.reader import SalesCache
from rackstream.sell.sales.schemas import SalesAnswer, sales_answer

routes: Final = Routes(
    Path(__file__).parent,
    "clusters",
    filters={"count_text": count_text, "rough_count": rough_count, "business": describe_business},
)


@routes.api("/v1/clusters/{id}/sales", "Get a cluster's sales by day and model", 404)
async def get_sales(
    request: Request,
    cluster_id: ClusterIdPath,
    days: Annotated[
        int, Query(ge=1, le=MAX_DAYS, description="How many days (UTC) to list, including today.")
    ] = DEFAULT_DAYS,
) -> SalesAnswer:
    """Returns requests, tokens and dollars, through gateways and by invoice. Rent is left out."""
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    return sales_answer(await site.get(SalesCache).read(reading, cluster_id, days))
