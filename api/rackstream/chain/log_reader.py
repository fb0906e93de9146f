"""Reads events from one node, in block ranges that the node accepts.

Providers limit the blocks (5 to 50,000), the results or the duration of a request. Their error
messages differ, so the reader treats every refusal but a rate limit the same way. It retries once,
then narrows the range until the node accepts it. `LogWindow` remembers the range that worked, and
widens it while answers are small and quick.

If the node limits the addresses in a request, the reader halves those instead.

Some nodes delete old events and then report that there were none. Before reading old blocks, the
reader therefore asks for an event that must exist: a deployed contract's creation event. The check
is repeated from time to time, because a node may delete the event later.
"""

import asyncio
import math
import re
import time
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from rackstream.chain.deployments import ContractRecord
from rackstream.chain.node import LOGS_METHOD, Node, hex_bytes, integer, is_behind
from rackstream.chain.views import Log
from rackstream.domain.errors import (
    BlockMissing,
    ChainRateLimited,
    ChainTimeout,
    ChainUnavailable,
    EventsUnavailable,
    NodeRefused,
)
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.types import Address

WINDOW_BLOCKS: Final = 10_000
"""The blocks in a first request. Providers that set no limit still answer quickly at this size."""

MAX_WINDOW_BLOCKS: Final = 1_000_000

_SIZES: Final[list[int]] = [digit * 10**power for power in range(7) for digit in (1, 2, 5)]
"""The sizes of ranges. Most providers' limits are among these round numbers."""

_HEAVY_EVENTS: Final = 2_000
_HEAVY_SECONDS: Final = 2.0
"""An answer with more events, or a slower one, narrows a range of more than WINDOW_BLOCKS."""

MAX_ADDRESSES: Final = 500
"""The maximum number of addresses in one request for events. Nodes accept about a thousand."""

RECENT_BLOCKS: Final = 1_000
"""The number of recent blocks for which every node is assumed to have the events."""

_RETRY_SECONDS: Final = 15.0
"""The delay before checking again whether a node that lacked old events now has them."""

_HISTORY_SECONDS: Final = 60.0
"""After a node has shown that it has old events, it is not checked again for this long."""

_REPEAT_SECONDS: Final = 0.2
"""The delay before retrying a refused range once, since the refusal may be temporary."""

_MIN_SLOW_BLOCKS: Final = 100
"""Timeouts never shrink a request below this many blocks, because the node may just be down."""

_TOO_MANY: Final = re.compile(r"(too many|max\w*) addresses", re.IGNORECASE)
"""Recognises a node's limit on addresses. If a node words it differently, the reader finds the
limit only after even a single block is refused."""

_FIRST_PATIENCE: Final = 8
_MAX_PATIENCE: Final = 1_024


class LogWindow:
    """Learns how many blocks a node accepts in one `eth_getLogs` request.

    After a refusal, the window shrinks to the size that worked. The refused range may just have had
    unusually many events, so the window grows again after a streak of successes. Each refusal
    doubles the length of the streak needed. That length is reset once a wider window works.
    """

    def __init__(self) -> None:
        self.blocks = WINDOW_BLOCKS
        self._accepted = 0
        self._patience = _FIRST_PATIENCE
        self._has_grown = False

    def accepted(self, blocks: int, *, after_refusals: bool, is_heavy: bool = False) -> None:
        """Note that a request for this number of blocks was accepted."""
        if after_refusals:
            self.shrink(blocks)
        elif is_heavy and blocks >= WINDOW_BLOCKS:
            self.shrink(max(_narrower(blocks), WINDOW_BLOCKS))
        elif blocks >= self.blocks:
            self._accepted += 1
            if self._has_grown:
                self._patience = _FIRST_PATIENCE
                self._has_grown = False
        if self._accepted >= self._patience:
            self._accepted = 0
            self._has_grown = self.blocks < MAX_WINDOW_BLOCKS
            self.blocks = min(_SIZES[bisect_right(_SIZES, self.blocks)], MAX_WINDOW_BLOCKS)

    def failed(self, blocks: int, failure: Exception) -> None:
        """Note that a request got no answer, which may be due to its number of blocks."""
        if isinstance(failure, ChainRateLimited):
            # A provider may bill a range by its size.
            if self._has_grown and blocks > WINDOW_BLOCKS:
                self.shrink(_narrower(blocks))
        elif blocks > WINDOW_BLOCKS:
            self.shrink(WINDOW_BLOCKS)
        elif isinstance(failure, ChainTimeout) and blocks > _MIN_SLOW_BLOCKS:
            self.shrink(max(blocks // 2, _MIN_SLOW_BLOCKS))

    def shrink(self, blocks: int) -> None:
        """Use at most this number of blocks for now."""
        self.blocks = blocks
        self._accepted = 0
        self._has_grown = False
        self._patience = min(2 * self._patience, _MAX_PATIENCE)


@dataclass(frozen=True, slots=True)
class LogFilter:
    """Selects events by address and topics. A `None` in `topics` matches any topic."""

    addresses: Sequence[Address]
    topics: Sequence[bytes | Sequence[bytes] | None]

    @property
    def event_topics(self) -> Sequence[bytes]:
        """The accepted values of the first topic, which names the event. Empty if all match."""
        return self.choices(0)

    def choices(self, position: int) -> Sequence[bytes]:
        """The accepted values of the topic at `position`. Empty if all match."""
        wanted = self.topics[position] if position < len(self.topics) else None
        if isinstance(wanted, bytes):
            return [wanted]
        return wanted or []

    def request(self, first: int, last: int) -> dict[str, object]:
        """Build the `eth_getLogs` parameter for blocks `first` to `last`, inclusive."""
        return self._selection() | {"fromBlock": hex(first), "toBlock": hex(last)}

    def block_request(self, block_hash: bytes) -> dict[str, object]:
        """Build the `eth_getLogs` parameter for the block that has this hash (EIP-234)."""
        return self._selection() | {"blockHash": to_hex(block_hash)}

    def matches(self, log: Log) -> bool:
        """Whether a node would select this event."""
        if log.address not in self.addresses or len(log.topics) < len(self.topics):
            return False
        for wanted, topic in zip(self.topics, log.topics, strict=False):
            if not wanted:
                continue
            choices = [wanted] if isinstance(wanted, bytes) else wanted
            if topic not in choices:
                return False
        return True

    def _selection(self) -> dict[str, object]:
        return {"address": list(self.addresses), "topics": [_topic(topic) for topic in self.topics]}


class LogReader:
    """Reads events from one node, in block ranges that the node accepts.

    To test whether the node still has old events, the reader asks for the creation event of the
    contract `origin`. If `origin` is None, the reader trusts every empty response.
    """

    def __init__(self, node: Node, origin: ContractRecord | None) -> None:
        self.node = node
        self.window = LogWindow()
        self._max_addresses = MAX_ADDRESSES
        self._origin = origin
        self._has_history_until = math.inf if origin is None else 0.0
        self._failure: EventsUnavailable | None = None
        self._retry_at = 0.0

    async def read(
        self, wanted: LogFilter, first: int, last: int, *, is_newest_first: bool
    ) -> tuple[list[Log], int]:
        """Read as many blocks as the node accepts at once, from `first` onwards or, if
        `is_newest_first`, from `last` backwards. Returns the events, oldest first, and the number
        of blocks read. Raises EventsUnavailable, BlockMissing, or the errors of `Node.request`
        except NodeRefused."""
        if self._is_old(first):
            await self.require_history()
        max_blocks = min(self.window.blocks, last - first + 1)
        blocks = max_blocks
        max_addresses = self._max_addresses
        is_repeated = False
        was_refused = False
        while True:
            start = last - blocks + 1 if is_newest_first else first
            asked_at = time.monotonic()
            try:
                found = await self._in_parts(wanted, range(start, start + blocks), max_addresses)
            except NodeRefused as refusal:
                if not is_repeated:
                    is_repeated = True
                    await asyncio.sleep(_REPEAT_SECONDS)
                    continue
                addresses = min(len(wanted.addresses), max_addresses)
                may_limit_addresses = blocks == 1 or _TOO_MANY.search(refusal.reason) is not None
                if addresses > 1 and may_limit_addresses:
                    max_addresses = (addresses + 1) // 2
                    blocks = max_blocks
                    was_refused = False
                    continue
                if blocks == 1:
                    raise EventsUnavailable(self.node.host, start, refusal.reason) from refusal
                blocks = _narrower(blocks)
                was_refused = True
            except (ChainRateLimited, ChainTimeout, ChainUnavailable) as failure:
                self.window.failed(blocks, failure)
                if blocks <= WINDOW_BLOCKS or isinstance(failure, ChainRateLimited):
                    # The caller decides whether to retry, and at which node.
                    raise
                blocks = max_blocks = WINDOW_BLOCKS
            else:
                is_slow = time.monotonic() - asked_at > _HEAVY_SECONDS
                is_heavy = is_slow or len(found) > _HEAVY_EVENTS
                self.window.accepted(blocks, after_refusals=was_refused, is_heavy=is_heavy)
                self._max_addresses = min(self._max_addresses, max_addresses)
                return found, blocks

    async def _in_parts(self, wanted: LogFilter, blocks: range, max_addresses: int) -> list[Log]:
        found: list[Log] = []
        # A filter without addresses also needs one request.
        for at in range(0, max(len(wanted.addresses), 1), max_addresses):
            part = LogFilter(wanted.addresses[at : at + max_addresses], wanted.topics)
            found += await self._request(part, blocks[0], blocks[-1])
        return sorted(found, key=lambda log: (log.block_number, log.index))

    async def require_history(self) -> None:
        """Raise EventsUnavailable if the node no longer has the events from the deployment of the
        contract `origin`."""
        now = asyncio.get_running_loop().time()
        if now < self._has_history_until:
            return
        assert self._origin is not None
        if self._failure is not None and now < self._retry_at:
            raise self._failure
        block = self._origin.block
        address = self._origin.address
        try:
            found = await self._request(LogFilter([address], []), block, block)
            reason = f"it has no events of contract {address}, which was deployed in that block"
        except NodeRefused as refusal:
            found = []
            reason = refusal.reason
        if not found:
            self._failure = EventsUnavailable(self.node.host, block, reason)
            self._retry_at = now + _RETRY_SECONDS
            raise self._failure
        self._has_history_until = now + _HISTORY_SECONDS

    def _is_old(self, block: int) -> bool:
        newest = self.node.newest
        return newest is None or block < newest - RECENT_BLOCKS

    async def _request(self, wanted: LogFilter, first: int, last: int) -> list[Log]:
        try:
            return await self.node.request(LOGS_METHOD, [wanted.request(first, last)], decode_logs)
        except NodeRefused as refusal:
            if is_behind(refusal.reason):
                raise BlockMissing(self.node.host, last) from refusal
            raise


def _narrower(blocks: int) -> int:
    return _SIZES[bisect_left(_SIZES, blocks) - 1]


def merged[Event](
    earlier: Iterable[Event], later: Iterable[Event], log_of: Callable[[Event], Log]
) -> list[Event]:
    """Combine two answers, oldest event first. An event that is in both counts once, with its later
    number. A transaction can emit equal events, so the answer that has more of them wins."""

    def by_content(events: Iterable[Event]) -> dict[object, list[Event]]:
        groups = defaultdict[object, list[Event]](list)
        for event in events:
            groups[log_of(event).content].append(event)
        return dict(groups)

    groups = by_content(earlier)
    for content, events in by_content(later).items():
        groups[content] = max(events, groups.get(content, []), key=len)
    found = (event for events in groups.values() for event in events)
    return sorted(found, key=lambda event: (log_of(event).block_number, log_of(event).index))


def decode_log(entry: dict[str, Any]) -> Log:
    """Decode a log entry from `eth_getLogs` or from a receipt."""
    # Some nodes have this field, but do not fill it in.
    timestamp = entry.get("blockTimestamp") or "0x0"
    return Log(
        address=parse_address(entry["address"], "address"),
        topics=tuple(map(hex_bytes, entry["topics"])),
        data=hex_bytes(entry["data"]),
        block_number=integer(entry["blockNumber"]),
        block_hash=hex_bytes(entry["blockHash"]),
        tx_hash=hex_bytes(entry["transactionHash"]),
        index=integer(entry["logIndex"]),
        removed=bool(entry.get("removed", False)),
        time=integer(timestamp) or None,
    )


def decode_logs(answer: Any) -> list[Log]:
    return [decode_log(entry) for entry in answer]


def _topic(topic: bytes | Sequence[bytes] | None) -> str | list[str] | None:
    if topic is None:
        return None
    if isinstance(topic, bytes):
        return to_hex(topic)
    return [to_hex(choice) for choice in topic]
