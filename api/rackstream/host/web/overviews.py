"""Refreshes cluster lists in the background, because each list needs hundreds of chain reads.

1. From the server's start, the first pages are read every five minutes, with time for every part.
2. A visitor gets the last complete list, and starts the next reading. If that list is outdated,
   the visitor gives the reading a moment. After that, the page says that newer figures will follow.
   A list is never shown after ten minutes on the platform's clock, which can jump on a local chain.
3. Only if there is none, the visitor gets what can be read quickly. That is never cached.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final, NamedTuple

import structlog

from rackstream.domain.errors import RackstreamError
from rackstream.kit.caches import RecentCache, loading_page, missing_parts
from rackstream.kit.web.site import Site
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader

_log = structlog.get_logger("rackstream.web")

CLUSTERS_A_PAGE: Final = 20

_KEPT: Final = 100
_BACKGROUND_SECONDS: Final = 120
_VISITOR_SECONDS: Final = 1
_REFRESH_SECONDS: Final = 0.8

# These three are multiples of `cache_seconds`, which is 3 by default.
_OUTDATED: Final = 2
_IDLE: Final = 100
_OLDEST: Final = 2 * _IDLE

ReadValues = Callable[[Site, BlockReader, int], Awaitable[dict[str, Any]]]
"""A function that reads a template's values for the clusters after a given id."""

_Key = tuple[Site, ReadValues, int]


class _Overview(NamedTuple):
    values: dict[str, Any]
    missing: set[str]
    read_at: float
    platform_time: int


class Overviews:
    """Caches the data of cluster lists, unless `cache_seconds` is 0."""

    def __init__(self, cache_seconds: float) -> None:
        self._seconds = cache_seconds
        self._cache = RecentCache(
            _read_whole, cache_seconds, _KEPT, oldest=_OLDEST, keeps=lambda read: not read.missing
        )

    async def values(self, site: Site, read: ReadValues, after: int) -> dict[str, Any]:
        key = site, read, after
        if self._seconds:
            with suppress(TimeoutError):
                overview = await asyncio.wait_for(self._current(key), _VISITOR_SECONDS)
                missing_parts().update(overview.missing)
                return overview.values | {"is_outdated": self._is_outdated(overview)}
        return await _read(key)

    async def _current(self, key: _Key) -> _Overview:
        site, _, _ = key
        overview = await self._cache.get(key)
        while site.clock.now() - overview.platform_time > _OLDEST * self._seconds:
            self._cache.forget(key)
            overview = await self._cache.get(key)
        if self._is_outdated(overview):
            await self._cache.await_refresh(key, _REFRESH_SECONDS)
            return await self._cache.get(key)
        return overview

    def _is_outdated(self, overview: _Overview) -> bool:
        return time.monotonic() - overview.read_at > _OUTDATED * self._seconds

    async def keep_fresh(self, site: Site, *lists: ReadValues) -> None:
        """Refresh the first page of each list, until cancelled."""
        while self._seconds:
            for read in lists:
                try:
                    await self._cache.get((site, read, 0))
                except RackstreamError as error:
                    _log.warning("list not refreshed", code=error.code, reason=error.message)
            await asyncio.sleep(_IDLE * self._seconds)


async def _read_whole(key: _Key) -> _Overview:
    site, _, _ = key
    platform_time = site.clock.now()
    with loading_page(_BACKGROUND_SECONDS):
        return _Overview(await _read(key), missing_parts(), time.monotonic(), platform_time)


async def _read(key: _Key) -> dict[str, Any]:
    site, read, after = key
    reading = await site.get(ChainReader).latest()
    return {"reading": reading, **await read(site, reading, after)}
