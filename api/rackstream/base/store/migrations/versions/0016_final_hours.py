"""Create the index that finds a cluster's final hours among its events."""

import sqlalchemy as sa
from alembic import op

revision = "0016"
down_revision = "0015"

_IS_FINAL_HOUR = (
    "substr(topics, 1, 32) ="
    r" '\xc9ce4c7711284d8fdc3152420dbd0ec1d19076023b477340b7ef57fd772a4c01'::bytea"
)


def upgrade() -> None:
    op.create_index(
        "ix_chain_events_final_hours",
        "chain_events",
        ["cluster_id", "block_number", "log_index"],
        postgresql_where=sa.text(_IS_FINAL_HOUR),
    )
