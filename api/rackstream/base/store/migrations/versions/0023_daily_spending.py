"""Create the table of spending by day and model. The gateway fills it while it runs."""

import sqlalchemy as sa
from alembic import op

revision = "0023"
down_revision = "0022"

_NUMBERS = ("requests", "input_tokens", "output_tokens", "charge_usd6", "last_position")


def upgrade() -> None:
    op.create_table(
        "daily_spending",
        sa.Column("payer", sa.LargeBinary, primary_key=True),
        sa.Column("key", sa.LargeBinary, primary_key=True),
        sa.Column("day", sa.BigInteger, primary_key=True),
        sa.Column("model", sa.String, primary_key=True),
        *(sa.Column(name, sa.BigInteger, nullable=False) for name in _NUMBERS),
    )
