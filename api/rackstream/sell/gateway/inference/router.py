"""Chooses a request's server, so that load spreads and conversations find their cached prefixes.

1. The candidates are the best server with a free slot, and its equals in price and distance.
2. A prompt that continues an earlier prompt goes to that prompt's server, unless it is overloaded.
3. Any other prompt goes to the least loaded candidate. Equally loaded ones take turns.

Only a whole earlier prompt counts, so a shared system prompt attracts nothing. The router keeps one
checksum for each recent prompt, in memory. One process serves all of a payer's requests, so the
processes need not share their checksums.
"""

from collections.abc import Collection, Iterator, Sequence
from itertools import count
from typing import Final, NamedTuple
from zlib import crc32

from cachetools import FIFOCache

from rackstream.sell.gateway.inference.fleet import Choice
from rackstream.sell.gateway.inference.request import WITHOUT_OUTPUT, Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.upstream import Upstream

MAX_PROMPTS: Final = 100_000
"""The number of recent prompts whose servers are remembered."""

_MAX_NEW_PARTS: Final = 1_024
"""How far back a prompt is searched for the previous turn: in texts of a chat, or else in words."""

_MIN_REPEATED_BYTES: Final = 1_024
"""Repeats of a shorter prompt are spread over the servers, because a cache saves them little."""

# A server is overloaded above this multiple of its fair share, plus a few requests for chance.
_OVERLOAD_FACTOR: Final = 1.25
_OVERLOAD_REQUESTS: Final = 4


class Checksums(NamedTuple):
    """The checksums of a prompt, and of the prompts that it may continue (shortest first)."""

    whole: int
    prefixes: Sequence[int]


def checksums_of(request: InferenceRequest, salt: str) -> Checksums | None:
    """Compute the checksums within the cache that `salt` names. None if there is no text to
    continue."""
    parts: Sequence[str] = request.prompt.texts
    if request.endpoint is Endpoint.COMPLETIONS:
        parts = " ".join(parts).split()
    if not parts or request.endpoint in WITHOUT_OUTPUT:
        return None
    cache = hash((salt, request.model))
    size = 0
    checksum = 0
    found = []
    older_text = "".join(parts[:-_MAX_NEW_PARTS])
    for part in (older_text, *parts[-_MAX_NEW_PARTS:]):
        data = part.encode()
        size += len(data)
        checksum = crc32(data, checksum)
        found.append(hash((cache, size, checksum)))
    whole = found[-1]
    if size < _MIN_REPEATED_BYTES:
        # A repeat of a short prompt does not count as its continuation.
        found.pop()
    return Checksums(whole, found)


class Router:
    def __init__(self) -> None:
        # Maps each prompt's checksum to its server, oldest first.
        self._servers: FIFOCache[int, Upstream] = FIFOCache(MAX_PROMPTS)
        self._turns = count(1)

    def choose(self, choices: Collection[Choice], prompt: Checksums | None) -> Upstream | None:
        """Return the server for a request, or None if no server has a free slot."""
        free = [choice for choice in choices if choice.served.upstream.has_room]
        if not free:
            return None
        best = min(free, key=Choice.rank)
        equals = [choice.served.upstream for choice in free if choice.is_as_good_as(best)]
        for earlier in self.earlier_servers(prompt):
            if earlier in equals and not _is_overloaded(earlier, equals):
                return earlier
        return min(equals, key=lambda server: (server.load / server.slots, server.last_turn))

    def earlier_servers(self, prompt: Checksums | None) -> Iterator[Upstream]:
        """Yield the servers of the prompts that this one continues, the longest prompt first."""
        return filter(None, map(self._servers.get, reversed(prompt.prefixes if prompt else ())))

    def remember(self, server: Upstream, prompt: Checksums | None) -> None:
        """Record that a server gets a request."""
        server.last_turn = next(self._turns)
        if prompt is not None:
            self._servers[prompt.whole] = server


def _is_overloaded(server: Upstream, equals: Sequence[Upstream]) -> bool:
    in_use = sum(equal.load for equal in equals) / sum(equal.slots for equal in equals)
    return server.load >= _OVERLOAD_FACTOR * in_use * server.slots + _OVERLOAD_REQUESTS
