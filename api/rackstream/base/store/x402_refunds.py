"""Refunds of the unused part of x402 payments that were settled externally.

Debts are not stored as rows. They are derived from the payments that still lack their refund.
"""

from dataclasses import dataclass
from typing import Final

from sqlalchemy import ColumnElement, and_, func, insert, select, update

from rackstream.base.store.database import Database
from rackstream.base.store.records import record_of, row_of
from rackstream.base.store.tables.gateway import exact_payments, exact_refunds
from rackstream.base.store.x402_payments import PaymentState
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.types import Address, Digest

_UNUSED: Final = exact_payments.c.value_usd6 - exact_payments.c.used_usd6

_IS_OWED: Final = and_(
    exact_payments.c.state == PaymentState.EXTERNAL,
    _UNUSED > 0,
    ~select(exact_refunds.c.id)
    .where(
        exact_refunds.c.payer == exact_payments.c.payer,
        exact_refunds.c.nonce == exact_payments.c.nonce,
    )
    .exists(),
)


@dataclass(frozen=True, slots=True)
class Debt:
    """A refund that the gateway owes: the unused part of an x402 payment, in 10⁻⁶ dollars. The
    payment was accepted at `from_block`, so its refund cannot be in an earlier block."""

    payer: Address
    nonce: Digest
    receipt_hash: Digest
    amount_usd6: int
    from_block: int


@dataclass(frozen=True, slots=True)
class Refund:
    """A signed refund to a payer. `tx_hash` is set once its transaction is confirmed. The search
    for that transaction starts at `from_block`."""

    id: int
    payer: Address
    receipt_hash: Digest
    amount_usd6: int
    calldata: bytes
    from_block: int
    tx_hash: Digest | None

    @property
    def purpose(self) -> str:
        """The `purpose` under which the refund's transactions are stored."""
        return f"refund/{self.id}"


class RefundStore:
    def __init__(self, database: Database) -> None:
        self._database = database

    async def owed(self) -> Debt | None:
        """Return the smallest debt. Refunding it first keeps large debts from blocking others."""
        query = (
            select(exact_payments)
            .where(_IS_OWED)
            .order_by(_UNUSED, exact_payments.c.taken_at_ms)
            .limit(1)
        )
        row = (await self._database.read(query)).one_or_none()
        if row is None:
            return None
        unused_usd6 = row.value_usd6 - row.used_usd6
        return record_of(Debt, row, payer=to_address(row.payer), amount_usd6=unused_usd6)

    async def owed_usd6(self) -> int:
        """Return the total that the gateway has yet to refund, including unconfirmed refunds."""
        unsent = await self._sum(_UNUSED, _IS_OWED)
        unconfirmed = exact_refunds.c.tx_hash.is_(None)
        return unsent + await self._sum(exact_refunds.c.amount_usd6, unconfirmed)

    async def formed_since_usd6(self, at_ms: int) -> int:
        return await self._sum(exact_refunds.c.amount_usd6, exact_refunds.c.formed_at_ms > at_ms)

    async def form(self, debt: Debt, calldata: bytes, from_block: int, at_ms: int) -> None:
        row = row_of(debt, payer=address_bytes(debt.payer), from_block=from_block)
        await self._database.write(
            insert(exact_refunds).values(**row, calldata=calldata, formed_at_ms=at_ms)
        )

    async def open(self) -> Refund | None:
        """Return the oldest refund that does not have enough confirmations yet, or None."""
        found = await self._refunds(exact_refunds.c.tx_hash.is_(None))
        return found[0] if found else None

    async def close(self, refund: Refund, tx_hash: Digest) -> None:
        """Record the transaction that paid a refund."""
        await self._database.write(
            update(exact_refunds).where(exact_refunds.c.id == refund.id).values(tx_hash=tx_hash)
        )

    async def of(self, payer: Address, nonce: Digest) -> Refund | None:
        found = await self._refunds(
            and_(exact_refunds.c.payer == address_bytes(payer), exact_refunds.c.nonce == nonce)
        )
        return found[0] if found else None

    async def _sum(self, amount: ColumnElement[int], condition: ColumnElement[bool]) -> int:
        found = await self._database.read(select(func.sum(amount)).where(condition))
        return int(found.scalar() or 0)

    async def _refunds(self, condition: ColumnElement[bool]) -> list[Refund]:
        query = select(exact_refunds).where(condition).order_by(exact_refunds.c.id)
        rows = await self._database.read(query)
        return [record_of(Refund, row, payer=to_address(row.payer)) for row in rows]
