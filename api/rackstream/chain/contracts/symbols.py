"""Looks up clusters by the symbol of their share. Symbols need not be unique."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from rackstream.chain.contracts.core import ClusterRegistry, ClusterShare
from rackstream.concurrency import map_concurrently
from rackstream.errors import InvalidInput, NotFound, OutOfRange
from rackstream.types import UINT32_MAX

_PARALLEL_CALLS: Final = 256


def parse_cluster_id(name: str) -> int | None:
    """Return the id in a URL, or None if `name` is a symbol. Raises OutOfRange."""
    if not re.fullmatch("-?[0-9]+", name):
        return None
    if not 1 <= int(name) <= UINT32_MAX:
        raise OutOfRange("the cluster id", int(name), minimum=1, maximum=UINT32_MAX)
    return int(name)


async def read_symbols(registry: ClusterRegistry) -> dict[str, list[int]]:
    """Map each symbol, case-folded, to the ids of the clusters that have it."""

    async def symbol_of(cluster_id: int) -> str | None:
        share = (await registry.cluster(cluster_id)).share
        return share and await ClusterShare(registry.client, share).symbol()

    ids = range(1, await registry.cluster_count() + 1)
    symbols = await map_concurrently(symbol_of, ids, _PARALLEL_CALLS)
    found: dict[str, list[int]] = {}
    for cluster_id, symbol in zip(ids, symbols, strict=True):
        if symbol is not None:
            found.setdefault(symbol.casefold(), []).append(cluster_id)
    return found


def cluster_with_symbol(symbols: Mapping[str, list[int]], symbol: str, lister: str) -> int:
    """Pick a cluster from `read_symbols`. `lister` is how the user lists the clusters.

    Raises NotFound, or InvalidInput if several clusters have the symbol.
    """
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
