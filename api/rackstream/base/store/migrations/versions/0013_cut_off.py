"""Store whether an answer was cut off. For answers served before this migration, it is unknown."""

import sqlalchemy as sa
from alembic import op

revision = "0013"
down_revision = "0012"


def upgrade() -> None:
    op.add_column("receipts", sa.Column("is_cut_off", sa.Boolean()))
