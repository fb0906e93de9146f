"""Defines the database tables that every service uses."""

from typing import Final

from sqlalchemy import (
    BigInteger,
    Boolean,
    CheckConstraint,
    Column,
    Identity,
    Index,
    LargeBinary,
    MetaData,
    String,
    Table,
    text,
    true,
)

metadata: Final = MetaData(
    naming_convention={
        "ix": "ix_%(table_name)s_%(column_0_N_name)s",
        "uq": "uq_%(table_name)s_%(column_0_N_name)s",
        "ck": "ck_%(table_name)s_%(constraint_name)s",
        "fk": "fk_%(table_name)s_%(column_0_N_name)s_%(referred_table_name)s",
        "pk": "pk_%(table_name)s",
    }
)


def only_row() -> tuple[Column[bool], CheckConstraint]:
    """Return a primary key and a constraint that limit a table to one row."""
    return (
        Column("singleton", Boolean, primary_key=True, server_default=true()),
        CheckConstraint("singleton", name="singleton"),
    )


# The account, chain and contract that own the database.
identity: Final = Table(
    "identity",
    metadata,
    *only_row(),
    Column("account", LargeBinary, nullable=False),
    Column("chain_id", BigInteger, nullable=False),
    Column("contract", LargeBinary, nullable=False),
    Column("origin", LargeBinary, nullable=False),
)

# Signed transactions, stored before they are sent.
transactions: Final = Table(
    "transactions",
    metadata,
    Column("id", BigInteger, Identity(always=True), primary_key=True),
    # All attempts at the same operation have the same purpose.
    Column("purpose", String(96), nullable=False, index=True),
    # The account that signs and pays, whose nonce is used.
    Column("sender", LargeBinary, nullable=False),
    Column("nonce", BigInteger, nullable=False),
    Column("hash", LargeBinary, nullable=False, unique=True),
    Column("raw", LargeBinary, nullable=False),
    Column("max_fee", BigInteger, nullable=False),
    Column("max_priority_fee", BigInteger, nullable=False),
    Column("created_at_ms", BigInteger, nullable=False),
    Column("state", String(16), nullable=False),
    # The block in which it was mined; null before that.
    Column("block_number", BigInteger),
    Column("block_hash", LargeBinary),
    # Null before it is mined.
    Column("gas_used", BigInteger),
    CheckConstraint("state in ('pending', 'mined', 'reverted', 'displaced')", name="state"),
    Index(None, "sender", "nonce"),
    Index("ix_transactions_pending", "id", postgresql_where=text("state = 'pending'")),
)
