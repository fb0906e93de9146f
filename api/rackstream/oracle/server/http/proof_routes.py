"""Defines the endpoints for challenges, for chips' proofs, and for listing GPUs without a proof."""

from typing import Annotated, Final

from fastapi import APIRouter, Path, Query, Request, Response
from pydantic import Field

from rackstream.base.schemas import Account, Hash, Model
from rackstream.domain.attestation.proofs import MAX_PROOF_BYTES
from rackstream.domain.errors import InTheFuture, NotFound, Oversized
from rackstream.domain.signing.codec import parse_digest, to_address, to_hex
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.roster import SHARDS
from rackstream.domain.telemetry.shards import split_roots
from rackstream.domain.types import UINT32_MAX, ClusterId, Epoch
from rackstream.kit.service.web.openapi import documents, problems, read_body, request_body
from rackstream.oracle.server.http.peer_routes import HashPath
from rackstream.oracle.server.http.routes import ClusterIdPath, EpochPath, reporter_of
from rackstream.oracle.server.http.sample_routes import JSON_LINES
from rackstream.oracle.server.http.shard_routes import ShardPath, get_shard_batches
from rackstream.oracle.server.samples.workers import LARGE_GPUS

proofs = APIRouter()

_ROOT: Final = "/v1/peer/epochs/{epoch}/clusters/{id}/shards/{shard}/roots/{root}"
_BINARY: Final = "application/octet-stream"
_PDI: Final = "^[0-9A-F]{16}$"


class Challenge(Model):
    """A reporter's signature of an epoch number. Agents derive the chips' nonce from such
    signatures."""

    epoch: int
    reporter: Account
    signature: str = Field(
        description="The reporter's EIP-712 signature of `Challenge(uint32 epoch)`."
    )
    is_needed: bool = Field(description="Whether the cluster must send hardware proofs.")
    spread_ms: int = Field(
        description="The period over which agents should stagger their hardware proofs, in"
        " milliseconds."
    )


class ReportVerdict(Model):
    """The result of verifying one chip's attestation report."""

    gpu_id: Hash
    refusal: str | None = Field(description="Why the GPU's proof was refused; null if it is valid.")


class ProofReceipt(Model):
    """Confirms that this reporter has stored the proof."""

    id: Hash
    reports: list[ReportVerdict]


class UnprovenGpu(Model):
    """A GPU whose samples do not count in an hour."""

    gpu_id: Hash
    uuid: str | None = Field(description="The GPU's UUID; null in a cluster of over 4,096 GPUs.")
    agent: Account
    reason: str


class UnprovenGpus(Model):
    """A cluster's GPUs whose samples do not count in an hour."""

    cluster_id: int
    epoch: int
    is_attested: bool = Field(
        description="Whether the cluster's GPUs need hardware proofs to count as available."
    )
    gpus: list[UnprovenGpu]


class HeldChip(Model):
    """A chip, and the only cluster that it counts for."""

    pdi: str
    cluster_id: int
    gpu_id: Hash
    since_epoch: int
    proof_id: Hash = Field(
        description="The id of the hardware proof that assigned this GPU chip to the cluster."
    )


class HeldChips(Model):
    """The requested chips that currently count for a cluster."""

    chips: list[HeldChip]


@proofs.get(
    "/v1/challenges/{epoch}",
    tags=["agents"],
    summary="This reporter's hardware attestation challenge for an hour",
    responses=problems(404, 422, 503),
)
async def get_challenge(
    request: Request,
    epoch: EpochPath,
    cluster_id: Annotated[int | None, Query(alias="clusterId", ge=1, le=UINT32_MAX)] = None,
) -> Challenge:
    """Returns this reporter's challenge for an hour. It fails with `in-the-future` before the hour
    begins, and with `backdated` from two hours after the hour ends."""
    reporter = reporter_of(request)
    is_needed = True
    spread_ms = 0
    signature = await reporter.proof_intake.challenge(Epoch(epoch))
    if cluster_id is not None:
        is_needed, spread_ms = await reporter.proof_intake.need(ClusterId(cluster_id), Epoch(epoch))
    return Challenge(
        epoch=epoch,
        reporter=reporter.address,
        signature=to_hex(signature),
        is_needed=is_needed,
        spread_ms=spread_ms,
    )


@proofs.post(
    "/v1/proofs",
    tags=["agents"],
    summary="Submit a hardware proof of an agent's GPUs for an hour",
    responses=problems(400, 403, 404, 413, 422, 429, 503),
    openapi_extra=request_body({"type": "object"}),
)
async def post_proof(request: Request) -> ProofReceipt:
    """Verifies a proof and stores it durably before responding. If a chip's report is invalid,
    only that GPU stays unproven. `domain/attestation/proofs.py` has the format.

    | status | `code` | cause |
    |---|---|---|
    | 403 | `wrong-agent` | none of the proof's GPUs is in service under this agent |
    | 413 | `oversized` | more than 64 reports or 1 MiB |
    | 422 | `too-few-challenges` | at most a third of the hour's reporters signed the challenges |
    | 422 | `backdated` | the hour is reported, or ended more than two hours ago |
    | 422 | `incoherent` | the cluster is not attested or not measured in this hour |
    | 429 | `overloaded` | a GPU is in eight proofs of this hour, or too many proofs wait |
    """
    body = await read_body(request, MAX_PROOF_BYTES)
    judged = await reporter_of(request).proof_intake.submit(body)
    return ProofReceipt(
        id=to_hex(judged.id),
        reports=[
            ReportVerdict(gpu_id=to_hex(verdict.gpu_id), refusal=verdict.refusal or None)
            for verdict in judged.verdicts
        ],
    )


@proofs.get(
    "/v1/clusters/{id}/unproven/{epoch}",
    tags=["clusters"],
    summary="The GPUs without an accepted hardware proof in an hour, with the reasons",
    responses=problems(404, 413, 422, 503),
)
async def get_unproven(
    request: Request,
    cluster_id: ClusterIdPath,
    epoch: EpochPath,
    shard: Annotated[int | None, Query(ge=0, lt=SHARDS)] = None,
) -> UnprovenGpus:
    """Lists the GPUs for which this reporter has no valid proof. Proofs can still arrive until the
    hour is reported. Clusters of over 4,096 GPUs are listed one `shard` at a time. A GPU's shard is
    the first byte of its agent's address."""
    reporter = reporter_of(request)
    hour = (ClusterId(cluster_id), Epoch(epoch))
    now = reporter.current_epoch()
    if epoch > now:
        error = InTheFuture("epoch", epoch * EPOCH_MS, now * EPOCH_MS)
        error.reword(f"epoch {epoch} is in the future: the current one is {now}")
        raise error
    if not await reporter.admissions.are_needed(*hour):
        return UnprovenGpus(cluster_id=cluster_id, epoch=epoch, is_attested=False, gpus=[])
    roster = await reporter.manifests.roster(*hour)
    is_large = len(roster) > LARGE_GPUS
    if is_large and shard is None:
        raise Oversized(
            "GPUs to list at once",
            len(roster),
            LARGE_GPUS,
            advice="Request one part at a time with the `shard` parameter",
        )
    shards = roster.shards if shard is None else [shard]
    reasons = await reporter.admissions.unproven(*hour, roster, shards)
    names = {}
    if not is_large:
        names = {gpu.gpu_id: gpu.uuid for gpu in await reporter.manifests.at(*hour)}
    gpus = [
        UnprovenGpu(
            gpu_id=to_hex(row.gpu_id),
            uuid=names.get(row.gpu_id),
            agent=to_address(row.agent),
            reason=reasons[row.gpu_id],
        )
        for number in shards
        for row in roster.shard(number)
        if row.gpu_id in reasons
    ]
    return UnprovenGpus(cluster_id=cluster_id, epoch=epoch, is_attested=True, gpus=gpus)


@proofs.get(
    "/v1/chips",
    tags=["clusters"],
    summary="List the GPU chips that clusters have claimed",
    responses=problems(422, 503),
)
async def get_chips(
    request: Request,
    pdi: Annotated[list[Annotated[str, Field(pattern=_PDI)]], Query(max_length=256)],
) -> HeldChips:
    """Looks up which cluster each chip currently counts for. Unclaimed chips are left out. At most
    256 chips per request."""
    reporter = reporter_of(request)
    return HeldChips(
        chips=[
            HeldChip(
                pdi=claim.pdi,
                cluster_id=claim.cluster_id,
                gpu_id=to_hex(claim.gpu_id),
                since_epoch=claim.epoch,
                proof_id=to_hex(claim.proof_id),
            )
            for claim in await reporter.admissions.holders(pdi, reporter.current_epoch())
        ]
    )


@proofs.get(
    "/v1/chips/{pdi}",
    tags=["clusters"],
    summary="The cluster that has claimed a GPU chip",
    responses=problems(404, 422, 503),
)
async def get_chip(request: Request, pdi: Annotated[str, Path(pattern=_PDI)]) -> HeldChip:
    """Returns the cluster that the chip currently counts for, or 404 if there is none."""
    held = await get_chips(request, [pdi])
    if not held.chips:
        raise NotFound(f"no cluster has claimed the GPU chip {pdi}", value=pdi)
    return held.chips[0]


@proofs.get(
    "/v1/peer/proofs/{id}",
    tags=["peers"],
    summary="Get a signed hardware proof",
    response_class=Response,
    responses=documents("application/json", 400, 404, 422, 503),
)
async def get_proof(
    request: Request, proof_id: Annotated[str, Path(alias="id", max_length=66)]
) -> Response:
    """Returns a stored proof by its id, which is the digest that the agent signed."""
    bodies = await reporter_of(request).proofs.bodies([parse_digest(proof_id, "id")])
    if not bodies:
        raise NotFound(f"this reporter has no hardware proof {proof_id}", value=proof_id)
    return Response(bodies[0], media_type="application/json")


@proofs.get(
    _ROOT + "/proof-ids",
    tags=["peers"],
    summary="List the hardware proofs used to compute a shard's Merkle root",
    response_class=Response,
    responses=documents(_BINARY, 400, 422, 503),
)
async def get_proof_ids(
    request: Request, epoch: EpochPath, cluster_id: ClusterIdPath, shard: ShardPath, root: HashPath
) -> Response:
    """Returns the 32-byte ids of the proofs from which a shard's root was computed. If several GPUs
    claim one chip, the older proofs that decide the claim are included. The response is empty for
    an unknown root."""
    found = await reporter_of(request).closed_shards.part(
        "proof_ids", ClusterId(cluster_id), Epoch(epoch), shard, parse_digest(root, "root")
    )
    return Response(found or b"", media_type=_BINARY)


@proofs.get(
    _ROOT + "/proofs",
    tags=["peers"],
    summary="The hardware proofs and sample batches used to compute a shard's Merkle root",
    response_class=Response,
    responses=documents(JSON_LINES, 400, 404, 422, 503),
)
async def get_shard_proofs(
    request: Request, epoch: EpochPath, cluster_id: ClusterIdPath, shard: ShardPath, root: HashPath
) -> Response:
    """Returns a shard's signed proofs, an empty line, and its signed batches, one per line. Both
    come in one response so that they match. Another reporter may have computed the same root from
    different proofs and batches."""
    batches = await get_shard_batches(request, epoch, cluster_id, shard=shard, root=root)
    ids = (await get_proof_ids(request, epoch, cluster_id, shard=shard, root=root)).body
    bodies = await reporter_of(request).proofs.bodies(split_roots(bytes(ids)))
    return Response(b"\n".join(bodies) + b"\n\n" + batches.body, media_type=JSON_LINES)
