"""Gets a signed receipt from its gateway or from a file."""

from pathlib import Path

import httpx

from rackstream.base.files.config import read_json
from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import LimitedClient
from rackstream.domain.errors import Incoherent, InvalidInput, NotFound, reason_of
from rackstream.domain.payments.receipts import parse_receipt_id
from rackstream.domain.payments.urls import root_url
from rackstream.domain.revenue.payment_trace import ProvenReceipt


def fetch_receipt(url: str, receipt_id: str) -> ProvenReceipt:
    """Request a receipt from the gateway at `url`.

    Raises NotFound with the gateway's message, InvalidInput if the answer is not a receipt.
    """
    parse_receipt_id(receipt_id)
    path = f"/v1/receipts/{receipt_id}"
    try:
        with LimitedClient(max_bytes=BULK_MAX_BYTES, timeout=30) as http:
            response = http.get(root_url(url) + path)
        content = response.json()
    except (httpx.HTTPError, ValueError) as error:
        raise InvalidInput(
            f"the gateway at {url} gave no valid answer: {reason_of(error)}", value=url
        ) from error
    if response.status_code != httpx.codes.OK:
        detail = content.get("detail") if isinstance(content, dict) else None
        raise NotFound(
            str(detail or f"{url} answered with HTTP status {response.status_code}"), value=path
        )
    proven = ProvenReceipt.from_json(content)
    if proven.receipt.id.hex() != receipt_id.lower():
        raise Incoherent(
            f"{url} returned receipt {proven.receipt.id.hex()}, expected {receipt_id}",
            value=proven.receipt.id.hex(),
            limit=receipt_id,
        )
    return proven


def read_receipt(path: Path) -> ProvenReceipt:
    """Read a receipt from a file that holds a gateway's response. Raises InvalidInput."""
    return ProvenReceipt.from_json(read_json(path))
