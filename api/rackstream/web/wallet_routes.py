"""What the script `static/wallet.js` asks for: transactions to sign, and what they did."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any, Final

from fastapi import APIRouter, FastAPI, Request, Response
from fastapi.responses import JSONResponse
from fastapi.routing import APIRoute

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.domain.signing.codec import parse_address, parse_digest, to_hex
from rackstream.errors import (
    ChainError,
    Malformed,
    MistypedAddress,
    RackstreamError,
    Unavailable,
    UnknownCluster,
)
from rackstream.service.web.problems import problem, status_of
from rackstream.types import ClusterId
from rackstream.web.wallet_actions import Outcome, PreparedTransaction, WalletActions

_MAX_CLUSTER_ID: Final = 2**32 - 1


class ProblemRoute(APIRoute):
    """Returns errors as problem documents, whose `detail` the page shows."""

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        handle = super().get_route_handler()

        async def answer(request: Request) -> Response:
            try:
                return await handle(request)
            except RackstreamError as error:
                return problem(request, status_of(error), error.code, _words(error))

        return answer


router = APIRouter(prefix="/portfolio/{address}", route_class=ProblemRoute, include_in_schema=False)


def install(app: FastAPI, client: ChainClient, deployment: Deployment) -> None:
    """Add these routes to the pages."""
    app.state.wallet_actions = WalletActions(client, deployment)
    app.include_router(router)


@router.get("/claim")
async def get_claim(request: Request, address: str, clusters: str) -> Response:
    """The transaction that claims an account's income in these clusters."""
    actions: WalletActions = request.app.state.wallet_actions
    owner = parse_address(address, "address")
    return prepared(await actions.claim(owner, parse_clusters(clusters)))


@router.get("/payee")
async def get_payee(request: Request, address: str, clusters: str, payee: str) -> Response:
    """The transaction that changes where an account's claims in a cluster are paid to."""
    actions: WalletActions = request.app.state.wallet_actions
    owner, to = parse_address(address, "address"), parse_address(payee.strip(), "payee")
    return prepared(await actions.set_payee(owner, parse_clusters(clusters)[0], to))


@router.get("/transaction/{tx_hash}")
async def get_transaction(request: Request, address: str, tx_hash: str, clusters: str) -> Response:
    """What a transaction did; an empty object while it is not mined."""
    actions: WalletActions = request.app.state.wallet_actions
    owner, digest = parse_address(address, "address"), parse_digest(tx_hash, "transaction")
    return followed(await actions.outcome(owner, digest, parse_clusters(clusters)))


def followed(outcome: Outcome | None) -> Response:
    """What a transaction did, for the script."""
    if outcome is None:
        return _json({})
    return _json(
        {"block": outcome.block, "hasSucceeded": outcome.has_succeeded, "text": outcome.text}
    )


def prepared(transaction: PreparedTransaction) -> Response:
    """A transaction to sign, for the script."""
    return _json(
        {
            "to": transaction.to,
            "data": to_hex(transaction.data),
            "text": transaction.text,
            "isApproval": transaction.is_approval,
        }
    )


def _json(content: dict[str, object]) -> Response:
    return JSONResponse(content, headers={"Cache-Control": "no-store"})


def parse_clusters(text: str) -> list[ClusterId]:
    """Cluster ids, separated by commas."""
    parts = text.split(",")
    if not all(part.isascii() and part.isdecimal() and len(part) <= 10 for part in parts):
        raise Malformed("clusters", text, "cluster ids, separated by commas")
    ids = [ClusterId(int(part)) for part in dict.fromkeys(parts)]
    if max(ids) > _MAX_CLUSTER_ID:
        raise UnknownCluster(max(ids))
    return ids


def _words(error: RackstreamError) -> str:
    """An error as the page's reader understands it."""
    if isinstance(error, MistypedAddress):
        return f"This address has a typing error. {error.ADVICE}."
    if isinstance(error, Malformed):
        return f"This is not an address. Expected: {error.limit}."
    if isinstance(error, Unavailable | ChainError):
        return "The blockchain’s node did not answer as expected. Try again in a moment."
    return error.message
