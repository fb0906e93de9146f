"""Defines a reporter's database tables."""

from typing import Final

from sqlalchemy import (
    ARRAY,
    BigInteger,
    Boolean,
    CheckConstraint,
    Column,
    Computed,
    ForeignKey,
    Identity,
    Index,
    Integer,
    LargeBinary,
    String,
    Table,
    Text,
    text,
)
from sqlalchemy.dialects.postgresql import JSONB

from rackstream.base.store.tables.common import metadata, only_row

# GPU manifests whose root is on chain.
gpu_sets: Final = Table(
    "gpu_sets",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("root", LargeBinary, primary_key=True),
    # JSON, or `GpuTable.packed_uuids` for the rows of `roster`.
    Column("manifest", LargeBinary, nullable=False),
    Column("received_at_ms", BigInteger, nullable=False),
    # The manifest as a `Roster`. In rows with JSON, it is null until it is first needed.
    Column("roster", LargeBinary),
)

# Signed batches, one row each.
batches: Final = Table(
    "batches",
    metadata,
    # Orders an agent's batches by arrival, even within a millisecond.
    Column("position", BigInteger, Identity(always=True), nullable=False),
    Column("id", LargeBinary, primary_key=True),
    Column("cluster_id", BigInteger, nullable=False),
    Column("agent", LargeBinary, nullable=False),
    Column("sequence", BigInteger, nullable=False),
    Column("through_ms", BigInteger, nullable=False),
    # Both null in a batch without samples, which only declares the agent's progress.
    Column("first_at_ms", BigInteger),
    Column("last_at_ms", BigInteger),
    Column("sample_count", Integer, nullable=False),
    Column("received_at_ms", BigInteger, nullable=False),
    # In rows of earlier releases: zlib over the JSON that the agent signed.
    Column("body", LargeBinary),
    # In all other rows: see `domain.telemetry.packed_batches`.
    Column("packed", LargeBinary),
    Index(None, "cluster_id", "agent", "sequence"),
    Index(None, "cluster_id", "last_at_ms"),
    Index(None, "cluster_id", "through_ms"),
    Index("ix_batches_shard", "cluster_id", text("get_byte(agent, 0)"), "last_at_ms"),
)

# A large cluster's batches, by shard and period.
blocks: Final = Table(
    "blocks",
    metadata,
    Column("id", BigInteger, Identity(always=True), primary_key=True),
    Column("cluster_id", BigInteger, nullable=False),
    Column("shard", Integer, nullable=False),
    # The last samples of all its batches are in the same five minutes.
    Column("first_at_ms", BigInteger, nullable=False),
    Column("last_at_ms", BigInteger, nullable=False),
    Column("sample_count", BigInteger, nullable=False),
    # See `domain.telemetry.blocks`.
    Column("gpu_ids", LargeBinary, nullable=False),
    Column("roots", LargeBinary, nullable=False),
    Column("samples", LargeBinary, nullable=False),
    Column("signatures", LargeBinary, nullable=False),
    Column("gpus_digest", LargeBinary, Computed("sha256(gpu_ids)", persisted=True)),
    Index(None, "cluster_id", "shard", "last_at_ms"),
    Index(None, "cluster_id", "last_at_ms"),
)

# Each agent's sequence numbers and progress.
agents: Final = Table(
    "agents",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("agent", LargeBinary, primary_key=True),
    # The next three columns are the agent's `Sequences`. For the others, see `AgentState`.
    Column("runs", LargeBinary, nullable=False, server_default=text("''::bytea")),
    Column("forgotten", BigInteger, nullable=False, server_default="0"),
    Column("through_ms", BigInteger, nullable=False, server_default="0"),
    Column("epoch", BigInteger, nullable=False, server_default="0"),
    Column("load", BigInteger, nullable=False, server_default="0"),
)

# The epoch up to which no samples are accepted.
signed_epochs: Final = Table(
    "signed_epochs",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    Column("epoch", BigInteger, nullable=False),
)

# The computed results of a shard's epoch: Merkle roots, and each GPU's available time.
closed_shards: Final = Table(
    "closed_shards",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("epoch", BigInteger, primary_key=True),
    Column("shard", Integer, primary_key=True),
    # The attributes of `ClosedShard`.
    Column("root", LargeBinary, primary_key=True),
    Column("node_roots", LargeBinary, nullable=False),
    Column("batch_roots", LargeBinary, nullable=False),
    Column("block_ids", ARRAY(BigInteger), nullable=False, server_default="{}"),
    Column("available_ms", LargeBinary, nullable=False),
    Column("proof_ids", LargeBinary, nullable=False, server_default=text("''::bytea")),
)

proofs: Final = Table(
    "proofs",
    metadata,
    Column("id", LargeBinary, primary_key=True),
    Column("cluster_id", BigInteger, nullable=False),
    Column("epoch", BigInteger, nullable=False),
    Column("agent", LargeBinary, nullable=False),
    Column("received_at_ms", BigInteger, nullable=False),
    # Lists of the fields of `Verdict`.
    Column("verdicts", JSONB, nullable=False),
    # The signed JSON, compressed with zstd.
    Column("body", LargeBinary, nullable=False),
    Index("ix_proofs_shard", "cluster_id", "epoch", text("get_byte(agent, 0)"), "agent"),
)

# A chip's first proof for a GPU, under each specification of the GPU's cluster.
claims_of_chips: Final = Table(
    "claims_of_chips",
    metadata,
    Column("pdi", Text, primary_key=True),
    Column("gpu_id", LargeBinary, primary_key=True),
    Column("proof_id", LargeBinary, primary_key=True),
    Column("cluster_id", BigInteger, nullable=False),
    Column("spec_epoch", BigInteger, nullable=False),
    Column("epoch", BigInteger, nullable=False),
    Column("received_at_ms", BigInteger, nullable=False),
)

certified_chips: Final = Table(
    "certified_chips",
    metadata,
    # The hash of its certificates; then the attributes of `Chip`.
    Column("digest", LargeBinary, primary_key=True),
    Column("family", Text, nullable=False),
    Column("pdi", Text, nullable=False),
    Column("is_simulated", Boolean, nullable=False),
    Column("key", LargeBinary, nullable=False),
)

# The files in the archive, with their checksums.
archived_shards: Final = Table(
    "archived_shards",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("epoch", BigInteger, primary_key=True),
    Column("shard", Integer, primary_key=True),
    Column("sample_count", BigInteger, nullable=False),
    # SHA-256 of the file.
    Column("checksum", LargeBinary, nullable=False),
)

# The epochs up to which a cluster is archived and deleted.
histories: Final = Table(
    "histories",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    Column("archived_until", BigInteger, nullable=False, server_default="0"),
    Column("deleted_until", BigInteger, nullable=False, server_default="0"),
)

# A cluster's sums for each five minutes.
epoch_sums: Final = Table(
    "epoch_sums",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("epoch", BigInteger, primary_key=True),
    # Twelve lists of the fields of `Measured`.
    Column("periods", JSONB, nullable=False),
)

# The hours that have a batch whose energy is modelled.
modelled_hours: Final = Table(
    "modelled_hours",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("epoch", BigInteger, primary_key=True),
)

# Proposals made, signed or received.
proposals: Final = Table(
    "proposals",
    metadata,
    Column("root", LargeBinary, primary_key=True),
    Column("epoch", BigInteger, nullable=False, index=True),
    # The clusters with their batches, sample roots and metrics, as JSON.
    Column("content", LargeBinary, nullable=False),
    Column("received_at_ms", BigInteger, nullable=False),
)

# The roots that this reporter committed to sign, and its signatures.
signatures: Final = Table(
    "signatures",
    metadata,
    Column("reporter_set_id", BigInteger, primary_key=True),
    Column("epoch", BigInteger, primary_key=True),
    Column("round", BigInteger, primary_key=True),
    Column("root", LargeBinary, ForeignKey("proposals.root"), primary_key=True),
    # Null from the commitment to sign until the signer returns the signature.
    Column("signature", LargeBinary),
    # The time of the commitment.
    Column("signed_at_ms", BigInteger, nullable=False),
)

# Reports that other reporters signed.
claims: Final = Table(
    "claims",
    metadata,
    Column("reporter_set_id", BigInteger, primary_key=True),
    Column("epoch", BigInteger, primary_key=True),
    Column("round", BigInteger, primary_key=True),
    Column("signer", LargeBinary, primary_key=True),
    # The signed EIP-712 digest of the whole report.
    Column("digest", LargeBinary, primary_key=True),
    Column("root", LargeBinary, nullable=False),
    Column("figures", LargeBinary, nullable=False),
    Column("signature", LargeBinary, nullable=False),
    Column("heard_at_ms", BigInteger, nullable=False),
)

# Reports with a quorum, to be posted on chain.
agreed: Final = Table(
    "agreed",
    metadata,
    Column("reporter_set_id", BigInteger, primary_key=True),
    Column("root", LargeBinary, ForeignKey("proposals.root"), primary_key=True),
    Column("epoch", BigInteger, nullable=False),
    Column("round", BigInteger, nullable=False),
    # 32-byte words, ascending by cluster, and 65-byte signatures, as the contract expects them.
    Column("figures", LargeBinary, nullable=False),
    Column("signatures", LargeBinary, nullable=False),
    Column("agreed_at_ms", BigInteger, nullable=False),
)

# The outcome of agreed reports.
settlements: Final = Table(
    "settlements",
    metadata,
    Column("reporter_set_id", BigInteger, primary_key=True),
    Column("root", LargeBinary, primary_key=True),
    Column("outcome", String(16), nullable=False),
    Column("settled_at_ms", BigInteger, nullable=False),
    CheckConstraint("outcome in ('on_chain', 'superseded')", name="outcome"),
)

# Reports on chain, with their signatures and transaction.
reports: Final = Table(
    "reports",
    metadata,
    Column("root", LargeBinary, primary_key=True),
    Column("epoch", BigInteger, nullable=False, index=True),
    Column("reporter_set_id", BigInteger, nullable=False),
    Column("transmitter", LargeBinary, nullable=False),
    # Null unless the transaction called `postReport` directly.
    Column("round", BigInteger),
    Column("figures", LargeBinary),
    Column("signatures", LargeBinary),
    Column("final_at", BigInteger, nullable=False),
    Column("tx_hash", LargeBinary, nullable=False),
    Column("block_number", BigInteger, nullable=False, index=True),
    Column("block_hash", LargeBinary, nullable=False),
)

# The metrics of each cluster and epoch on chain.
counted: Final = Table(
    "counted",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("epoch", BigInteger, primary_key=True),
    Column("root", LargeBinary, ForeignKey("reports.root", ondelete="CASCADE"), nullable=False),
    Column("figures", LargeBinary, nullable=False),
    Column("is_final", Boolean, nullable=False),
    # A dispute prevents the metrics from becoming final.
    Column("is_held", Boolean, nullable=False),
    # Queried with every block, for the few metrics that are not final.
    Index("ix_counted_waiting", "cluster_id", "epoch", postgresql_where=text("not is_final")),
)

# The last block that was read.
cursor: Final = Table(
    "cursor",
    metadata,
    *only_row(),
    Column("block_number", BigInteger, nullable=False),
    Column("block_hash", LargeBinary, nullable=False),
)
