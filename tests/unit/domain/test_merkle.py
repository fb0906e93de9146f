"""Merkle trees, compared with a second implementation and OpenZeppelin's example."""

import numpy as np
import pytest
from eth_abi.abi import encode
from eth_utils.crypto import keccak
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import NotFound
from rackstream.domain.signing.hashing import hash_leaf
from rackstream.domain.signing.merkle import MerkleTree, merkle_root, verify_proof
from rackstream.domain.signing.merkle_forest import merkle_roots
from rackstream.domain.types import ZERO_DIGEST, Digest
from tests.support.search import searched

digests = st.binary(min_size=32, max_size=32).map(Digest)
leaf_lists = st.lists(digests, min_size=1, max_size=70)


def reference_root(leaves: list[Digest]) -> bytes:
    """Leaf i of the sorted leaves is node 2n − 1 − i of a heap counted from 1."""
    count = len(leaves)
    heap = {2 * count - 1 - index: bytes(leaf) for index, leaf in enumerate(sorted(leaves))}
    for node in range(count - 1, 0, -1):
        heap[node] = keccak(b"".join(sorted((heap[2 * node], heap[2 * node + 1]))))
    return heap[1]


@pytest.mark.property
@searched(100)
@given(leaf_lists)
def test_merkle_root__any_leaves__equals_the_second_implementation(leaves):
    assert merkle_root(leaves) == MerkleTree(leaves).root == reference_root(leaves)


# numpy's byte strings treat zeros at the end specially.
zero_padded_digests = st.binary(max_size=2).flatmap(
    lambda part: st.sampled_from([part.ljust(32, b"\0"), part.rjust(17, b"\0").ljust(32, b"\0")])
)


@pytest.mark.property
@searched(100)
@given(
    st.lists(st.tuples(st.sampled_from([0, 1, 2, 7]), digests | zero_padded_digests), max_size=70)
)
def test_merkle_roots__mixed_trees__equal_the_second_implementation(leaves):
    trees = np.array([tree for tree, _ in leaves], np.int64)
    assert merkle_roots(trees, np.array([leaf for _, leaf in leaves], "V32")).tolist() == [
        reference_root([leaf for tree, leaf in leaves if tree == number])
        for number in sorted(set(trees))
    ]


@pytest.mark.property
@searched(100)
@given(leaf_lists, st.randoms())
def test_merkle_root__another_order__is_the_same(leaves, chance):
    shuffled = leaves.copy()
    chance.shuffle(shuffled)
    assert merkle_root(shuffled) == merkle_root(leaves)


@pytest.mark.property
@searched(100)
@given(leaf_lists)
def test_proof__of_every_leaf__verifies(leaves):
    tree = MerkleTree(leaves)
    assert len(tree) == len(leaves)
    for leaf in leaves:
        assert leaf in tree
        assert verify_proof(tree.root, leaf, tree.proof(leaf))


@pytest.mark.property
@searched(100)
@given(leaf_lists, digests, st.data())
def test_verify_proof__unknown_leaf__is_false(leaves, stranger, data):
    tree = MerkleTree(leaves)
    proof = tree.proof(data.draw(st.sampled_from(leaves)))
    if stranger not in leaves:
        assert not verify_proof(tree.root, stranger, proof)


def test_merkle_root__openzeppelins_example__is_the_published_root():
    # github.com/OpenZeppelin/merkle-tree, README, "Building a Tree".
    values = [
        ("0x1111111111111111111111111111111111111111", 5 * 10**18),
        ("0x2222222222222222222222222222222222222222", 25 * 10**17),
    ]
    leaves = [hash_leaf(encode(("address", "uint256"), value)) for value in values]
    expected = "d4dee0beab2d53f2cc83e567171bd2820e49898130a22622b10ead383e90bd77"
    assert merkle_root(leaves).hex() == expected


def test_merkle_root__one_leaf__is_the_leaf():
    leaf = hash_leaf(b"alone")
    assert merkle_root([leaf]) == leaf
    assert MerkleTree([leaf]).proof(leaf) == []


def test_merkle_root__no_leaf__is_zero():
    assert merkle_root([]) == ZERO_DIGEST
    assert MerkleTree([]).root == ZERO_DIGEST
    assert len(MerkleTree([])) == 0


def test_proof__unknown_leaf__is_refused():
    with pytest.raises(NotFound, match="is not a leaf"):
        MerkleTree([hash_leaf(b"a")]).proof(hash_leaf(b"b"))


def test_hash_leaf__any_words__hash_of_the_hash():
    assert hash_leaf(b"words") == keccak(keccak(b"words"))
