"""x402 payments are accepted once, and their state is stored."""

from dataclasses import replace

import pytest
from sqlalchemy import text

from rackstream.base.store.database import Database
from rackstream.base.store.x402_payments import (
    AcceptedPayment,
    BatchState,
    ExactPaymentStore,
    PaymentState,
    SettlementKind,
)
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import to_address
from rackstream.domain.types import ClusterId, Digest

TARGET = to_address(b"\x0c" * 20)
RECEIPT = Digest(b"\x07" * 32)
ROOT = Digest(b"\x08" * 32)


def accepted_payment(number: int, cluster: int | None = 1) -> AcceptedPayment:
    authorization = Authorization(
        to_address(b"\x0a" * 20), to_address(b"\x0b" * 20), 100, 0, 2**40 - 1,
        Digest(bytes([number]) * 32),
    )  # fmt: skip
    cluster_id = None if cluster is None else ClusterId(cluster)
    return AcceptedPayment(ExactPayment(authorization, b"\x01" * 65), cluster_id, 5, number)


@pytest.fixture
def store(database: Database) -> ExactPaymentStore:
    return ExactPaymentStore(database)


async def find(store: ExactPaymentStore, payment: AcceptedPayment) -> AcceptedPayment | None:
    return await store.find(payment.authorization.payer, payment.authorization.nonce)


async def test_accept__same_payer_and_nonce__is_refused(store):
    payment = accepted_payment(1)
    assert await store.accept(payment)
    other = replace(payment.payment, authorization=replace(payment.authorization, value=7))
    assert not await store.accept(replace(payment, payment=other))
    assert await find(store, payment) == payment
    assert await find(store, accepted_payment(2)) is None


async def test_delete__settlement_scheduled__has_no_effect(store):
    unscheduled = accepted_payment(1)
    scheduled = accepted_payment(2)
    for payment in (unscheduled, scheduled):
        await store.accept(payment)
    await store.schedule(
        scheduled.authorization, SettlementKind.SETTLE, used_usd6=60, receipt_hash=RECEIPT
    )
    for payment in await store.unfinished():
        await store.delete(payment.authorization)
    await store.delete(scheduled.authorization)
    assert await find(store, unscheduled) is None
    stored = await find(store, scheduled)
    assert stored is not None
    assert stored.state == PaymentState.DUE
    assert stored.kind == "settle"
    assert stored.used_usd6 == 60


async def test_schedule__second_time__changes_nothing(store):
    payment = accepted_payment(1)
    await store.accept(payment)
    await store.schedule(
        payment.authorization, SettlementKind.SETTLE, used_usd6=60, receipt_hash=RECEIPT
    )
    await store.schedule(payment.authorization, SettlementKind.AHEAD)
    await store.record_usage(payment.authorization, used_usd6=1, receipt_hash=ROOT)
    stored = await find(store, payment)
    assert stored is not None
    assert stored.kind == "settle"
    assert stored.used_usd6 == 60
    assert stored.receipt_hash == RECEIPT


async def test_due__several_clusters_and_kinds__returns_the_oldest_payments_of_one_cluster_and_kind(
    store,
):
    for number, cluster, kind in (
        (1, 1, SettlementKind.SETTLE),
        (2, 2, SettlementKind.SETTLE),
        (3, 1, SettlementKind.SETTLE),
        (4, 1, SettlementKind.AHEAD),
        (5, 1, SettlementKind.SETTLE),
    ):
        payment = replace(accepted_payment(number, cluster), taken_at_ms=number)
        await store.accept(payment)
        await store.schedule(payment.authorization, kind, used_usd6=1, receipt_hash=RECEIPT)

    assert [payment.taken_at_ms for payment in await store.due(limit=9)] == [1, 3, 5]
    assert [payment.taken_at_ms for payment in await store.due(limit=2)] == [1, 3]


async def test_due__several_models_of_a_cluster__are_separate(store):
    payments_by_model = {
        Digest(b"\x00" * 32): [accepted_payment(1)],
        Digest(b"\x01" * 32): [accepted_payment(2), accepted_payment(3)],
    }
    for model, payments in payments_by_model.items():
        for payment in payments:
            await store.accept(payment)
            await store.schedule(payment.authorization, SettlementKind.AHEAD, model_id=model)

    for model, payments in payments_by_model.items():
        due = await store.due(limit=10)
        assert [found.authorization for found in due] == [paid.authorization for paid in payments]
        assert {payment.work for payment in due} == {Work(ClusterId(1), model)}
        await store.form(due, TARGET, calldata=b"call", root=None, formed_at_ms=5)
        (batch,) = await store.open_batches()
        assert batch.work == due[0].work
        await store.move(batch, BatchState.CLOSED)


async def test_due__payment_for_another_server__comes_last(store):
    foreign = accepted_payment(1, cluster=None)
    own = accepted_payment(2)
    for payment, kind in ((foreign, SettlementKind.PLAIN), (own, SettlementKind.AHEAD)):
        await store.accept(payment)
        await store.schedule(payment.authorization, kind)
    assert [payment.authorization for payment in await store.due(limit=9)] == [own.authorization]


async def test_form__payments_ahead__batch_is_open_while_settling_and_while_allocating(store):
    payments = [accepted_payment(1), accepted_payment(2)]
    for payment in payments:
        await store.accept(payment)
        await store.schedule(payment.authorization, SettlementKind.AHEAD)
    await store.form(await store.due(limit=9), TARGET, calldata=b"call", root=None, formed_at_ms=3)
    assert await store.due(limit=9) == []
    (batch,) = await store.open_batches()
    assert batch.target == TARGET
    assert batch.calldata == b"call"
    assert batch.purpose == f"settle/{batch.id}"
    inside = await store.payments_in(batch.id)
    assert [(payment.place, payment.taken_at_ms) for payment in inside] == [(0, 1), (1, 2)]

    # In between, the batch waits for the usage of its settled payment.
    await store.settle(inside[0].authorization, PaymentState.SETTLED, tx_hash=RECEIPT)
    await store.settle(inside[1].authorization, PaymentState.FAILED, reason="why")
    await store.move(batch, BatchState.WAITING, entries=[2**255, 7])
    assert await store.open_batches() == []
    assert await store.used_batches() == []
    await store.record_usage(inside[0].authorization, used_usd6=30, receipt_hash=RECEIPT)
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
