"""Looks up clusters by the symbol of their share. Symbols need not be unique."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Mapping
from functools import cache
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts.core import ClusterRegistry, ClusterShare
from rackstream.domain.errors import InvalidInput, NotFound, OutOfRange
from rackstream.domain.types import UINT32_MAX

_PARALLEL_CALLS: Final = 256

PLAIN_SYMBOL: Final = re.compile("[A-Z][A-Z0-9-]{0,11}")


class ClusterNames:
    """Finds the cluster that a text names. Digits are an id, unless only a symbol matches them.

    `lister` is how the user lists the clusters. The symbols are read once, unless a server passes
    its own cache as `symbols`. Ids up to `known_count` need no request to the node.
    """

    def __init__(
        self,
        registry: ClusterRegistry,
        lister: str,
        symbols: Callable[[], Awaitable[Mapping[str, list[int]]]] | None = None,
        known_count: int = 1,
    ) -> None:
        self._registry = registry
        self._lister = lister
        self._symbols = symbols or cache(lambda: asyncio.ensure_future(read_symbols(registry)))
        self._highest_known_id = known_count

    async def find(self, name: str) -> int:
        """Return the id, which need not exist. Raises NotFound for an unknown symbol, InvalidInput
        for an ambiguous one, and OutOfRange for a number that cannot be an id."""
        number = int(name) if re.fullmatch("-?[0-9]{1,64}", name) else None
        if number is not None and await self._is_id(number):
            return number
        symbols = await self._symbols()
        if number is None or name in symbols:
            return _cluster_with_symbol(symbols, name, self._lister)
        if not 1 <= number <= UINT32_MAX:
            raise OutOfRange("the cluster id", number, minimum=1, maximum=UINT32_MAX)
        return number

    async def _is_id(self, number: int) -> bool:
        if number > self._highest_known_id:
            self._highest_known_id = await self._registry.cluster_count()
        return 1 <= number <= self._highest_known_id


async def read_symbols(registry: ClusterRegistry) -> dict[str, list[int]]:
    """Map each share's symbol and address, case-folded, to the ids of the clusters with it."""
    return _ids_by_name(await _read_names(registry, await registry.cluster_count()))


async def read_unique_symbols(registry: ClusterRegistry, max_clusters: int) -> dict[int, str]:
    """Return each symbol that can stand for its cluster's id: a short word that names no other
    cluster. With more than `max_clusters` clusters, there are none."""
    count = await registry.cluster_count()
    names = await _read_names(registry, count if count <= max_clusters else 0)
    ids = _ids_by_name(names)
    return {
        cluster_id: name
        for cluster_id, own_names in names.items()
        for name in own_names
        if PLAIN_SYMBOL.fullmatch(name) and ids[name.casefold()] == [cluster_id]
    }


async def _read_names(registry: ClusterRegistry, count: int) -> dict[int, tuple[str, ...]]:
    async def names_of(cluster_id: int) -> tuple[str, ...]:
        share = (await registry.cluster(cluster_id)).share
        return (share, await ClusterShare(registry.client, share).symbol()) if share else ()

    ids = range(1, count + 1)
    return dict(zip(ids, await map_concurrently(names_of, ids, _PARALLEL_CALLS), strict=True))


def _ids_by_name(names: Mapping[int, tuple[str, ...]]) -> dict[str, list[int]]:
    found: dict[str, list[int]] = {}
    for cluster_id, own_names in names.items():
        for name in own_names:
            found.setdefault(name.casefold(), []).append(cluster_id)
    return found


def _cluster_with_symbol(symbols: Mapping[str, list[int]], symbol: str, lister: str) -> int:
    found = symbols.get(symbol.casefold())
    if not found:
        raise NotFound(
            f"no cluster has the symbol {symbol!r}: {lister} lists all clusters", value=symbol
        )
    if len(found) > 1:
        message = (
            f"the clusters {found} have the symbol {symbol!r}: use an id instead of the symbol"
        )
        raise InvalidInput(message, value=symbol)
    return found[0]
