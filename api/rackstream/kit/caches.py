"""Caches that all visitors share, so that each result is read from the nodes only once."""

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import wraps
from typing import Any, Final, cast

import structlog

from rackstream.domain.errors import Busy, ChainError, Unavailable, reason_of

_log = structlog.get_logger("rackstream.web")

BLOCKS_KEPT: Final = 4
"""The default size of a cache that holds one result per block."""

ENTRIES_KEPT: Final = 1_000
"""The usual size of a cache with results for single clusters or accounts."""

_ERROR_SECONDS: Final = 1.0
_OLDEST: Final = 10


class Cache[Read]:
    """Caches the result of `read` for `seconds`, and an error for one second."""

    def __init__(self, read: Callable[[], Awaitable[Read]], seconds: float) -> None:
        self._read = read
        self._seconds = seconds
        self._task: asyncio.Future[Read] | None = None
        self._until = 0.0

    async def get(self) -> Read:
        clock = asyncio.get_running_loop()
        if self._task is None or clock.time() >= self._until:
            # `_keep` sets the expiry, one turn of the event loop after the task is done.
            self._until = math.inf
            self._task = asyncio.ensure_future(self._read())
            self._task.add_done_callback(self._keep)
        # A visitor who leaves does not cancel the reading for the others.
        return await asyncio.shield(self._task)

    def _keep(self, task: asyncio.Future[Read]) -> None:
        # This also retrieves the error if all callers have left.
        has_failed = task.cancelled() or task.exception() is not None
        seconds = min(self._seconds, _ERROR_SECONDS) if has_failed else self._seconds
        self._until = task.get_loop().time() + seconds


class KeyedCache[Key, Read]:
    """Caches the result of `read` per key. Beyond `size` keys, the oldest is evicted."""

    def __init__(
        self, read: Callable[[Key], Awaitable[Read]], size: int, seconds: float = math.inf
    ) -> None:
        self._read = read
        self._seconds = seconds
        self._size = size
        self._results: dict[Key, Cache[Read]] = {}

    async def get(self, key: Key) -> Read:
        result = self._results.get(key)
        if result is None:
            if len(self._results) >= self._size:
                self._results.pop(next(iter(self._results)))
            result = self._results[key] = Cache(lambda: self._read(key), self._seconds)
        return await result.get()


def cached[Method: Callable[..., Coroutine[Any, Any, Any]]](
    size: int = ENTRIES_KEPT,
) -> Callable[[Method], Method]:
    """Give a method a `KeyedCache` in each instance. The method's arguments are the key."""

    def decorate(method: Method) -> Method:
        name = f"_cache_of_{method.__name__}"

        @wraps(method)
        async def get(self: object, *values: object, **named: object) -> object:
            caches = vars(self)
            if name not in caches:
                caches[name] = KeyedCache(lambda key: method(self, *key[0], **dict(key[1])), size)
            return await caches[name].get((values, tuple(named.items())))

        return cast("Method", get)

    return decorate


class RecentCache[Key, Read]:
    """Caches slow results, and refreshes them in the background once they are `seconds` old.

    During a refresh, callers get the old result. If that result is `oldest` × `seconds` old or
    more, they wait for the new one instead. A result that `keeps` rejects goes only to those who
    have waited for it.
    """

    def __init__(
        self,
        read: Callable[[Key], Awaitable[Read]],
        seconds: float,
        size: int,
        *,
        oldest: int = _OLDEST,
        keeps: Callable[[Read], bool] = lambda _: True,
    ) -> None:
        self._read = read
        self._max_age = oldest * seconds
        self._keeps = keeps
        self._seconds = seconds
        self._size = size
        self._results: dict[Key, tuple[float, Read]] = {}
        self._reading: dict[Key, tuple[float, asyncio.Task[Read]]] = {}

    async def get(self, key: Key) -> Read:
        kept = self._results.get(key)
        now = asyncio.get_running_loop().time()
        age = math.inf if kept is None else now - kept[0]
        if age >= self._seconds and key not in self._reading:
            task = asyncio.ensure_future(self._renew(key))
            self._reading[key] = now, task
            # Retrieve the error, since the task may never be awaited. Waiting visitors still get
            # it.
            task.add_done_callback(lambda done: done.cancelled() or done.exception())
        if kept is not None and age < self._max_age:
            return kept[1]
        _, task = self._reading[key]
        return await asyncio.shield(task)

    def forget(self, key: Key) -> None:
        """Make the next caller wait for a new result."""
        self._results.pop(key, None)

    async def await_refresh(self, key: Key, seconds: float) -> None:
        """Wait until a running refresh ends, or has run for `seconds`."""
        if key in self._reading:
            started_at, task = self._reading[key]
            left = started_at + seconds - asyncio.get_running_loop().time()
            await asyncio.wait([task], timeout=max(left, 0))

    async def _renew(self, key: Key) -> Read:
        try:
            result = await self._read(key)
        finally:
            del self._reading[key]
        if not self._keeps(result):
            return result
        if self._results.pop(key, None) is None and len(self._results) >= self._size:
            self._results.pop(next(iter(self._results)))
        self._results[key] = asyncio.get_running_loop().time(), result
        return result


@dataclass
class _PageLoad:
    min_seconds: float
    missing: set[str] = field(default_factory=set)


_page_load: Final[ContextVar[_PageLoad | None]] = ContextVar("page_load", default=None)


@contextmanager
def loading_page(min_seconds: float = 0) -> Iterator[None]:
    """Collect the parts that `in_time` leaves out in this block. It gives each at least
    `min_seconds`."""
    token = _page_load.set(_PageLoad(min_seconds))
    try:
        yield
    finally:
        _page_load.reset(token)


def missing_parts() -> set[str]:
    """Return the names of the parts that the page now loading lacks. Callers may add to them."""
    load = _page_load.get()
    return load.missing if load else set()


async def in_time[Read](part: str, reading: Awaitable[Read], seconds: float = 2.0) -> Read | None:
    """Await the data for an optional part of a web page. On failure or after `seconds`, note the
    name `part` as missing and return None, so that the rest of the page is still shown."""
    load = _page_load.get() or _PageLoad(0)
    try:
        async with asyncio.timeout(max(seconds, load.min_seconds)):
            return await reading
    except (TimeoutError, Unavailable, ChainError) as error:
        _log.warning(f"{part} not shown", reason=reason_of(error))
        load.missing.add(part)
        return None


class Turns:
    """Limits concurrency. `at_a_time` is how many tasks may run, and `waiting` how many may
    queue."""

    def __init__(self, at_a_time: int = 4, waiting: int = 64) -> None:
        self._places = asyncio.Semaphore(at_a_time)
        self._limit = at_a_time + waiting
        self._present = 0

    @asynccontextmanager
    async def take(self) -> AsyncIterator[None]:
        """Wait for a turn. Raises Busy if too many are waiting already."""
        if self._present >= self._limit:
            raise Busy("too many requests are waiting: try again soon", limit=self._limit)
        self._present += 1
        try:
            async with self._places:
                yield
        finally:
            self._present -= 1
