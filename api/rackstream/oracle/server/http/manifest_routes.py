"""Defines the endpoints for manifests that are too large for one request."""

import asyncio
from typing import Annotated, Any, Final

from fastapi import APIRouter, Query, Request, Response
from pydantic import Field

from rackstream.base.schemas import Model
from rackstream.chain.record.reporter_queries import SHARED_GPUS_PATH, SharedGpusAnswer
from rackstream.domain.signing.codec import parse_digest, to_hex
from rackstream.domain.telemetry.manifest_pages import MAX_PAGE_BYTES, Difference
from rackstream.domain.types import ClusterId
from rackstream.kit.service.web.openapi import documents, problems, read_body, request_body
from rackstream.oracle.server.http import schemas
from rackstream.oracle.server.http.routes import ClusterIdPath, reporter_of

manifests = APIRouter(tags=["agents"])

_JSON_BODY: Final[dict[str, Any]] = request_body({"type": "object"})


class PageReceipt(Model):
    """Confirms that a page belongs to a manifest whose root is on chain."""

    is_stored: bool = Field(description="Whether the reporter has received the whole GPU manifest.")


@manifests.post(
    "/v1/clusters/{id}/gpus/pages",
    summary="Upload one page of a large GPU manifest",
    responses=problems(400, 404, 413, 422, 503),
    openapi_extra=_JSON_BODY,
)
async def post_page(request: Request, cluster_id: ClusterIdPath) -> PageReceipt:
    """Uploads one page of a large GPU manifest.

    A page has the GPUs of one subtree of the manifest's Merkle tree (at most 4,096), and the
    `proof` of that subtree. Send all subtrees of one depth, in any order, until `isStored` is true.
    """
    reporter = reporter_of(request)
    body = await read_body(request, MAX_PAGE_BYTES)
    return PageReceipt(is_stored=await reporter.manifests.put_page(ClusterId(cluster_id), body))


@manifests.post(
    "/v1/clusters/{id}/gpus/difference",
    summary="Submit a GPU manifest as changes to an earlier one",
    responses=problems(400, 404, 413, 422, 503),
    openapi_extra=_JSON_BODY,
)
async def post_difference(request: Request, cluster_id: ClusterIdPath) -> schemas.GpuSetReceipt:
    """Uploads a manifest as changes to the manifest `base`, which the reporter must already have.

    `gpus` lists the added GPUs, and `removed` the ids of the removed GPUs. Each list has at most
    4,096 entries. `root` is the Merkle root of the new manifest, and must already be on chain.
    """
    reporter = reporter_of(request)
    body = await read_body(request, MAX_PAGE_BYTES)
    root, gpus = await reporter.manifests.put_difference(ClusterId(cluster_id), body)
    return schemas.GpuSetReceipt(cluster_id=cluster_id, root=to_hex(root), gpus=gpus)


@manifests.get(
    "/v1/clusters/{id}/gpus/difference",
    summary="Get the changes between two GPU manifests",
    responses=documents("application/json", 400, 404, 413, 422, 503),
    response_class=Response,
)
async def get_difference(
    request: Request,
    cluster_id: ClusterIdPath,
    base: Annotated[
        str, Query(description="The Merkle root of the GPU manifest that the caller has.")
    ],
    root: Annotated[str, Query(description="The Merkle root of the requested GPU manifest.")],
) -> Response:
    """Returns the GPUs added and removed since `base`, or status 413 if there are over 4,096."""
    known = reporter_of(request).manifests
    cluster = ClusterId(cluster_id)
    old_root = parse_digest(base, "base")
    new_root = parse_digest(root, "root")
    old = await known.table(cluster, old_root)
    new = await known.table(cluster, new_root)
    body = await asyncio.to_thread(
        lambda: Difference(cluster, old_root, new_root, *new.since(old)).to_json()
    )
    return Response(body, media_type="application/json")


@manifests.get(
    SHARED_GPUS_PATH,
    summary="GPUs that two clusters list",
    responses=problems(503),
)
async def get_shared_gpus(request: Request) -> SharedGpusAnswer:
    """Compares the current and the scheduled GPU manifests of all clusters that are funding, live
    or suspended. Only UUIDs and serial numbers count."""
    # A client that gives up does not cancel the comparison of large manifests.
    found = await asyncio.shield(reporter_of(request).manifest_comparer.compare())
    return SharedGpusAnswer.from_record(found)
