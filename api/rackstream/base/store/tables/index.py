"""Defines the tables of the event index, which the web pages read."""

from typing import Final

from sqlalchemy import (
    BigInteger,
    CheckConstraint,
    Column,
    Index,
    Integer,
    LargeBinary,
    Numeric,
    String,
    Table,
    text,
)
from sqlalchemy.dialects.postgresql import JSONB

from rackstream.base.store.tables.common import metadata

# The contracts whose events are read.
chain_contracts: Final = Table(
    "chain_contracts",
    metadata,
    Column("address", LargeBinary, primary_key=True),
    # The name in the deployment record, or ClusterShare for a share.
    Column("name", String(64), nullable=False),
    # A share's cluster.
    Column("cluster_id", BigInteger, unique=True),
    # The first block in which the contract is known.
    Column("known_since", BigInteger, nullable=False),
    # The next block to read; null once the contract is read together with the others.
    Column("next_block", BigInteger),
)

# Blocks with events, and the last one that was read.
chain_blocks: Final = Table(
    "chain_blocks",
    metadata,
    Column("number", BigInteger, primary_key=True, autoincrement=False),
    Column("hash", LargeBinary, nullable=False),
    Column("mined_at", BigInteger, nullable=False, index=True),
)

IS_FINAL_HOUR: Final = (
    "substr(topics, 1, 32) ="
    r" '\xc9ce4c7711284d8fdc3152420dbd0ec1d19076023b477340b7ef57fd772a4c01'::bytea"
)
"""The SQL condition that selects the oracle's `FiguresFinal` events."""

# All events, as the node returned them.
chain_events: Final = Table(
    "chain_events",
    metadata,
    Column("block_number", BigInteger, primary_key=True),
    Column("log_index", Integer, primary_key=True),
    Column("contract", LargeBinary, nullable=False),
    # Null if the event concerns no cluster.
    Column("cluster_id", BigInteger),
    Column("tx_hash", LargeBinary, nullable=False),
    # Up to four words.
    Column("topics", LargeBinary, nullable=False),
    Column("data", LargeBinary, nullable=False),
    Index(None, "cluster_id", "block_number", "log_index"),
    Index(
        "ix_chain_events_final_hours",
        "cluster_id",
        "block_number",
        "log_index",
        postgresql_where=text(IS_FINAL_HOUR),
    ),
)

# A share's income stream after each block that changed it.
income_streams: Final = Table(
    "income_streams",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    Column("block_number", BigInteger, primary_key=True, autoincrement=False),
    # The fields of `IncomeIndex`.
    Column("supply", BigInteger, nullable=False),
    Column("income_index", Numeric, nullable=False),
    Column("index_remainder", Numeric, nullable=False),
    Column("rate", Numeric, nullable=False),
    Column("funding_remainder", BigInteger, nullable=False),
    Column("checkpoint", BigInteger, nullable=False),
    Column("behind", BigInteger, nullable=False),
    Column("rates_by_end", JSONB, nullable=False),
)

# Balance and income of each account of a share, after each block that changed them.
income_accounts: Final = Table(
    "income_accounts",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    # `payee` is the account to which the owner assigned income; empty in the owner's own row.
    Column("owner", LargeBinary, primary_key=True),
    Column("payee", LargeBinary, primary_key=True),
    Column("block_number", BigInteger, primary_key=True, autoincrement=False),
    # The block of the next row of this account; null in its newest row.
    Column("until_block", BigInteger),
    # The fields of `IncomeAccount`.
    Column("balance", BigInteger, nullable=False),
    Column("units", BigInteger, nullable=False),
    Column("earned", Numeric, nullable=False),
    Column("settled_index", Numeric, nullable=False),
    Column("claimed_usd6", BigInteger, nullable=False),
    Column("inherited", Numeric, nullable=False),
    Column("successor", LargeBinary),
    Column("pledged", JSONB),
    Index(
        "ix_income_accounts_holders",
        "cluster_id",
        text("balance desc"),
        "owner",
        postgresql_where=text("until_block is null and balance > 0"),
    ),
    Index("ix_income_accounts_owner", "owner", postgresql_where=text("until_block is null")),
    Index(
        "ix_income_accounts_payee",
        "payee",
        postgresql_where=text("until_block is null and payee <> ''"),
    ),
    Index(
        "ix_income_accounts_successor",
        "successor",
        postgresql_where=text("until_block is null and successor is not null"),
    ),
    # For lists as of an earlier block, and reorganisations.
    Index(
        "ix_income_accounts_until",
        "cluster_id",
        "until_block",
        postgresql_where=text("until_block is not null"),
    ),
)

# The split of a cluster's income until each block with a distribution.
income_splits: Final = Table(
    "income_splits",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    Column("block_number", BigInteger, primary_key=True, autoincrement=False),
    # Totals since the cluster's start, in 10⁻⁶ dollars.
    Column("operator_usd6", BigInteger, nullable=False),
    Column("lenders_usd6", BigInteger, nullable=False),
    Column("reserve_usd6", BigInteger, nullable=False),
    Column("holders_usd6", BigInteger, nullable=False),
)

# Payments to holders.
income_payments: Final = Table(
    "income_payments",
    metadata,
    # The position of the event.
    Column("block_number", BigInteger, primary_key=True, autoincrement=False),
    Column("log_index", Integer, primary_key=True, autoincrement=False),
    Column("cluster_id", BigInteger, nullable=False),
    Column("kind", String(16), nullable=False),
    # The owner of the income or capital, and the account that received the money.
    Column("account", LargeBinary, nullable=False),
    Column("paid_to", LargeBinary, nullable=False),
    Column("amount_usd6", BigInteger, nullable=False),
    CheckConstraint("kind in ('income', 'assigned', 'capital', 'sale')", name="kind"),
    Index(None, "account", "block_number", "log_index"),
)
