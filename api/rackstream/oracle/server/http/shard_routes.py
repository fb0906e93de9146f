"""Serves an epoch's shards over HTTP to peers and auditors, who verify every response."""

from typing import Annotated, Final

from fastapi import APIRouter, Path, Request, Response

from rackstream.domain.errors import Malformed, NotFound
from rackstream.domain.signing.codec import parse_digest, to_hex
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.packed_batches import json_lines
from rackstream.domain.telemetry.roster import SHARDS
from rackstream.domain.telemetry.shards import Selection
from rackstream.domain.types import ClusterId, Epoch
from rackstream.kit.service.web.openapi import documents, problems, read_body, request_body
from rackstream.oracle.server.http import schemas
from rackstream.oracle.server.http.peer_routes import ClusterIdsQuery, HashPath
from rackstream.oracle.server.http.routes import ClusterIdPath, EpochPath, reporter_of
from rackstream.oracle.server.http.sample_routes import JSON_LINES
from rackstream.oracle.server.peers.client import MAX_BATCHES_ASKED, MAX_LINES_BYTES

shards = APIRouter(prefix="/v1/peer/epochs/{epoch}", tags=["peers"])

_SHARD: Final = "/clusters/{id}/shards/{shard}"
_BINARY: Final = "application/octet-stream"

ShardPath = Annotated[
    int,
    Path(
        ge=0,
        lt=SHARDS,
        description="The shard's number. A shard holds the samples of all agents whose address"
        " starts with this byte.",
    ),
]


@shards.get(
    "/shards",
    summary="The Merkle root of each shard (a group of agents) for an hour",
    responses=problems(422, 503),
)
async def get_shard_roots(
    request: Request, epoch: EpochPath, cluster_ids: ClusterIdsQuery
) -> schemas.ShardRoots:
    """Returns each shard's Merkle root, computed from all batches that this reporter has. A cluster
    is listed only if it is due to be reported for this epoch."""
    found = await reporter_of(request).sharded_evidence.due_roots(
        {ClusterId(cluster_id) for cluster_id in cluster_ids}, Epoch(epoch)
    )
    return schemas.ShardRoots(
        clusters={
            str(cluster_id): {str(shard): to_hex(root) for shard, root in roots.items()}
            for cluster_id, roots in found.items()
        }
    )


@shards.get(
    _SHARD + "/roots/{root}",
    summary="List the sample batches used to compute a shard's Merkle root",
    response_class=Response,
    responses=documents(_BINARY, 400, 404, 422, 503),
)
async def get_batch_roots(
    request: Request, epoch: EpochPath, cluster_id: ClusterIdPath, shard: ShardPath, root: HashPath
) -> Response:
    """Returns the Merkle root of each batch's samples, as consecutive 32-byte values."""
    return Response(
        await _batch_roots(request, epoch, cluster_id, shard=shard, root=root), media_type=_BINARY
    )


@shards.get(
    _SHARD + "/roots/{root}/batches",
    summary="The sample batches used to compute a shard's Merkle root",
    response_class=Response,
    responses=documents(JSON_LINES, 400, 404, 422, 503),
)
async def get_shard_batches(
    request: Request, epoch: EpochPath, cluster_id: ClusterIdPath, shard: ShardPath, root: HashPath
) -> Response:
    """Returns the shard's signed batches, one per line. To recompute the shard, you need only these
    batches and the cluster's manifest."""
    selection = Selection(await _batch_roots(request, epoch, cluster_id, shard=shard, root=root))
    closer = reporter_of(request).shard_closer
    lines = await closer.batch_lines(ClusterId(cluster_id), Epoch(epoch), shard, selection)
    return Response(lines, media_type=JSON_LINES)


@shards.post(
    _SHARD + "/batches",
    summary="Get selected batches of a shard",
    response_class=Response,
    responses=documents(JSON_LINES, 400, 404, 413, 422, 503),
    openapi_extra=request_body({"type": "string", "format": "binary"}, _BINARY),
)
async def post_wanted_batches(
    request: Request, epoch: EpochPath, cluster_id: ClusterIdPath, shard: ShardPath
) -> Response:
    """Returns the requested signed batches, one per line. The body lists their sample roots: up to
    5,000, of 32 bytes each. The response ends at 32 MiB, so ask again for any missing batches."""
    roots = await read_body(request, 32 * MAX_BATCHES_ASKED)
    if len(roots) % 32:
        raise Malformed("body", roots, "a sequence of 32-byte Merkle roots")
    closer = reporter_of(request).shard_closer
    lines = await closer.batch_lines(ClusterId(cluster_id), Epoch(epoch), shard, Selection(roots))
    last_newline = lines.rfind(b"\n", 0, MAX_LINES_BYTES)
    return Response(lines[: last_newline + 1], media_type=JSON_LINES)


@shards.get(
    _SHARD + "/declarations",
    summary="Get the agents' signed confirmations that an hour's samples are complete",
    response_class=Response,
    responses=documents(JSON_LINES, 422, 503),
)
async def get_declarations(
    request: Request, epoch: EpochPath, cluster_id: ClusterIdPath, shard: ShardPath
) -> Response:
    """Returns each agent's first batch that declares the epoch complete, one per line."""
    _, end_ms = epoch_window_ms(Epoch(epoch))
    packed = await reporter_of(request).batches.declarations(ClusterId(cluster_id), shard, end_ms)
    return Response(json_lines(packed), media_type=JSON_LINES)


async def _batch_roots(
    request: Request, epoch: int, cluster_id: int, shard: int, root: str
) -> bytes:
    found = await reporter_of(request).closed_shards.part(
        "batch_roots", ClusterId(cluster_id), Epoch(epoch), shard, parse_digest(root, "root")
    )
    if found is None:
        raise NotFound(
            f"this reporter has no samples for shard {shard} with the Merkle root {root}",
            value=root,
        )
    return found
