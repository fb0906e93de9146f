"""Store each transaction's sender. Allow storing a decision to sign before the signature exists."""

import sqlalchemy as sa
from alembic import op

revision = "0005"
down_revision = "0004"


def upgrade() -> None:
    op.add_column("transactions", sa.Column("sender", sa.LargeBinary(), nullable=True))
    # Until now, the reporter itself sent all transactions.
    op.execute("update transactions set sender = (select reporter from identity)")
    op.alter_column("transactions", "sender", nullable=False)
    op.drop_index(op.f("ix_transactions_nonce"), table_name="transactions")
    op.create_index(op.f("ix_transactions_sender_nonce"), "transactions", ["sender", "nonce"])
    op.alter_column("signatures", "signature", nullable=True)
