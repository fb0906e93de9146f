"""Keeps a model server's prefix cache from telling one payer about another's prompt.

In a shared cache, a payer could confirm a guess from the number of cached tokens, or from the
latency. A server that takes a `cache_salt` gives each payer a cache of its own. For other servers,
the gateway ignores their count: a prompt is cached as far as it continues an earlier prompt of the
same payer at the same server.
"""

from hashlib import blake2s
from typing import Final

from cachetools import TTLCache
from pydantic_core import to_json

from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from rackstream.sell.gateway.inference.router import MAX_PROMPTS, Checksums
from rackstream.sell.gateway.inference.upstream import Upstream

KEPT_SECONDS: Final = 3_600


class CacheSalts:
    """Derives salts from the gateway's key, so all processes agree, also after a restart."""

    def __init__(self, signer: Signer) -> None:
        self._secret = keccak256(signer.sign(keccak256(b"Rackstream gateway: cache salts")))

    def of(self, payer: Address, client_salt: object) -> str:
        """Return the salt for a payer's request. The client's salt divides that payer's cache."""
        # vLLM refuses a salt with more than 128 characters, or with a slash as in Base64.
        return blake2s(to_json([payer, client_salt]), key=self._secret).hexdigest()


class OwnPrompts:
    """Counts cached tokens by the payer's own earlier prompts."""

    def __init__(self) -> None:
        self._tokens: TTLCache[tuple[Upstream, int], int] = TTLCache(MAX_PROMPTS, KEPT_SECONDS)

    def cached_tokens(self, server: Upstream, prompt: Checksums | None) -> int:
        """Return the tokens of the longest earlier prompt that this one repeats or continues."""
        prefixes = reversed((*prompt.prefixes, prompt.whole) if prompt else ())
        return next(filter(None, (self._tokens.get((server, prefix)) for prefix in prefixes)), 0)

    def remember(self, server: Upstream, prompt: Checksums | None, tokens: int) -> None:
        if prompt is not None:
            self._tokens[server, prompt.whole] = tokens
