"""Defines the endpoint from which keepers and lessees get lease statements."""

from typing import Annotated

from fastapi import APIRouter, Path, Query, Request

from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import JSON_SAFE_INTEGER, UINT32_MAX
from rackstream.kit.service.web.openapi import problems
from rackstream.oracle.server.http import schemas
from rackstream.oracle.server.http.routes import reporter_of

leases = APIRouter(tags=["leases"])


@leases.get(
    "/v1/leases/{id}/statement",
    summary="A signed statement of a lease's downtime",
    responses=problems(404, 422, 502, 503),
)
async def get_lease_statement(
    request: Request,
    lease_id: Annotated[
        int,
        Path(alias="id", ge=1, le=JSON_SAFE_INTEGER, description="The lease's id.", examples=[1]),
    ],
    until: Annotated[
        int,
        Query(
            ge=0,
            le=UINT32_MAX,
            description="Include only hours before this epoch (hours since 1970).",
        ),
    ] = UINT32_MAX,
) -> schemas.LeaseStatementModel:
    """Returns this reporter's signed statement of the GPU time that a lease did not receive. The
    statement covers up to 168 hours that are final on chain but not settled yet. Given the same
    statement from a quorum of reporters, `Leases.settle` refunds the rent for the missing time.

    The signature is EIP-712, in the domain ("Rackstream Leases", "1", chain id, Leases):
    `Statement(uint256 leaseId,uint32 fromEpoch,uint32 untilEpoch,uint64 missingGpuSeconds)`.

    | status | `code` | cause |
    |---|---|---|
    | 404 | `not-found`, `unknown-lease` | the deployment has no leases, or not this one |
    | 404 | `nothing-to-state` | no unsettled final hour, or no samples for the first such hour |
    | 503 | `signer-refused` | the remote signer does not sign statements |
    """
    reporter = reporter_of(request)
    statement, signature = await reporter.lease_statements.sign(lease_id, until)
    return schemas.LeaseStatementModel(
        **statement._asdict(), reporter=reporter.address, signature=to_hex(signature)
    )
