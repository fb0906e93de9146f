"""Converts the gateway's errors to HTTP responses."""

from http import HTTPStatus
from typing import Final

from fastapi import Request, Response

from rackstream.domain.errors import Oversized, RackstreamError
from rackstream.domain.payments.x402 import (
    PAYMENT_REQUIRED_HEADER,
    PAYMENT_RESPONSE_HEADER,
    encode_header,
)
from rackstream.kit.service.web import anthropic_error
from rackstream.kit.service.web.problems import problem, rackstream_error, status_of
from rackstream.sell.gateway.inference.answers import context_error
from rackstream.sell.gateway.inference.content.attachments import MAX_IMAGES
from rackstream.sell.gateway.inference.discovery import bazaar
from rackstream.sell.gateway.inference.request import (
    MAX_BODY_BYTES,
    MAX_MESSAGES,
    MAX_TEXT_BYTES,
    Endpoint,
)
from rackstream.sell.gateway.inference.upstream import UpstreamAnswered
from rackstream.sell.gateway.payment_methods import PaymentNeeded
from rackstream.sell.gateway.x402.x402_payment import PaymentUnsettled

_HISTORY_LIMITS: Final = (MAX_BODY_BYTES, MAX_TEXT_BYTES, MAX_MESSAGES, MAX_IMAGES)


async def rejection(request: Request, error: Exception) -> Response:
    """Convert a RackstreamError to an HTTP response. A 402 includes the payment offers."""
    assert isinstance(error, RackstreamError)
    path = request.url.path
    is_too_long = isinstance(error, Oversized) and error.limit in _HISTORY_LIMITS
    if is_too_long and path == Endpoint.RESPONSES:
        # Codex shortens a conversation only after the error of a full context, not after 413.
        error = UpstreamAnswered(context_error(error.message))
    if isinstance(error, UpstreamAnswered):
        if path in anthropic_error.PATHS:
            return problem(request, HTTPStatus(error.status), error.code, error.message)
        return Response(error.body, status_code=error.status, media_type="application/json")
    if isinstance(error, PaymentNeeded):
        required = error.required.to_json()
        model = request.app.state.gateway.model_info.example_model(Endpoint(path))
        required["extensions"] = required.get("extensions", {}) | bazaar(Endpoint(path), model)
        headers = {PAYMENT_REQUIRED_HEADER: encode_header(required)}
    elif isinstance(error, PaymentUnsettled):
        # No offers, because the payment that the client sent may still be settled.
        headers = {PAYMENT_RESPONSE_HEADER: error.response.to_header()}
    else:
        return await rackstream_error(request, error)
    return problem(
        request,
        status_of(error),
        error.code,
        error.message,
        headers=headers | {"Cache-Control": "no-store"},
        reason=error.reason,
        value=error.value,
        limit=error.limit,
    )
