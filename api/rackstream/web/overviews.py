"""Refreshes cluster lists in the background, because each list needs hundreds of chain reads."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Final

from rackstream.features.clusters.reader.blocks import BlockReader, ChainReader
from rackstream.kit.caches import RecentCache
from rackstream.kit.web.site import Site

CLUSTERS_A_PAGE: Final = 20

_KEPT: Final = 100

ReadValues = Callable[[Site, BlockReader, int], Awaitable[dict[str, Any]]]
"""A function that reads a template's values for the clusters after a given id."""


class Overviews:
    """Caches the data of cluster lists. Data may be up to 10 × `cache_seconds` old when served."""

    def __init__(self, cache_seconds: float) -> None:
        self._cache = RecentCache(_read, cache_seconds, _KEPT)

    async def values(self, site: Site, read: ReadValues, after: int) -> dict[str, Any]:
        return await self._cache.get((site, read, after))


async def _read(key: tuple[Site, ReadValues, int]) -> dict[str, Any]:
    site, read, after = key
    reading = await site.get(ChainReader).latest()
    return {"reading": reading, **await read(site, reading, after)}
