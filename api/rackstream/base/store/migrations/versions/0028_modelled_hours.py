"""Record the hours whose energy an agent has signed as modelled."""

import sqlalchemy as sa
from alembic import op

revision = "0028"
down_revision = "0027"


def upgrade() -> None:
    op.create_table(
        "modelled_hours",
        sa.Column("cluster_id", sa.BigInteger, nullable=False),
        sa.Column("epoch", sa.BigInteger, nullable=False),
        sa.PrimaryKeyConstraint("cluster_id", "epoch", name="pk_modelled_hours"),
    )
    # The 53rd byte of a packed batch is its energy source.
    op.execute(
        "insert into modelled_hours select distinct cluster_id,"
        " generate_series(first_at_ms / 3600000, last_at_ms / 3600000) from batches"
        " where sample_count > 0 and get_byte(substring(packed from 53 for 1), 0) = 1"
    )
