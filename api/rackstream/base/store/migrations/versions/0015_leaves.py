"""Store the Merkle leaves of x402 batches, and each collection's number of receipts. Index x402
payments by receipt."""

import sqlalchemy as sa
from alembic import op

revision = "0015"
down_revision = "0014"

_LEAF_COUNTS = (
    "update collections set leaf_count = own.leaf_count from"
    " (select collection_id, count(*) as leaf_count from receipts where collection_id is not null"
    " group by collection_id) as own where own.collection_id = collections.id"
)

# The usage of payments that were settled ahead is only reported if they were settled.
_LEAVES = (
    "update exact_batches set leaves = own.leaves from"
    " (select b.id, string_agg(p.receipt_hash, ''::bytea order by p.receipt_hash) as leaves"
    " from exact_batches b join exact_payments p on p.batch_id = b.id"
    " where b.root is not null and (b.kind <> 'ahead' or p.state = 'settled')"
    " group by b.id) as own where own.id = exact_batches.id"
)


def upgrade() -> None:
    count = sa.Column("leaf_count", sa.Integer(), nullable=False, server_default="0")
    op.add_column("collections", count)
    op.alter_column("collections", "leaf_count", server_default=None)
    op.execute(_LEAF_COUNTS)
    op.add_column("exact_batches", sa.Column("leaves", sa.LargeBinary()))
    op.execute(_LEAVES)
    op.create_index("ix_exact_payments_receipt_hash", "exact_payments", ["receipt_hash"])
