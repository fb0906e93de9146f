"""Fast keccak256 of many equal-sized messages. A million GPUs need eight million hashes an hour."""

from functools import cache
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from rackstream.domain.signing.hashing import keccak256_each

MIN_VECTORISED: Final = 256
"""Smaller arrays are not worth loading the JIT compiler for."""

_MIN_ONCE_LOADED: Final = 16

_RATE: Final = 17
"""The number of 64-bit words that Keccak-256 absorbs per permutation."""

# The states of this many messages fit into the CPU's L2 cache.
_AT_ONCE: Final = 1_000


def keccak256_array(messages: NDArray[Any]) -> NDArray[np.void]:
    """Hash the bytes of each array item. The item size must be a multiple of 8 bytes."""
    words = np.ascontiguousarray(messages).view("<u8").reshape(-1, messages.itemsize // 8)
    return np.ascontiguousarray(keccak256_columns(words.T).T).view("V32").ravel()


def keccak256_columns(words: NDArray[np.uint64]) -> NDArray[np.uint64]:
    """Hash each column as one message of little-endian 64-bit words. Returns hashes as columns."""
    size, count = words.shape
    if not _should_vectorise(count):
        messages = np.ascontiguousarray(words.T).view(f"V{8 * size}").ravel().tolist()
        return np.frombuffer(b"".join(keccak256_each(messages)), "<u8").reshape(-1, 4).T
    digests = np.empty((4, count), "<u8")
    for at in range(0, count, _AT_ONCE):
        digests[:, at : at + _AT_ONCE] = _sponge(words[:, at : at + _AT_ONCE])
    return digests


def _should_vectorise(count: int) -> bool:
    is_compiler_loaded = _may_compile.cache_info().currsize > 0
    minimum = _MIN_ONCE_LOADED if is_compiler_loaded else MIN_VECTORISED
    return count >= minimum and _may_compile()


@cache
def _may_compile() -> bool:
    """Whether new executable memory is allowed. Sandboxes such as systemd's can forbid it."""
    from llvmlite import binding  # type: ignore[import-untyped]

    try:
        binding.check_jit_execution()
    except OSError:
        return False
    return True


def _sponge(words: NDArray[np.uint64]) -> NDArray[np.uint64]:
    from rackstream.domain.signing.keccak_lanes import LANES, WIDTH, permute

    count = words.shape[1]
    states = np.zeros((LANES, count + -count % WIDTH), np.uint64)
    while len(words) >= _RATE:
        states[:_RATE, :count] ^= words[:_RATE]
        permute(states)
        words = words[_RATE:]
    states[: len(words), :count] ^= words
    # The padding of Keccak, not that of SHA-3.
    states[len(words)] ^= np.uint64(1)
    states[_RATE - 1] ^= np.uint64(2**63)
    permute(states)
    return states[:4, :count]
