"""Store the registered model of each charge. Existing charges have none."""

import sqlalchemy as sa
from alembic import op

revision = "0010"
down_revision = "0009"

_TABLES = ("charges", "collected", "receipts", "exact_batches", "exact_payments")
_BY_MODEL = ("charges", "collected")
_PLACE = ["payer", "key", "cluster_id"]
_NO_MODEL = sa.text("decode(repeat('00', 32), 'hex')")

# For the downgrade: the sum over all models of a cluster.
_TOGETHER = (
    "create temporary table together as select payer, key, cluster_id,"
    " sum(charged_usd6) as charged_usd6 from charges group by payer, key, cluster_id",
    "delete from charges",
    "insert into charges (payer, key, cluster_id, charged_usd6) select * from together",
    "drop table together",
    "create temporary table together as select payer, key, cluster_id,"
    " sum(collected_usd6) as collected_usd6 from collected group by payer, key, cluster_id",
    "delete from collected",
    "insert into collected (payer, key, cluster_id, collected_usd6) select * from together",
    "drop table together",
)


def upgrade() -> None:
    for table in _TABLES:
        column = sa.Column("model_id", sa.LargeBinary(), nullable=False, server_default=_NO_MODEL)
        op.add_column(table, column)
        op.alter_column(table, "model_id", server_default=None)
    for table in _BY_MODEL:
        op.drop_constraint(f"pk_{table}", table)
        op.create_primary_key(f"pk_{table}", table, [*_PLACE, "model_id"])
