"""Defines a gateway's database tables."""

from typing import Final

from sqlalchemy import (
    ARRAY,
    BigInteger,
    Boolean,
    CheckConstraint,
    Column,
    ForeignKey,
    ForeignKeyConstraint,
    Identity,
    Index,
    Integer,
    LargeBinary,
    String,
    Table,
    UniqueConstraint,
    text,
)
from sqlalchemy.dialects.postgresql import JSONB

from rackstream.base.store.tables.common import metadata

# The largest voucher and the total charges, by payer and key.
channels: Final = Table(
    "channels",
    metadata,
    Column("payer", LargeBinary, primary_key=True),
    Column("key", LargeBinary, primary_key=True),
    # The key's highest voucher, in 10⁻⁶ dollars, and its signature; null before the first voucher.
    Column("promised_usd6", BigInteger, nullable=False),
    Column("signature", LargeBinary),
    # All charges so far, collected or not.
    Column("spent_usd6", BigInteger, nullable=False),
)

# The charges of closed receipts, by payer, key and work.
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

# Batches of vouchers, stored before they are sent.
collections: Final = Table(
    "collections",
    metadata,
    Column("id", BigInteger, Identity(always=True), primary_key=True),
    Column("root", LargeBinary, nullable=False, index=True),
    # The calldata of `collect`, and the batch's vouchers as JSON.
    Column("calldata", LargeBinary, nullable=False),
    Column("content", LargeBinary, nullable=False),
    # The number of its receipts. Without any, it repeats the root of an earlier collection.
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

# One receipt per request. The charge of an open one may still increase.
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

# The sums of closed receipts, by day since 1970 and by the model's name (`DailySpending`).
daily_spending: Final = Table(
    "daily_spending",
    metadata,
    Column("payer", LargeBinary, primary_key=True),
    Column("key", LargeBinary, primary_key=True),
    Column("day", BigInteger, primary_key=True),
    Column("model", String, primary_key=True),
    Column("requests", BigInteger, nullable=False),
    Column("input_tokens", BigInteger, nullable=False),
    Column("output_tokens", BigInteger, nullable=False),
    Column("charge_usd6", BigInteger, nullable=False),
    Column("last_position", BigInteger, nullable=False),
)

# The sums of closed receipts for each cluster, without their payers (`DailySales`).
daily_sales: Final = Table(
    "daily_sales",
    metadata,
    Column("cluster_id", BigInteger, primary_key=True),
    Column("day", BigInteger, primary_key=True),
    Column("model", String, primary_key=True),
    Column("requests", BigInteger, nullable=False),
    Column("input_tokens", BigInteger, nullable=False),
    Column("output_tokens", BigInteger, nullable=False),
    Column("charge_usd6", BigInteger, nullable=False),
)

# At most one row: `daily_sales` has all receipts up to `position`, except `open_positions`.
sales_cursor: Final = Table(
    "sales_cursor",
    metadata,
    Column("position", BigInteger, primary_key=True, autoincrement=False),
    Column("open_positions", ARRAY(BigInteger), nullable=False),
)

# Collected amounts, by payer, key and work.
collected: Final = Table(
    "collected",
    metadata,
    Column("payer", LargeBinary, primary_key=True),
    Column("key", LargeBinary, primary_key=True),
    Column("cluster_id", BigInteger, primary_key=True),
    Column("model_id", LargeBinary, primary_key=True),
    Column("collected_usd6", BigInteger, nullable=False),
)

# Batches of x402 payments.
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
    # The receipts' hashes under the root, ascending. Stored here, as payments can leave a batch.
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

# x402 payments, each accepted once.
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
    # A hash of the payer, the request and its idempotency key.
    Column("request_digest", LargeBinary, index=True),
    # It is settled for another server, which has not been told of its success yet.
    Column("is_unreported", Boolean),
    CheckConstraint(
        "state in ('taken', 'due', 'settling', 'settled', 'fronted', 'failed')", name="state"
    ),
    Index("ix_exact_payments_due", "taken_at_ms", postgresql_where=text("state = 'due'")),
    Index("ix_exact_payments_fronted", "taken_at_ms", postgresql_where=text("state = 'fronted'")),
)

# The processes that share the database.
processes: Final = Table(
    "processes",
    metadata,
    Column("id", Integer, primary_key=True, autoincrement=False),
    Column("url", String, nullable=False),
    Column("report", JSONB, nullable=False),
)

# The process that owns each partition of payers.
partitions: Final = Table(
    "partitions",
    metadata,
    Column("number", Integer, primary_key=True, autoincrement=False),
    Column("process_id", Integer, ForeignKey("processes.id", ondelete="CASCADE"), nullable=False),
)

# Refunds of externally settled x402 payments.
exact_refunds: Final = Table(
    "exact_refunds",
    metadata,
    Column("id", BigInteger, Identity(always=True), primary_key=True),
    Column("payer", LargeBinary, nullable=False),
    Column("nonce", LargeBinary, nullable=False),
    Column("receipt_hash", LargeBinary, nullable=False),
    Column("amount_usd6", BigInteger, nullable=False),
    Column("calldata", LargeBinary, nullable=False),
    # The block of the payment. A refund cannot be in an earlier block.
    Column("from_block", BigInteger, nullable=False),
    Column("formed_at_ms", BigInteger, nullable=False, index=True),
    # Set when the transaction has enough confirmations.
    Column("tx_hash", LargeBinary),
    ForeignKeyConstraint(["payer", "nonce"], ["exact_payments.payer", "exact_payments.nonce"]),
    UniqueConstraint("payer", "nonce"),
    Index("ix_exact_refunds_open", "id", postgresql_where=text("tx_hash is null")),
)
