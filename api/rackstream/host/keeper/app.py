"""Wraps the keeper in a web application that serves its health checks and metrics."""

from typing import Final

from fastapi import APIRouter, FastAPI, Request, Response
from fastapi.responses import JSONResponse

from rackstream.host.keeper.keeper import Keeper
from rackstream.kit.service.metrics import CONTENT_TYPE
from rackstream.kit.service.web.application import get_livez, make_app
from rackstream.kit.service.web.openapi import documents

_DESCRIPTION: Final = """
Distributes clusters' income, forwards stuck payments, applies new specifications and finalises
measured metrics when nobody else does. The endpoints are for whoever runs it.
"""

operations = APIRouter(tags=["operations"])


def create_app(keeper: Keeper) -> FastAPI:
    app = make_app(
        title="Rackstream keeper",
        summary="Sends the platform's routine transactions, which need no special role.",
        description=_DESCRIPTION,
        tags=[{"name": "operations", "description": "Health and metrics."}],
        routers=(operations,),
    )
    app.state.keeper = keeper
    return app


operations.get("/livez", summary="Liveness")(get_livez)


@operations.get("/readyz", summary="Readiness", responses={503: {}})
async def get_readyz(request: Request) -> Response:
    """Returns 200 if the database, chain and disk work, the account can pay for gas, and enough
    reporters are known to settle the open leases. Otherwise returns 503 with the reasons.
    `warnings` lists pauses, and problems with loans, consents and leases, which do not stop the
    keeper. `isOverBudget` is true while the daily gas budget is used up."""
    keeper: Keeper = request.app.state.keeper
    failures = await keeper.failures()
    return JSONResponse(
        {
            "isReady": not failures,
            "keeper": keeper.address,
            "failures": failures,
            "warnings": keeper.warnings,
            "isOverBudget": keeper.is_over_budget,
        },
        status_code=503 if failures else 200,
    )


@operations.get(
    "/metrics",
    summary="Prometheus metrics",
    responses=documents("text/plain"),
    response_class=Response,
)
async def get_metrics(request: Request) -> Response:
    keeper: Keeper = request.app.state.keeper
    return Response(keeper.metrics.text(), media_type=CONTENT_TYPE)
