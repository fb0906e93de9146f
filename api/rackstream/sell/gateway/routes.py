"""Defines the endpoints for paid inference, payment channels and monitoring."""

import asyncio
from contextlib import suppress
from typing import Annotated, Any, Final
from urllib.parse import quote

from fastapi import APIRouter, Path, Request, Response, Security
from fastapi.responses import JSONResponse
from fastapi.security import HTTPBearer

from rackstream.domain.errors import BadApiKey, ChainError, NotFound, PaymentRefused, Unavailable
from rackstream.domain.payments.prices import MAX_MODEL_CHARS
from rackstream.domain.payments.vouchers import MAX_USD6
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.types import Address
from rackstream.kit.service.metrics import CONTENT_TYPE
from rackstream.kit.service.web.application import get_livez
from rackstream.kit.service.web.direct_routes import Endpoints
from rackstream.kit.service.web.openapi import documents, problems, read_body
from rackstream.kit.service.web.rate_limit import mark_unpaid
from rackstream.sell.gateway.answering import answer, parse_request, regions_of
from rackstream.sell.gateway.billing.credentials import api_key_of
from rackstream.sell.gateway.errors import PayerRefused, UnknownModel
from rackstream.sell.gateway.gateway import Gateway
from rackstream.sell.gateway.inference.discovery import example_request
from rackstream.sell.gateway.inference.fleet import ServedModel
from rackstream.sell.gateway.inference.request import MAX_BODY_BYTES, OTHER_RERANK_PATHS, Endpoint
from rackstream.sell.gateway.inference.upstream import ServerState
from rackstream.sell.gateway.vouchers.ledger import Channel

_ADDRESS: Final = "^0x[0-9a-fA-F]{40}$"

inference = APIRouter(tags=["inference"], responses=problems(429))
payments = APIRouter(tags=["payment"], responses=problems(429))
operations = APIRouter(tags=["operations"])

_ANSWERS: Final[dict[int | str, dict[str, Any]]] = {
    200: {"content": {"application/json": {}, "text/event-stream": {}}}
}


def _paid_body(endpoint: Endpoint) -> dict[str, Any]:
    """Describe a paid endpoint's request for OpenAPI, with the tag that x402 directories read."""
    example = example_request(endpoint, "rackstream-ngram")
    schema = {
        "type": "object",
        "required": list(example),
        "properties": {"model": {"type": "string", "minLength": 1, "maxLength": 128}},
        "example": example,
    }
    return {
        "requestBody": {"required": True, "content": {"application/json": {"schema": schema}}},
        "x-payment-info": {"protocols": ["x402"], "pricingMode": "quote"},
    }


def _paid(endpoint: Endpoint) -> dict[str, Any]:
    responses = _ANSWERS | problems(400, 401, 402, 403, 404, 413, 422, 429, 502, 503)
    return {"responses": responses, "openapi_extra": _paid_body(endpoint)}


def gateway_of(request: Request) -> Gateway:
    """Return the application's gateway. Raises NotStarted while it is starting."""
    gateway: Gateway = request.app.state.gateway
    gateway.require_started()
    return gateway


@inference.post(Endpoint.CHAT, summary="Create a chat completion", **_paid(Endpoint.CHAT))
async def post_chat(request: Request) -> Response:
    """Implements OpenAI's chat completions, with streaming. An unpaid request gets status 402, with
    the ways to pay."""
    return await answer(request, gateway_of(request), Endpoint.CHAT)


@inference.post(Endpoint.RESPONSES, summary="Create a response", **_paid(Endpoint.RESPONSES))
async def post_responses(request: Request) -> Response:
    """Implements OpenAI's Responses API, with streaming and client-side tools. Nothing is stored,
    so each request must contain the whole conversation."""
    return await answer(request, gateway_of(request), Endpoint.RESPONSES)


@inference.post(Endpoint.MESSAGES, summary="Create a message", **_paid(Endpoint.MESSAGES))
async def post_messages(request: Request) -> Response:
    """Implements Anthropic's Messages API, with streaming, tools and Anthropic's error format."""
    return await answer(request, gateway_of(request), Endpoint.MESSAGES)


@inference.post(
    "/v1/messages/count_tokens",
    summary="Count a message's input tokens",
    responses=problems(400, 404, 413, 503),
    openapi_extra={"requestBody": _paid_body(Endpoint.MESSAGES)["requestBody"]},
)
async def post_count_tokens(request: Request) -> dict[str, int]:
    """Returns the model server's token count, or an estimate if it cannot count. This is free."""
    return {"input_tokens": await _count(request, Endpoint.MESSAGES)}


@inference.post(
    "/v1/responses/input_tokens",
    summary="Count a response's input tokens",
    responses=problems(400, 404, 413, 422, 503),
    openapi_extra={"requestBody": _paid_body(Endpoint.RESPONSES)["requestBody"]},
)
async def post_input_tokens(request: Request) -> dict[str, Any]:
    """Returns the model server's token count, or an estimate if it cannot count. This is free."""
    tokens = await _count(request, Endpoint.RESPONSES)
    return {"object": "response.input_tokens", "input_tokens": tokens}


async def _count(request: Request, endpoint: Endpoint) -> int:
    gateway = gateway_of(request)
    mark_unpaid(request)
    asked = await parse_request(gateway, endpoint, await read_body(request, MAX_BODY_BYTES))
    return await gateway.serving.estimate_input(asked, regions_of(request.headers))


@inference.post(
    Endpoint.COMPLETIONS, summary="Create a text completion", **_paid(Endpoint.COMPLETIONS)
)
async def post_completions(request: Request) -> Response:
    """Implements OpenAI's text completions, with streaming."""
    return await answer(request, gateway_of(request), Endpoint.COMPLETIONS)


@inference.post(Endpoint.EMBEDDINGS, summary="Create embeddings", **_paid(Endpoint.EMBEDDINGS))
async def post_embeddings(request: Request) -> Response:
    """Implements OpenAI's embeddings API."""
    return await answer(request, gateway_of(request), Endpoint.EMBEDDINGS)


@inference.post(Endpoint.RERANK, summary="Rerank documents", **_paid(Endpoint.RERANK))
async def post_rerank(request: Request) -> Response:
    """Scores `documents` by their relevance to `query`, as vLLM and llama.cpp do. `/rerank` and
    `/v2/rerank` are the same endpoint."""
    return await answer(request, gateway_of(request), Endpoint.RERANK)


PAID_ENDPOINTS: Final[Endpoints] = {
    Endpoint.CHAT: post_chat,
    Endpoint.RESPONSES: post_responses,
    Endpoint.MESSAGES: post_messages,
    Endpoint.COMPLETIONS: post_completions,
    Endpoint.EMBEDDINGS: post_embeddings,
    Endpoint.RERANK: post_rerank,
    **dict.fromkeys(OTHER_RERANK_PATHS, post_rerank),
}

_UNSOLD: Final = {
    "/v1/audio/speech": "audio",
    "/v1/audio/transcriptions": "audio",
    "/v1/audio/translations": "audio",
    "/v1/images/generations": "image generation",
    "/v1/images/edits": "image generation",
    "/v1/images/variations": "image generation",
    "/v1/batches": "the Batch API",
    "/v1/messages/batches": "the Batch API",
    "/v1/files": "file uploads or the Batch API",
}


async def post_unsold(request: Request) -> Response:
    raise NotFound(f"this gateway does not offer {_UNSOLD[request.scope['path']]}")


UNSOLD_ENDPOINTS: Final[Endpoints] = dict.fromkeys(_UNSOLD, post_unsold)


@inference.get(
    "/v1/models", summary="List models, clusters and current prices", responses=problems(401, 503)
)
async def get_models(request: Request) -> dict[str, Any]:
    """Lists each cluster's current price, in 10⁻⁶ dollars per million tokens. The price moves with
    the load, between the floor and the ceiling of the operator's signed quote. `kind` is chat,
    embedding or rerank. `contextLength` is the shortest context among the model's servers. Both are
    null until a server reports them. If the model's owner has signed a statement, `reportedWeights`
    is the digest of the weights that the cluster's server says it runs. `gateway` is the account
    for which session keys are authorised.

    `inputModalities` has `image` if the model reads images. A model that is unhealthy on all of its
    servers is not listed.

    An API key is optional. If one is sent, it is checked, because clients test their keys here.
    """
    gateway = gateway_of(request)
    if key := api_key_of(request.headers):
        with suppress(Unavailable, ChainError):
            channel = await _channel(request, key.payer, key.signer.address)
            channel.require_api_key()
    models = [_model(gateway, model) for model in gateway.fleet.healthy_models()]
    return {"object": "list", "data": models, "gateway": gateway.address}


_ModelName = Annotated[
    str,
    Path(
        alias="id",
        min_length=1,
        max_length=MAX_MODEL_CHARS,
        description="The model's name; may contain slashes.",
    ),
]


@inference.get(
    "/v1/models/{id:path}/statement",
    summary="Get the owner's signed statement about a model",
    responses=problems(404, 422, 503),
)
async def get_statement(request: Request, model: _ModelName) -> dict[str, Any]:
    """Returns the model owner's signed statement about weights, licence, training data and
    evaluations. The gateway checks the owner and the weights against the ModelRegistry contract. It
    does not check the other claims."""
    gateway = gateway_of(request)
    if f"{model}/statement" in gateway.fleet.models:
        # The path names a model whose own name ends with "/statement".
        return _model(gateway, f"{model}/statement")
    if model not in gateway.fleet.models:
        raise UnknownModel(model, sorted(gateway.fleet.models))
    signed = gateway.fleet.statements.get(model)
    if signed is None:
        raise NotFound(
            f"the owner of {model!r} has published no statement about the model", value=model
        )
    return signed.to_json()


@inference.get("/v1/models/{id:path}", summary="Get a model", responses=problems(404, 422, 503))
async def get_model(request: Request, model: _ModelName) -> dict[str, Any]:
    """Returns one model's clusters and prices, in the same format as `/v1/models`."""
    gateway = gateway_of(request)
    if model not in gateway.fleet.models:
        raise UnknownModel(model, sorted(gateway.fleet.models))
    return _model(gateway, model)


def _model(gateway: Gateway, model: str) -> dict[str, Any]:
    served_models = gateway.fleet.models[model]
    reports = [report for report in map(gateway.model_info.report, served_models) if report]
    kinds = (report.kind for report in reports if report.kind)
    context_lengths = [report.context_tokens for report in reports if report.context_tokens]
    clusters = {served.cluster_id for served in served_models}
    loads = {cluster_id: gateway.fleet.load_bps(cluster_id) for cluster_id in clusters}
    statement_path = None
    if model in gateway.fleet.statements:
        statement_path = f"/v1/models/{quote(model)}/statement"
    return {
        "id": model,
        "object": "model",
        "created": min(served.quote.valid_from for served in served_models),
        "owned_by": "rackstream",
        "kind": next(kinds, None),
        "inputModalities": ["text", "image"] if gateway.serving.reads_images(model) else ["text"],
        "contextLength": min(context_lengths, default=None),
        "statement": statement_path,
        "clusters": [
            _served_json(gateway, served, loads[served.cluster_id]) for served in served_models
        ],
    }


def _served_json(gateway: Gateway, served: ServedModel, load_bps: int) -> dict[str, Any]:
    """Describe a model on one server, with the price at its cluster's current load."""
    price = served.quote.price_at(load_bps)
    weights = gateway.model_info.weights(served)
    health = gateway.fleet.health.get(served.cluster_id)
    is_unreliable = health is not None and health.is_live and not health.is_reliable
    has_failed = served.upstream.has_recently_failed(asyncio.get_running_loop().time())
    return {
        "clusterId": served.cluster_id,
        "inputPrice": price.input,
        "outputPrice": price.output,
        "cachedInputPrice": served.quote.cached_input,
        "templateTokens": served.template_tokens,
        "imageTokens": served.image_tokens,
        "isLive": health is not None and health.is_live,
        "region": None if health is None else health.region,
        "isHealthy": served.problem is None and served.upstream.state is ServerState.UP,
        "isDemoted": is_unreliable or has_failed,
        "isLeased": served.upstream.is_leased,
        "quote": served.signed.to_json(),
        "reportedWeights": None if weights is None else weights.to_json(),
    }


@payments.get(
    "/v1/channels/{payer}/{key}",
    summary="Get a payment channel's state",
    responses=problems(400, 422, 502, 503),
)
async def get_channel(
    request: Request,
    payer: Annotated[str, Path(pattern=_ADDRESS, description="The payer's address.")],
    key: Annotated[
        str, Path(pattern=_ADDRESS, description="The address of a session key, or the payer's own.")
    ],
) -> dict[str, Any]:
    """Returns what a key has spent at this gateway, and what it can still spend. Amounts are
    strings in 10⁻⁶ dollars. The next voucher must be for more than `promisedUsd6`. `signature`
    comes from the newest voucher, and proves that `spentUsd6` was authorised.

    `balanceUsd6` is the payer's balance after all charges at this gateway. `roomUsd6` is the most
    that this key can pay now. If the key can pay nothing, `refusal` gives the reason.
    """
    channel = await _channel(request, parse_address(payer, "payer"), parse_address(key, "key"))
    return _channel_json(gateway_of(request), channel)


@payments.get(
    "/v1/key",
    summary="Get your API key's balance, limit and expiry",
    responses=problems(401, 502, 503),
    dependencies=[Security(HTTPBearer(auto_error=False))],
)
async def get_key(request: Request) -> dict[str, Any]:
    """Returns the payment channel of the API key in `Authorization: Bearer rk_…`. The fields are
    those of `/v1/channels`."""
    key = api_key_of(request.headers)
    if key is None:
        raise BadApiKey("this request needs an API key (rk_…) in the header Authorization: Bearer")
    channel = await _channel(request, key.payer, key.signer.address)
    return _channel_json(gateway_of(request), channel)


async def _channel(request: Request, payer: Address, key: Address) -> Channel:
    channel = await gateway_of(request).accounts.read(payer, key)
    if not channel.spent_usd6:
        # Answering this took calls to the node.
        mark_unpaid(request)
    return channel


def _channel_json(gateway: Gateway, channel: Channel) -> dict[str, Any]:
    now = gateway.now()
    try:
        channel.require_active(now)
        gateway.refused_payers.require_served(channel.payer.address)
        room = max(channel.room_usd6(now), 0)
        refusal = None if room else channel.shortage(1, now)
    except (PaymentRefused, PayerRefused) as error:
        room = 0
        refusal = error.message
    return {
        "payer": channel.payer.address,
        "key": channel.key,
        "gateway": gateway.address,
        "promisedUsd6": str(channel.promised_usd6),
        "signature": None if channel.signature is None else to_hex(channel.signature),
        "spentUsd6": str(channel.spent_usd6),
        "heldUsd6": str(channel.held_usd6),
        "collectedUsd6": str(channel.collected_usd6),
        "lockedUsd6": str(channel.locked_usd6),
        "lockedUntil": channel.locked_until,
        "limitUsd6": str(min(channel.limit_usd6, MAX_USD6)),
        "expiresAt": channel.expires_at,
        "roomUsd6": str(room),
        "balanceUsd6": str(max(channel.payer.unspent_usd6(), 0)),
        "refusal": refusal,
        "keepsLimits": True,
    }


operations.get("/livez", summary="Liveness")(get_livez)


@operations.get("/readyz", summary="Readiness", responses={503: {}})
async def get_readyz(request: Request) -> Response:
    """Returns 200 if the gateway is ready, otherwise 503 with the reasons. It needs a working
    database, chain and disk, ETH for gas, a live cluster, a valid quote, and a model server that
    answers."""
    gateway: Gateway = request.app.state.gateway
    failures = await gateway.failures()
    return JSONResponse(
        {"isReady": not failures, "gateway": gateway.address, "failures": failures},
        status_code=503 if failures else 200,
    )


@operations.get(
    "/metrics",
    summary="Prometheus metrics",
    responses=documents("text/plain"),
    response_class=Response,
)
async def get_metrics(request: Request) -> Response:
    gateway: Gateway = request.app.state.gateway
    return Response(gateway.metrics_text(), media_type=CONTENT_TYPE)
