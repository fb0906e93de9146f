"""Add storage for large clusters: packed sample batches, blocks, agents' progress, closed shards.

Existing batches stay in JSON. The migration computes each agent's initial progress from them.
"""

import sqlalchemy as sa
from alembic import op
from sqlalchemy.dialects.postgresql import JSONB

revision = "0018"
down_revision = "0017"

# Consecutive sequence numbers have the same difference to their rank. Runs that ended more than
# four hours before an agent's newest one are forgotten.
_FILL_AGENTS = """
with numbers as (
    select cluster_id, agent, sequence, max(through_ms) as through_ms,
        sequence - row_number() over (partition by cluster_id, agent order by sequence) as run
    from batches group by cluster_id, agent, sequence
), runs as (
    select cluster_id, agent, min(sequence) as first, max(sequence) as last,
        (array_agg(through_ms order by sequence))[1] as first_through_ms,
        max(through_ms) as through_ms,
        max(max(through_ms)) over (partition by cluster_id, agent order by run)
            >= max(max(through_ms)) over (partition by cluster_id, agent) - 14400000 as is_kept
    from numbers group by cluster_id, agent, run
)
insert into agents (cluster_id, agent, runs, forgotten, through_ms)
select cluster_id, agent,
    string_agg(
        int8send(first) || int8send(first_through_ms) || int8send(last) || int8send(through_ms),
        '' order by first
    ) filter (where is_kept),
    coalesce(max(last) filter (where not is_kept), 0), max(through_ms)
from runs group by cluster_id, agent
"""


def upgrade() -> None:
    op.add_column("gpu_sets", sa.Column("roster", sa.LargeBinary))
    op.add_column("batches", sa.Column("packed", sa.LargeBinary))
    op.alter_column("batches", "body", nullable=True)
    op.drop_constraint("uq_batches_position", "batches")
    op.create_index(
        "ix_batches_shard", "batches", ["cluster_id", sa.text("get_byte(agent, 0)"), "last_at_ms"]
    )
    op.create_table(
        "agents",
        sa.Column("cluster_id", sa.BigInteger, nullable=False),
        sa.Column("agent", sa.LargeBinary, nullable=False),
        sa.Column("runs", sa.LargeBinary, nullable=False, server_default=sa.text("''::bytea")),
        *(
            sa.Column(name, sa.BigInteger, nullable=False, server_default="0")
            for name in ("forgotten", "through_ms", "epoch", "load")
        ),
        sa.PrimaryKeyConstraint("cluster_id", "agent", name="pk_agents"),
    )
    op.execute(_FILL_AGENTS)
    op.create_table(
        "signed_epochs",
        sa.Column("cluster_id", sa.BigInteger, nullable=False, autoincrement=False),
        sa.Column("epoch", sa.BigInteger, nullable=False),
        sa.PrimaryKeyConstraint("cluster_id", name="pk_signed_epochs"),
    )
    op.create_table(
        "blocks",
        sa.Column("id", sa.BigInteger, sa.Identity(always=True)),
        sa.Column("cluster_id", sa.BigInteger, nullable=False),
        sa.Column("shard", sa.Integer, nullable=False),
        sa.Column("first_at_ms", sa.BigInteger, nullable=False),
        sa.Column("last_at_ms", sa.BigInteger, nullable=False),
        sa.Column("sample_count", sa.BigInteger, nullable=False),
        sa.Column("data", sa.LargeBinary, nullable=False),
        sa.PrimaryKeyConstraint("id", name="pk_blocks"),
    )
    op.create_index(
        "ix_blocks_cluster_id_shard_last_at_ms", "blocks", ["cluster_id", "shard", "last_at_ms"]
    )
    op.create_index("ix_blocks_cluster_id_last_at_ms", "blocks", ["cluster_id", "last_at_ms"])
    op.create_table(
        "closed_shards",
        sa.Column("cluster_id", sa.BigInteger, nullable=False),
        sa.Column("epoch", sa.BigInteger, nullable=False),
        sa.Column("shard", sa.Integer, nullable=False),
        *(
            sa.Column(name, sa.LargeBinary, nullable=False)
            for name in ("root", "node_roots", "batch_roots", "available_ms")
        ),
        sa.PrimaryKeyConstraint("cluster_id", "epoch", "shard", "root", name="pk_closed_shards"),
    )
    op.create_table(
        "epoch_sums",
        sa.Column("cluster_id", sa.BigInteger, nullable=False),
        sa.Column("epoch", sa.BigInteger, nullable=False),
        sa.Column("periods", JSONB, nullable=False),
        sa.PrimaryKeyConstraint("cluster_id", "epoch", name="pk_epoch_sums"),
    )
    # These are compressed already, or hashes. PostgreSQL would spend time on trying.
    for table, column in (
        ("blocks", "data"),
        ("closed_shards", "node_roots"),
        ("closed_shards", "batch_roots"),
        ("gpu_sets", "roster"),
    ):
        op.execute(f"alter table {table} alter {column} set storage external")
