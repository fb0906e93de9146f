"""Defines the REST route of a cluster's prepayments."""

from pathlib import Path
from typing import Final

from fastapi import Request

from rackstream.kit.web.api import ClusterIdPath
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.sell.prepayments.messages import describe_for_bidder, describe_prepaid
from rackstream.sell.prepayments.reader import PrepaidCache
from rackstream.sell.prepayments.schemas import PrepaymentsAnswer, prepayments_answer

routes: Final = Routes(
    Path(__file__).parent,
    "clusters",
    filters={"prepaid_sentences": describe_prepaid, "prepaid_for_bidder": describe_for_bidder},
)


@routes.api("/v1/clusters/{id}/prepayments", "List a cluster's prepaid revenue", 404)
async def get_prepayments(request: Request, cluster_id: ClusterIdPath) -> PrepaymentsAnswer:
    """Returns who prepaid how much, for which period, and who gets the rest after a sale."""
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    prepaid = await site.get(PrepaidCache).read(reading.block, reading.known(cluster_id))
    return prepayments_answer(reading.block, cluster_id, prepaid)
