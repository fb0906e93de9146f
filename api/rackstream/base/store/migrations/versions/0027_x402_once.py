"""Record which request an x402 payment is for, and whether its success has been reported."""

import sqlalchemy as sa
from alembic import op

revision = "0027"
down_revision = "0026"


def upgrade() -> None:
    op.add_column("exact_payments", sa.Column("request_digest", sa.LargeBinary))
    op.create_index("ix_exact_payments_request_digest", "exact_payments", ["request_digest"])
    op.add_column("exact_payments", sa.Column("is_unreported", sa.Boolean))
    op.execute(
        "update exact_payments set is_unreported = true"
        " where kind in ('settle', 'plain') and state in ('due', 'settling')"
    )
