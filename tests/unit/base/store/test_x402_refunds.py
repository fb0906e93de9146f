"""Refunds for externally settled x402 payments."""

from dataclasses import replace

import pytest

from rackstream.base.store.database import Database
from rackstream.base.store.x402_payments import (
    AcceptedPayment,
    ExactPaymentStore,
    PaymentState,
    SettlementKind,
)
from rackstream.base.store.x402_refunds import RefundStore
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.signing.codec import to_address
from rackstream.domain.types import ClusterId, Digest

PAYER = to_address(b"\x0a" * 20)
TX, REFUND_TX = Digest(b"\x07" * 32), Digest(b"\x08" * 32)


@pytest.fixture
def payments(database: Database) -> ExactPaymentStore:
    return ExactPaymentStore(database)


@pytest.fixture
def store(database: Database) -> RefundStore:
    return RefundStore(database)


async def settled_externally(
    payments: ExactPaymentStore, number: int, paid_usd6: int, used_usd6: int | None
) -> Authorization:
    nonce = Digest(bytes([number]) * 32)
    authorization = Authorization(PAYER, to_address(b"\x0b" * 20), paid_usd6, 0, 2**40 - 1, nonce)
    taken = AcceptedPayment(ExactPayment(authorization, b"\x01" * 65), ClusterId(1), 5, number)
    assert await payments.accept(replace(taken, state=PaymentState.EXTERNAL, tx_hash=TX))
    await payments.schedule(authorization, SettlementKind.AHEAD)
    if used_usd6 is not None:
        await payments.record_usage(authorization, used_usd6, nonce)
    return authorization


async def test_schedule__externally_settled_payment__is_neither_due_nor_deleted(payments):
    authorization = await settled_externally(payments, number=1, paid_usd6=100, used_usd6=None)
    known = await payments.find(authorization.payer, authorization.nonce)
    assert known is not None
    assert known.state == PaymentState.EXTERNAL
    assert known.kind == "ahead"
    assert known.tx_hash == TX
    assert await payments.due(limit=9) == []
    assert [other.authorization for other in await payments.unfinished()] == [authorization]

    await payments.delete(authorization)
    assert await payments.find(authorization.payer, authorization.nonce) is not None


async def test_owed__unused_parts__smallest_first(payments, store):
    """Each payment was accepted at block 5."""
    for number, used in ((1, 40), (2, 90), (3, 100), (4, None)):
        await settled_externally(payments, number, paid_usd6=100, used_usd6=used)
    smallest = await store.owed()
    assert smallest is not None
    assert smallest.amount_usd6 == 100 - 90
    assert smallest.nonce[0] == 2
    assert smallest.from_block == 5
    assert await store.owed_usd6() == (100 - 40) + (100 - 90)


async def test_form__debt__is_an_open_refund_until_closed(payments, store):
    authorization = await settled_externally(payments, number=1, paid_usd6=100, used_usd6=40)
    debt = await store.owed()
    assert debt is not None

    await store.form(debt, calldata=b"call", from_block=6, at_ms=1_000)
    assert await store.owed() is None
    assert await store.owed_usd6() == 100 - 40
    assert await store.formed_since_usd6(999) == 100 - 40
    assert await store.formed_since_usd6(1_000) == 0
    refund = await store.open()
    assert refund is not None
    assert refund.calldata == b"call"
    assert refund.from_block == 6
    assert refund.amount_usd6 == 100 - 40
    assert refund.purpose == f"refund/{refund.id}"

    await store.close(refund, REFUND_TX)
    assert await store.open() is None
    assert await store.owed_usd6() == 0
    paid = await store.of(authorization.payer, authorization.nonce)
    assert paid is not None
    assert paid.tx_hash == REFUND_TX
