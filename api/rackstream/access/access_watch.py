"""Watches a cluster's leases, and runs the operator's hook program to grant or revoke access."""

from collections.abc import Sequence
from dataclasses import replace

import structlog

from rackstream.access.grants import ended_stays, grants_in
from rackstream.access.hook_runner import HookRunner
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.contracts import ClusterRegistry
from rackstream.chain.deployments import Deployment
from rackstream.chain.leases.book import LeaseReader
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ChainBehind, ChainError, Unavailable
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import ClusterId, Epoch

_log = structlog.get_logger(__name__)


class AccessWatch:
    """Polls the leases, using only confirmed blocks. A reorganisation must not end a lease by
    mistake, because ending one deletes the lessee's files permanently."""

    def __init__(
        self,
        client: ChainClient,
        deployment: Deployment,
        hook: HookRunner,
        *,
        cluster_id: ClusterId,
        uuids: Sequence[str],
        confirmations: int | None,
    ) -> None:
        self._client = client
        self._reader = LeaseReader(Platform(client, deployment))
        self._registry = ClusterRegistry(client, deployment.address_of("ClusterRegistry"))
        self._hook = hook
        self._cluster_id = cluster_id
        self._uuids = uuids
        self._confirmations = confirmations
        self._leases: list[GpuLease] | None = None
        self._block = hook.block
        self._block_time = 0

    async def poll(self, now: int) -> None:
        """Read the leases, and update access as of the Unix time `now`. If the chain is
        unreachable, the leases that were read earlier still begin and end on time, but an end
        then deletes no files."""
        try:
            await self._read()
        except (Unavailable, ChainError) as error:
            _log.warning("polling of leases is delayed", reason=error.message)
        if self._leases is None:
            await self._hook.lock_expired(now)
        else:
            known = self._leases, self._uuids, self._hook.opened
            ended = ended_stays(self._block_time, *known)
            await self._hook.apply(grants_in(epoch_at(now), *known), self._block, ended)

    async def _read(self) -> None:
        await self._client.check()
        depth = await depth_of(self._client, self._confirmations)
        block = max((await self._client.block()).number - depth, 0)
        if block < self._block:
            # A node that lags could show a lease's previous holder, or no lease.
            raise ChainBehind(self._client.node.host, self._block - block, 0)
        block_time = (await self._client.block(block)).time
        leases = (await self._reader.book(block)).leases_in(self._cluster_id)
        _, last_epoch = await self._registry.epoch_range(self._cluster_id, block=block)
        if last_epoch:
            end = Epoch(last_epoch + 1)
            leases = [replace(lease, until_epoch=min(lease.until_epoch, end)) for lease in leases]
        self._leases = leases
        self._block = block
        self._block_time = block_time
