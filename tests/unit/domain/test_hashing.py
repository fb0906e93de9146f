"""Systems without safe-pysha3 compute the same hashes."""

import runpy
import sys

from rackstream.domain.signing import hashing


def test_hashing__without_sha3__same_digests(monkeypatch):
    monkeypatch.setitem(sys.modules, "sha3", None)
    other = runpy.run_path(hashing.__file__)
    messages = [b"", b"rack", bytes(300)]
    assert list(other["keccak256_each"](messages)) == list(map(hashing.keccak256, messages))
