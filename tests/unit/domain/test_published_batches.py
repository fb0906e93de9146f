"""The published form of batches, and the check of their roots."""

import json
from dataclasses import replace
from typing import Any

import pytest

from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.payments.published_batches import (
    ENCODED_END,
    BatchKind,
    BatchSummary,
    PublishedBatch,
    encode_leaves,
    encode_start,
    encoded_length,
    parse_batch_id,
    receipts_root,
)
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.merkle import MerkleTree, verify_proof
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import ZERO_DIGEST, Digest

LEAVES = sorted(keccak256(bytes([number])) for number in range(5))


def batch(leaves: list[Digest] = LEAVES, **changes: Any) -> PublishedBatch:
    summary = BatchSummary(
        kind=BatchKind.VOUCHERS,
        number=7,
        gateway=Signer(b"\x01" * 32).address,
        root=receipts_root(leaves),
        tx_hash=keccak256(b"transaction"),
        block_number=1_200,
        formed_at=1_700_000_000,
        is_final=True,
        leaf_count=len(leaves),
    )
    return PublishedBatch(replace(summary, **changes), leaves)


@pytest.mark.parametrize(
    "published",
    [batch(), batch([]), batch(kind=BatchKind.X402, tx_hash=None, block_number=None)],
    ids=["whole", "empty", "x402"],
)
def test_from_json__encoded_batch__returns_it(published):
    assert PublishedBatch.from_json(json.loads(json.dumps(published.to_json()))) == published
    assert BatchSummary.from_json(published.summary.to_json()) == published.summary


@pytest.mark.parametrize("size", [1, 2, 5])
def test_encode_leaves__in_pieces__gives_the_same_json(size):
    pieces = [
        encode_leaves(LEAVES[at : at + size], is_first=at == 0)
        for at in range(0, len(LEAVES), size)
    ]
    # The last piece of a query may be empty.
    pieces.append(encode_leaves([], is_first=False))
    text = encode_start(batch().summary) + b"".join(pieces) + ENCODED_END
    assert text.decode() == json.dumps(batch().to_json())
    assert len(text) == encoded_length(batch().summary)


def test_receipts_root__any_order__is_the_root_that_proofs_lead_to():
    root = receipts_root(reversed(LEAVES))
    assert root == receipts_root(LEAVES)
    assert verify_proof(root, LEAVES[3], MerkleTree(LEAVES).proof(LEAVES[3]))
    assert receipts_root([]) == ZERO_DIGEST


def test_require_root__a_leaf_missing__is_refused_with_both_roots():
    batch().require_root()
    wrong = PublishedBatch(batch().summary, LEAVES[1:])
    with pytest.raises(Incoherent, match="4 receipt hashes in batch 7") as refused:
        wrong.require_root()
    assert refused.value.limit == "0x" + batch().summary.root.hex()


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"id": "x402-7"}, Incoherent),
        ({"id": "07"}, Malformed),
        ({"id": 7}, Malformed),
        ({"kind": None}, Incoherent),
        ({"root": "0x12"}, Malformed),
        ({"isFinal": 1}, Malformed),
        ({"leafCount": 4}, Incoherent),
        ({"leaves": None}, Malformed),
        ({"leaves": ["0x12"] * 5}, Malformed),
    ],
    ids=str,
)
def test_from_json__wrong_field__is_refused(changes, error):
    with pytest.raises(error):
        PublishedBatch.from_json(batch().to_json() | changes)


def test_parse_batch_id__id_of_each_kind__returns_kind_and_number():
    for kind in BatchKind:
        assert parse_batch_id(kind.batch_id(12)) == (kind, 12)
