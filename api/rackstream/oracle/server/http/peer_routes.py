"""Defines the endpoints for other reporters. Nothing here is secret; peers verify every answer."""

from typing import Annotated

from fastapi import APIRouter, Path, Query, Request, Response
from pydantic import Field

from rackstream.domain.errors import NotFound
from rackstream.domain.signing.codec import parse_digest, to_hex
from rackstream.domain.telemetry.packed_batches import json_lines
from rackstream.domain.types import UINT32_MAX, ClusterId, Epoch
from rackstream.kit.service.web.openapi import documents, problems, read_body, request_body
from rackstream.oracle.server.http import responses, schemas
from rackstream.oracle.server.http.routes import EpochPath, reporter_of
from rackstream.oracle.server.peers.client import MAX_CLUSTERS_ASKED
from rackstream.oracle.server.peers.proposals import MAX_PROPOSAL_BYTES

peers = APIRouter(prefix="/v1/peer", tags=["peers"])

HashPath = Annotated[
    str,
    Path(
        description="A 32-byte hash, as 0x and 64 hexadecimal digits.",
        examples=["0x" + "5d" * 32],
        # For the documentation only: `parse_digest` checks it, so that the error is `malformed`.
        json_schema_extra={"pattern": "^0x[0-9a-fA-F]{64}$"},
    ),
]

ClusterIdsQuery = Annotated[
    list[Annotated[int, Field(ge=1, le=UINT32_MAX)]],
    Query(
        alias="clusterId",
        min_length=1,
        max_length=MAX_CLUSTERS_ASKED,
        description="A cluster's id. Repeat the parameter for each cluster.",
        examples=[[1, 2]],
    ),
]


@peers.get(
    "/epochs/{epoch}/batches",
    summary="List an hour's batches of GPU samples",
    responses=problems(422, 503),
)
async def get_batch_ids(
    request: Request,
    epoch: EpochPath,
    cluster_ids: ClusterIdsQuery,
) -> schemas.BatchIds:
    """Lists the ids of the batches needed to compute an epoch, in one list for all requested
    clusters. These are the batches with samples from the epoch or the 300 s before it, and for each
    agent the first batch that declares the epoch complete."""
    clusters = {ClusterId(cluster_id) for cluster_id in cluster_ids}
    held = await reporter_of(request).listed_evidence.inventory(clusters, Epoch(epoch))
    return schemas.BatchIds(
        batch_ids=[to_hex(batch_id) for ids in held.values() for batch_id in ids]
    )


@peers.get(
    "/batches/{batchId}",
    summary="Get a signed batch of GPU samples",
    response_class=Response,
    responses=documents("application/json", 400, 404, 422, 503),
)
async def get_batch(
    request: Request, batch_id: Annotated[HashPath, Path(alias="batchId")]
) -> Response:
    """Returns a signed batch as canonical JSON. Batches of clusters with over 4,096 GPUs are later
    compressed together. From then on, they can be fetched only by shard."""
    wanted = parse_digest(batch_id, "batchId")
    packed = await reporter_of(request).batches.packed([wanted])
    if wanted not in packed:
        raise NotFound(f"this reporter has no sample batch {batch_id}", value=batch_id)
    return Response(json_lines(packed[wanted]).rstrip(), media_type="application/json")


@peers.get(
    "/epochs/{epoch}/signatures",
    summary="List this reporter's signatures for an hour",
    responses=problems(422, 503),
)
async def get_signatures(
    request: Request,
    epoch: EpochPath,
    reporter_set_id: Annotated[int, Query(alias="reporterSetId", ge=0, le=UINT32_MAX)],
) -> schemas.SignedRoots:
    """Lists this reporter's signatures for an epoch. If a proposer fails, the next proposer uses
    these signatures to finish the same report."""
    signed = await reporter_of(request).report_signer.signed_in(reporter_set_id, Epoch(epoch))
    return schemas.SignedRoots(
        signatures=[
            schemas.SignedRootModel(
                root=to_hex(report.root),
                round=report.round,
                signature=to_hex(report.signature),
            )
            for report in signed
        ]
    )


@peers.get(
    "/epochs/{epoch}/claims",
    summary="List all claims (signed reports) known for an hour",
    responses=problems(422, 503),
)
async def get_claims(
    request: Request,
    epoch: EpochPath,
    reporter_set_id: Annotated[int, Query(alias="reporterSetId", ge=0, le=UINT32_MAX)],
) -> schemas.Claims:
    """Lists the signed reports that this reporter has seen for an epoch. Peers compare them to
    catch a reporter that signs two different reports in one round."""
    detector = reporter_of(request).equivocation_detector
    reports = await detector.signed_reports(reporter_set_id, Epoch(epoch))
    return schemas.Claims(claims=[responses.claim(report) for report in reports])


@peers.get(
    "/proposals/{root}",
    summary="Get the clusters in a proposed report that this reporter signed",
    response_class=Response,
    responses=documents("application/json", 400, 404, 422, 503),
)
async def get_proposal(request: Request, root: HashPath) -> Response:
    """Returns a stored proposal: each cluster's batches, sample root and metrics."""
    content = await reporter_of(request).agreements.proposal(parse_digest(root, "root"))
    if content is None:
        raise NotFound(f"this reporter has no proposed report with the root {root}", value=root)
    return Response(content, media_type="application/json")


@peers.post(
    "/proposals",
    summary="Propose a report and request a signature",
    responses=problems(400, 409, 413, 422, 503),
    openapi_extra=request_body(
        {"type": "object"},
        example={
            "reporterSetId": 1,
            "epoch": 472_222,
            "round": 0,
            "rulesVersion": 1,
            "root": "0x" + "5d" * 32,
            "clusters": [
                {
                    "clusterId": 1,
                    "batchIds": ["0x" + "5d" * 32],
                    "sampleRoot": "0x" + "5d" * 32,
                    "figures": "1461501637330902918203684832716283019655932542976",
                }
            ],
            "signature": "0x" + "1c" * 65,
        },
    ),
)
async def post_proposal(request: Request) -> schemas.ProposalAnswer:
    """The reporter recomputes the proposed report from the batches, and signs if it matches.

    Otherwise it answers 409 with a `reason`: `wrong-set`, `not-a-reporter`, `not-proposer`,
    `not-over`, `wrong-round`, `not-next`, `other-rules`, `omitted`, `unknown-batch`, `not-closed`,
    `differs` or `signed-another`. `isPassing` is true if the reason is temporary, so a retry may
    succeed.
    """
    reporter = reporter_of(request)
    signature = await reporter.proposal_validator.answer(
        await read_body(request, MAX_PROPOSAL_BYTES)
    )
    return schemas.ProposalAnswer(reporter=reporter.address, signature=to_hex(signature))
