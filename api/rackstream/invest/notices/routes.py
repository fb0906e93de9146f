"""Defines the REST routes for a cluster's notices and protections, and registers the templates that
display them."""

from collections.abc import Iterable
from pathlib import Path
from typing import Annotated, Final

from fastapi import Query, Request

from rackstream.chain.plan import Party
from rackstream.invest.notices.messages import for_buyer
from rackstream.invest.notices.notice import Notice, marks
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.notices.schemas import (
    NoticesAnswer,
    ProtectionsAnswer,
    notices_answer,
)
from rackstream.kit.web.api import ClusterIdPath
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.own.clusters.reader.blocks import ChainReader


def _select_at_risk(notices: Iterable[Notice]) -> list[Notice]:
    return [notice for notice in notices if notice.is_at_risk]


routes: Final = Routes(
    Path(__file__).parent,
    "clusters",
    {"for_buyer": for_buyer, "marks": marks, "select_at_risk": _select_at_risk},
)


@routes.api("/v1/clusters/{id}/notices", "List a cluster's notices", 404)
async def get_cluster_notices(request: Request, cluster_id: ClusterIdPath) -> NoticesAnswer:
    """Returns the cluster's warnings and deadlines. Show them to anybody about to invest."""
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    notices = await site.get(NoticeReader).read(reading, cluster_id)
    return notices_answer(reading.block, notices)


@routes.api("/v1/clusters/{id}/protections", "List investors' protections", 404)
async def get_protections(
    request: Request,
    cluster_id: ClusterIdPath,
    party: Annotated[
        Party,
        Query(
            description="The kind of party whose protections are listed, such as holders or"
            " lenders."
        ),
    ] = "holders",
) -> ProtectionsAnswer:
    """Returns five checks of how holders or lenders are protected. The topics are proof of the
    GPUs, rights, income, order of payment, and exit. The list is empty if the cluster has ended or
    has no shares."""
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    found = await site.get(NoticeReader).protections(reading, cluster_id, party)
    return ProtectionsAnswer(block=reading.block, protections=found)
