"""Counts cached tokens by a payer's own prompts, for servers whose payers share one cache.

Such a server's count would tell a payer how much of its prompt somebody else has sent. So would any
figure that depends on that count, even a capped one. The gateway therefore ignores it: a prompt is
cached as far as it continues an earlier prompt of the same payer at the same server.
"""

from __future__ import annotations

from typing import Final

from cachetools import TTLCache

from rackstream.gateway.inference.router import MAX_PROMPTS, Checksums
from rackstream.gateway.inference.upstream import Upstream

KEPT_SECONDS: Final = 3_600


class OwnPrompts:
    def __init__(self) -> None:
        self._tokens: TTLCache[tuple[Upstream, int], int] = TTLCache(MAX_PROMPTS, KEPT_SECONDS)

    def cached_tokens(self, server: Upstream, prompt: Checksums | None) -> int:
        """Return the tokens of the longest earlier prompt that this one repeats or continues."""
        prefixes = reversed((*prompt.prefixes, prompt.whole) if prompt else ())
        return next(filter(None, (self._tokens.get((server, prefix)) for prefix in prefixes)), 0)

    def remember(self, server: Upstream, prompt: Checksums | None, tokens: int) -> None:
        if prompt is not None:
            self._tokens[server, prompt.whole] = tokens
