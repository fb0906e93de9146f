"""Stores the amount of a gift of coins for gas."""

import sqlalchemy as sa
from alembic import op

revision = "0025"
down_revision = "0024"


def upgrade() -> None:
    op.add_column("applications", sa.Column("gwei", sa.BigInteger))
