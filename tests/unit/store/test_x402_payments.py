"""x402 payments are accepted once, and their state is stored."""

from __future__ import annotations

from dataclasses import replace

import pytest
from sqlalchemy import text

from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import to_address
from rackstream.store.database import Database
from rackstream.store.x402_payments import (
    AcceptedPayment,
    BatchState,
    ExactPaymentStore,
    PaymentState,
    SettlementKind,
)
from rackstream.types import ClusterId, Digest

TARGET = to_address(b"\x0c" * 20)
RECEIPT = Digest(b"\x07" * 32)
ROOT = Digest(b"\x08" * 32)


def taken(number: int, cluster: int | None = 1) -> AcceptedPayment:
    authorization = Authorization(
        to_address(b"\x0a" * 20), to_address(b"\x0b" * 20), 100, 0, 2**40 - 1,
        Digest(bytes([number]) * 32),
    )  # fmt: skip
    cluster_id = None if cluster is None else ClusterId(cluster)
    return AcceptedPayment(ExactPayment(authorization, b"\x01" * 65), cluster_id, 5, number)


@pytest.fixture
def store(database: Database) -> ExactPaymentStore:
    return ExactPaymentStore(database)


async def find(store: ExactPaymentStore, one: AcceptedPayment) -> AcceptedPayment | None:
    return await store.find(one.authorization.payer, one.authorization.nonce)


async def test_accept__same_payer_and_nonce__is_refused(store):
    one = taken(1)
    assert await store.accept(one)
    other = replace(one.payment, authorization=replace(one.authorization, value=7))
    assert not await store.accept(replace(one, payment=other))
    assert await find(store, one) == one
    assert await find(store, taken(2)) is None


async def test_delete__settlement_scheduled__has_no_effect(store):
    first = taken(1)
    second = taken(2)
    for one in (first, second):
        await store.accept(one)
    await store.schedule(second.authorization, SettlementKind.SETTLE, 60, RECEIPT)
    for one in await store.unfinished():
        await store.delete(one.authorization)
    await store.delete(second.authorization)
    assert await find(store, first) is None
    known = await find(store, second)
    assert known is not None
    assert known.state == PaymentState.DUE
    assert known.kind == "settle"
    assert known.used_usd6 == 60


async def test_schedule__second_time__changes_nothing(store):
    one = taken(1)
    await store.accept(one)
    await store.schedule(one.authorization, SettlementKind.SETTLE, 60, RECEIPT)
    await store.schedule(one.authorization, SettlementKind.AHEAD)
    await store.record_usage(one.authorization, 1, ROOT)
    known = await find(store, one)
    assert known is not None
    assert known.kind == "settle"
    assert known.used_usd6 == 60
    assert known.receipt_hash == RECEIPT


async def test_due__several_clusters_and_kinds__are_separate_oldest_first(store):
    payments = [taken(1), taken(2, 2), taken(3), taken(4), taken(5)]
    for one in payments:
        await store.accept(one)
        kind = SettlementKind.AHEAD if one.taken_at_ms == 4 else SettlementKind.SETTLE
        await store.schedule(one.authorization, kind, 1, RECEIPT)
    assert [one.taken_at_ms for one in await store.due(9)] == [1, 3, 5]
    assert [one.taken_at_ms for one in await store.due(2)] == [1, 3]


async def test_due__several_models_of_a_cluster__are_separate(store):
    models = [Digest(bytes([number]) * 32) for number in (0, 1, 1)]
    for number, model in enumerate(models, start=1):
        await store.accept(taken(number))
        await store.schedule(taken(number).authorization, SettlementKind.AHEAD, model_id=model)
    for together in ([1], [2, 3]):
        due = await store.due(10)
        assert [one.authorization.nonce[0] for one in due] == together
        assert {one.work for one in due} == {Work(ClusterId(1), models[together[0] - 1])}
        await store.form(due, TARGET, b"call", None, 5)
        (batch,) = await store.open_batches()
        assert batch.work == due[0].work
        await store.move(batch, BatchState.CLOSED)


async def test_due__for_other_servers__comes_last(store):
    foreign = taken(1, None)
    own = taken(2)
    for one, kind in ((foreign, SettlementKind.PLAIN), (own, SettlementKind.AHEAD)):
        await store.accept(one)
        await store.schedule(one.authorization, kind)
    assert [one.taken_at_ms for one in await store.due(9)] == [2]


async def test_form__due_payments__is_the_open_batch_until_closed(store):
    payments = [taken(1), taken(2)]
    for one in payments:
        await store.accept(one)
        await store.schedule(one.authorization, SettlementKind.AHEAD)
    await store.form(await store.due(9), TARGET, b"call", None, 3)
    assert await store.due(9) == []
    (batch,) = await store.open_batches()
    assert batch.target == TARGET
    assert batch.calldata == b"call"
    assert batch.purpose == f"settle/{batch.id}"
    inside = await store.payments_in(batch.id)
    assert [(one.place, one.taken_at_ms) for one in inside] == [(0, 1), (1, 2)]

    await store.settle(inside[0].authorization, PaymentState.SETTLED, tx_hash=RECEIPT)
    await store.settle(inside[1].authorization, PaymentState.FAILED, reason="why")
    await store.move(batch, BatchState.WAITING, entries=[2**255, 7])
    assert await store.open_batches() == []
    assert await store.used_batches() == []
    await store.record_usage(inside[0].authorization, 30, RECEIPT)
    (used,) = await store.used_batches()
    assert used.entries == (2**255, 7)

    await store.move(used, BatchState.ALLOCATING, calldata=b"other", root=ROOT)
    (allocating,) = await store.open_batches()
    assert allocating.calldata == b"other"
    assert allocating.purpose == f"allocate/{batch.id}"
    await store.move(allocating, BatchState.CLOSED)
    assert await store.open_batches() == []
    assert await store.used_batches() == []


async def test_by_receipt__many_payments__uses_an_index(database):
    async with database.reading() as connection:
        # An empty table would be read as a whole.
        await connection.execute(text("set local enable_seqscan = off"))
        plan = await connection.scalars(
            text("explain select from exact_payments where receipt_hash = '\\x07'")
        )
        assert "ix_exact_payments_receipt_hash" in "\n".join(plan)
