"""Computes the roots of many small Merkle trees at once, with the same results as `merkle.py`."""

from typing import Any

import numpy as np
from numpy.typing import NDArray

from rackstream.domain.signing.hash_arrays import keccak256_columns


def merkle_roots(trees: NDArray[Any], leaves: NDArray[np.void]) -> NDArray[np.void]:
    """Compute the root of each tree, in order of tree number. `trees[i]` is the tree of leaf i."""
    order = np.argsort(trees, kind="stable")
    sizes = np.bincount(trees)
    sizes = sizes[sizes > 0]
    starts = np.cumsum(sizes) - sizes
    roots = np.empty(len(sizes), "V32")
    for size in np.unique(sizes).tolist():
        chosen = np.flatnonzero(sizes == size)
        roots[chosen] = _roots(leaves.take(order.take(starts[chosen, None] + np.arange(size))))
    return roots


def _roots(leaves: NDArray[np.void]) -> NDArray[np.void]:
    """Compute one Merkle root for each row of leaves."""
    trees, size = leaves.shape
    # The axes are hash word, position in the tree, and tree, so every step works on long rows.
    nodes = np.empty((4, 2 * size - 1, trees), "<u8")
    nodes[:, size - 1 :] = _sorted(leaves).view("<u8").reshape(trees, size, 4)[:, ::-1].T
    stop = size - 1
    while stop:
        # All children of the nodes from `start` to `stop` are known.
        start = stop // 2
        children = nodes[:, 2 * start + 1 : 2 * stop + 1]
        pairs = _pairs(children[:, ::2], children[:, 1::2]).reshape(8, -1)
        nodes[:, start:stop] = keccak256_columns(pairs).reshape(4, -1, trees)
        stop = start
    return np.ascontiguousarray(nodes[:, 0].T).view("V32").ravel()


def _pairs(left: NDArray[np.uint64], right: NDArray[np.uint64]) -> NDArray[np.uint64]:
    """Sort each pair of hashes, the smaller first. Each input has a hash's four words on axis 0."""
    differences = left ^ right
    heads = left[0], right[0]
    if not differences[0].all():
        deciding = (differences != 0).argmax(axis=0)
        heads = np.choose(deciding, left), np.choose(deciding, right)
    differences *= heads[0].byteswap() > heads[1].byteswap()
    pairs = np.empty((2, *left.shape), "<u8")
    np.bitwise_xor(left, differences, out=pairs[0])
    np.bitwise_xor(right, differences, out=pairs[1])
    return pairs


def _sorted(hashes: NDArray[np.void]) -> NDArray[np.void]:
    """Sort each row of hashes in ascending order. The first eight bytes nearly always decide it."""
    rows, size = hashes.shape
    heads = hashes.view(">u8")[:, ::4].astype(np.uint64)
    order = np.argsort(heads) + np.arange(0, rows * size, size)[:, None]
    heads = heads.take(order)
    if (heads[:, 1:] == heads[:, :-1]).any():
        # numpy compares byte strings, but not void values.
        return np.sort(hashes.view("S32")).view("V32")
    ordered: NDArray[np.void] = hashes.take(order)
    return ordered
