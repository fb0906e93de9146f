"""Stores the outbox of signed transactions, and the outcomes of agreed reports."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from sqlalchemy import Row, Select, and_, bindparam, delete, func, select, update
from sqlalchemy.dialects.postgresql import insert

from rackstream.base.store.database import Database
from rackstream.base.store.records import record_of, row_of
from rackstream.base.store.tables.common import transactions
from rackstream.base.store.tables.reporter import settlements
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.types import Address, Digest


class TransactionState(StrEnum):
    """The state of a stored transaction.

    PENDING: it may have been sent. MINED: it is in a block, which a reorganisation may still
    remove. REVERTED: it was mined and reverted. DISPLACED: another transaction used its nonce.
    """

    PENDING = "pending"
    MINED = "mined"
    REVERTED = "reverted"
    DISPLACED = "displaced"


class Outcome(StrEnum):
    """The outcome of a report that the reporters agreed on: it was posted, or was superseded."""

    ON_CHAIN = "on_chain"
    SUPERSEDED = "superseded"


@dataclass(frozen=True, slots=True)
class StoredTransaction:
    """A transaction that `sender` signed. Fees are in wei per gas; the block is None until it is
    mined.

    All attempts at the same operation have the same `purpose`, such as
    `report/<reporter set>/<root>` or `finalize/<cluster>/<oldest epoch>`.
    """

    purpose: str
    sender: Address
    nonce: int
    hash: Digest
    raw: bytes
    max_fee: int
    max_priority_fee: int
    created_at_ms: int
    state: TransactionState = TransactionState.PENDING
    block_number: int | None = None
    block_hash: Digest | None = None


@dataclass(frozen=True, slots=True)
class GasUse:
    """The total gas of a group of similar transactions. `example` is the raw bytes of one of
    them."""

    transactions: int
    gas: int
    example: bytes


_ALL: Final = select(transactions).order_by(transactions.c.id)
_OF_PURPOSE: Final = _ALL.where(transactions.c.purpose == bindparam("purpose"))
_PENDING: Final = _ALL.where(transactions.c.state == TransactionState.PENDING)
_SINCE: Final = _ALL.where(transactions.c.created_at_ms >= bindparam("at_ms"))
_WITH_NONCE: Final = _ALL.where(
    transactions.c.sender == bindparam("sender"), transactions.c.nonce == bindparam("nonce")
)
_ADD: Final = insert(transactions).on_conflict_do_nothing(index_elements=[transactions.c.hash])
_UPDATE: Final = update(transactions).where(transactions.c.hash == bindparam("tx_hash"))


class TransactionStore:
    """Stores signed transactions. None is ever deleted, because it could still be mined."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def add(self, transaction: StoredTransaction) -> None:
        """Store a transaction before it is sent. Do nothing if it is already stored."""
        values = row_of(transaction, sender=address_bytes(transaction.sender))
        await self._database.write(_ADD, values)

    async def of(self, purpose: str) -> list[StoredTransaction]:
        """List the transactions for one purpose, oldest first."""
        return await self._all(_OF_PURPOSE, purpose=purpose)

    async def pending(self) -> list[StoredTransaction]:
        """List the pending transactions, oldest first."""
        return await self._all(_PENDING)

    async def since(self, at_ms: int) -> list[StoredTransaction]:
        """List the transactions signed at or after `at_ms` (Unix milliseconds), oldest first."""
        return await self._all(_SINCE, at_ms=at_ms)

    async def gas_used_since(self, at_ms: int) -> list[GasUse]:
        """Sum the gas of the mined transactions signed since `at_ms`, by category. A category is
        the part of `purpose` before the first `/`. Each result includes its newest transaction."""
        is_counted = and_(
            transactions.c.created_at_ms >= at_ms, transactions.c.gas_used.is_not(None)
        )
        used = (
            select(
                func.count().label("number"),
                func.sum(transactions.c.gas_used).label("gas"),
                func.max(transactions.c.id).label("newest"),
            )
            .where(is_counted)
            .group_by(func.split_part(transactions.c.purpose, "/", 1))
            .subquery()
        )
        query = select(used.c.number, used.c.gas, transactions.c.raw).join(
            transactions, transactions.c.id == used.c.newest
        )
        return [GasUse(row[0], int(row[1]), row[2]) for row in await self._database.read(query)]

    async def signed_with(self, sender: Address, nonce: int) -> list[StoredTransaction]:
        """List the transactions of `sender` with this nonce, oldest first."""
        return await self._all(_WITH_NONCE, sender=address_bytes(sender), nonce=nonce)

    async def update(
        self,
        tx_hash: Digest,
        state: TransactionState,
        *,
        block_number: int | None = None,
        block_hash: Digest | None = None,
        gas_used: int | None = None,
    ) -> None:
        await self._database.write(
            _UPDATE,
            {
                "tx_hash": tx_hash,
                "state": state,
                "block_number": block_number,
                "block_hash": block_hash,
                "gas_used": gas_used,
            },
        )

    async def settle(
        self, reporter_set_id: int, root: Digest, outcome: Outcome, at_ms: int
    ) -> None:
        """Record the outcome of an agreed report, unless an outcome is already recorded."""
        await self._database.write(
            insert(settlements)
            .values(
                reporter_set_id=reporter_set_id,
                root=root,
                outcome=outcome,
                settled_at_ms=at_ms,
            )
            .on_conflict_do_nothing()
        )

    async def reopen(self, reporter_set_id: int, root: Digest) -> None:
        """Delete an agreed report's outcome after a reorganisation removed the report."""
        await self._database.write(
            delete(settlements).where(
                settlements.c.reporter_set_id == reporter_set_id, settlements.c.root == root
            )
        )

    async def _all(
        self, query: Select[*tuple[Any, ...]], **values: object
    ) -> list[StoredTransaction]:
        return [_transaction(row) for row in await self._database.rows(query, **values)]


def _transaction(row: Row[*tuple[Any, ...]]) -> StoredTransaction:
    return record_of(
        StoredTransaction, row, sender=to_address(row.sender), state=TransactionState(row.state)
    )
