"""Customers list their own receipts, page by page."""

from dataclasses import replace

import pytest

from rackstream.base.store.database import Database
from rackstream.base.store.journal import JournalEntry, JournalStore
from rackstream.base.store.usage.customer_receipts import CustomerReceipts
from rackstream.base.store.voucher_collections import CollectionStore
from rackstream.base.store.x402_payments import (
    BatchState,
    ExactPaymentStore,
    PaymentState,
    SettlementKind,
)
from rackstream.domain.errors import NotFound
from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.types import Digest
from tests.unit.base.store.test_journal import KEY, OTHER, PAYER, entry, receipt
from tests.unit.base.store.test_x402_payments import TARGET, accepted_payment


@pytest.fixture
async def store(database: Database) -> CustomerReceipts:
    """With receipts 1 to 4 of a payer: of its key, of another one, of an x402 payment, and again of
    its key; and one of another payer.
    """
    other_key = replace(receipt(2, charge=10), key=OTHER)
    by_x402 = replace(receipt(3, charge=10), key=NOBODY)
    journal = JournalStore(database)
    for one in (
        entry(receipt(1, charge=10), 10),
        entry(other_key, 10),
        JournalEntry(0, None, 0, by_x402),
        entry(receipt(4, charge=10), 10),
        entry(replace(receipt(5, charge=10), payer=OTHER), 10),
    ):
        await journal.write([one])
    return CustomerReceipts(database)


async def test_newest__payer_or_one_of_its_keys__lists_only_its_receipts_page_by_page(store):
    """Receipts 1 and 4 were paid with KEY, 2 with the key OTHER, and 3 by x402."""

    async def numbers(payer, **query) -> list[int]:
        return [listed.stored.id[0] for listed in await store.newest(payer, **query)]

    assert await numbers(PAYER, key=None, limit=10) == [4, 3, 2, 1]
    assert await numbers(PAYER, key=KEY, limit=10) == [4, 1]
    assert await numbers(PAYER, key=OTHER, limit=10) == [2]
    assert await numbers(OTHER, key=OTHER, limit=10) == []
    assert await numbers(PAYER, key=None, limit=2) == [4, 3]
    assert await numbers(PAYER, key=None, limit=2, before=receipt(3, charge=0).id) == [2, 1]
    assert await numbers(PAYER, key=KEY, limit=2, before=receipt(4, charge=0).id) == [1]


@pytest.mark.parametrize("number", [2, 5, 6], ids=["other-key", "other-payer", "unknown"])
async def test_newest__before_a_receipt_that_is_not_listed__is_refused(store, number):
    with pytest.raises(NotFound, match="one of your receipts"):
        await store.newest(PAYER, KEY, limit=10, before=receipt(number, charge=0).id)


async def test_newest__collected_by_voucher_and_x402__names_the_batches(database, store):
    """Of the payer's receipts 1 to 4, a voucher batch collects 1, and an x402 batch pays 3."""
    collections = CollectionStore(database)
    _, leaves = await collections.due(limit=1)
    formed = await collections.form(
        Digest(b"\x07" * 32),
        calldata=b"",
        content=b"[]",
        receipt_ids=[leaves[0].id],
        formed_at_ms=5,
    )
    payments = ExactPaymentStore(database)
    accepted = accepted_payment(1)
    authorization = replace(accepted.authorization, payer=PAYER)
    paid = replace(accepted, payment=replace(accepted.payment, authorization=authorization))
    await payments.accept(paid)
    await payments.schedule(paid.authorization, SettlementKind.AHEAD)
    await payments.form(
        await payments.due(limit=9), TARGET, calldata=b"call", root=None, formed_at_ms=7_000
    )
    (batch,) = await payments.open_batches()
    await payments.record_usage(
        paid.authorization, used_usd6=10, receipt_hash=receipt(3, charge=10).hash
    )
    await payments.settle(paid.authorization, PaymentState.SETTLED)

    async def batch_by_receipt() -> dict[int, str | None]:
        return {
            one.stored.id[0]: one.batch_id for one in await store.newest(PAYER, key=None, limit=10)
        }

    assert await batch_by_receipt() == {4: None, 3: None, 2: None, 1: str(formed.id)}
    await payments.move(batch, BatchState.ALLOCATING, calldata=b"", root=Digest(b"\x08" * 32))
    assert await batch_by_receipt() == {4: None, 3: f"x402-{batch.id}", 2: None, 1: str(formed.id)}
