"""The REST route for the parties behind a cluster."""

from pathlib import Path
from typing import Final

from fastapi import Request

from rackstream.invest.parties.messages import namesake_warning, record_rows
from rackstream.invest.parties.reader import PartyReader
from rackstream.invest.parties.schemas import PartiesAnswer
from rackstream.kit.web.api import ClusterIdPath
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.own.clusters.reader.blocks import ChainReader

routes: Final = Routes(
    Path(__file__).parent,
    "clusters",
    {"record_rows": record_rows, "namesake_warning": namesake_warning},
)


@routes.api("/v1/clusters/{id}/parties", "List the parties behind a cluster", 404)
async def get_parties(request: Request, cluster_id: ClusterIdPath) -> PartiesAnswer:
    """Returns each party's role and self-description, and the operator's track record."""
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    parties = await site.get(PartyReader).read(reading, cluster_id)
    return PartiesAnswer.from_record(block=reading.block, parties=parties)
