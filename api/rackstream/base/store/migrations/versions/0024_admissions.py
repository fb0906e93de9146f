"""Create the tables of applications for admission, and of sponsored gas."""

import sqlalchemy as sa
from alembic import op

revision = "0024"
down_revision = "0023"


def upgrade() -> None:
    op.create_table(
        "applications",
        sa.Column("code", sa.String(32), primary_key=True),
        sa.Column("kind", sa.String(16), nullable=False),
        sa.Column("wallet", sa.LargeBinary, nullable=False, index=True),
        sa.Column("recipient", sa.LargeBinary, nullable=False),
        sa.Column("created_at", sa.BigInteger, nullable=False, index=True),
        sa.Column("state", sa.String(16), nullable=False, index=True),
        sa.Column("reason", sa.String),
        sa.Column("investor_id", sa.LargeBinary),
        *(sa.Column(name, sa.Integer) for name in ("country", "investor_class")),
        *(sa.Column(name, sa.BigInteger) for name in ("issued_at", "expires_at")),
    )
    op.create_table(
        "gas_tickets",
        sa.Column("id", sa.String(32), primary_key=True),
        *(
            sa.Column(name, sa.LargeBinary, nullable=False)
            for name in ("wallet", "visitor", "calls")
        ),
        sa.Column("created_at", sa.BigInteger, nullable=False, index=True),
    )
    op.create_table(
        "gas_charges",
        sa.Column("wallet", sa.LargeBinary, primary_key=True),
        sa.Column("nonce", sa.String, primary_key=True),
        sa.Column("visitor", sa.LargeBinary, nullable=False),
        sa.Column("wei", sa.Numeric(78, 0), nullable=False),
        sa.Column("created_at", sa.BigInteger, nullable=False),
    )
