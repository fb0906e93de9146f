"""ReceiptSource: batches that gateways publish."""

import httpx
import pytest

from rackstream.domain.errors import NotFound
from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.payments.published_batches import (
    BatchKind,
    BatchSummary,
    PublishedBatch,
    receipts_root,
)
from rackstream.domain.types import LOCAL_CHAIN_ID, Address, Digest
from rackstream.oracle.audit.checks import receipt_source
from rackstream.oracle.audit.checks.receipt_source import ReceiptSource

GATEWAY = Address("0x40Fc963A729c542424cD800349a7E4Ecc4896624")
LEAVES = [Digest(b"\x01" * 32), Digest(b"\x02" * 32)]
BATCH = PublishedBatch(
    BatchSummary(
        kind=BatchKind.VOUCHERS,
        number=7,
        gateway=GATEWAY,
        root=receipts_root(LEAVES),
        tx_hash=Digest(b"\x03" * 32),
        block_number=9,
        formed_at=5,
        is_final=True,
        leaf_count=len(LEAVES),
    ),
    LEAVES,
)
ACCOUNT_ANSWERS = {
    "/readyz": {"gateway": GATEWAY},
    "/v1/models": {"data": [], "gateway": GATEWAY},
}


def source_of(
    rate_limited_requests: int, monkeypatch: pytest.MonkeyPatch, account_path: str = "/readyz"
) -> ReceiptSource:
    """With a gateway that answers 429 to the first requests for a batch."""
    left = rate_limited_requests

    def answer(request: httpx.Request) -> httpx.Response:
        nonlocal left
        if request.url.path == account_path:
            return httpx.Response(200, json=ACCOUNT_ANSWERS[account_path])
        if request.url.path in ACCOUNT_ANSWERS:
            return httpx.Response(404)
        left -= 1
        return httpx.Response(429) if left >= 0 else httpx.Response(200, json=BATCH.to_json())

    monkeypatch.setattr(receipt_source, "_PAUSE_SECONDS", 0)
    source = ReceiptSource(gateway_domain(LOCAL_CHAIN_ID, GATEWAY), ["http://gateway.invalid"])
    source._client = httpx.AsyncClient(transport=httpx.MockTransport(answer))
    return source


async def test_batch__too_many_requests__waits(monkeypatch):
    source = source_of(rate_limited_requests=3, monkeypatch=monkeypatch)
    assert await source.batch(GATEWAY, BATCH.summary.root) == BATCH


async def test_batch__always_too_many_requests__is_missing(monkeypatch):
    with pytest.raises(NotFound, match="429"):
        await source_of(rate_limited_requests=1_000, monkeypatch=monkeypatch).batch(
            GATEWAY, BATCH.summary.root
        )


@pytest.mark.parametrize("path", ACCOUNT_ANSWERS)
async def test_batch__only_one_route_names_the_account__finds_the_gateway(monkeypatch, path):
    source = source_of(rate_limited_requests=0, monkeypatch=monkeypatch, account_path=path)
    assert await source.batch(GATEWAY, BATCH.summary.root) == BATCH
