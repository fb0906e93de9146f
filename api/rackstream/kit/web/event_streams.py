"""Streams an API answer as server-sent events: one event after each final block that changes it.

Income that merely grows at the rates in the last event causes no event; clients can compute it.

An event's id consists of the block number and a digest of the state. A client that reconnects sends
that id as `Last-Event-ID`. Any server can then tell from the digest whether the state has changed,
and sends it only if so. An idle stream sends a comment every HEARTBEAT_SECONDS, as a sign of life.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from hashlib import sha256
from typing import Final, NamedTuple, Protocol

import structlog
from fastapi.responses import StreamingResponse
from pydantic import BaseModel
from starlette.types import Receive, Scope, Send

from rackstream.domain.errors import Busy, RackstreamError
from rackstream.kit.web.site import AtBlock

_log = structlog.get_logger(__name__)

HEARTBEAT_SECONDS: Final = 15.0

MEDIA_TYPE: Final = "text/event-stream"

_MIN_POLL_SECONDS: Final = 0.1

_READ_AT_A_TIME: Final = 2
"""How many streams may read their state at once. Kept low, so that page requests need not wait."""


class FollowedState(NamedTuple):
    """A stream's current answer. The stream sends an event only when `news` changes."""

    answer: BaseModel
    news: object

    @property
    def digest(self) -> str:
        return sha256(repr(self.news).encode()).hexdigest()[:16]


class BlockSource[Reading: AtBlock](Protocol):
    async def latest(self) -> Reading:
        """Return a reading of the newest final block. It is reused until there is a newer block."""


class EventStreams[Reading: AtBlock]:
    """Serves up to `limit` streams of server-sent events, polling for new final blocks.

    The streams end when `stopping` is set, and clients then reconnect by themselves.
    """

    def __init__(
        self,
        reader: BlockSource[Reading],
        stopping: asyncio.Event,
        *,
        limit: int,
        poll_seconds: float,
    ) -> None:
        self._reader = reader
        self._limit = limit
        self._poll_seconds = max(poll_seconds, _MIN_POLL_SECONDS)
        self._open = 0
        self._turns = asyncio.Semaphore(_READ_AT_A_TIME)
        self._stopping = stopping

    async def follow(
        self, read: Callable[[Reading], Awaitable[FollowedState]], last_event_id: str
    ) -> StreamingResponse:
        """Stream the states that `read` returns. Raises Busy if there are too many streams, and the
        errors of the first `read`."""
        if self._open >= self._limit:
            raise Busy(
                f"the server has reached its limit of open event streams ({self._open}): try again"
                " later",
                limit=self._limit,
            )
        self._open += 1
        try:
            reading = await self._reader.latest()
            async with self._turns:
                state = await read(reading)
        except BaseException:
            self._open -= 1
            raise
        events = self._events(read, reading, state, last_event_id.rpartition("-")[2])
        return _EventStreamResponse(events, self._ended)

    def _ended(self) -> None:
        self._open -= 1

    async def _events(
        self,
        read: Callable[[Reading], Awaitable[FollowedState]],
        reading: Reading,
        state: FollowedState,
        known: str,
    ) -> AsyncIterator[str]:
        clock = asyncio.get_running_loop()
        # Send something at once, so that clients see the connection open.
        yield ":\n\n"
        sent_at = clock.time()
        while True:
            if state.digest != known:
                known = state.digest
                sent_at = clock.time()
                data = state.answer.model_dump_json(by_alias=True)
                yield f"id: {reading.block.number}-{known}\ndata: {data}\n\n"
            elif clock.time() - sent_at >= HEARTBEAT_SECONDS:
                sent_at = clock.time()
                yield ":\n\n"
            try:
                await asyncio.wait_for(self._stopping.wait(), self._poll_seconds)
                return
            except TimeoutError:
                pass
            try:
                latest = await self._reader.latest()
                if latest is not reading:
                    async with self._turns:
                        state = await read(latest)
                    reading = latest
            except RackstreamError as error:
                _log.warning("event stream waits", code=error.code, reason=error.message)


class _EventStreamResponse(StreamingResponse):
    """A streaming response that always calls `on_end`, even if it never started."""

    def __init__(self, events: AsyncIterator[str], on_end: Callable[[], None]) -> None:
        # Without this header, nginx would buffer the events.
        headers = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
        super().__init__(events, media_type=MEDIA_TYPE, headers=headers)
        self._on_end = on_end

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await super().__call__(scope, receive, send)
        finally:
            self._on_end()
