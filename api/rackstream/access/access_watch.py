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
from rackstream.domain.types import LOCAL_CHAIN_ID, ClusterId, Epoch

_log = structlog.get_logger(__name__)


class AccessWatch:
    """Polls the leases, using only confirmed blocks. A reorganisation must not end a lease by
    mistake, because ending one deletes the lessee's files permanently. So on a public chain, a
    stay whose time is up stays locked until the chain calls the block final that shows this."""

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
        self._waits_for_finality = deployment.chain_id != LOCAL_CHAIN_ID
        self._leases: list[GpuLease] | None = None
        self._block = hook.block
        self._block_time = 0
        self._final_block = -1
        self._ended_in: dict[int, int] = {}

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
            wanted = grants_in(epoch_at(now), *known)
            ended = ended_stays(self._block_time, *known)
            # A lease's new holder pays already, and its former holder has given the files up.
            closable = self._final(ended) | (ended & wanted.keys())
            await self._hook.apply(wanted, self._block, closable)

    def _final(self, ended: set[int]) -> set[int]:
        """Select the stays that have looked ended ever since a block that is now final."""
        self._ended_in = {stay: self._ended_in.get(stay, self._block) for stay in ended}
        return {stay for stay, block in self._ended_in.items() if block <= self._final_block}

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
        if not self._waits_for_finality:
            self._final_block = block
        elif self._ended_in:
            self._final_block = (await self._client.block("finalized")).number
