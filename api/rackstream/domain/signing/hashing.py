"""keccak256 and the hashing of Merkle leaves.

It uses safe-pysha3, a C extension: hashing a sample takes about 1 µs, a sixth of the time that
eth_hash's default backend needs. It has wheels only for Linux, so other systems use PyCryptodome.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from rackstream.domain.types import Digest


def _implementation() -> Callable[[bytes], Any]:
    try:
        from sha3 import keccak_256  # type: ignore[import-untyped]
    except ImportError:
        from Crypto.Hash import keccak

        return lambda data: keccak.new(data=data, digest_bits=256)
    return keccak_256  # type: ignore[no-any-return]


new_keccak = _implementation()
"""Creates a hash object directly, for hot loops in which a wrapper call would matter."""

_digest_of = type(new_keccak(b"")).digest


def keccak256(data: bytes) -> Digest:
    digest: bytes = new_keccak(data).digest()
    return Digest(digest)


def keccak256_each(messages: Iterable[bytes]) -> Iterator[Digest]:
    """Hash each message with keccak256. The loop runs in C, without Python's call overhead."""
    return map(_digest_of, map(new_keccak, messages))


def hash_leaf(encoded: bytes) -> Digest:
    """Hash ABI-encoded data into a leaf of OpenZeppelin's standard Merkle tree. A leaf is hashed
    twice and an inner node once, so that nobody can present an inner node as a leaf."""
    digest: bytes = new_keccak(new_keccak(encoded).digest()).digest()
    return Digest(digest)
