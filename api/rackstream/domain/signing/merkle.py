"""OpenZeppelin's standard Merkle tree, whose proofs `MerkleProof.verify` checks on chain.

The layout is that of StandardMerkleTree in `@openzeppelin/merkle-tree`:

- A complete binary tree with n leaves is an array of 2n − 1 nodes. The root is at 0, the children
  of node i are at 2i + 1 and 2i + 2.
- The leaves are sorted by hash and stored from the end backwards, so their input order does not
  matter.
- The smaller hash of a pair is hashed first, so a proof needs no directions.
"""

from collections.abc import Iterable, Iterator, Sequence

from rackstream.domain.errors import NotFound
from rackstream.domain.signing.hashing import keccak256, new_keccak
from rackstream.domain.types import ZERO_DIGEST, Digest


class MerkleTree:
    """A Merkle tree over 32-byte hashes that can produce proofs. An empty tree's root is zero."""

    __slots__ = ("_index", "_nodes")

    def __init__(self, leaves: Iterable[Digest]) -> None:
        ordered = sorted(leaves)
        self._nodes = _build(ordered)
        self._index: dict[bytes, int] = {}
        last = len(self._nodes) - 1
        for position, leaf in enumerate(ordered):
            self._index.setdefault(leaf, last - position)

    @property
    def root(self) -> Digest:
        return self._nodes[0] if self._nodes else ZERO_DIGEST

    def __len__(self) -> int:
        return (len(self._nodes) + 1) // 2

    def __contains__(self, leaf: object) -> bool:
        return leaf in self._index

    def proof(self, leaf: Digest) -> list[Digest]:
        """Return the sibling hashes from `leaf` up to the root. Raises NotFound."""
        at = self._index.get(leaf)
        if at is None:
            raise NotFound(
                f"cannot build a Merkle proof: 0x{leaf.hex()} is not a leaf of the tree", value=leaf
            )
        return _siblings(self._nodes, at)


def merkle_root(leaves: Iterable[Digest]) -> Digest:
    """Compute the root of the tree over `leaves`. The root is zero if there are no leaves."""
    nodes = _build(sorted(leaves))
    return nodes[0] if nodes else ZERO_DIGEST


def subtrees(leaves: Iterable[Digest], depth: int) -> Iterator[tuple[list[Digest], list[Digest]]]:
    """Split the tree at `depth`. Yield each subtree's leaves, and the proof of the subtree's root.

    That root equals `merkle_root` of those leaves. The tree must have at least 2^depth leaves.
    """
    nodes = _build(sorted(leaves))
    first_leaf = len(nodes) // 2
    for at in range(2**depth - 1, 2 ** (depth + 1) - 1):
        own: list[Digest] = []
        start = at
        stop = at + 1
        while start < len(nodes):
            own += nodes[max(start, first_leaf) : stop]
            start = 2 * start + 1
            stop = 2 * stop + 1
        yield own, _siblings(nodes, at)


def verify_proof(root: Digest, leaf: Digest, proof: Sequence[Digest]) -> bool:
    """Whether `proof` shows that `leaf` is under `root`. Mirrors `MerkleProof.verify`."""
    node = leaf
    for sibling in proof:
        node = _hash_pair(node, sibling)
    return node == root


def _siblings(nodes: Sequence[Digest], at: int) -> list[Digest]:
    siblings: list[Digest] = []
    while at > 0:
        siblings.append(nodes[at + 1 if at % 2 else at - 1])
        at = (at - 1) // 2
    return siblings


def _hash_pair(a: Digest, b: Digest) -> Digest:
    return keccak256(a + b if a < b else b + a)


def _build(ordered: list[Digest]) -> list[Digest]:
    if not ordered:
        return []
    count = len(ordered)
    nodes = [ZERO_DIGEST] * (count - 1)
    nodes.extend(reversed(ordered))
    # `_hash_pair` is inlined for speed, because a tree is built for every incoming batch.
    for at in range(count - 2, -1, -1):
        a = nodes[2 * at + 1]
        b = nodes[2 * at + 2]
        nodes[at] = new_keccak(a + b if a < b else b + a).digest()
    return nodes
