"""Gets missing GPU manifests from other reporters, so that an issuer uploads to one reporter only.

Every two minutes, or 15 seconds on the local chain:

1. List the clusters' GPU sets that are registered on chain, now or from a later epoch.
2. Ask each peer in turn for the manifests that this reporter lacks. `Manifests.put` verifies them.
3. If no peer has a manifest, log this once.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.domain.errors import Unavailable
from rackstream.domain.types import ClusterId, Digest
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.samples.manifests import Manifests

_log = structlog.get_logger(__name__)

_PAUSE_SECONDS: Final = 15.0


@dataclass(kw_only=True, eq=False, repr=False)
class ManifestExchange:
    """Downloads missing manifests from the peers. `run` does so in a loop."""

    watch: ChainWatch
    manifests: Manifests
    peers: Callable[[], Sequence[Peer]]

    def __post_init__(self) -> None:
        self._stored: set[tuple[ClusterId, Digest]] = set()
        self._logged: set[tuple[ClusterId, Digest]] = set()

    async def run(self) -> None:
        while True:
            with suppress(Unavailable):
                await self.run_once()
            await asyncio.sleep(self.watch.client.pace(_PAUSE_SECONDS, 120))

    async def run_once(self) -> None:
        """Request each missing manifest once. Raises Unavailable."""
        for number in range(1, self.watch.current().cluster_count + 1):
            cluster_id = ClusterId(number)
            for root in await self.manifests.roots(cluster_id):
                if (cluster_id, root) not in self._stored:
                    await self._get(cluster_id, root)

    async def _get(self, cluster_id: ClusterId, root: Digest) -> None:
        try:
            await self.manifests.roster_with_root(cluster_id, root)
        except GpuSetUnknown as unknown:
            if not await self.manifests.fetch(unknown, self.peers()):
                if (cluster_id, root) not in self._logged:
                    self._logged.add((cluster_id, root))
                    _log.warning(
                        "no reporter has the GPU manifest", cluster=cluster_id, root=unknown.root
                    )
                return
            _log.info("GPU manifest received from a peer", cluster=cluster_id, root=unknown.root)
        self._stored.add((cluster_id, root))
