"""Batches are published with the leaves under their roots, whatever became of them."""

import asyncio
from dataclasses import replace

import pytest
from sqlalchemy import text

from rackstream.base.store.database import Database
from rackstream.base.store.journal import JournalStore
from rackstream.base.store.published_batches import PublishedBatchStore
from rackstream.base.store.transactions import StoredTransaction, TransactionState, TransactionStore
from rackstream.base.store.voucher_collections import Collection, CollectionStore
from rackstream.base.store.x402_payments import (
    BatchState,
    ExactPaymentStore,
    PaymentState,
    SettlementKind,
)
from rackstream.domain.errors import NotFound
from rackstream.domain.payments.published_batches import (
    BatchKind,
    BatchSummary,
    PublishedBatch,
    receipts_root,
)
from rackstream.domain.types import Digest
from tests.unit.base.store.test_journal import KEY, PAYER, entry, receipt
from tests.unit.base.store.test_x402_payments import TARGET, accepted_payment

TX = Digest(b"\x08" * 32)


@pytest.fixture
def store(database: Database) -> PublishedBatchStore:
    return PublishedBatchStore(database, PAYER)


async def form_batch(database: Database, receipts: list[int], at_ms: int = 5_000) -> Collection:
    """A batch with new receipts of these numbers."""
    await JournalStore(database).write(
        [entry(receipt(number, charge=10), 10) for number in receipts]
    )
    collections = CollectionStore(database)
    _, leaves = await collections.due(limit=10)
    root = receipts_root([leaf.hash for leaf in leaves])
    return await collections.form(
        root,
        calldata=b"call",
        content=b"[]",
        receipt_ids=[leaf.id for leaf in leaves],
        formed_at_ms=at_ms,
    )


async def with_leaves(
    store: PublishedBatchStore, batch: BatchSummary, at_once: int = 2
) -> PublishedBatch:
    leaves = [leaf async for some in store.leaves(batch, at_once) for leaf in some]
    return PublishedBatch(batch, leaves)


async def test_find__batch_of_vouchers__has_the_leaves_of_its_root(database, store):
    formed = await form_batch(database, receipts=[1, 2, 3, 4], at_ms=5_000)
    pending = await store.find(BatchKind.VOUCHERS, formed.id)
    assert pending.is_final is False
    assert pending.tx_hash is None
    assert pending.leaf_count == 4

    await CollectionStore(database).settle(formed, {}, TX, block_number=9)
    batch = await store.find_root(formed.root)

    assert batch.is_final is True
    assert batch.tx_hash == TX
    assert batch.block_number == 9
    assert batch.formed_at == 5
    for at_once in (1, 2, 3, 4, 5):
        whole = await with_leaves(store, batch, at_once)
        whole.require_root()
        assert whole.leaves == sorted(receipt(number, charge=10).hash for number in (1, 2, 3, 4))


async def test_find__batch_without_new_receipts__has_the_earlier_root_and_leaves(database, store):
    collections = CollectionStore(database)
    first = await form_batch(database, receipts=[1, 2])
    await collections.settle(first, {}, TX, block_number=9)
    rest = await collections.form(
        first.root, calldata=b"call", content=b"[]", receipt_ids=[], formed_at_ms=6_000
    )

    batch = await store.find(BatchKind.VOUCHERS, rest.id)

    assert batch.leaf_count == 2
    (await with_leaves(store, batch)).require_root()
    assert (await store.find_root(first.root)).number == first.id


async def test_find__given_up__is_unknown_and_its_receipts_are_in_the_next(database, store):
    given_up = await form_batch(database, receipts=[1, 2])
    await CollectionStore(database).give_up(given_up)
    with pytest.raises(NotFound, match=f"no batch {given_up.id}"):
        await store.find(BatchKind.VOUCHERS, given_up.id)
    with pytest.raises(NotFound):
        await store.find_root(given_up.root)

    again = await form_batch(database, receipts=[])

    assert again.root == given_up.root
    assert [one.number for one in await store.newest(limit=10)] == [again.id]
    (await with_leaves(store, await store.find_root(again.root))).require_root()


async def test_find__x402_payments__has_the_leaves_of_those_that_were_settled(database, store):
    payments = ExactPaymentStore(database)
    transactions = TransactionStore(database)
    accepted = [accepted_payment(number) for number in (1, 2, 3)]
    for one in accepted:
        await payments.accept(one)
        await payments.schedule(one.authorization, SettlementKind.AHEAD)
    await payments.form(
        await payments.due(limit=9), TARGET, calldata=b"call", root=None, formed_at_ms=7_000
    )
    (batch,) = await payments.open_batches()
    hashes = [Digest(bytes([number]) * 32) for number in (9, 7, 8)]
    for one, hash_, state in zip(
        accepted,
        hashes,
        (PaymentState.SETTLED, PaymentState.SETTLED, PaymentState.FAILED),
        strict=True,
    ):
        await payments.record_usage(one.authorization, used_usd6=5, receipt_hash=hash_)
        await payments.settle(one.authorization, state, tx_hash=TX)
    assert await store.newest(limit=10) == []

    leaves = hashes[:2]
    root = receipts_root(leaves)
    await payments.move(batch, BatchState.ALLOCATING, calldata=b"call", root=root, leaves=leaves)
    assert not (await store.find(BatchKind.X402, batch.id)).is_final

    allocation_hash = Digest(b"\x01" * 32)
    sent = {f"settle/{batch.id}": Digest(bytes(32)), f"allocate/{batch.id}": allocation_hash}
    for nonce, (purpose, hash_) in enumerate(sent.items()):
        await transactions.add(
            StoredTransaction(
                purpose,
                KEY,
                nonce,
                hash_,
                raw=b"raw",
                max_fee=1,
                max_priority_fee=1,
                created_at_ms=1,
            )
        )
        await transactions.update(hash_, TransactionState.MINED, block_number=12, block_hash=TX)
    await payments.move(batch, BatchState.CLOSED)

    (listed,) = await store.newest(limit=10)
    assert listed.id == f"x402-{batch.id}"
    assert listed.is_final is True
    assert listed.tx_hash == allocation_hash
    assert listed.block_number == 12
    assert await store.find_root(root) == listed
    whole = await with_leaves(store, listed, at_once=1)
    whole.require_root()
    assert whole.leaves == sorted(leaves)


async def test_find__failed_payment_accepted_again__keeps_the_leaves_of_the_root(database, store):
    payments = ExactPaymentStore(database)
    transactions = TransactionStore(database)
    accepted = [accepted_payment(number) for number in (1, 2)]
    hashes = [Digest(b"\x09" * 32), TX]
    for one, hash_ in zip(accepted, hashes, strict=True):
        await payments.accept(one)
        await payments.schedule(
            one.authorization, SettlementKind.SETTLE, used_usd6=5, receipt_hash=hash_
        )
    root = receipts_root(hashes)
    await payments.form(
        await payments.due(limit=9),
        TARGET,
        calldata=b"call",
        root=root,
        formed_at_ms=7_000,
        leaves=hashes,
    )
    (batch,) = await payments.open_batches()
    await transactions.add(
        StoredTransaction(
            batch.purpose,
            KEY,
            nonce=1,
            hash=TX,
            raw=b"raw",
            max_fee=1,
            max_priority_fee=1,
            created_at_ms=1,
        )
    )
    await transactions.update(TX, TransactionState.MINED, block_number=12, block_hash=TX)
    await payments.settle(accepted[0].authorization, PaymentState.SETTLED, tx_hash=TX)
    await payments.settle(accepted[1].authorization, PaymentState.FAILED)
    await payments.move(batch, BatchState.CLOSED)

    # The payer has settled it directly.
    assert await payments.accept(replace(accepted[1], state=PaymentState.EXTERNAL, tx_hash=TX))

    whole = await with_leaves(store, await store.find_root(root))
    whole.require_root()
    assert whole.leaves == sorted(hashes)
    of_proofs = await payments.batch(batch.id)
    assert of_proofs is not None
    assert of_proofs.leaves == tuple(sorted(hashes))


async def test_newest__receipts_locked__is_not_delayed(database, store):
    """Listing batches reads no receipts, of which there can be millions."""
    formed = await form_batch(database, receipts=[1, 2, 3])
    async with database.writing() as connection:
        await connection.execute(text("lock table receipts in access exclusive mode"))
        async with asyncio.timeout(60):
            (listed,) = await store.newest(limit=10)
    assert listed.number == formed.id
    assert listed.leaf_count == 3


async def test_newest__several_pages__has_every_batch_once(database, store):
    expected = []
    # Two were formed in the same millisecond.
    for number, at_ms in enumerate((5_000, 6_000, 6_000, 7_000), 1):
        batch = await form_batch(database, receipts=[number], at_ms=at_ms)
        await CollectionStore(database).settle(batch, {}, TX, block_number=9)
        expected.insert(0, batch.id)
    found: list[BatchSummary] = []
    while page := await store.newest(
        limit=2, before=(found[-1].kind, found[-1].number) if found else None
    ):
        found += page
    assert [one.number for one in found] == expected


async def test_newest__before_an_unknown_batch__is_not_found(database, store):
    await form_batch(database, receipts=[1])
    with pytest.raises(NotFound, match="no batch x402-99"):
        await store.newest(limit=2, before=(BatchKind.X402, 99))
