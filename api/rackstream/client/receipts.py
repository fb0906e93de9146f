"""Fetches a customer's receipts and spending. Requests carry a signed token, never the API key."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

import httpx

from rackstream.base.clock import SystemClock
from rackstream.client.chat import get_json, message_of
from rackstream.client.voucher_channel import Terms
from rackstream.domain.errors import (
    BadSignature,
    GatewayUnavailable,
    InvalidInput,
    Malformed,
    reason_of,
)
from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.payments.published_batches import parse_batch_id
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.payments.receipts_token import ReceiptsToken
from rackstream.domain.payments.spending import MONTH_PATTERN, Spending
from rackstream.domain.signing.codec import parse_hex
from rackstream.domain.signing.signatures import Signer, require_signer
from rackstream.domain.types import SIGNATURE_BYTES, Address, Digest, Signature

_PAGE: Final = 100

_TOKEN_SECONDS: Final = 300
"""A token's lifetime. It allows for fetching a page, and for a gateway whose clock differs."""


@dataclass(frozen=True, slots=True)
class OwnReceipt:
    """A receipt that a customer has fetched, with the gateway's verified signature.

    Attributes:
        leaf: The receipt's hash, which is its leaf in the batch's Merkle tree.
        is_open: The answer is still being sent, so the charge can increase.
        batch_id: The batch whose Merkle root covers the receipt; None until there is one. The
            gateway publishes the batch's leaves under `/v1/batches/{batch_id}`.
    """

    receipt: Receipt
    leaf: Digest
    signature: Signature = field(repr=False)
    is_open: bool
    batch_id: str | None


def receipts(
    http: httpx.Client, terms: Terms, signer: Signer, payer: Address
) -> Iterator[OwnReceipt]:
    """Yield the receipts that `signer` may read, newest first. The payer's own key can read all of
    the payer's receipts. A session key can read only the receipts of its own payments.

    Raises GatewayUnavailable if the gateway does not answer, or answers with invalid receipts.
    """
    before: str | None = None
    while True:
        query = {"limit": _PAGE} | ({} if before is None else {"before": before})
        page = get_json(http, "/v1/receipts", params=query, headers=_signed(terms, signer, payer))
        try:
            found = [_own_receipt(entry, terms) for entry in page["receipts"]]
            before = page["next"]
        except (InvalidInput, BadSignature, KeyError, TypeError) as error:
            raise GatewayUnavailable(
                http.base_url.host, f"it sent invalid receipts: {error}"
            ) from None
        yield from found
        if before is None or not found:
            return


def spending(
    http: httpx.Client, terms: Terms, signer: Signer, payer: Address, days: int
) -> list[Spending]:
    """Fetch the spending of the last `days` days, newest first. Raises GatewayUnavailable."""
    found = get_json(
        http, "/v1/usage", params={"days": days}, headers=_signed(terms, signer, payer)
    )
    try:
        return [Spending.from_json(entry) for entry in found["usage"]]
    except (InvalidInput, KeyError, TypeError, ValueError) as error:
        raise GatewayUnavailable(
            http.base_url.host, f"it sent invalid usage data: {error}"
        ) from None


def statement(http: httpx.Client, terms: Terms, signer: Signer, payer: Address, month: str) -> str:
    """Fetch a month's spending by day and model as CSV. Raises Malformed or GatewayUnavailable."""
    if not re.fullmatch(MONTH_PATTERN, str(month)):
        raise Malformed("month", month, "a year and month such as 2030-01")
    headers = _signed(terms, signer, payer)
    try:
        answer = http.get("/v1/usage/statement", params={"month": month}, headers=headers)
    except httpx.TransportError as error:
        raise GatewayUnavailable(http.base_url.host, reason_of(error)) from None
    if not answer.is_success:
        raise GatewayUnavailable(http.base_url.host, message_of(answer), has_answered=True)
    return answer.text


def _signed(terms: Terms, signer: Signer, payer: Address) -> dict[str, str]:
    domain = gateway_domain(terms.chain_id, terms.payments)
    expires_at = SystemClock().now() + _TOKEN_SECONDS
    token = ReceiptsToken.signed(domain, signer, payer, terms.gateway, expires_at)
    return {"Authorization": f"Bearer {token.text()}"}


def _own_receipt(data: object, terms: Terms) -> OwnReceipt:
    if not isinstance(data, Mapping):
        raise Malformed("receipt", data, "an object")
    receipt = Receipt.from_json(data.get("receipt"))
    signature = Signature(parse_hex(data.get("signature"), "signature", SIGNATURE_BYTES))
    message = receipt.message(gateway_domain(terms.chain_id, terms.payments))
    require_signer(message.digest, signature, terms.gateway)
    batch = data.get("batch")
    if batch is not None:
        parse_batch_id(batch)
    return OwnReceipt(
        receipt, Digest(message.struct_hash), signature, data.get("isOpen") is True, batch
    )
