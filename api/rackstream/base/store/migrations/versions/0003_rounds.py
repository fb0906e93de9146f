"""Store the round in which a report was agreed on."""

import sqlalchemy as sa
from alembic import op

revision = "0003"
down_revision = "0002"


def upgrade() -> None:
    # A database belongs to one oracle, and earlier oracles had no rounds: no rows to keep.
    op.add_column("agreed", sa.Column("round", sa.BigInteger(), server_default="0", nullable=False))
    op.alter_column("agreed", "round", server_default=None)
    op.add_column("reports", sa.Column("round", sa.BigInteger(), nullable=True))
