"""Keeps decoded events between the commands of one connection, so that each is decoded once."""

from bisect import bisect_left
from collections.abc import Awaitable, Callable, Hashable
from typing import Final, NamedTuple

from rackstream.chain.views import Block, DecodedEvent

MAX_EVENTS: Final = 100_000
"""Beyond this number, the lists that were not read for longest are dropped."""

ReadEvents = Callable[[range], Awaitable[list[DecodedEvent]]]


class _Span(NamedTuple):
    """All events of a filter in some blocks, oldest first."""

    blocks: range
    events: list[DecodedEvent]

    def within(self, blocks: range) -> list[DecodedEvent]:
        start = bisect_left(self.events, blocks.start, key=_block_number)
        stop = bisect_left(self.events, blocks.stop, key=_block_number)
        return self.events[start:stop]


class KeptEvents:
    """Has one span of events for each filter. All of them lead up to the block `tip`, whose hash
    commits to them. Readers share the events, and must not change them."""

    def __init__(self) -> None:
        self.tip: Block | None = None
        self._spans: dict[Hashable, _Span] = {}

    def clear(self) -> None:
        """Forget all events, also those that are being read right now."""
        self._spans = {}

    async def read(self, key: Hashable, blocks: range, read: ReadEvents) -> list[DecodedEvent]:
        """Return the events of the filter `key` in blocks up to `tip`. The callback `read` is asked
        only for the blocks after the kept span, unless the span is of no use."""
        spans = self._spans
        span = spans.get(key)
        if span is None or not span.blocks.start <= blocks.start <= span.blocks.stop:
            span = _Span(blocks, await read(blocks))
        elif span.blocks.stop < blocks.stop:
            new = await read(range(span.blocks.stop, blocks.stop))
            span = _Span(range(span.blocks.start, blocks.stop), span.events + new)
        # The span moves to the end, and the others are dropped from the start.
        spans.pop(key, None)
        spans[key] = span
        while sum(len(kept.events) for kept in spans.values()) > MAX_EVENTS:
            del spans[next(iter(spans))]
        return span.within(blocks)


def _block_number(event: DecodedEvent) -> int:
    return event.log.block_number
