"""Defines the endpoint that reports the state of a cluster's GPU machines (nodes)."""

from dataclasses import asdict
from typing import Annotated

from fastapi import APIRouter, Query, Request
from pydantic import Field

from rackstream.base.schemas import Model
from rackstream.domain.signing.codec import parse_digest
from rackstream.domain.types import UINT32_MAX, ClusterId
from rackstream.kit.service.web.openapi import problems
from rackstream.oracle.server.http.routes import NamedCluster, reporter_of

nodes = APIRouter(tags=["clusters"])


class Node(Model):
    """A GPU machine: its agent, and its GPUs that are in service."""

    agent: str
    gpus: int
    first_uuid: str
    sampled_until: int | None = Field(
        description="The Unix time up to which the node has sent samples; null if it has been"
        " silent for hours."
    )
    is_silent: bool


class NodeList(Model):
    """The number of nodes and GPUs in a cluster, with one page of the list of nodes."""

    nodes: int
    gpus: int
    silent_nodes: int
    silent_gpus: int
    listed: list[Node]


@nodes.get(
    "/v1/clusters/{id}/nodes",
    summary="List a cluster's nodes, starting with those that stopped reporting",
    responses=problems(400, 404, 422, 503),
)
async def get_nodes(
    request: Request,
    cluster_id: NamedCluster,
    root: Annotated[
        str | None,
        Query(description="The Merkle root of a GPU manifest. Default: the current one."),
    ] = None,
    offset: Annotated[
        int, Query(ge=0, le=UINT32_MAX, description="The number of nodes to skip.")
    ] = 0,
    limit: Annotated[int, Query(ge=1, le=1_000, description="Maximum number of nodes.")] = 100,
) -> NodeList:
    """Lists the cluster's GPU machines (nodes). Those that send no samples come first; each group
    is sorted by address. For a cluster of over 4,096 GPUs, the data can be 30 s old."""
    reporter = reporter_of(request)
    cluster = ClusterId(cluster_id)
    if root is None:
        digest = await reporter.manifests.root_at(cluster, None)
    else:
        digest = parse_digest(root, "root")
    page = await reporter.nodes.page(cluster, digest, offset=offset, limit=limit)
    return NodeList.model_validate(asdict(page))
