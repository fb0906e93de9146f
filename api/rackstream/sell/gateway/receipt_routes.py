"""Defines the endpoints for receipts, and for the receipt batches that are committed on chain."""

import re
from collections.abc import AsyncGenerator
from typing import Annotated, Any, Final

from fastapi import APIRouter, Path, Query, Request, Response, Security
from fastapi.responses import StreamingResponse
from fastapi.security import HTTPBearer

from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import parse_utc
from rackstream.domain.payments.published_batches import (
    BATCH_ID_PATTERN,
    ENCODED_END,
    BatchKind,
    BatchSummary,
    PublishedBatch,
    encode_leaves,
    encode_start,
    encoded_length,
    parse_batch_id,
    receipts_root,
)
from rackstream.domain.payments.receipts import parse_receipt_id
from rackstream.domain.payments.spending import DEFAULT_DAYS, MAX_DAYS, MONTH_PATTERN
from rackstream.domain.revenue.payment_trace import ProvenReceipt
from rackstream.domain.signing.codec import parse_digest
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import DAY_SECONDS, Address, Digest
from rackstream.kit.service.web.openapi import problems
from rackstream.kit.service.web.rate_limit import mark_unpaid
from rackstream.sell.gateway.billing.monthly_statement import statement_csv
from rackstream.sell.gateway.billing.receipt_json import receipt_shape
from rackstream.sell.gateway.billing.request_payment import MAX_ANSWER_SECONDS
from rackstream.sell.gateway.routes import gateway_of

receipts = APIRouter(tags=["payment"], responses=problems(429))

_ReceiptId = Annotated[
    str,
    Path(
        alias="id",
        pattern="^[0-9a-f]{32}$",
        description="The receipt's id, from the response header Receipt-Id.",
    ),
]
_Limit = Annotated[int, Query(ge=1, le=100, description="Maximum entries per page.")]

_ROOT: Final = re.compile(r"0x[0-9a-f]{64}\Z")

_EXAMPLE_LEAVES: Final = sorted(keccak256(bytes([number])) for number in range(2))
_EXAMPLE: Final = PublishedBatch(
    BatchSummary(
        kind=BatchKind.VOUCHERS,
        number=7,
        gateway=Address("0x40Fc963A729c542424cD800349a7E4Ecc4896624"),
        root=receipts_root(_EXAMPLE_LEAVES),
        tx_hash=keccak256(b"transaction"),
        block_number=1_200,
        formed_at=1_700_000_000,
        is_final=True,
        leaf_count=2,
    ),
    _EXAMPLE_LEAVES,
)


def _example(value: object) -> dict[int | str, dict[str, Any]]:
    return {200: {"content": {"application/json": {"example": value}}}}


@receipts.get(
    "/v1/batches",
    summary="List batches of receipts",
    responses=_example({"batches": [_EXAMPLE.summary.to_json()], "next": "7"})
    | problems(404, 422, 503),
)
async def get_batches(
    request: Request,
    limit: _Limit = 20,
    before: Annotated[
        str | None,
        Query(
            pattern=f"^{BATCH_ID_PATTERN}$",
            description="List only batches older than the one with this id.",
        ),
    ] = None,
) -> dict[str, Any]:
    """Lists the batches of receipts that this gateway has committed on chain, newest first. Pass
    `next` as `before` to get the next page; it is null on the last page."""
    mark_unpaid(request)
    before_id = None if before is None else parse_batch_id(before)
    found = await gateway_of(request).published_batches.newest(limit + 1, before_id)
    page = found[:limit]
    next_id = page[-1].id if len(found) > limit else None
    return {"batches": [batch.to_json() for batch in page], "next": next_id}


@receipts.get(
    "/v1/batches/{id}",
    summary="Get the Merkle leaves of a batch of receipts",
    responses=_example(_EXAMPLE.to_json()) | {304: {}} | problems(404, 422, 503),
)
async def get_batch(
    request: Request,
    batch_id: Annotated[
        str,
        Path(
            alias="id",
            pattern=f"^({BATCH_ID_PATTERN}|0x[0-9a-f]{{64}})$",
            description="The batch's id or its Merkle root.",
        ),
    ],
) -> Response:
    """Returns the hashes of a batch's receipts, in ascending order. These EIP-712 struct hashes
    reveal nothing about the receipts. Use them as the leaves of an OpenZeppelin Merkle tree to
    recompute the batch's root. A final batch never changes."""
    mark_unpaid(request)
    gateway = gateway_of(request)
    if _ROOT.match(batch_id):
        batch = await gateway.published_batches.find_root(parse_digest(batch_id, "root"))
    else:
        batch = await gateway.published_batches.find(*parse_batch_id(batch_id))
    etag = f'"{keccak256(encode_start(batch))[:16].hex()}"'
    caching = "public, max-age=31536000, immutable" if batch.is_final else "no-cache"
    headers = {"ETag": etag, "Cache-Control": caching}
    if_none_match = request.headers.get("if-none-match", "")
    cached_tags = (tag.strip().removeprefix("W/") for tag in if_none_match.split(","))
    if if_none_match == "*" or etag in cached_tags:
        return Response(status_code=304, headers=headers)
    return StreamingResponse(
        _encoded(batch, gateway.published_batches.leaves(batch)),
        media_type="application/json",
        headers=headers | {"Content-Length": str(encoded_length(batch))},
    )


async def _encoded(
    batch: BatchSummary, leaves: AsyncGenerator[list[Digest]]
) -> AsyncGenerator[bytes]:
    """Stream the batch as JSON, without holding all its leaves in memory."""
    yield encode_start(batch)
    is_first = True
    async for page in leaves:
        yield encode_leaves(page, is_first=is_first)
        is_first = False
    yield ENCODED_END


@receipts.get(
    "/v1/receipts",
    summary="List your own receipts",
    responses=problems(401, 404, 422, 503),
    dependencies=[Security(HTTPBearer(auto_error=False))],
)
async def get_receipts(
    request: Request,
    limit: _Limit = 20,
    before: Annotated[
        str | None,
        Query(
            pattern="^[0-9a-f]{32}$", description="Only receipts older than the one with this id."
        ),
    ] = None,
    since: Annotated[int, Query(ge=0, description="Only receipts from this Unix time on.")] = 0,
) -> dict[str, Any]:
    """Lists your receipts, newest first. Authenticate with an API key (`Authorization: Bearer
    rk_…`) or a signed token (`rr_…`). A session key lists only the receipts that it paid for. A
    token signed by the payer lists all the payer's receipts. `batch` is the id of a receipt's
    batch. To get the next page, pass `next` as `before`. On the last page, `next` is null."""
    gateway = gateway_of(request)
    # Rate-limited, because checking a contract account's signature takes a call to the node.
    mark_unpaid(request)
    payer, key = await gateway.receipts_reader(request.headers)
    before_id = None if before is None else parse_receipt_id(before)
    found = await gateway.customer_receipts.newest(payer, key, limit + 1, before_id)
    page = found[:limit]
    # Receipts are ordered by their start, and dated by their end.
    has_more = len(found) > limit and found[-1].stored.served_at + MAX_ANSWER_SECONDS >= since
    return {
        "receipts": [
            receipt_shape(listed.stored, None) | {"batch": listed.batch_id}
            for listed in page
            if listed.stored.served_at >= since
        ],
        "next": page[-1].stored.id.hex() if has_more else None,
    }


@receipts.get(
    "/v1/usage",
    summary="Get your spending by day and model",
    responses=problems(401, 422, 503),
    dependencies=[Security(HTTPBearer(auto_error=False))],
)
async def get_usage(
    request: Request,
    days: Annotated[
        int, Query(ge=1, le=MAX_DAYS, description="How many days (UTC) to list, including today.")
    ] = DEFAULT_DAYS,
) -> dict[str, Any]:
    """Returns your total spending by day, model and key, newest day first. Authenticate as for
    `/v1/receipts`."""
    gateway = gateway_of(request)
    mark_unpaid(request)
    payer, key = await gateway.receipts_reader(request.headers)
    since = gateway.now() - (days - 1) * DAY_SECONDS
    found = await gateway.spending.read(payer, key, since)
    return {
        "usage": [spending.to_json() for spending in found],
        "chargeUsd6": str(sum(spending.charge_usd6 for spending in found)),
    }


@receipts.get(
    "/v1/usage/statement",
    summary="Get your statement for a month, as CSV",
    response_class=Response,
    responses={200: {"content": {"text/csv": {}}}, **problems(401, 422, 503)},
    dependencies=[Security(HTTPBearer(auto_error=False))],
)
async def get_monthly_statement(
    request: Request,
    month: Annotated[
        str, Query(pattern=MONTH_PATTERN, description="The month (UTC), such as 2030-01.")
    ],
) -> Response:
    """Returns your requests, tokens and dollars for each day and model, oldest day first.
    Authenticate as for `/v1/receipts`."""
    gateway = gateway_of(request)
    mark_unpaid(request)
    payer, key = await gateway.receipts_reader(request.headers)
    found = await gateway.spending.read(payer, key, parse_utc(f"{month}-01"))
    headers = {"Content-Disposition": f'attachment; filename="inference-{month}.csv"'}
    return Response(statement_csv(found, month), media_type="text/csv", headers=headers)


@receipts.get(
    "/v1/receipts/{id}",
    summary="Get a receipt and its Merkle proof",
    responses=problems(404, 422, 503),
)
async def get_receipt(request: Request, receipt_id: _ReceiptId) -> dict[str, Any]:
    """Returns a signed receipt. Once the charge is collected, a Merkle proof links the receipt's
    EIP-712 struct hash (`leaf`) to the root on chain. An x402 payment that a third party settled
    has no proof. Its `refund` gives the unused amount and the transaction that returned it."""
    gateway = gateway_of(request)
    stored = await gateway.journal_store.receipt(parse_receipt_id(receipt_id))
    if stored is None:
        raise NotFound(f"this gateway has no receipt {receipt_id}", value=receipt_id)
    return receipt_shape(
        stored, await gateway.receipt_proof(stored), await gateway.external_refund(stored)
    )


@receipts.get(
    "/v1/receipts/{id}/trace",
    summary="Trace where a request's payment went",
    responses=problems(404, 409, 422, 502, 503),
)
async def get_trace(request: Request, receipt_id: _ReceiptId) -> dict[str, Any]:
    """Traces a request's payment on chain, and shows who holds each part of it now. The parts are
    exact fractions that add up to the amount paid. For x402, one part is the payer's refund.

    The gateway runs one trace at a time. To trace a payment without trusting this gateway, use
    `rackstream payment trace`.
    """
    mark_unpaid(request)
    gateway = gateway_of(request)
    stored = await gateway.journal_store.receipt(parse_receipt_id(receipt_id))
    if stored is None:
        raise NotFound(f"this gateway has no receipt {receipt_id}", value=receipt_id)
    shape = receipt_shape(stored, await gateway.receipt_proof(stored))
    return (await gateway.trace(ProvenReceipt.from_json(shape))).to_json()
