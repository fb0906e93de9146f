"""Takes servers out of the fleet while their GPUs are leased."""

import asyncio
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterRegistry
from rackstream.chain.deployments import Deployment
from rackstream.chain.leases.book import LeaseBook, LeaseReader
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ChainError, Unavailable
from rackstream.domain.leases.delivery import assign_gpus
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import ClusterId, GpuId
from rackstream.sell.gateway.inference.fleet import Fleet

_log = structlog.get_logger(__name__)

DRAIN_SECONDS: Final = 120
"""A server stops getting requests this long before a lease begins, so that answers can finish."""

_POLL_SECONDS: Final = 15.0


class LeaseMonitor:
    """While `run` is running, keeps the flag `is_leased` of each fleet server up to date."""

    def __init__(self, fleet: Fleet, client: ChainClient, deployment: Deployment) -> None:
        self._fleet = fleet
        self._reader = LeaseReader(Platform(client, deployment))
        self._registry = ClusterRegistry(client, deployment.address_of("ClusterRegistry"))
        self._book = LeaseBook()
        self._gpu_counts: dict[ClusterId, int] = {}
        self.uncertain: list[ClusterId] = []
        """Partly leased clusters that have a server whose GPUs are not listed in the fleet file.
        Such a server may be using leased GPUs."""

    async def run(self, clock: Clock) -> None:
        while True:
            await asyncio.sleep(self._registry.client.pace(_POLL_SECONDS, 30))
            try:
                await self.refresh(clock.now())
            except (Unavailable, ChainError) as error:
                _log.warning("polling of leases is delayed", reason=error.message)

    async def refresh(self, now: int) -> None:
        """Read the leases. On Unavailable or ChainError, the leases read earlier stay in force."""
        try:
            book = await self._reader.book()
            leased = {lease.cluster_id for lease in book.unsettled()}
            for cluster_id in leased.intersection(self._fleet.clusters):
                spec, _ = await self._registry.spec_at(cluster_id, epoch_at(now))
                self._gpu_counts[cluster_id] = spec.gpu_count
            self._book = book
        finally:
            self._withhold(now)

    def _withhold(self, now: int) -> None:
        """Mark the servers whose GPUs are leased now or within DRAIN_SECONDS."""
        uncertain = []
        for cluster_id, gpu_count in self._gpu_counts.items():
            leased: set[GpuId] = set()
            for epoch in {epoch_at(now), epoch_at(now + DRAIN_SECONDS)}:
                gpus_by_lease = assign_gpus(self._book.leases_in(cluster_id), epoch)
                leased.update(*gpus_by_lease.values())
            is_fully_leased = len(leased) >= gpu_count
            servers = self._fleet.servers(cluster_id)
            for server in servers:
                is_leased = is_fully_leased or not leased.isdisjoint(server.gpu_ids)
                if is_leased != server.is_leased:
                    _log.info("server", host=server.host, cluster=cluster_id, leased=is_leased)
                server.is_leased = is_leased
            uses_unknown_gpus = any(
                not server.gpu_ids and not server.is_leased for server in servers
            )
            if leased and uses_unknown_gpus:
                uncertain.append(cluster_id)
        if uncertain and uncertain != self.uncertain:
            _log.warning("the fleet file does not say which GPUs are used", clusters=uncertain)
        self.uncertain = uncertain
