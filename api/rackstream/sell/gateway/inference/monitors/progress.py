"""Tells a server that hangs from one that is slow, even while all its slots are taken.

Progress is output for any request, or a rise of the server's token counters. A server is overdue if
it has had requests but no progress for too long, and one of these holds:

- A stream was waiting all that time.
- It has counters that would rise during an answer.
- Several requests have timed out. Without streams or counters, nothing else shows a hang.
"""

import asyncio
from typing import Final

from rackstream.sell.gateway.inference.monitors.server_metrics import read_metrics
from rackstream.sell.gateway.inference.upstream import Upstream, Upstreams

_MIN_TIMEOUTS: Final = 3

_LIVE_COUNTERS: Final = (
    b"vllm:generation_tokens_total",
    b"sglang:realtime_tokens_total",
    b"tgi_batch_inference_success",
    b"llamacpp:n_decode_total",
)
"""These rise while an answer is written. The other counters may wait for its end."""

_COUNTERS: Final = (*_LIVE_COUNTERS, b"vllm:prompt_tokens_total", b"sglang:generation_tokens_total")


class Progress:
    """Measures for how long one server has kept its requests waiting. Idle time does not count.

    Attributes:
        has_live_counters: Whether the last reading had counters that rise during an answer.
    """

    def __init__(self, server: Upstream, upstreams: Upstreams) -> None:
        self._server = server
        self._upstreams = upstreams
        self._updated_at = asyncio.get_running_loop().time()
        self._active_at = server.active_at
        self._tokens: float | None = None
        self._busy_seconds = 0.0
        self._stream_seconds = 0.0
        self.has_live_counters = False

    def is_overdue(self, seconds: float) -> bool:
        has_evidence = self.has_live_counters or self._server.timeouts >= _MIN_TIMEOUTS
        return (self._busy_seconds if has_evidence else self._stream_seconds) >= seconds

    def reset(self) -> None:
        """Note that the server works."""
        self._active_at = self._server.active_at
        self._busy_seconds = 0.0
        self._stream_seconds = 0.0
        self._server.timeouts = 0

    async def update(self) -> bool:
        """Account for the time since the last call. Return whether there was progress in it."""
        server = self._server
        now = asyncio.get_running_loop().time()
        elapsed = now - self._updated_at
        self._updated_at = now
        is_silent = server.in_flight > 0 and server.active_at == self._active_at
        before = self._tokens
        self._tokens = await self._read_counters() if is_silent else None
        if before is not None and self._tokens is not None and self._tokens > before:
            server.active_at = max(server.active_at, now)
        if server.active_at != self._active_at:
            self.reset()
            return True
        if server.in_flight:
            self._busy_seconds += elapsed
        if server.streams:
            self._stream_seconds += elapsed
        return False

    async def _read_counters(self) -> float | None:
        """Add up the server's token counters; None if it shows none."""
        counters = await read_metrics(self._upstreams, self._server, _COUNTERS)
        self.has_live_counters = any(name in counters for name in _LIVE_COUNTERS)
        return sum(counters.values()) if counters else None
