"""Gives each payer a prefix cache of its own, on servers that take a `cache_salt`.

In a shared cache, one payer could confirm a guess at another's prompt, from the number of cached
tokens or from the latency.
"""

from __future__ import annotations

from hashlib import blake2s

from pydantic_core import to_json

from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.types import Address


class CacheSalts:
    """Derives salts from the gateway's key, so all processes agree, also after a restart."""

    def __init__(self, signer: Signer) -> None:
        self._secret = keccak256(signer.sign(keccak256(b"Rackstream gateway: cache salts")))

    def of(self, payer: Address, client_salt: object) -> str:
        """Return the salt for a payer's request. The client's salt divides that payer's cache."""
        # vLLM refuses a salt with more than 128 characters, or with a slash as in Base64.
        return blake2s(to_json([payer, client_salt]), key=self._secret).hexdigest()
