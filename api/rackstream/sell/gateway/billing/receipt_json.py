"""Converts receipts to and from JSON, for the database and for responses."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from pydantic_core import from_json, to_json

from rackstream.base.store.journal import StoredReceipt
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.merkle import MerkleTree
from rackstream.domain.types import Digest


def receipt_content(receipt: Receipt) -> bytes:
    return to_json(receipt.to_json())


def receipt_of(stored: StoredReceipt) -> Receipt:
    return Receipt.from_json(from_json(stored.content))


@dataclass(frozen=True, slots=True)
class ReceiptProof:
    """The Merkle root and leaves of the batch that contains a receipt. `tx_hash` and `block_number`
    are None until the batch is mined."""

    root: Digest
    leaves: Sequence[Digest]
    tx_hash: Digest | None
    block_number: int | None


@dataclass(frozen=True, slots=True)
class ExternalRefund:
    """The refund of the unused part of an x402 payment that was settled externally. `paid_in` is
    the payment's transaction. `refunded_in` is the refund's transaction, or None if unpaid."""

    paid_in: Digest | None
    unused_usd6: int
    refunded_in: Digest | None


def receipt_shape(
    stored: StoredReceipt, proof: ReceiptProof | None, refund: ExternalRefund | None = None
) -> dict[str, Any]:
    """Return a receipt and its signature as JSON, with its Merkle proof or refund if given."""
    shape: dict[str, Any] = {
        "receipt": from_json(stored.content),
        "leaf": to_hex(stored.hash),
        "signature": to_hex(stored.signature),
        "isOpen": stored.is_open,
    }
    if proof is not None:
        shape["collection"] = {
            "root": to_hex(proof.root),
            "proof": [to_hex(node) for node in MerkleTree(proof.leaves).proof(stored.hash)],
            "transaction": to_hex(proof.tx_hash) if proof.tx_hash else None,
            "block": proof.block_number,
        }
    if refund is not None:
        shape["refund"] = {
            "paidIn": to_hex(refund.paid_in) if refund.paid_in else None,
            "amountUsd6": str(refund.unused_usd6),
            "transaction": to_hex(refund.refunded_in) if refund.refunded_in else None,
        }
    return shape
