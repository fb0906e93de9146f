"""Defines the endpoints that accept samples, on a reporter and on its ingestion workers."""

import json
from collections import Counter
from collections.abc import Sequence
from typing import Any, Final, Protocol

from fastapi import APIRouter, Request, Response

from rackstream.domain.errors import Oversized, RackstreamError
from rackstream.domain.telemetry.samples import BATCH_ADAPTER
from rackstream.domain.types import MAX_BATCH_BYTES, MAX_BULK_BATCHES, MAX_BULK_BYTES
from rackstream.kit.service.web.openapi import documents, problems, read_body, request_body
from rackstream.kit.service.web.problems import problem_members
from rackstream.oracle.server.http import responses, schemas
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.samples.ingest import Accepted, Ingest, Outcome

JSON_LINES: Final = "application/x-ndjson"

samples = APIRouter(tags=["agents"])


class Receiver(Protocol):
    """The attributes of `app.state.reporter` that these endpoints need."""

    ingest: Ingest
    metrics: Metrics

    def require_started(self) -> None: ...


_BATCH_SCHEMA = BATCH_ADAPTER.json_schema(ref_template="#/components/schemas/{model}")
BATCH_DEFINITIONS: Final[dict[str, Any]] = _BATCH_SCHEMA.pop("$defs", {})
"""The schemas that the batch's schema refers to. They become OpenAPI components."""


@samples.post(
    "/v1/samples",
    summary="Submit a signed batch of samples",
    response_model=schemas.BatchReceipt,
    responses=problems(400, 403, 404, 409, 413, 422, 429, 503),
    openapi_extra=request_body(
        _BATCH_SCHEMA,
        example={
            "clusterId": 1,
            "agent": "0x70997970C51812dc3A010C7d01b50e0d17dc79C8",
            "sequence": 7,
            "throughMs": 1_700_003_600_000,
            "energySource": "metered",
            "samples": [
                {
                    "gpu": "0x" + "5d" * 32,
                    "atMs": 1_700_003_543_000,
                    "busyBps": 8_000,
                    "billableBps": 8_000,
                    "energyMj": 912_345_678,
                    "xid": 0,
                }
            ],
            "signature": "0x" + "1c" * 65,
        },
    ),
)
async def post_samples(request: Request) -> Response:
    """The reporter answers after it has stored the batch durably. Sending the same batch again is
    safe, and gets the same answer.

    At most 2 MiB and 10,000 samples. The signature is EIP-712, in the domain ("Rackstream Agent",
    "1", chain id, MetricsOracle): `SampleBatch(uint32 clusterId,address agent,uint64
    sequence,uint64 throughMs,uint8 energySource,bytes32 samplesRoot)`. Its signer must be
    registered on chain for every GPU in the batch. `samplesRoot` is the root of OpenZeppelin's
    standard Merkle tree over the samples; docs/oracle.md specifies it, with a program.

    The example shows the format only, and is refused: a signature is valid for one deployment. To
    post without signing, use `/v1/readings` of an agent with the source `push`.

    | status | `code` | cause |
    |---|---|---|
    | 400 | `malformed` | not JSON, or a field has the wrong format |
    | 403 | `wrong-agent` | a GPU is registered to another agent |
    | 404 | `unknown-gpu`, `unknown-cluster` | the GPU or cluster is not registered |
    | 409 | `sequence-reused` | another batch has this sequence number |
    | 413 | `oversized` | the batch exceeds a limit |
    | 422 | `bad-signature` | the batch was changed, or the agent did not sign it |
    | 422 | `in-the-future` | a time is more than 60 s ahead of the reporter's clock |
    | 422 | `backdated` | all samples are from epochs that are already closed |
    | 422 | `not-measured-yet` | all samples are from before the cluster's first epoch |
    | 422 | `out-of-range`, `incoherent`, `duplicated` | invalid value |
    | 429 | `overloaded` | too many batches wait, or this agent sends too much: try again |
    | 503 | `gpu-set-unknown`, `chain-unavailable`, `store-unavailable` | temporary: try again |
    """
    (outcome,) = await _submit(request, is_bulk=False)
    if not isinstance(outcome, Accepted):
        raise outcome
    return Response(json.dumps(responses.receipt(outcome)), media_type="application/json")


@samples.post(
    "/v1/samples/bulk",
    summary="Submit many signed batches",
    response_class=Response,
    responses=documents(JSON_LINES, 400, 413, 429, 503),
    openapi_extra=request_body({"type": "string"}, JSON_LINES),
)
async def post_bulk(request: Request) -> Response:
    """Send one batch per line, at most 1,000 batches and 8 MiB. Each batch is handled as in `POST
    /v1/samples`, so a bad one does not affect the others.

    The answer has one line per batch, in the same order. Each line is a receipt or an error. Its
    `status` is the HTTP status that the batch would get if it were sent alone.
    """
    lines = []
    for outcome in await _submit(request, is_bulk=True):
        if isinstance(outcome, Accepted):
            lines.append({"status": 200, **responses.receipt(outcome)})
        else:
            lines.append(problem_members(outcome))
    return Response("".join([json.dumps(line) + "\n" for line in lines]), media_type=JSON_LINES)


async def _submit(request: Request, *, is_bulk: bool) -> Sequence[Outcome]:
    receiver: Receiver = request.app.state.reporter
    receiver.require_started()
    bodies: list[bytes] = []
    try:
        if is_bulk:
            bodies = _lines(await read_body(request, MAX_BULK_BYTES))
        else:
            bodies = [await read_body(request, MAX_BATCH_BYTES)]
        outcomes = await receiver.ingest.submit(bodies)
    except RackstreamError as error:
        receiver.metrics.batch(error.code, count=max(len(bodies), 1))
        raise
    _count_outcomes(receiver.metrics, outcomes)
    return outcomes


def _count_outcomes(metrics: Metrics, outcomes: Sequence[Outcome]) -> None:
    samples_stored = 0
    counts: Counter[str] = Counter()
    for outcome in outcomes:
        if not isinstance(outcome, Accepted):
            counts[outcome.code] += 1
        elif outcome.is_new:
            counts["stored"] += 1
            samples_stored += outcome.batch.sample_count
        else:
            counts["duplicate"] += 1
    for label, count in counts.items():
        sample_count = samples_stored if label == "stored" else 0
        metrics.batch(label, sample_count, count)


def _lines(body: bytes) -> list[bytes]:
    body = body.removesuffix(b"\n")
    count = body.count(b"\n") + 1
    if count > MAX_BULK_BATCHES:
        raise Oversized("sample batches in one request", count, MAX_BULK_BATCHES)
    return body.split(b"\n")
