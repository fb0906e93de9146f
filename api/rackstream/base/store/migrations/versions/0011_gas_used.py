"""Store the gas that each mined transaction used. It stays unknown for older transactions."""

import sqlalchemy as sa
from alembic import op

revision = "0011"
down_revision = "0010"


def upgrade() -> None:
    op.add_column("transactions", sa.Column("gas_used", sa.BigInteger()))
