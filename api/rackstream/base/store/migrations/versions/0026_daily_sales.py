"""Create the tables of sales by day and model. The gateway fills them while it runs."""

import sqlalchemy as sa
from alembic import op

revision = "0026"
down_revision = "0025"

_NUMBERS = ("requests", "input_tokens", "output_tokens", "charge_usd6")


def upgrade() -> None:
    op.create_table(
        "daily_sales",
        sa.Column("cluster_id", sa.BigInteger, primary_key=True),
        sa.Column("day", sa.BigInteger, primary_key=True),
        sa.Column("model", sa.String, primary_key=True),
        *(sa.Column(name, sa.BigInteger, nullable=False) for name in _NUMBERS),
    )
    op.create_table(
        "sales_cursor",
        sa.Column("position", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("open_positions", sa.ARRAY(sa.BigInteger), nullable=False),
    )
