"""The tables of a service's database, and the module that writes each.

Every database has all tables. Each service uses its own ones.

| table            | writer                   | content                                            |
|------------------|--------------------------|----------------------------------------------------|
| `identity`       | `store.database`         | the account, chain and contract that own the       |
|                  |                          | database                                           |
| `transactions`   | `service.transactions`   | signed transactions, stored before they are sent   |

Reporter:

| table            | writer (in `oracle`)     | content                                            |
|------------------|--------------------------|----------------------------------------------------|
| `gpu_sets`       | `samples`                | GPU manifests whose root is on chain               |
| `batches`        | `samples`                | signed batches, one row each                       |
| `blocks`         | `samples.preparation`    | a large cluster's batches, by shard and period     |
| `agents`         | `samples.ingest`         | each agent's sequence numbers and progress         |
| `signed_epochs`  | `quorum.report_signer`   | the epoch up to which no samples are accepted      |
| `closed_shards`  | `samples.shard_closer`   | a shard's epoch: its nodes, batches and GPUs' time |
| `archived_shards`| `queries.archivist`      | the files in the archive, with their checksums     |
| `histories`      | `queries.archivist`      | up to which epoch a cluster is archived or deleted |
| `epoch_sums`     | `samples.shard_closer`   | a cluster's sums for each five minutes             |
| `proposals`      | `quorum`, `queries`      | proposals made, signed or received                 |
| `signatures`     | `quorum.report_signer`   | the roots that this reporter committed to sign,    |
|                  |                          | and its signatures                                 |
| `claims`         | `quorum`                 | reports that other reporters signed                |
| `agreed`         | `quorum.proposer`        | reports with a quorum, to be posted on chain       |
| `settlements`    | `onchain.transmitter`    | the outcome of agreed reports                      |
| `reports`        | `queries.report_indexer` | reports on chain, with signatures and transaction  |
| `counted`        | `queries.report_indexer` | the figures of each cluster and epoch on chain     |
| `cursor`         | `queries.report_indexer` | the last block that was read                       |

Gateway:

| table            | writer (in `gateway`)    | content                                            |
|------------------|--------------------------|----------------------------------------------------|
| `channels`       | `billing.journal`        | by payer and key: largest voucher, total charges   |
| `charges`        | `billing.journal`        | charges of closed receipts, by payer, key and work |
| `receipts`       | `billing.journal`        | one receipt per request; the charge of an open one |
|                  |                          | may still increase                                 |
| `collections`    | `vouchers.collector`     | batches of vouchers, stored before they are sent.  |
|                  |                          | Also sets the collection of closed receipts        |
| `collected`      | `vouchers.collector`     | collected amounts, by payer, key and work          |
| `exact_payments` | `x402`                   | x402 payments, each accepted once                  |
| `exact_batches`  | `x402.batch_settler`     | batches of x402 payments                           |
| `exact_refunds`  | `x402.refunds`           | refunds of externally settled x402 payments        |
| `processes`      | `group.membership`       | the processes that share the database              |
| `partitions`     | `group.membership`       | the process that owns each partition of payers     |

Web pages (the index of past events, `rackstream.index`):

| table             | writer (in `index`) | content                                                |
|-------------------|---------------------|--------------------------------------------------------|
| `chain_contracts` | `indexer`           | the contracts whose events are read                    |
| `chain_blocks`    | `indexer`           | blocks with events, and the last one that was read     |
| `chain_events`    | `indexer`           | all events, as the node returned them                  |
| `income_streams`  | `indexer`           | a share's income stream after each block that changed  |
|                   |                     | it                                                     |
| `income_accounts` | `indexer`           | balance and income of each account of a share, after   |
|                   |                     | each block that changed them                           |
| `income_splits`   | `indexer`           | how a cluster's income was split until each block with |
|                   |                     | a distribution                                         |
| `income_payments` | `indexer`           | what was paid out to holders                           |

Times are Unix milliseconds (`_ms`) or seconds (`_at`). Hashes, addresses and signatures are raw
bytes.
"""

from __future__ import annotations

from typing import Final

from sqlalchemy import (
    ARRAY,
    BigInteger,
    Boolean,
    CheckConstraint,
    Column,
    Computed,
    ForeignKey,
    ForeignKeyConstraint,
    Identity,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    Numeric,
    String,
    Table,
    Text,
    UniqueConstraint,
    text,
    true,
)
from sqlalchemy.dialects.postgresql import JSONB

metadata: Final = MetaData(
    naming_convention={
        "ix": "ix_%(table_name)s_%(column_0_N_name)s",
        "uq": "uq_%(table_name)s_%(column_0_N_name)s",
        "ck": "ck_%(table_name)s_%(constraint_name)s",
        "fk": "fk_%(table_name)s_%(column_0_N_name)s_%(referred_table_name)s",
        "pk": "pk_%(table_name)s",
    }
)


def _only_row() -> tuple[Column[bool], CheckConstraint]:
    """A primary key that allows only one row."""
    return (
        Column("singleton", Boolean, primary_key=True, server_default=true()),
        CheckConstraint("singleton", name="singleton"),
    )


identity: Final = Table(
    "identity",
    metadata,
    *_only_row(),
    Column("account", LargeBinary, nullable=False),
    Column("chain_id", BigInteger, nullable=False),
    Column("contract", LargeBinary, nullable=False),
    Column("origin", LargeBinary, nullable=False),
)

gpu_sets: Final = Table(
    "gpu_sets",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("root", LargeBinary, primary_key=True),
    # JSON, or `GpuTable.packed_uuids` for the rows of `roster`.
    Column("manifest", LargeBinary, nullable=False),
    Column("received_at_ms", BigInteger, nullable=False),
    # The manifest as a `Roster`; beside JSON, null until it is first needed.
    Column("roster", LargeBinary),
)

batches: Final = Table(
    "batches",
    metadata,
    # For one agent, the order of arrival, also within a millisecond.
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

agents: Final = Table(
    "agents",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("agent", LargeBinary, primary_key=True),
    # These three are its `Sequences`, the others see `AgentState`.
    Column("runs", LargeBinary, nullable=False, server_default=text("''::bytea")),
    Column("forgotten", BigInteger, nullable=False, server_default="0"),
    Column("through_ms", BigInteger, nullable=False, server_default="0"),
    Column("epoch", BigInteger, nullable=False, server_default="0"),
    Column("load", BigInteger, nullable=False, server_default="0"),
)

signed_epochs: Final = Table(
    "signed_epochs",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    Column("epoch", BigInteger, nullable=False),
)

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
    # Of its certificates; then the attributes of `Chip`.
    Column("digest", LargeBinary, primary_key=True),
    Column("family", Text, nullable=False),
    Column("pdi", Text, nullable=False),
    Column("is_simulated", Boolean, nullable=False),
    Column("key", LargeBinary, nullable=False),
)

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

histories: Final = Table(
    "histories",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    Column("archived_until", BigInteger, nullable=False, server_default="0"),
    Column("deleted_until", BigInteger, nullable=False, server_default="0"),
)

epoch_sums: Final = Table(
    "epoch_sums",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("epoch", BigInteger, primary_key=True),
    # Twelve lists of the fields of `Measured`.
    Column("periods", JSONB, nullable=False),
)

proposals: Final = Table(
    "proposals",
    metadata,
    Column("root", LargeBinary, primary_key=True),
    Column("epoch", BigInteger, nullable=False, index=True),
    # The clusters with their batches, sample roots and figures, as JSON.
    Column("content", LargeBinary, nullable=False),
    Column("received_at_ms", BigInteger, nullable=False),
)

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

transactions: Final = Table(
    "transactions",
    metadata,
    Column("id", BigInteger, Identity(always=True), primary_key=True),
    # All attempts at the same operation have the same purpose.
    Column("purpose", String(96), nullable=False, index=True),
    # The account that signs and pays, whose nonce is used.
    Column("sender", LargeBinary, nullable=False),
    Column("nonce", BigInteger, nullable=False),
    Column("hash", LargeBinary, nullable=False, unique=True),
    Column("raw", LargeBinary, nullable=False),
    Column("max_fee", BigInteger, nullable=False),
    Column("max_priority_fee", BigInteger, nullable=False),
    Column("created_at_ms", BigInteger, nullable=False),
    Column("state", String(16), nullable=False),
    # The block in which it was mined; null before that.
    Column("block_number", BigInteger),
    Column("block_hash", LargeBinary),
    # Null before it is mined.
    Column("gas_used", BigInteger),
    CheckConstraint("state in ('pending', 'mined', 'reverted', 'displaced')", name="state"),
    Index(None, "sender", "nonce"),
    Index("ix_transactions_pending", "id", postgresql_where=text("state = 'pending'")),
)

settlements: Final = Table(
    "settlements",
    metadata,
    Column("reporter_set_id", BigInteger, primary_key=True),
    Column("root", LargeBinary, primary_key=True),
    Column("outcome", String(16), nullable=False),
    Column("settled_at_ms", BigInteger, nullable=False),
    CheckConstraint("outcome in ('on_chain', 'superseded')", name="outcome"),
)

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

counted: Final = Table(
    "counted",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("epoch", BigInteger, primary_key=True),
    Column("root", LargeBinary, ForeignKey("reports.root", ondelete="CASCADE"), nullable=False),
    Column("figures", LargeBinary, nullable=False),
    Column("is_final", Boolean, nullable=False),
    # A dispute prevents the figures from becoming final.
    Column("is_held", Boolean, nullable=False),
    # Queried with every block, for the few figures that are not final.
    Index("ix_counted_waiting", "cluster_id", "epoch", postgresql_where=text("not is_final")),
)

cursor: Final = Table(
    "cursor",
    metadata,
    *_only_row(),
    Column("block_number", BigInteger, nullable=False),
    Column("block_hash", LargeBinary, nullable=False),
)

channels: Final = Table(
    "channels",
    metadata,
    Column("payer", LargeBinary, primary_key=True),
    Column("key", LargeBinary, primary_key=True),
    # The key's largest voucher, in 10⁻⁶ dollars, and its signature; null if this gateway has the
    # key and signs itself.
    Column("promised_usd6", BigInteger, nullable=False),
    Column("signature", LargeBinary),
    # All charges so far, collected or not.
    Column("spent_usd6", BigInteger, nullable=False),
)

charges: Final = Table(
    "charges",
    metadata,
    Column("payer", LargeBinary, primary_key=True),
    Column("key", LargeBinary, primary_key=True),
    Column("cluster_id", BigInteger, primary_key=True),
    # A registered model; zeros where no royalty is due.
    Column("model_id", LargeBinary, primary_key=True),
    Column("charged_usd6", BigInteger, nullable=False),
)

collections: Final = Table(
    "collections",
    metadata,
    Column("id", BigInteger, Identity(always=True), primary_key=True),
    Column("root", LargeBinary, nullable=False, index=True),
    # The call of `collect`, and the same as JSON.
    Column("calldata", LargeBinary, nullable=False),
    Column("content", LargeBinary, nullable=False),
    # Its receipts. If it has none, it repeats the root of an earlier collection.
    Column("leaf_count", Integer, nullable=False),
    Column("formed_at_ms", BigInteger, nullable=False),
    # Null until the transaction has enough confirmations.
    Column("collected_usd6", BigInteger),
    Column("tx_hash", LargeBinary),
    Column("block_number", BigInteger),
    Index(None, "formed_at_ms", "id"),
    Index(
        "uq_collections_open",
        text("(collected_usd6 is null)"),
        unique=True,
        postgresql_where=text("collected_usd6 is null"),
    ),
)

receipts: Final = Table(
    "receipts",
    metadata,
    # Sixteen bytes, random or from a hash, sent to the customer before the response.
    Column("id", LargeBinary, primary_key=True),
    # The order in which the requests started.
    Column("position", BigInteger, Identity(always=True), nullable=False, unique=True),
    Column("payer", LargeBinary, nullable=False),
    Column("key", LargeBinary, nullable=False),
    Column("cluster_id", BigInteger, nullable=False),
    Column("model_id", LargeBinary, nullable=False),
    Column("charge_usd6", BigInteger, nullable=False),
    Column("served_at", BigInteger, nullable=False),
    # The receipt as JSON, its hash (the Merkle leaf) and the gateway's signature.
    Column("content", LargeBinary, nullable=False),
    Column("hash", LargeBinary, nullable=False),
    Column("signature", LargeBinary, nullable=False),
    # The response is still being streamed.
    Column("is_open", Boolean, nullable=False),
    # The response broke off before its end; null if it is still being streamed, or unknown.
    Column("is_cut_off", Boolean),
    Column("collection_id", BigInteger, ForeignKey("collections.id"), index=True),
    Index(None, "payer", "key", "position"),
    Index("ix_receipts_open", "id", postgresql_where=text("is_open")),
    Index("ix_receipts_waiting", "position", postgresql_where=text("collection_id is null")),
)

collected: Final = Table(
    "collected",
    metadata,
    Column("payer", LargeBinary, primary_key=True),
    Column("key", LargeBinary, primary_key=True),
    Column("cluster_id", BigInteger, primary_key=True),
    Column("model_id", LargeBinary, primary_key=True),
    Column("collected_usd6", BigInteger, nullable=False),
)

exact_batches: Final = Table(
    "exact_batches",
    metadata,
    Column("id", BigInteger, Identity(always=True), primary_key=True),
    # The contract call: to settle, and later to allocate a batch that was settled ahead.
    Column("kind", String(16), nullable=False),
    Column("target", LargeBinary, nullable=False),
    Column("calldata", LargeBinary, nullable=False),
    # Null if the payments are not for a cluster of this gateway.
    Column("cluster_id", BigInteger),
    Column("model_id", LargeBinary, nullable=False),
    Column("root", LargeBinary, index=True),
    # The receipts' hashes under the root, ascending. A payment can leave its batch.
    Column("leaves", LargeBinary),
    Column("formed_at_ms", BigInteger, nullable=False),
    Column("state", String(16), nullable=False),
    # The entries of a batch that was settled ahead; the chain stores only their hash.
    Column("entries", LargeBinary),
    CheckConstraint("kind in ('settle', 'ahead', 'plain')", name="kind"),
    CheckConstraint("state in ('settling', 'waiting', 'allocating', 'closed')", name="state"),
    Index(None, "formed_at_ms", "id"),
    Index("ix_exact_batches_open", "id", postgresql_where=text("state <> 'closed'")),
)

exact_payments: Final = Table(
    "exact_payments",
    metadata,
    # The stablecoin accepts each payer and nonce once.
    Column("payer", LargeBinary, primary_key=True),
    Column("nonce", LargeBinary, primary_key=True),
    Column("pay_to", LargeBinary, nullable=False),
    Column("value_usd6", BigInteger, nullable=False),
    Column("valid_after", BigInteger, nullable=False),
    Column("valid_before", BigInteger, nullable=False),
    Column("signature", LargeBinary, nullable=False),
    Column("cluster_id", BigInteger),
    # Zeros until the settlement is scheduled: before that, the serving cluster is not known.
    Column("model_id", LargeBinary, nullable=False),
    # The newest block when it was accepted. The authorisation was not used up to this block.
    Column("from_block", BigInteger, nullable=False),
    Column("taken_at_ms", BigInteger, nullable=False),
    Column("kind", String(16)),
    Column("used_usd6", BigInteger),
    Column("receipt_hash", LargeBinary, index=True),
    Column("batch_id", BigInteger, ForeignKey("exact_batches.id"), index=True),
    Column("place", BigInteger),
    Column("state", String(16), nullable=False),
    Column("reason", String(64)),
    Column("tx_hash", LargeBinary),
    CheckConstraint(
        "state in ('taken', 'due', 'settling', 'settled', 'fronted', 'failed')", name="state"
    ),
    Index("ix_exact_payments_due", "taken_at_ms", postgresql_where=text("state = 'due'")),
    Index("ix_exact_payments_fronted", "taken_at_ms", postgresql_where=text("state = 'fronted'")),
)

processes: Final = Table(
    "processes",
    metadata,
    Column("id", Integer, primary_key=True, autoincrement=False),
    Column("url", String, nullable=False),
    Column("report", JSONB, nullable=False),
)

partitions: Final = Table(
    "partitions",
    metadata,
    Column("number", Integer, primary_key=True, autoincrement=False),
    Column("process_id", Integer, ForeignKey("processes.id", ondelete="CASCADE"), nullable=False),
)

exact_refunds: Final = Table(
    "exact_refunds",
    metadata,
    Column("id", BigInteger, Identity(always=True), primary_key=True),
    Column("payer", LargeBinary, nullable=False),
    Column("nonce", LargeBinary, nullable=False),
    Column("receipt_hash", LargeBinary, nullable=False),
    Column("amount_usd6", BigInteger, nullable=False),
    Column("calldata", LargeBinary, nullable=False),
    # The block of the payment. It was not refunded before.
    Column("from_block", BigInteger, nullable=False),
    Column("formed_at_ms", BigInteger, nullable=False, index=True),
    # Set when the transaction has enough confirmations.
    Column("tx_hash", LargeBinary),
    ForeignKeyConstraint(["payer", "nonce"], ["exact_payments.payer", "exact_payments.nonce"]),
    UniqueConstraint("payer", "nonce"),
    Index("ix_exact_refunds_open", "id", postgresql_where=text("tx_hash is null")),
)

chain_contracts: Final = Table(
    "chain_contracts",
    metadata,
    Column("address", LargeBinary, primary_key=True),
    # As in the deployment record; ClusterShare for a share.
    Column("name", String(64), nullable=False),
    # A share's cluster.
    Column("cluster_id", BigInteger, unique=True),
    # The block from which on the contract is known.
    Column("known_since", BigInteger, nullable=False),
    # The next block to read; null once the contract is read together with the others.
    Column("next_block", BigInteger),
)

chain_blocks: Final = Table(
    "chain_blocks",
    metadata,
    Column("number", BigInteger, primary_key=True, autoincrement=False),
    Column("hash", LargeBinary, nullable=False),
    Column("mined_at", BigInteger, nullable=False, index=True),
)

IS_FINAL_HOUR: Final = (
    "substr(topics, 1, 32) ="
    r" '\xc9ce4c7711284d8fdc3152420dbd0ec1d19076023b477340b7ef57fd772a4c01'::bytea"
)
"""The condition for the oracle's event `FiguresFinal`."""

chain_events: Final = Table(
    "chain_events",
    metadata,
    Column("block_number", BigInteger, primary_key=True),
    Column("log_index", Integer, primary_key=True),
    Column("contract", LargeBinary, nullable=False),
    # Null if the event concerns no cluster.
    Column("cluster_id", BigInteger),
    Column("tx_hash", LargeBinary, nullable=False),
    # Up to four words.
    Column("topics", LargeBinary, nullable=False),
    Column("data", LargeBinary, nullable=False),
    Index(None, "cluster_id", "block_number", "log_index"),
    Index(
        "ix_chain_events_final_hours",
        "cluster_id",
        "block_number",
        "log_index",
        postgresql_where=text(IS_FINAL_HOUR),
    ),
)

income_streams: Final = Table(
    "income_streams",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    Column("block_number", BigInteger, primary_key=True, autoincrement=False),
    # The fields of `IncomeIndex`.
    Column("supply", BigInteger, nullable=False),
    Column("income_index", Numeric, nullable=False),
    Column("index_remainder", Numeric, nullable=False),
    Column("rate", Numeric, nullable=False),
    Column("funding_remainder", BigInteger, nullable=False),
    Column("checkpoint", BigInteger, nullable=False),
    Column("behind", BigInteger, nullable=False),
    Column("rates_by_end", JSONB, nullable=False),
)

income_accounts: Final = Table(
    "income_accounts",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    # The account to which the owner assigned income; empty in the owner's own account.
    Column("owner", LargeBinary, primary_key=True),
    Column("payee", LargeBinary, primary_key=True),
    Column("block_number", BigInteger, primary_key=True, autoincrement=False),
    # The block of the next row of this account; null in its newest row.
    Column("until_block", BigInteger),
    # The fields of `IncomeAccount`.
    Column("balance", BigInteger, nullable=False),
    Column("units", BigInteger, nullable=False),
    Column("earned", Numeric, nullable=False),
    Column("settled_index", Numeric, nullable=False),
    Column("claimed_usd6", BigInteger, nullable=False),
    Column("inherited", Numeric, nullable=False),
    Column("successor", LargeBinary),
    Column("pledged", JSONB),
    Index(
        "ix_income_accounts_holders",
        "cluster_id",
        text("balance desc"),
        "owner",
        postgresql_where=text("until_block is null and balance > 0"),
    ),
    Index("ix_income_accounts_owner", "owner", postgresql_where=text("until_block is null")),
    Index(
        "ix_income_accounts_payee",
        "payee",
        postgresql_where=text("until_block is null and payee <> ''"),
    ),
    Index(
        "ix_income_accounts_successor",
        "successor",
        postgresql_where=text("until_block is null and successor is not null"),
    ),
    # For lists as of an earlier block, and reorganisations.
    Index(
        "ix_income_accounts_until",
        "cluster_id",
        "until_block",
        postgresql_where=text("until_block is not null"),
    ),
)

income_splits: Final = Table(
    "income_splits",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True, autoincrement=False),
    Column("block_number", BigInteger, primary_key=True, autoincrement=False),
    # Totals since the cluster's start, in 10⁻⁶ dollars.
    Column("operator_usd6", BigInteger, nullable=False),
    Column("lenders_usd6", BigInteger, nullable=False),
    Column("reserve_usd6", BigInteger, nullable=False),
    Column("holders_usd6", BigInteger, nullable=False),
)

income_payments: Final = Table(
    "income_payments",
    metadata,
    # Of the event.
    Column("block_number", BigInteger, primary_key=True, autoincrement=False),
    Column("log_index", Integer, primary_key=True, autoincrement=False),
    Column("cluster_id", BigInteger, nullable=False),
    Column("kind", String(16), nullable=False),
    # Whose income or capital it was, and who received the money.
    Column("account", LargeBinary, nullable=False),
    Column("paid_to", LargeBinary, nullable=False),
    Column("amount_usd6", BigInteger, nullable=False),
    CheckConstraint("kind in ('income', 'assigned', 'capital', 'sale')", name="kind"),
    Index(None, "account", "block_number", "log_index"),
)
