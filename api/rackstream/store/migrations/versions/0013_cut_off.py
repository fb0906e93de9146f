"""Store whether an answer broke off before its end. Unknown for those served before."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

revision = "0013"
down_revision = "0012"


def upgrade() -> None:
    op.add_column("receipts", sa.Column("is_cut_off", sa.Boolean()))


def downgrade() -> None:
    op.drop_column("receipts", "is_cut_off")
