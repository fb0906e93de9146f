"""Caches recent answers for requests that clients send again.

A client whose connection breaks does not know whether its request was served. It retries with the
same idempotency key, and gets the answer that it has paid for. A retry waits while the first
attempt is still being served.

The cache is in memory, so a crash can lose an answer that was already charged. The stored receipt
then shows that the request is paid, and the retry is served free (`ChargedBefore`). A process
serves each receipt only once. Otherwise, a client could get an answer that is too large to cache
again and again for free.
"""

import asyncio
import time
from collections import OrderedDict
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from dataclasses import dataclass, field
from typing import Final

from rackstream.domain.types import Address, Digest
from rackstream.sell.gateway.errors import RequestKeyReused

KEPT_SECONDS: Final = 600
"""How long a client can retry a request. OpenAI's clients give up after ten minutes."""

MAX_STREAM_BYTES: Final = 8 * 1024 * 1024
"""The size in bytes of the longest stream that is cached."""

_MAX_BYTES: Final = 64 * 1024 * 1024

ENTRY_BYTES: Final = 1_536
"""The memory of a cache entry's objects and idempotency key, roughly."""

_SERVED_SECONDS: Final = 3 * KEPT_SECONDS
"""How long a process remembers serving a receipt. This outlasts any request and its retries."""


@dataclass(frozen=True, slots=True)
class RequestName:
    """Identifies a request across retries, by its paying key and its idempotency key, `text`. The
    `digest` also covers the request. It is stored, so a retry finds the first attempt's receipt."""

    payer: Address
    key: Address
    text: str = field(repr=False)
    digest: bytes = field(compare=False)


@dataclass(frozen=True, slots=True)
class RecentAnswer:
    request_hash: Digest
    body: bytes = field(repr=False)
    content_type: str
    headers: Mapping[str, str]

    @property
    def size(self) -> int:
        return ENTRY_BYTES + len(self.body) + sum(map(len, self.headers.values()))


class Claim:
    """A lock on one request, which makes retries wait while it is served. `answer` is the cached
    answer, if there is one. Always call `release`."""

    def __init__(
        self, answers: RecentAnswers, name: RequestName, request_hash: Digest, turn: _Turn
    ) -> None:
        self._answers = answers
        self._turn: _Turn | None = turn
        self.name = name
        self.request_hash = request_hash
        self.answer = answers.find(name)
        self._is_served = False

    @property
    def is_served_before(self) -> bool:
        """Whether this process has begun to serve this request."""
        return self.name.digest in self._answers.served

    def serve(self) -> None:
        """Record that this receipt is now used, so that it cannot pay for a second answer."""
        self._is_served = not self.is_served_before
        self._answers.add_served(self.name)

    def fail(self) -> None:
        """Release the claim of a request that got no answer, so that it can be served again."""
        if self._is_served:
            self._answers.served.pop(self.name.digest, None)
        self.release()

    def keep(self, body: bytes, content_type: str, headers: Mapping[str, str]) -> None:
        """Cache the answer, so that it can be replayed if the request is retried."""
        self._answers.add(self.name, RecentAnswer(self.request_hash, body, content_type, headers))

    async def keep_stream(
        self,
        pieces: AsyncIterator[bytes],
        content_type: str,
        headers: Mapping[str, str],
        sent_before: bytes = b"",
    ) -> AsyncGenerator[bytes]:
        """Yield a stream's pieces. Cache the finished stream unless it exceeds MAX_STREAM_BYTES."""
        sent: bytearray | None = bytearray(sent_before)
        async for piece in pieces:
            if sent is not None:
                sent += piece
                if len(sent) > MAX_STREAM_BYTES:
                    sent = None
            yield piece
        if sent is not None:
            self.keep(bytes(sent), content_type, headers)

    def release(self) -> None:
        """Let the next request with the same `name` proceed. Calling this again has no effect."""
        turn = self._turn
        self._turn = None
        if turn is not None:
            self._answers.end(self.name, turn)


@dataclass(slots=True)
class _Turn:
    """A lock shared by a request and its retries, with a count of its holders and waiters."""

    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    requests: int = 0


class RecentAnswers:
    """A cache that keeps each answer for `KEPT_SECONDS`, and holds at most `max_bytes` in total."""

    def __init__(
        self, max_bytes: int = _MAX_BYTES, now: Callable[[], float] = time.monotonic
    ) -> None:
        self._max_bytes = max_bytes
        self._now = now
        self._bytes = 0
        # Each answer is stored with the time when it was cached, oldest first.
        self._answers: OrderedDict[RequestName, tuple[float, RecentAnswer]] = OrderedDict()
        self._turns: dict[RequestName, _Turn] = {}
        self._payers: OrderedDict[Address, float] = OrderedDict()
        self.served: OrderedDict[bytes, float] = OrderedDict()
        """Maps each request's digest to the time when this process served it, oldest first."""

    async def claim(self, name: RequestName, request_hash: Digest) -> Claim:
        """Wait until no other attempt at this request is being served.

        Raises RequestKeyReused if `name` was already used for a different request.
        """
        turn = self._turns.setdefault(name, _Turn())
        turn.requests += 1
        try:
            await turn.lock.acquire()
        except BaseException:
            self._leave(name, turn)
            raise
        claim = Claim(self, name, request_hash, turn)
        if claim.answer is not None and claim.answer.request_hash != request_hash:
            claim.release()
            raise RequestKeyReused(name.text)
        return claim

    def end(self, name: RequestName, turn: _Turn) -> None:
        turn.lock.release()
        self._leave(name, turn)

    def _leave(self, name: RequestName, turn: _Turn) -> None:
        turn.requests -= 1
        if not turn.requests:
            del self._turns[name]

    def find(self, name: RequestName) -> RecentAnswer | None:
        """Return the cached answer to this request, or None."""
        self._forget()
        kept = self._answers.get(name)
        if kept is None:
            return None
        _, answer = kept
        return answer

    def add(self, name: RequestName, answer: RecentAnswer) -> None:
        """Cache an answer, unless it is larger than the whole cache."""
        if answer.size > self._max_bytes:
            return
        if name in self._answers:
            _, replaced = self._answers.pop(name)
            self._bytes -= replaced.size
        self._answers[name] = self._now(), answer
        self._bytes += answer.size
        self._forget()

    def payers(self) -> list[Address]:
        """Return the payers who were served recently enough to retry a request."""
        oldest = self._now() - _SERVED_SECONDS
        return [payer for payer, served_at in self._payers.items() if served_at >= oldest]

    def add_served(self, name: RequestName) -> None:
        """Record that a request is being served, and drop expired records."""
        now = self._now()
        _note_served(self._payers, name.payer, now)
        _note_served(self.served, name.digest, now)

    def _forget(self) -> None:
        """Drop the oldest answers until none has expired and the rest fit into the cache."""
        while self._answers:
            kept_at, oldest = next(iter(self._answers.values()))
            if self._bytes <= self._max_bytes and kept_at >= self._now() - KEPT_SECONDS:
                return
            self._answers.popitem(last=False)
            self._bytes -= oldest.size


def _note_served[Key](served_at: OrderedDict[Key, float], key: Key, now: float) -> None:
    """Make `key` the newest entry, and drop the expired ones."""
    served_at[key] = now
    served_at.move_to_end(key)
    while next(iter(served_at.values())) < now - _SERVED_SECONDS:
        served_at.popitem(last=False)
