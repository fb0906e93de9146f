"""Builds the gateway's web application."""

from collections.abc import Mapping, Sequence
from typing import Final

from fastapi import FastAPI
from fastapi.middleware.cors import CORSMiddleware

from rackstream.domain.errors import RackstreamError, RateLimited
from rackstream.domain.payments.x402 import PAYMENT_REQUIRED_HEADER, PAYMENT_RESPONSE_HEADER
from rackstream.kit.service.web import anthropic_error
from rackstream.kit.service.web.application import make_app
from rackstream.kit.service.web.direct_routes import post_directly
from rackstream.kit.service.web.rate_limit import Allowance, RateLimit
from rackstream.kit.service.web.request_log import REQUEST_ID_HEADER
from rackstream.sell.gateway.answering import (
    IGNORED_CONTENT_HEADER,
    IGNORED_FIELDS_HEADER,
    IGNORED_TOOLS_HEADER,
    RECEIPT_HEADER,
    REPEATED_HEADER,
)
from rackstream.sell.gateway.body_budget import BodyBudget
from rackstream.sell.gateway.gateway import Gateway
from rackstream.sell.gateway.group.forwarding import Forwarding
from rackstream.sell.gateway.receipt_routes import receipts
from rackstream.sell.gateway.rejections import rejection
from rackstream.sell.gateway.routes import (
    PAID_ENDPOINTS,
    UNSOLD_ENDPOINTS,
    inference,
    operations,
    payments,
)
from rackstream.sell.gateway.sales_routes import sales
from rackstream.sell.gateway.x402.facilitator import facilitator_routes

_DESCRIPTION: Final = """
Inference with OpenAI's and Anthropic's protocols.
Each payment is income of the GPU cluster that served the request.

A request is paid by a **voucher**, an **API key** (a session key), or an **x402 payment**. An
unpaid one gets `402` with offers in the header `PAYMENT-REQUIRED` (x402, version 2).
The payment must cover the request's maximum cost; the tokens actually used are charged. The header
`Receipt-Id` names the **receipt**, which the gateway has signed. Once the charge is collected, the
receipt's hash is part of a Merkle root on chain.

Errors are problem documents (RFC 9457) with a stable `code`, and contain OpenAI's `error` as well.
A client IP with too many rejected requests gets `429` from all endpoints for a while.

Amounts are in 10⁻⁶ dollars.
"""

_TAGS: Final[list[Mapping[str, str]]] = [
    {"name": "inference", "description": "OpenAI's and Anthropic's endpoints, with payment."},
    {"name": "payment", "description": "Payment channels and receipts."},
    {"name": "facilitator", "description": "x402's facilitator, for other servers."},
    {"name": "operations", "description": "Health and metrics, for the gateway's operator."},
]

_EXPOSED_HEADERS: Final = (
    PAYMENT_REQUIRED_HEADER,
    PAYMENT_RESPONSE_HEADER,
    RECEIPT_HEADER,
    REPEATED_HEADER,
    REQUEST_ID_HEADER,
    anthropic_error.REQUEST_ID_HEADER,
    IGNORED_TOOLS_HEADER,
    IGNORED_FIELDS_HEADER,
    IGNORED_CONTENT_HEADER,
    "Retry-After",
    "x-should-retry",
)
"""The response headers that clients in a web page may read."""


def create_app(
    gateway: Gateway,
    unpaid_per_second: int,
    cors_origins: Sequence[str] = (),
    *,
    body_budget_mib: int | None = None,
) -> FastAPI:
    """Create the web application. `unpaid_per_second` limits each client IP's unpaid requests; 0
    means no limit. Browsers may call the gateway from pages at `cors_origins`. `body_budget_mib`
    limits the total size of the requests in progress."""
    app = make_app(
        title="Rackstream gateway",
        summary="Pay-per-request inference in stablecoin.",
        description=_DESCRIPTION,
        tags=_TAGS,
        routers=(
            inference,
            payments,
            receipts,
            sales,
            facilitator_routes(gateway.facilitator),
            operations,
        ),
        for_openai_clients=True,
    )
    app.state.gateway = gateway
    post_directly(app, {**PAID_ENDPOINTS, **UNSOLD_ENDPOINTS})
    app.add_exception_handler(RackstreamError, rejection)
    if unpaid_per_second:
        app.add_middleware(
            RateLimit,
            allowance=Allowance(unpaid_per_second),
            paid_header=PAYMENT_RESPONSE_HEADER,
            on_refused=lambda: gateway.metrics.refused(RateLimited.code),
        )
    if gateway.membership is not None:
        app.add_middleware(Forwarding, membership=gateway.membership)
    if body_budget_mib is not None:
        app.add_middleware(BodyBudget, max_bytes=body_budget_mib * 1024**2)
    if cors_origins:
        # Added last, so that the rate limiter's responses get CORS headers and preflight requests
        # bypass it. Clients of OpenAI and x402 add many request headers. Allowing all of them is
        # safe, because the gateway uses no cookies.
        app.add_middleware(
            CORSMiddleware,
            allow_origins=cors_origins,
            allow_methods=["GET", "POST"],
            allow_headers=["*"],
            expose_headers=_EXPOSED_HEADERS,
        )
    return app
