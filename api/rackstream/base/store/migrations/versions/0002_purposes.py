"""Let stored transactions serve purposes other than reports, and index the pending rows."""

import sqlalchemy as sa
from alembic import op

revision = "0002"
down_revision = "0001"


def upgrade() -> None:
    op.add_column("transactions", sa.Column("purpose", sa.String(length=96), nullable=True))
    op.execute(
        "update transactions set purpose ="
        " 'report/' || reporter_set_id || '/' || encode(root, 'hex')"
    )
    op.alter_column("transactions", "purpose", nullable=False)
    op.drop_index(op.f("ix_transactions_root"), table_name="transactions")
    op.drop_column("transactions", "root")
    op.drop_column("transactions", "reporter_set_id")
    op.create_index(op.f("ix_transactions_purpose"), "transactions", ["purpose"], unique=False)
    op.create_index(op.f("ix_transactions_nonce"), "transactions", ["nonce"], unique=False)
    op.create_index(
        "ix_transactions_pending",
        "transactions",
        ["id"],
        unique=False,
        postgresql_where=sa.text("state = 'pending'"),
    )
    op.create_index(
        "ix_counted_waiting",
        "counted",
        ["cluster_id", "epoch"],
        unique=False,
        postgresql_where=sa.text("not is_final"),
    )
