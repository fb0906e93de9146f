"""The roots of many small Merkle trees at once. The trees are those of `merkle`."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

from rackstream.domain.signing.hash_arrays import keccak256_array


def merkle_roots(trees: NDArray[Any], leaves: NDArray[np.void]) -> NDArray[np.void]:
    """The `merkle_root` of each tree, ascending by its number. `trees` has each leaf's number."""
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
    """The root of each row."""
    trees, size = leaves.shape
    nodes = np.empty((trees, 2 * size - 1), "V32")
    nodes[:, size - 1 :] = _sorted(leaves)[:, ::-1]
    stop = size - 1
    while stop:
        # All children of the nodes from `start` to `stop` are known.
        start = stop // 2
        pairs = _sorted(nodes[:, 2 * start + 1 : 2 * stop + 1].reshape(-1, 2))
        nodes[:, start:stop] = keccak256_array(pairs.view("V64").ravel()).reshape(trees, -1)
        stop = start
    return nodes[:, 0]


def _sorted(hashes: NDArray[np.void]) -> NDArray[np.void]:
    """Each row in ascending order. The first eight bytes nearly always decide it."""
    rows, size = hashes.shape
    hashes = np.ascontiguousarray(hashes)
    heads = hashes.view(">u8")[:, ::4].astype(np.uint64)
    if size == 2:
        is_swapped = heads[:, 0] > heads[:, 1]
        order = np.stack([is_swapped, ~is_swapped], axis=1).astype(np.intp)
    else:
        order = np.argsort(heads)
    order += np.arange(0, rows * size, size)[:, None]
    heads = heads.take(order)
    if (heads[:, 1:] == heads[:, :-1]).any():
        # numpy compares byte strings, but not void values.
        return np.sort(hashes.view("S32")).view("V32")
    ordered: NDArray[np.void] = hashes.take(order)
    return ordered
