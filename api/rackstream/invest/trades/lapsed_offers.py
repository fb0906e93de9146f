"""Finds the offers to trade or lend that have lapsed.

Since contract release 0.9.0, such an offer lapses when an auction of its cluster opens or ends. The
market emits no event for that, and still counts the offer's remainder.
"""

from typing import Any, Final

from rackstream.chain.batches import read_each
from rackstream.chain.contracts import Contract
from rackstream.chain.followed_events import Groups
from rackstream.chain.platform import Platform

LAPSED: Final = "This offer has lapsed: an auction of its cluster has opened or ended since."


async def read_lapsed(
    platform: Platform, market: Contract, standing: Groups[int, bytes, Any], block: int
) -> list[bytes]:
    """Return the ids of the lapsed offers among each cluster's `standing` ones, oldest first.

    An auction ends all earlier offers. So unless a cluster's oldest offer has lapsed, none has.
    """
    if platform.deployment.is_before_0_9:
        return []
    clusters = {next(iter(standing.of(cluster_id))): cluster_id for cluster_id in standing.names()}
    oldest = await read_each(market, "isLapsed", of=clusters, block=block)
    suspects = [key for first in oldest if oldest[first] for key in standing.of(clusters[first])]
    found = await read_each(market, "isLapsed", of=suspects, block=block)
    return [offer_id for offer_id in suspects if found[offer_id]]
