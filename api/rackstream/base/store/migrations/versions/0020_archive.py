"""Record which hours are archived or deleted."""

import sqlalchemy as sa
from alembic import op

revision = "0020"
down_revision = "0019"


def upgrade() -> None:
    op.create_table(
        "archived_shards",
        sa.Column("cluster_id", sa.BigInteger, nullable=False),
        sa.Column("epoch", sa.BigInteger, nullable=False),
        sa.Column("shard", sa.Integer, nullable=False),
        sa.Column("sample_count", sa.BigInteger, nullable=False),
        sa.Column("checksum", sa.LargeBinary, nullable=False),
        sa.PrimaryKeyConstraint("cluster_id", "epoch", "shard", name="pk_archived_shards"),
    )
    op.create_table(
        "histories",
        sa.Column("cluster_id", sa.BigInteger, nullable=False, autoincrement=False),
        sa.Column("archived_until", sa.BigInteger, nullable=False, server_default="0"),
        sa.Column("deleted_until", sa.BigInteger, nullable=False, server_default="0"),
        sa.PrimaryKeyConstraint("cluster_id", name="pk_histories"),
    )
