"""Defines the REST route of a cluster's returns."""

import asyncio
from pathlib import Path
from typing import Annotated, Final

from fastapi import Query, Request

from rackstream.domain.signing.codec import parse_address
from rackstream.invest.portfolios.returns.reader import ReturnReader
from rackstream.invest.portfolios.returns.schemas import ReturnsAnswer, returns_answer
from rackstream.kit.web.api import MAX_PAGE, ClusterIdPath
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.own.clusters.reader.blocks import ChainReader

routes: Final = Routes(Path(__file__).parent, "clusters")

_Owner = Annotated[
    str | None,
    Query(
        pattern="^0x[0-9a-fA-F]{40}$",
        description=f"List only this account. Required if the cluster has more than {MAX_PAGE}"
        f" investors.",
    ),
]


@routes.api("/v1/clusters/{id}/returns", "Get the returns of holders and lenders", 400, 404)
async def get_returns(
    request: Request, cluster_id: ClusterIdPath, owner: _Owner = None
) -> ReturnsAnswer:
    """Returns each investor's cost, receipts, value and IRR, with the dated cash flows."""
    site = site_of(request)
    address = parse_address(owner, "owner") if owner else None
    reading = await site.get(ChainReader).latest()
    investments = await site.get(ReturnReader).of_cluster(
        reading, cluster_id, address, limit=MAX_PAGE
    )
    return await asyncio.to_thread(returns_answer, reading.block, cluster_id, investments)
