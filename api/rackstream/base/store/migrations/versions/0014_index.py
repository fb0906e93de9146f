"""Create the tables of the index behind the web pages."""

from decimal import Decimal

import sqlalchemy as sa
from alembic import op
from sqlalchemy.dialects.postgresql import JSONB

revision = "0014"
down_revision = "0013"

_NEWEST = "until_block is null"


def _number(name: str, *, nullable: bool = False) -> sa.Column[int]:
    return sa.Column(name, sa.BigInteger(), nullable=nullable, autoincrement=False)


def _bytes(name: str, *, nullable: bool = False) -> sa.Column[bytes]:
    return sa.Column(name, sa.LargeBinary(), nullable=nullable)


def _amount(name: str) -> sa.Column[Decimal]:
    return sa.Column(name, sa.Numeric(), nullable=False)


def _index_accounts(name: str, condition: str, *columns: str) -> None:
    op.create_index(
        f"ix_income_accounts_{name}",
        "income_accounts",
        [sa.text(column) for column in columns],
        postgresql_where=sa.text(condition),
    )


def upgrade() -> None:
    op.create_table(
        "chain_contracts",
        _bytes("address"),
        sa.Column("name", sa.String(64), nullable=False),
        _number("cluster_id", nullable=True),
        _number("known_since"),
        _number("next_block", nullable=True),
        sa.PrimaryKeyConstraint("address", name="pk_chain_contracts"),
        sa.UniqueConstraint("cluster_id", name="uq_chain_contracts_cluster_id"),
    )
    op.create_table(
        "chain_blocks",
        _number("number"),
        _bytes("hash"),
        _number("mined_at"),
        sa.PrimaryKeyConstraint("number", name="pk_chain_blocks"),
    )
    op.create_index("ix_chain_blocks_mined_at", "chain_blocks", ["mined_at"])
    op.create_table(
        "chain_events",
        _number("block_number"),
        sa.Column("log_index", sa.Integer(), nullable=False),
        _bytes("contract"),
        _number("cluster_id", nullable=True),
        _bytes("tx_hash"),
        _bytes("topics"),
        _bytes("data"),
        sa.PrimaryKeyConstraint("block_number", "log_index", name="pk_chain_events"),
    )
    op.create_index(
        "ix_chain_events_cluster_id_block_number_log_index",
        "chain_events",
        ["cluster_id", "block_number", "log_index"],
    )
    op.create_table(
        "income_streams",
        _number("cluster_id"),
        _number("block_number"),
        _number("supply"),
        _amount("income_index"),
        _amount("index_remainder"),
        _amount("rate"),
        _number("funding_remainder"),
        _number("checkpoint"),
        _number("behind"),
        sa.Column("rates_by_end", JSONB(), nullable=False),
        sa.PrimaryKeyConstraint("cluster_id", "block_number", name="pk_income_streams"),
    )
    op.create_table(
        "income_accounts",
        _number("cluster_id"),
        _bytes("owner"),
        _bytes("payee"),
        _number("block_number"),
        _number("until_block", nullable=True),
        _number("balance"),
        _number("units"),
        _amount("earned"),
        _amount("settled_index"),
        _number("claimed_usd6"),
        _amount("inherited"),
        _bytes("successor", nullable=True),
        sa.Column("pledged", JSONB()),
        sa.PrimaryKeyConstraint(
            "cluster_id", "owner", "payee", "block_number", name="pk_income_accounts"
        ),
    )
    _index_accounts("holders", f"{_NEWEST} and balance > 0", "cluster_id", "balance desc", "owner")
    _index_accounts("owner", _NEWEST, "owner")
    _index_accounts("payee", f"{_NEWEST} and payee <> ''", "payee")
    _index_accounts("successor", f"{_NEWEST} and successor is not null", "successor")
    _index_accounts("until", "until_block is not null", "cluster_id", "until_block")
    op.create_table(
        "income_splits",
        _number("cluster_id"),
        _number("block_number"),
        _number("operator_usd6"),
        _number("lenders_usd6"),
        _number("reserve_usd6"),
        _number("holders_usd6"),
        sa.PrimaryKeyConstraint("cluster_id", "block_number", name="pk_income_splits"),
    )
    op.create_table(
        "income_payments",
        _number("block_number"),
        sa.Column("log_index", sa.Integer(), nullable=False, autoincrement=False),
        _number("cluster_id"),
        sa.Column("kind", sa.String(16), nullable=False),
        _bytes("account"),
        _bytes("paid_to"),
        _number("amount_usd6"),
        sa.PrimaryKeyConstraint("block_number", "log_index", name="pk_income_payments"),
        sa.CheckConstraint("kind in ('income', 'assigned', 'capital')", name="kind"),
    )
    op.create_index(
        "ix_income_payments_account_block_number_log_index",
        "income_payments",
        ["account", "block_number", "log_index"],
    )
