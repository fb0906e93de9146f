"""Defines the REST route of a cluster's history."""

from pathlib import Path
from typing import Final

from fastapi import Request

from rackstream.invest.history.reader import HistoryReader
from rackstream.invest.history.schemas import HistoryAnswer, history_answer
from rackstream.kit.web.api import ClusterIdPath
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.own.clusters.reader.blocks import ChainReader

routes: Final = Routes(Path(__file__).parent, "clusters")


@routes.api("/v1/clusters/{id}/history", "Get a cluster's history by month", 404)
async def get_history(request: Request, cluster_id: ClusterIdPath) -> HistoryAnswer:
    """Returns each month's income, work, rent and debt, and all outages. If the issuer published a
    forecast, it is compared with what the cluster has delivered."""
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    return history_answer(await site.get(HistoryReader).read(reading, cluster_id))
