"""Failover and retries across a chain's RPC nodes. Commands and services use the same rules.

- If a node cannot be reached, does not respond in time, limits requests or returns an invalid
  response, the next one in the list is tried. A valid response is final, even if it is an error.
- If all nodes rate-limit a request, it is retried after the delay that they ask for, for up to
  PATIENCE_SECONDS in total. Other passing failures are retried after the RETRY_PAUSES.
- Every request must be safe to repeat. A transaction is, because its nonce can be used only once.
- A node behind a load balancer can lag, and then answers `latest` with old state. So a head that is
  lower than one already seen is ignored for up to MAX_LAG. For the same reason, a request about a
  block that is known to exist waits until a node has that block.
- A head that is older than MAX_HEAD_AGE_SECONDS is an error, unless the chain mines on demand.
- `check` stops using nodes that are on another chain, or more than MAX_LAG behind the best node.
  Such a node is used again once it has recovered.
"""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from rackstream.base.clock import SystemClock
from rackstream.chain.block_time import MAX_LAG, MIN_SAMPLE_BLOCKS, SAMPLE_BLOCKS, BlockTime, Span
from rackstream.chain.node import (
    Node,
    NodeUnreachable,
    ServerError,
    hex_bytes,
    integer,
    is_behind,
)
from rackstream.chain.views import Block
from rackstream.domain.errors import (
    BlockMissing,
    ChainBehind,
    ChainRateLimited,
    ChainStuck,
    ChainTimeout,
    ChainUnavailable,
    EventsUnavailable,
    NodeRefused,
    RackstreamError,
    Unavailable,
    WrongChain,
)
from rackstream.domain.types import LOCAL_CHAIN_ID

PATIENCE_SECONDS = 30.0
MAX_HEAD_AGE_SECONDS: Final = 120

LAG_PAUSES = (0.1, 0.2, 0.2, 0.5, 0.5, 0.5, 1.0, 1.0, 2.0, 2.0, 3.0, 4.0)
"""The pauses, in seconds, between attempts to read a block that the nodes do not have yet."""

RETRY_PAUSES: Mapping[type[RackstreamError], Sequence[float]] = {
    ServerError: (0.05, 0.2, 0.5, 1.0, 2.0),
    NodeUnreachable: (0.2, 0.4),
    ChainTimeout: (0.0,),
}
"""The pauses, in seconds, before a request is repeated after all nodes have failed."""

_MEASURE_SECONDS: Final = 600.0
"""How often the block time is measured again. An upgrade of the chain can change it."""

_SHARED_HEAD_SECONDS: Final = 0.5
"""How long a process reuses the head that it has read, before it asks a node again."""

# Errors after which the next node is tried.
_FAILURES = (ChainUnavailable, ChainTimeout, ChainRateLimited, ChainStuck, WrongChain)


class Providers:
    """Sends requests to the first working node among `urls`, and tracks the chain's head.

    `on_switch` is called with the previous and the new node. `newest` is the highest block number
    that is known to exist. `retry_pauses` starts as a copy of RETRY_PAUSES.
    """

    def __init__(
        self,
        urls: Sequence[str],
        chain_id: int,
        timeout_seconds: float,
        on_switch: Callable[[Node, Node], None] | None,
    ) -> None:
        self.chain_id = chain_id
        self.nodes = tuple(
            Node(url, chain_id=chain_id, timeout_seconds=timeout_seconds) for url in urls
        )
        self.retry_pauses = dict(RETRY_PAUSES)
        self._reported = self.nodes[0]
        self._on_switch = on_switch
        # The local chain is a single node. It can be reset to an earlier block, and only its
        # pending block has the time of a moved clock.
        self.is_public = chain_id != LOCAL_CHAIN_ID
        self.newest = -1
        self._head: Block | None = None
        self.last_head: Block | None = None
        """The node's last answer to a request for `latest`, outside of `head`."""
        self.has_regular_blocks = False
        # Times at which `newest` was last confirmed, and `_head` was last read and changed.
        self._confirmed_at = self._read_at = self._changed_at = 0.0
        self._block_time = BlockTime()
        self._measure_at = 0.0

    async def close(self) -> None:
        """Close the connections. They may not be used afterwards."""
        for node in self.nodes:
            await node.close()

    def pace(self, local_seconds: float, public_seconds: float = 2.0) -> float:
        """Pick a polling interval. It is longer on a public chain, where providers bill
        requests."""
        return public_seconds if self.is_public else local_seconds

    # -- the head ---------------------------------------------------------------------------------

    async def head(self) -> Block:
        """The newest block that any node has shown. Raises ChainStuck if that is too old."""
        head = self._head
        is_fresh = (
            self.has_regular_blocks and time.monotonic() < self._read_at + _SHARED_HEAD_SECONDS
        )
        if head is not None and is_fresh and head.number >= self.newest:
            return head
        head = await self._ask(self._head_of)
        self._saw(head.number)
        if head.number < self.newest:
            # This node lags, so use the newest block that is known to exist.
            if self._head is not None and self._head.number == self.newest:
                head = self._head
            else:
                head = await self._block(self.newest)
        self._read_at = time.monotonic()
        if head != self._head:
            self._head = head
            self._changed_at = self._read_at
        return head

    @property
    def head_age_seconds(self) -> float:
        """The age of the most recently read chain head, or NaN if none has been read."""
        return float("nan") if self._head is None else self._age_of(self._head)

    def _age_of(self, head: Block) -> float:
        """The seconds since the head's timestamp or since it was first seen, whichever is more."""
        is_known = self._head is not None and self._head.hash == head.hash
        unchanged = time.monotonic() - self._changed_at if is_known else 0
        return max(SystemClock().now() - head.time, unchanged)

    async def _head_of(self, node: Node) -> Block:
        head = await node.request("eth_getBlockByNumber", ["latest", False], decode_block)
        if head is None:
            raise ChainUnavailable(node.url, "it did not return its latest block")
        self.has_regular_blocks = self.is_public and not await node.mines_on_demand()
        if self.has_regular_blocks:
            age = int(self._age_of(head))
            if age > MAX_HEAD_AGE_SECONDS:
                raise ChainStuck(node.host, head.number, age, MAX_HEAD_AGE_SECONDS)
        return head

    def _saw(self, number: int) -> None:
        """Record a node's newest block number in `newest`. A lower `number` is taken as a
        reorganisation if no node has reported `newest` for MAX_LAG, or if the chain is local."""
        now = time.monotonic()
        is_forgotten = not self.is_public or now > self._confirmed_at + MAX_LAG.seconds
        if number >= self.newest or is_forgotten:
            self.newest = number
            self._confirmed_at = now

    async def _block(self, which: int | str) -> Block:
        block = await self._read_block(
            which, "eth_getBlockByNumber", [tag(which), False], decode_block
        )
        if block is None:
            raise NodeRefused("eth_getBlockByNumber", -32001, f"no block {which}")
        if which == "latest":
            self._saw(block.number)
            self.last_head = block
        return block

    async def block_time(self) -> BlockTime:
        """Return the time between the chain's blocks, as measured over its newest blocks."""
        if self.is_public and time.monotonic() >= self._measure_at:
            newest = self._head or await self._block("latest")
            # The genesis block's time is arbitrary.
            first = max(newest.number - SAMPLE_BLOCKS, 1)
            if newest.number - first >= MIN_SAMPLE_BLOCKS:
                self._block_time = BlockTime.between(await self._block(first), newest)
                self._measure_at = time.monotonic() + _MEASURE_SECONDS
        return self._block_time

    async def blocks_in(self, span: Span) -> int:
        return (await self.block_time()).blocks_in(span)

    async def lag_blocks(self) -> int:
        """Return how many blocks a usable node may lag behind the head."""
        return await self.blocks_in(MAX_LAG) if self.is_public else 0

    # -- requests ---------------------------------------------------------------------------------

    async def request(
        self, method: str, parameters: Sequence[object], *, block: int | str = "latest"
    ) -> Any:
        """Send a JSON-RPC request to the first node that works.

        The request must be safe to repeat. If it names a block's number, pass that as `block`: a
        node that lags is then waited for.

        Raises:
            ContractReverted, NodeRefused: The response is an error.
            ChainUnavailable, ChainTimeout, ChainRateLimited, WrongChain: No node returned a valid
                response.
        """
        return await self._read_block(block, method, parameters, lambda result: result)

    async def _read[Result](
        self, method: str, parameters: Sequence[object], read: Callable[[Any], Result]
    ) -> Result:
        return await self._ask(lambda node: node.request(method, parameters, read))

    async def _read_block[Result](
        self,
        block: int | str,
        method: str,
        parameters: Sequence[object],
        read: Callable[[Any], Result],
    ) -> Result:
        """Send a request about `block`. If the block exists, wait for a node that has it."""
        if isinstance(block, str) or block > self.newest or not self.is_public:
            return await self._read(method, parameters, read)

        async def ask(node: Node) -> Result:
            try:
                result = await node.request(method, parameters, read)
            except NodeRefused as refusal:
                if is_behind(refusal.reason):
                    raise BlockMissing(node.host, block) from refusal
                raise
            if result is None:
                raise BlockMissing(node.host, block)
            return result

        return await self._ask(ask)

    async def _ask[Result](self, ask: Callable[[Node], Awaitable[Result]]) -> Result:
        return await self.patiently(lambda: self._try_nodes(ask))

    async def patiently[Result](
        self, attempt: Callable[[], Awaitable[Result]], *, outwaits_lag: bool = True
    ) -> Result:
        """Call `attempt`, and retry while the nodes fail, lag or rate-limit."""
        lag_pauses = iter(LAG_PAUSES if outwaits_lag else ())
        waited = 0.0
        while True:
            try:
                return await self._repeating(attempt)
            except BlockMissing:
                if (pause := next(lag_pauses, None)) is None:
                    raise
            except ChainRateLimited as limited:
                # Spread the retries, so that waiting requests do not all return at once.
                pause = limited.retry_seconds + random.random() / 2  # noqa: S311
                waited += pause
                if waited > PATIENCE_SECONDS:
                    raise
            await asyncio.sleep(pause)

    async def _repeating[Result](self, attempt: Callable[[], Awaitable[Result]]) -> Result:
        """Call `attempt`, and repeat it after a failure that may pass."""
        pauses = {kind: iter(seconds) for kind, seconds in self.retry_pauses.items()}
        while True:
            try:
                return await attempt()
            except tuple(pauses) as failure:
                if (pause := next(pauses[type(failure)], None)) is None:
                    raise
            await asyncio.sleep(pause)

    async def _try_nodes[Result](self, ask: Callable[[Node], Awaitable[Result]]) -> Result:
        """Call `ask` with each usable node until one succeeds, and return its result."""
        failures: list[RackstreamError] = []
        for node in self._usable():
            try:
                answer = await ask(node)
            except (EventsUnavailable, BlockMissing) as failure:
                # The node can still serve all other requests.
                failures.append(failure)
            except _FAILURES as failure:
                node.failure = failure
                failures.append(failure)
                self._report_switch()
            else:
                node.failure = None
                return answer
        try:
            raise _preferred(failures)
        finally:
            # The error's traceback refers to this list: without it, both are freed at once.
            failures.clear()

    async def check(self) -> None:
        """Examine every node; exclude those that are unavailable, behind or on another chain.

        Raises ChainUnavailable, ChainTimeout, WrongChain or NodeRefused if no node can be used.
        """
        await self._repeating(self._check_nodes)

    async def _check_nodes(self) -> None:
        answers = await asyncio.gather(*(_newest_block(node) for node in self.nodes))
        numbers = [answer for answer in answers if isinstance(answer, int)]
        best = max(numbers, default=-1)
        limit = MAX_LAG.min_blocks
        if any(best - number > limit for number in numbers):
            with suppress(RackstreamError):
                limit = await self.blocks_in(MAX_LAG)
        for node, number in zip(self.nodes, answers, strict=True):
            if isinstance(number, int):
                behind = best - number
                node.failure = ChainBehind(node.host, behind, limit) if behind > limit else None
        self._report_switch()
        if best < 0:
            # Use the answers, because a concurrent request may have cleared `node.failure`.
            raise _preferred([answer for answer in answers if not isinstance(answer, int)])
        self._saw(best)

    @property
    def node(self) -> Node:
        return self._usable()[0]

    def _usable(self) -> list[Node]:
        """List the usable nodes in their configured order, but with the failed nodes last."""
        up_to_date = [node for node in self.nodes if not isinstance(node.failure, ChainBehind)]
        if not up_to_date:
            return list(self.nodes)
        return sorted(up_to_date, key=lambda node: node.failure is not None)

    def _report_switch(self) -> None:
        before = self._reported
        self._reported = self.node
        if before is not self._reported and self._on_switch is not None:
            self._on_switch(before, self._reported)


async def _newest_block(node: Node) -> int | RackstreamError:
    """Query a node's newest block number. On failure, return the error and set `node.failure`."""
    try:
        return await node.newest_block()
    except (*_FAILURES, NodeRefused) as failure:
        node.failure = failure
        return failure


def _preferred(failures: Sequence[RackstreamError]) -> RackstreamError:
    """Choose the error to raise. A temporary error is preferred, so that the caller retries.

    For example, a node that lags will catch up, but a node that lacks old events will not get them.
    """

    def preference(error: RackstreamError) -> tuple[bool, ...]:
        is_temporary = isinstance(error, Unavailable)
        may_have_events = not isinstance(error, EventsUnavailable)
        is_retried = isinstance(error, BlockMissing | ChainRateLimited)
        return is_temporary, may_have_events, is_retried, isinstance(error, ServerError)

    return max(failures, key=preference)


def tag(block: int | str) -> str:
    """Format a block's number or name as a JSON-RPC parameter."""
    return hex(block) if isinstance(block, int) else block


def decode_block(answer: Any) -> Block | None:
    if answer is None:
        return None
    return Block(
        number=integer(answer["number"]),
        time=integer(answer["timestamp"]),
        hash=hex_bytes(answer["hash"]),
        parent_hash=hex_bytes(answer["parentHash"]),
        base_fee=integer(answer.get("baseFeePerGas", "0x0")),
    )
