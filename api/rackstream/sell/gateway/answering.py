"""Answers a request for inference, from its payment to the last byte.

1. The request is parsed, and its cost computed at each cluster that can serve it.
2. If the client has sent this request before, it gets the same answer, and pays nothing.
3. The payment is accepted, and an amount is reserved.
4. The request is served, and its actual cost is charged.

If a streamed answer is slow to begin, the gateway sends the headers early, and then SSE comments to
keep the connection open. A failure after that point is sent as the stream's only event.
"""

import asyncio
import hashlib
import time
from collections.abc import AsyncGenerator, Mapping
from typing import Final
from urllib.parse import quote

import structlog
from fastapi import Request, Response
from fastapi.responses import StreamingResponse
from starlette.types import Receive, Scope, Send

from rackstream.base.store.journal import StoredReceipt
from rackstream.domain.errors import Oversized, PaymentRefused, RackstreamError, UpstreamUnavailable
from rackstream.domain.payments.x402 import PAYMENT_RESPONSE_HEADER
from rackstream.domain.types import ClusterId, Digest
from rackstream.kit.service.web.openapi import read_body
from rackstream.kit.service.web.server import disconnected
from rackstream.sell.gateway.billing.charged_before import ChargedBefore
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.billing.receipt_json import receipt_of
from rackstream.sell.gateway.billing.recent_answers import (
    KEPT_SECONDS,
    Claim,
)
from rackstream.sell.gateway.billing.request_payment import MAX_ANSWER_SECONDS, RequestPayment
from rackstream.sell.gateway.errors import PayerRefused
from rackstream.sell.gateway.gateway import Gateway
from rackstream.sell.gateway.inference.answer_format import AnswerFormat
from rackstream.sell.gateway.inference.answers import Usage
from rackstream.sell.gateway.inference.discovery import question_of_directory
from rackstream.sell.gateway.inference.paid_request import WholeAnswer
from rackstream.sell.gateway.inference.request import (
    MAX_BODY_BYTES,
    MAX_TEXT_BYTES,
    Endpoint,
    InferenceRequest,
)
from rackstream.sell.gateway.inference.streamed_answer import StreamedAnswer

_log = structlog.get_logger(__name__)

RECEIPT_HEADER: Final = "Receipt-Id"

REPEATED_HEADER: Final = "Idempotent-Replayed"
"""The header that marks the replay of an answer that was already sent and charged."""

REGION_HEADER: Final = "Rackstream-Region"
"""The header that lists the regions in which a request may be served, separated by commas."""

IGNORED_TOOLS_HEADER: Final = "Rackstream-Ignored-Tools"
"""Lists the types of the request's tools that were not passed to the model, comma-separated."""

IGNORED_FIELDS_HEADER: Final = "Rackstream-Ignored-Fields"
"""Lists the request's fields that had no effect."""

IGNORED_CONTENT_HEADER: Final = "Rackstream-Ignored-Content"
"""Lists the types of the images and files that were replaced by notes."""

_MAX_REGIONS: Final = 32
_MAX_HEADER_CHARS: Final = 500

_EVENT_STREAM: Final = "text/event-stream"

KEEP_ALIVE_SECONDS: Final = 10.0
_KEEP_ALIVE: Final = b": keep-alive\n\n"


async def answer(request: Request, gateway: Gateway, endpoint: Endpoint) -> Response:
    """Answer a request. Raises an error if parsing, payment or serving fails."""
    started = time.perf_counter()
    body = await read_body(request, MAX_BODY_BYTES)
    if not body:
        model = gateway.model_info.example_model(endpoint)
        body = question_of_directory(request.headers, endpoint, model)
    inference_request = await parse_request(gateway, endpoint, body)
    request_hash = Digest(hashlib.sha256(body).digest())
    name = await gateway.payment_methods.request_name(request.headers, request_hash)
    if name is None:
        return await _serve(request, gateway, inference_request, started=started, claim=None)
    claim = await gateway.recent_answers.claim(name, request_hash)
    try:
        if claim.answer is not None:
            return _replay(claim)
        return await _serve(request, gateway, inference_request, started=started, claim=claim)
    except BaseException:
        claim.fail()
        raise


async def parse_request(gateway: Gateway, endpoint: Endpoint, body: bytes) -> InferenceRequest:
    """Parse a request for one of the gateway's models. Raises InvalidInput or UnknownModel."""
    reads_images = gateway.serving.reads_images
    if len(body) > MAX_TEXT_BYTES:
        # Checking photos would hold up the other requests' streams.
        return await asyncio.to_thread(InferenceRequest.parse, endpoint, body, reads_images)
    return InferenceRequest.parse(endpoint, body, reads_images)


def regions_of(headers: Mapping[str, str]) -> list[str]:
    """Return the regions that a request asks for, in lower case. Raises Oversized."""
    given = headers.get(REGION_HEADER)
    if not given:
        return []
    regions = given.lower().split(",")
    if len(regions) > _MAX_REGIONS:
        raise Oversized(f"regions in {REGION_HEADER}", len(regions), _MAX_REGIONS)
    return [region.strip() for region in regions if region.strip()]


def _replay(claim: Claim) -> Response:
    """Respond to a retry with the cached answer to its first attempt."""
    earlier = claim.answer
    assert earlier is not None
    claim.release()
    return Response(
        earlier.body,
        media_type=earlier.content_type,
        headers={**earlier.headers, REPEATED_HEADER: "true"},
    )


async def _serve(
    request: Request,
    gateway: Gateway,
    inference_request: InferenceRequest,
    started: float,
    claim: Claim | None,
) -> Response:
    """Take payment and serve the request. Release its idempotency claim when the answer ends."""
    choices = gateway.serving.choices(inference_request, regions_of(request.headers))
    inference_request = await gateway.serving.prepared(inference_request, choices)
    costs = gateway.serving.costs(inference_request, choices)
    try:
        payment = await _payment(
            request, gateway, costs, claim=claim, is_stream=inference_request.is_stream
        )
    except (PaymentRefused, PayerRefused) as refusal:
        gateway.metrics.refused(refusal.reason)
        raise
    paid_at = time.perf_counter()
    gateway.metrics.payment_checked(paid_at - started)
    serving = gateway.serving.serve(
        inference_request, choices, payment, lambda: disconnected(request)
    )
    if not inference_request.is_stream:
        answer = await serving
        assert isinstance(answer, WholeAnswer)
        headers = _headers(inference_request, payment, answer.receipt.charge_usd6)
        if claim is not None:
            claim.keep(answer.body, answer.content_type, headers)
            claim.release()
        return Response(answer.body, media_type=answer.content_type, headers=headers)
    begun = asyncio.create_task(serving, name="stream")
    try:
        await asyncio.wait([begun], timeout=KEEP_ALIVE_SECONDS)
        # The headers confirm the payment, but x402 is settled only when the answer begins.
        if begun.done() or not payment.response(None).success:
            await begun
        answer_format = inference_request.answer_format(payment.receipt_id(), gateway.now())
        seconds = paid_at + MAX_ANSWER_SECONDS - time.perf_counter()
        headers = _headers(inference_request, payment, None)
        return _PaidStream(begun, answer_format, headers, claim=claim, seconds=seconds)
    except BaseException:
        await _close(begun)
        raise


async def _close(begun: asyncio.Task[WholeAnswer | StreamedAnswer]) -> None:
    """Close a stream, or cancel the wait for it to begin."""
    if begun.cancel():
        await asyncio.wait([begun])
    if not begun.cancelled() and begun.exception() is None:
        stream = begun.result()
        assert isinstance(stream, StreamedAnswer)
        await stream.close()


async def _payment(
    request: Request,
    gateway: Gateway,
    costs: Mapping[ClusterId, Cost],
    claim: Claim | None,
    is_stream: bool,
) -> RequestPayment:
    """Accept the request's payment, or reuse an earlier charge.

    A retry is free if the gateway died after charging the first attempt and before answering it. A
    retry of a broken stream is charged, because the first charge covered only what was sent.
    """
    receipt_id: bytes | None = None
    if claim is not None:
        earlier_id = await gateway.payment_methods.receipt_id_of(claim.name)
        stored = await gateway.journal_store.receipt(earlier_id) if earlier_id else None
        if stored is None:
            receipt_id = claim.name.digest
        elif _may_pay_for_retry(stored, claim, is_stream=is_stream):
            receipt = receipt_of(stored)
            cost = costs.get(receipt.cluster_id)
            is_recent = receipt.served_at > gateway.now() - KEPT_SECONDS
            if is_recent and receipt.request_hash == claim.request_hash:
                if cost is None:
                    raise UpstreamUnavailable(
                        f"this request was already paid to cluster {receipt.cluster_id}, which"
                        f" cannot answer it now; try again later"
                    )
                claim.serve()
                return ChargedBefore(receipt, cost, gateway.terms.chain_id)
    payment = await gateway.payment_methods.accept(
        request.headers,
        costs,
        lambda: str(request.url),
        receipt_id=receipt_id,
        name=claim.name if claim else None,
    )
    if claim is not None:
        claim.serve()
    return payment


def _may_pay_for_retry(stored: StoredReceipt, claim: Claim, *, is_stream: bool) -> bool:
    """Whether the receipt is for a complete answer that this process has not served."""
    may_be_cut_off = is_stream and stored.is_cut_off is not False
    return not (may_be_cut_off or stored.is_open or claim.is_served_before)


def _headers(
    request: InferenceRequest, payment: RequestPayment, charge_usd6: int | None
) -> dict[str, str]:
    """Build the response headers. `charge_usd6` is None for a stream, which is charged later."""
    headers = {
        PAYMENT_RESPONSE_HEADER: payment.response(charge_usd6).to_header(),
        RECEIPT_HEADER: payment.receipt_id().hex(),
    }
    for header, names in (
        (IGNORED_TOOLS_HEADER, request.ignored_tools),
        (IGNORED_FIELDS_HEADER, request.ignored_fields),
        (IGNORED_CONTENT_HEADER, request.ignored_content),
    ):
        if names:
            listed = ",".join(dict.fromkeys(names))[:_MAX_HEADER_CHARS]
            headers[header] = quote(listed, safe=",")[:_MAX_HEADER_CHARS]
    return headers


class _PaidStream(StreamingResponse):
    """A streamed response that is cut off after `seconds`. It always closes the model server's
    stream, even if the client never received any of it."""

    def __init__(
        self,
        begun: asyncio.Task[WholeAnswer | StreamedAnswer],
        answer_format: AnswerFormat,
        headers: dict[str, str],
        claim: Claim | None,
        seconds: float,
    ) -> None:
        self._begun = begun
        self._claim = claim
        self._seconds = seconds
        pieces = self._pieces(answer_format, headers)
        super().__init__(pieces, media_type=_EVENT_STREAM, headers=headers)

    async def _pieces(
        self, answer_format: AnswerFormat, headers: dict[str, str]
    ) -> AsyncGenerator[bytes]:
        comments = b""
        while not self._begun.done():
            comments += _KEEP_ALIVE
            yield _KEEP_ALIVE
            await asyncio.wait([self._begun], timeout=KEEP_ALIVE_SECONDS)
        try:
            stream = self._begun.result()
        except RackstreamError as error:
            yield answer_format.failure(error, Usage(0, 0))
            return
        assert isinstance(stream, StreamedAnswer)
        stream.follows(comments)
        pieces = stream.pieces
        if self._claim is not None:
            pieces = self._claim.keep_stream(pieces, _EVENT_STREAM, headers, comments)
        async for piece in pieces:
            yield piece

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            async with asyncio.timeout(self._seconds):
                await super().__call__(scope, receive, send)
        except TimeoutError:
            # The headers are sent already, so the response can only be cut off.
            _log.warning("stream exceeded the time limit", seconds=MAX_ANSWER_SECONDS)
        finally:
            # Close in a separate task, because a client that disconnects cancels this one.
            await asyncio.shield(asyncio.ensure_future(self._close()))

    async def _close(self) -> None:
        try:
            await _close(self._begun)
        finally:
            if self._claim is not None:
                if self._begun.cancelled() or self._begun.exception() is not None:
                    self._claim.fail()
                self._claim.release()
