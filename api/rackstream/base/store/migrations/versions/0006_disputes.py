"""Add a flag for figures that are under dispute."""

import sqlalchemy as sa
from alembic import op

revision = "0006"
down_revision = "0005"


def upgrade() -> None:
    # A database belongs to one oracle, and earlier oracles had no disputes.
    op.add_column(
        "counted", sa.Column("is_held", sa.Boolean(), server_default=sa.false(), nullable=False)
    )
    op.alter_column("counted", "is_held", server_default=None)
