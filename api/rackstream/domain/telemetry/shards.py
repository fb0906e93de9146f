"""The input and result types of `shard_close`, which computes a shard's metrics for an epoch."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from rackstream.domain.signing.codec import parse_digest, parse_object, parse_uint
from rackstream.domain.telemetry.figures import Measured
from rackstream.domain.telemetry.roster import SHARDS
from rackstream.domain.types import Digest

PERIOD_MS: Final = 300_000
"""The time that one block of samples covers. Sums are stored for periods of the same length."""

PERIODS: Final = 12


class Block(NamedTuple):
    """Many sample batches in compressed form. The module `blocks` describes the format.

    Attributes:
        signatures: Empty if the block was loaded to compute metrics, which needs no signatures.
        id: The id of its database row, if it is stored.
    """

    gpu_ids: bytes
    roots: bytes
    samples: bytes
    signatures: bytes
    id: int | None = None


@dataclass(frozen=True, slots=True)
class StoredBatches:
    """Batches in their two stored forms: compressed `blocks`, and concatenated `packed` batches.
    They may include duplicates, and samples from outside the requested hour or shard."""

    blocks: Sequence[Block] = ()
    packed: bytes = b""


@dataclass(frozen=True, slots=True)
class Selection:
    """Selects the batches whose sample root is in `roots`, and the proofs whose id is in
    `proof_ids`. It also selects every batch and proof that arrived before `received_before_ms`."""

    roots: bytes
    received_before_ms: int = 0
    proof_ids: bytes = b""


@dataclass(frozen=True, slots=True)
class ClosedShard:
    """The metrics and Merkle root computed for one shard (a group of nodes) in one epoch.

    Attributes:
        root: The Merkle root of the shard's samples (see `sample_tree`); zero if there are none.
        periods: The sums for each five-minute period. They add up to the epoch's sums.
        node_roots: The Merkle root of each GPU node that has samples, concatenated.
        batch_roots: The sample roots of the used batches, concatenated. Selecting the same batches
            (see `Selection`) reproduces this result, even after more batches have arrived.
        block_ids: Stored blocks that were used in full. Their batches are not in `batch_roots`.
        available_ms: Each GPU's available time as a little-endian uint32, in the roster's order.
        proof_ids: In an attested cluster, the proofs that decided which GPUs count, concatenated.
    """

    root: Digest
    periods: Sequence[Measured]
    node_roots: bytes
    batch_roots: bytes
    block_ids: Sequence[int]
    available_ms: bytes
    proof_ids: bytes = b""


def split_roots(roots: bytes) -> list[Digest]:
    return [Digest(roots[at : at + 32]) for at in range(0, len(roots), 32)]


def parse_shard_roots(value: object) -> dict[int, Digest]:
    """Parse `{"17": "0x…", …}`, and sort the result by shard. Raises subclasses of InvalidInput."""
    value = parse_object(value, "shardRoots")
    return dict(
        sorted(
            (parse_uint(shard, "shard", SHARDS - 1), parse_digest(root, "shardRoots"))
            for shard, root in value.items()
        )
    )
