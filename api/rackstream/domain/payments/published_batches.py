"""The batches that a gateway publishes, so that anybody can check the roots of receipts on chain.

`GET /v1/batches` lists batches, `GET /v1/batches/{id}` adds the leaves under the batch's root:

    {"id": "7", "kind": "vouchers", "gateway": "0x…20 bytes", "root": "0x…32 bytes",
     "transaction": "0x…32 bytes", "block": 1200, "formedAt": 1700000000, "isFinal": true,
     "leafCount": 2, "leaves": ["0x…32 bytes", "0x…32 bytes"]}

A leaf is a receipt's EIP-712 struct hash, so only somebody who has the receipt can recognise it.
The leaves are in ascending order, which reveals nothing about the order of the requests.
"""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.signing.codec import (
    parse_address,
    parse_digest,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.merkle import merkle_root
from rackstream.domain.types import Address, Digest

BATCH_ID_PATTERN: Final = "(?:x402-)?[1-9][0-9]{0,17}"
"""A batch id, such as `7` or `x402-7`. Voucher batches and x402 batches are numbered separately."""

_BATCH_ID: Final = re.compile(rf"{BATCH_ID_PATTERN}\Z")
_X402_PREFIX: Final = "x402-"


class BatchKind(StrEnum):
    """The kind of payments in a batch.

    It determines which event holds the batch's Merkle root: `VouchersCollected` of
    InferencePayments, or `Settled` or `Allocated` of X402Settler.
    """

    VOUCHERS = "vouchers"
    X402 = "x402"

    def batch_id(self, number: int) -> str:
        return f"{_X402_PREFIX if self is BatchKind.X402 else ''}{number}"


def parse_batch_id(text: object) -> tuple[BatchKind, int]:
    """The kind and number of a batch, from an id such as `7` or `x402-7`. Raises Malformed."""
    if not isinstance(text, str) or _BATCH_ID.match(text) is None:
        raise Malformed("batch id", text, "a number such as 7, or x402-7")
    kind = BatchKind.X402 if text.startswith(_X402_PREFIX) else BatchKind.VOUCHERS
    return kind, int(text.removeprefix(_X402_PREFIX))


@dataclass(frozen=True, slots=True)
class BatchSummary:
    """A gateway's batch of collected payments, without the hashes of its receipts.

    Attributes:
        root: The Merkle root of the receipts, as stored on chain. Some batches only collect money
            left unpaid by earlier ones. They have no receipts, and reuse an earlier batch's root.
        tx_hash, block_number: The transaction with the root; None until it is mined.
        formed_at: The Unix second at which the gateway formed the batch.
        is_final: Whether the transaction has enough confirmations. A final batch never changes.
    """

    kind: BatchKind
    number: int
    gateway: Address
    root: Digest
    tx_hash: Digest | None
    block_number: int | None
    formed_at: int
    is_final: bool
    leaf_count: int

    @property
    def id(self) -> str:
        return self.kind.batch_id(self.number)

    def to_json(self) -> dict[str, Any]:
        return {
            "id": self.id,
            "kind": str(self.kind),
            "gateway": self.gateway,
            "root": to_hex(self.root),
            "transaction": None if self.tx_hash is None else to_hex(self.tx_hash),
            "block": self.block_number,
            "formedAt": self.formed_at,
            "isFinal": self.is_final,
            "leafCount": self.leaf_count,
        }

    @classmethod
    def from_json(cls, data: object) -> BatchSummary:
        """Parse a batch, with or without leaves. Raises Malformed, OutOfRange or Incoherent."""
        data = parse_object(data, "batch")
        kind, number = parse_batch_id(data.get("id"))
        if data.get("kind") != kind:
            raise Incoherent(
                f"batch {data['id']} has the kind {data.get('kind')!r}, not {str(kind)!r} as its"
                f" id implies",
                value=data.get("kind"),
                limit=str(kind),
            )
        transaction = data.get("transaction")
        block = data.get("block")
        is_final = data.get("isFinal")
        if not isinstance(is_final, bool):
            raise Malformed("isFinal", is_final, "true or false")
        return cls(
            kind=kind,
            number=number,
            gateway=parse_address(data.get("gateway"), "gateway"),
            root=parse_digest(data.get("root"), "root"),
            tx_hash=None if transaction is None else parse_digest(transaction, "transaction"),
            block_number=None if block is None else parse_uint(block, "block"),
            formed_at=parse_uint(data.get("formedAt"), "formedAt"),
            is_final=is_final,
            leaf_count=parse_uint(data.get("leafCount"), "leafCount"),
        )


@dataclass(frozen=True, slots=True)
class PublishedBatch:
    """A batch of payments with its receipts' hashes (the Merkle leaves), in ascending order."""

    summary: BatchSummary
    leaves: Sequence[Digest]

    def require_root(self) -> None:
        """Check that the leaves hash to the batch's Merkle root. Raises Incoherent."""
        computed = receipts_root(self.leaves)
        if computed != self.summary.root:
            raise Incoherent(
                f"the {len(self.leaves)} receipt hashes in batch {self.summary.id} have the"
                f" Merkle root {to_hex(computed)}, but the batch states"
                f" {to_hex(self.summary.root)}",
                value=to_hex(computed),
                limit=to_hex(self.summary.root),
            )

    def to_json(self) -> dict[str, Any]:
        return {**self.summary.to_json(), "leaves": [to_hex(leaf) for leaf in self.leaves]}

    @classmethod
    def from_json(cls, data: object) -> PublishedBatch:
        """Parse a batch with its leaves, without checking the root. Raises InvalidInput."""
        summary = BatchSummary.from_json(data)
        assert isinstance(data, Mapping)
        leaves = data.get("leaves")
        if not isinstance(leaves, list):
            raise Malformed("leaves", leaves, "a list of leaves")
        if len(leaves) != summary.leaf_count:
            raise Incoherent(
                f"batch {summary.id} lists {len(leaves)} receipt hashes, not {summary.leaf_count}"
                f" as its"
                f" summary states",
                value=len(leaves),
                limit=summary.leaf_count,
            )
        return cls(summary, [parse_digest(leaf, "leaf") for leaf in leaves])


def receipts_root(leaves: Iterable[Digest]) -> Digest:
    """Compute the Merkle root of a batch's receipt hashes. Their order does not matter."""
    return merkle_root(leaves)


# -- the same JSON in pieces, for batches with many leaves ----------------------------------------


def encode_start(summary: BatchSummary) -> bytes:
    """Encode the part of a batch's JSON that precedes its first leaf."""
    return json.dumps(summary.to_json()).removesuffix("}").encode() + b', "leaves": ['


def encode_leaves(leaves: Iterable[Digest], *, is_first: bool) -> bytes:
    """Encode the next leaves of a batch's JSON. `is_first` means that no leaf precedes them."""
    text = ", ".join(f'"{to_hex(leaf)}"' for leaf in leaves)
    return (text if is_first or not text else f", {text}").encode()


def encoded_length(summary: BatchSummary) -> int:
    """Compute the size in bytes of a batch's whole JSON, including its leaves."""
    leaves = summary.leaf_count * (_ENCODED_LEAF_BYTES + 2) - 2 if summary.leaf_count else 0
    return len(encode_start(summary)) + leaves + len(ENCODED_END)


_ENCODED_LEAF_BYTES: Final = 68
"""The size of one leaf in JSON, in bytes, including its quotation marks."""

ENCODED_END: Final = b"]}"
"""The part of a batch's JSON that follows its last leaf."""
