"""Combines many chain reads into one request.

Contract calls share a request through `call_program`.

Event queries are combined too. Readers register the events they need, and `RecentBlocks` fetches
them in one request. It also caches the block headers that readers use to detect a reorganisation.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Sequence
from itertools import compress, product
from typing import Any, Final
from weakref import WeakValueDictionary

from rackstream.chain.block_time import SETTLED
from rackstream.chain.call_program import MAX_CALLS, RETURN, call_all, call_together
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import At, Contract
from rackstream.chain.log_reader import MAX_ADDRESSES, LogFilter
from rackstream.chain.views import Block, Log
from rackstream.domain.errors import RackstreamError, UndecodableAnswer
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.types import Address

_MAX_CODE_SIZES: Final = 500
_MAX_HEADERS: Final = 10_000

_TURNS: Final = 12
"""A batch waits for more calls during this many iterations of the event loop. Nested tasks need
several: each level of nesting takes one iteration to start, and two to return its result."""

_Read = Callable[[LogFilter, int, int, bool], Awaitable[tuple[list[Log], int]]]
_Call = tuple[Address, bytes]
_Callers = list[asyncio.Future[bytes]]


class RecentBlocks:
    """Caches recent block headers and events up to `head`, so that many readers share requests.

    The callback `read` fetches a range's events. It may stop early, and returns how far it got.
    """

    def __init__(self, head: Block, read: _Read) -> None:
        self.head = head
        self.headers: dict[int, Block] = {}
        self._fetching = WeakValueDictionary[int, asyncio.Lock]()
        self._read = read
        self._followed: frozenset[tuple[Address, bytes]] = frozenset()
        # `_logs` has all events of `_kinds` in `_blocks`.
        self._kinds = self._followed
        self._blocks = range(0)
        self._logs: list[Log] = []
        self._turn = asyncio.Lock()

    def keep(self, block: Block) -> None:
        """Cache a header only if it is the newest, or too old for a reorganisation to replace."""
        if len(self.headers) >= _MAX_HEADERS:
            self.headers.clear()
        if block == self.head or block.number <= self.head.number - SETTLED.min_blocks:
            self.headers[block.number] = block

    async def fetch(self, number: int, read: Callable[[int], Awaitable[Block]]) -> Block:
        """Read a header and `keep` it. Other readers of that block wait for it."""
        async with self._fetching.setdefault(number, asyncio.Lock()):
            block = self.headers.get(number) or await read(number)
            self.keep(block)
            return block

    def follow(self, address: Address, topics: Iterable[bytes]) -> None:
        """Include these events in later fetches. If the list of events is full, they replace it."""
        kinds = frozenset((address, topic) for topic in topics)
        if not kinds <= self._followed:
            is_full = len(self._followed) >= MAX_ADDRESSES
            self._followed = kinds if is_full else self._followed | kinds

    async def logs(
        self, wanted: LogFilter, blocks: range, kept_blocks: int, lag_blocks: int
    ) -> list[Log] | None:
        """Return the matching events in `blocks`, or None if they are not cached. After each new
        block, the last `lag_blocks` blocks are fetched again: a lagging node may have omitted
        events."""
        kinds = set(product(wanted.addresses, wanted.event_topics))
        kept = range(max(self.head.number + 1 - kept_blocks, 0), self.head.number + 1)
        is_followed = bool(kinds) and kinds <= self._followed
        if not (is_followed and _includes(kept, blocks)):
            return None
        async with self._turn:
            if self._blocks.stop < kept.stop:
                await self._renew(kept, lag_blocks)
        if not (kinds <= self._kinds and _includes(self._blocks, blocks)):
            return None
        return [log for log in self._logs if log.block_number in blocks and wanted.matches(log)]

    async def _renew(self, blocks: range, lag_blocks: int) -> None:
        """Cache the followed events of `blocks`. Fetch only new blocks, if that is enough."""
        kinds = self._followed
        first = blocks.start
        can_extend = kinds == self._kinds and self._blocks.start <= first
        if can_extend:
            first = max(self._blocks.stop - lag_blocks, first)
        addresses = sorted({address for address, _ in kinds})
        topics = sorted({topic for _, topic in kinds})
        wanted = LogFilter(addresses, [topics])
        logs = [log for log in self._logs if blocks.start <= log.block_number < first]
        while first < blocks.stop:
            found, count = await self._read(wanted, first, blocks[-1], False)
            logs += found
            first += count
        self._kinds = kinds
        self._blocks = blocks
        self._logs = logs


def _includes(outer: range, inner: range) -> bool:
    return outer.start <= inner.start < inner.stop <= outer.stop


class BatchingClient(ChainClient):
    """A `ChainClient` that combines concurrent contract calls into one request, and makes equal
    ones once.

    A call that reverts raises ContractReverted for its own caller only. If the node is unavailable,
    every caller gets the error. Recent headers and events are also cached (`RecentBlocks`).
    """

    def __init__(self, *urls: str, follows_events: bool = True, **options: Any) -> None:
        """A client that reads at only one block does better without `follows_events`."""
        super().__init__(*urls, **options)
        self._follows_events = follows_events
        self._waiting: defaultdict[int | str, dict[_Call, _Callers]] = defaultdict(dict)
        # Event loops keep only weak references to tasks.
        self._requests: set[asyncio.Task[None]] = set()
        self._recent: RecentBlocks | None = None

    async def block(self, which: int | str = "latest") -> Block:
        recent = self._recent
        if recent and isinstance(which, int):
            return await recent.fetch(which, super().block)
        block = await super().block(which)
        if which != "latest":
            if recent:
                recent.keep(block)
        elif recent and await self.continues(recent.head, block):
            recent.head = max(recent.head, block, key=lambda head: head.number)
            recent.keep(block)
        else:
            # This is the first head, or a reorganisation has replaced the previous one.
            self._recent = RecentBlocks(block, super().read_logs)
        return block

    async def continues(self, earlier: Block, block: Block) -> bool:
        known = self._recent.headers if self._recent else {}
        if all(known.get(header.number) == header for header in (earlier, block)):
            return earlier.number <= block.number
        return await super().continues(earlier, block)

    def follow(self, address: Address, topics: Iterable[bytes]) -> None:
        if self._recent and self._follows_events:
            self._recent.follow(address, topics)

    async def read_logs(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]:
        if recent := self._recent:
            blocks = range(first, last + 1)
            kept = 2 * await self.blocks_in(SETTLED)
            found = await recent.logs(wanted, blocks, kept, await self.lag_blocks())
            if found is not None:
                return found, len(blocks)
        return await super().read_logs(wanted, first, last, is_newest_first)

    async def call(
        self,
        to: Address,
        data: bytes,
        *,
        sender: Address | None = None,
        block: int | str = "latest",
        gas: int | None = None,
    ) -> bytes:
        """Add a call to the next batch. A call with `sender` or `gas` is a request of its own."""
        if sender is not None or gas is not None:
            return await super().call(to, data, sender=sender, block=block, gas=gas)
        loop = asyncio.get_running_loop()
        if not self._waiting:
            self._send_waiting(_TURNS)
        result: asyncio.Future[bytes] = loop.create_future()
        self._waiting[block].setdefault((to, data), []).append(result)
        return await result

    def _send_waiting(self, turns: int) -> None:
        """Send the waiting calls after `turns` more iterations of the event loop."""
        if turns:
            asyncio.get_running_loop().call_soon(self._send_waiting, turns - 1)
            return
        for block, waiting in self._waiting.items():
            calls = list(waiting.items())
            for first in range(0, len(calls), MAX_CALLS):
                request = asyncio.ensure_future(self._send(calls[first : first + MAX_CALLS], block))
                self._requests.add(request)
                request.add_done_callback(self._requests.discard)
        self._waiting.clear()

    async def _send(self, calls: Sequence[tuple[_Call, _Callers]], block: int | str) -> None:
        results: Sequence[bytes | Exception]
        try:
            results = await call_together(self, [call for call, _ in calls], block)
        except Exception as error:  # noqa: BLE001 - whatever it is, the callers wait for it
            results = [error] * len(calls)
        for (_, callers), result in zip(calls, results, strict=True):
            for caller in callers:
                if caller.done():
                    continue  # it was cancelled
                if isinstance(result, bytes):
                    caller.set_result(result)
                else:
                    caller.set_exception(result)


async def read_together(
    client: ChainClient, reads: Sequence[tuple[Contract, str, *tuple[object, ...]]], block: At
) -> list[Any]:
    """Call view functions in batches, and return their values. Each of `reads` is a contract, a
    function name and its arguments. Raises the error of the first call that fails."""
    calls = [
        (target.address, target.encode(name, *arguments)) for target, name, *arguments in reads
    ]
    answers = await call_all(client, calls, block)
    values = []
    for (contract, name, *_), result in zip(reads, answers, strict=True):
        if isinstance(result, RackstreamError):
            raise result
        decoded = contract.abi.functions[name].decode(result)
        values.append(decoded[0] if len(decoded) == 1 else decoded)
    return values


async def read_each[Key](
    contract: Contract, function: str, *leading: object, of: Iterable[Key], block: At
) -> dict[Key, Any]:
    """Call a view function in batches, with each of `of` as its last argument."""
    keys = list(dict.fromkeys(of))
    reads: list[Any] = [(contract, function, *leading, key) for key in keys]
    return dict(zip(keys, await read_together(contract.client, reads, block), strict=True))


async def with_code(client: ChainClient, accounts: Iterable[Address]) -> list[Address]:
    """Select the accounts that have code, with one request for hundreds of them."""
    found: list[Address] = []
    for batch in in_batches(list(accounts), _MAX_CODE_SIZES):
        # PUSH address, EXTCODESIZE, MSIZE, MSTORE for each; then MSIZE
        program = b"".join(b"\x73" + address_bytes(account) + b"\x3b\x59\x52" for account in batch)
        sizes = await client.execute(program + b"\x59" + RETURN)
        if len(sizes) != 32 * len(batch):
            raise UndecodableAnswer(f"a query for the code sizes of {len(batch)} accounts", sizes)
        found += compress(batch, map(any, in_batches(sizes, 32)))
    return found


def in_batches[Key](items: Sequence[Key], size: int) -> list[Sequence[Key]]:
    return [items[first : first + size] for first in range(0, len(items), size)]
