"""Create the indexes for a customer's receipts, and for batches by root and by time."""

from alembic import op

revision = "0012"
down_revision = "0011"

_BATCHES = ("collections", "exact_batches")


def upgrade() -> None:
    op.create_index("ix_receipts_payer_key_position", "receipts", ["payer", "key", "position"])
    for table in _BATCHES:
        op.create_index(f"ix_{table}_root", table, ["root"])
        op.create_index(f"ix_{table}_formed_at_ms_id", table, ["formed_at_ms", "id"])
