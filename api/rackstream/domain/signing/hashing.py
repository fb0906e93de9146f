"""keccak256 and the hashing of Merkle leaves.

It uses safe-pysha3, a C extension: hashing a sample takes about 1 µs, a sixth of the time that
eth_hash's default backend needs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from sha3 import keccak_256 as _keccak_256  # type: ignore[import-untyped]

from rackstream.types import Digest

new_keccak: Callable[[bytes], Any] = _keccak_256
"""Creates a hash object directly, for hot loops in which a wrapper call would matter."""


def keccak256(data: bytes) -> Digest:
    digest: bytes = new_keccak(data).digest()
    return Digest(digest)


def keccak256_each(messages: Iterable[bytes]) -> Iterator[Digest]:
    """Hash each message with keccak256. The loop runs in C, without Python's call overhead."""
    return map(_keccak_256.digest, map(_keccak_256, messages))


def hash_leaf(encoded: bytes) -> Digest:
    """Hash ABI-encoded data into a leaf of OpenZeppelin's standard Merkle tree. A leaf is hashed
    twice and an inner node once, so that nobody can present an inner node as a leaf."""
    digest: bytes = new_keccak(new_keccak(encoded).digest()).digest()
    return Digest(digest)
