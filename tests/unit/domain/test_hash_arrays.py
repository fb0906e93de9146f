"""Hashing in vector registers equals the library's."""

import numpy as np
import pytest

from rackstream.domain.signing.hash_arrays import MIN_VECTORISED, keccak256_array
from rackstream.domain.signing.hashing import keccak256


@pytest.mark.parametrize("size", [32, 64, 128, 136, 192, 272])
@pytest.mark.parametrize("count", [0, MIN_VECTORISED - 1, MIN_VECTORISED, 2_001])
def test_keccak256_array__any_size_and_count__equals_keccak256(size, count):
    messages = np.frombuffer(np.random.default_rng(size).bytes(size * count), f"V{size}")
    assert keccak256_array(messages).tolist() == list(map(keccak256, messages.tolist()))
