"""Create the tables for GPU attestation: proofs, claimed chips and verified certificates."""

import sqlalchemy as sa
from alembic import op
from sqlalchemy.dialects.postgresql import JSONB

revision = "0019"
down_revision = "0018"


def upgrade() -> None:
    op.create_table(
        "proofs",
        sa.Column("id", sa.LargeBinary, nullable=False),
        sa.Column("cluster_id", sa.BigInteger, nullable=False),
        sa.Column("epoch", sa.BigInteger, nullable=False),
        sa.Column("agent", sa.LargeBinary, nullable=False),
        sa.Column("received_at_ms", sa.BigInteger, nullable=False),
        sa.Column("verdicts", JSONB, nullable=False),
        sa.Column("body", sa.LargeBinary, nullable=False),
        sa.PrimaryKeyConstraint("id", name="pk_proofs"),
    )
    op.create_index(
        "ix_proofs_shard", "proofs", ["cluster_id", "epoch", sa.text("get_byte(agent, 0)"), "agent"]
    )
    op.execute("alter table proofs alter body set storage external")
    op.create_table(
        "claims_of_chips",
        sa.Column("pdi", sa.Text, nullable=False),
        sa.Column("gpu_id", sa.LargeBinary, nullable=False),
        sa.Column("proof_id", sa.LargeBinary, nullable=False),
        *(
            sa.Column(name, sa.BigInteger, nullable=False)
            for name in ("cluster_id", "spec_epoch", "epoch", "received_at_ms")
        ),
        sa.PrimaryKeyConstraint("pdi", "gpu_id", "proof_id", name="pk_claims_of_chips"),
    )
    op.create_table(
        "certified_chips",
        sa.Column("digest", sa.LargeBinary, nullable=False),
        sa.Column("family", sa.Text, nullable=False),
        sa.Column("pdi", sa.Text, nullable=False),
        sa.Column("is_simulated", sa.Boolean, nullable=False),
        sa.Column("key", sa.LargeBinary, nullable=False),
        sa.PrimaryKeyConstraint("digest", name="pk_certified_chips"),
    )
    op.add_column(
        "closed_shards",
        sa.Column("proof_ids", sa.LargeBinary, nullable=False, server_default=sa.text("''::bytea")),
    )
