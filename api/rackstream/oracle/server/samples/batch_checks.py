"""Checks a batch of samples against the chain. For a batch's other checks, see `ingest`."""

from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.store.samples.batches import MAX_SPAN_MS
from rackstream.domain.errors import InTheFuture, OutOfRange, Oversized, UnknownGpu, WrongAgent
from rackstream.domain.signing.codec import to_address, to_hex
from rackstream.domain.telemetry.epochs import EPOCH_MS, FUTURE_TOLERANCE_MS, epoch_at_ms
from rackstream.domain.telemetry.packed_batches import PackedBatch
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.types import UINT32_MAX, ClusterId, Epoch
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.samples.manifests import Manifests

# The last epoch that the contracts can represent.
_MAX_MS: Final = UINT32_MAX * EPOCH_MS


class ChainChecks:
    """Checks one request's batches against the chain's time and GPU registrations. It caches chain
    reads across those batches."""

    def __init__(self, watch: ChainWatch, clock: Clock, manifests: Manifests) -> None:
        self._watch = watch
        self._clock = clock
        self._manifests = manifests
        self._rosters: dict[tuple[ClusterId, Epoch], Roster] = {}
        self._is_refreshed = False

    async def check_future(self, batch: PackedBatch) -> None:
        """Reject a batch that is dated in the future. Raises InTheFuture or Unavailable."""
        latest = max(batch.through_ms, batch.last_at_ms)
        # Without a node, the chain's clock stands still and its roots may be outdated. This raises
        # Unavailable, so that the agent tries again instead of dropping the batch.
        self._watch.current()
        if latest > self._clock.now_ms() + FUTURE_TOLERANCE_MS and not self._is_refreshed:
            # The chain's clock may be behind: read the newest block.
            await self._watch.refresh()
            self._is_refreshed = True
        limit = self._clock.now_ms() + FUTURE_TOLERANCE_MS
        if batch.through_ms > limit:
            raise InTheFuture("the batch's `throughMs`", batch.through_ms, limit)
        if latest > limit:
            raise InTheFuture("a sample's `atMs`", latest, limit)

    async def check_registered(self, batch: PackedBatch) -> tuple[int, int]:
        """Check that the agent is registered for the batch's GPUs. Return the agent's GPU count and
        the cluster's GPU count.

        Raises UnknownGpu, WrongAgent, InvalidInput, UnknownCluster or Unavailable.
        """
        latest = max(batch.through_ms, batch.last_at_ms)
        if latest > _MAX_MS:
            raise OutOfRange(
                "the batch's latest time in Unix milliseconds", latest, minimum=0, maximum=_MAX_MS
            )
        if not batch.sample_count:
            return await self._check_agent(batch)
        span_ms = batch.last_at_ms - batch.first_at_ms
        if span_ms > MAX_SPAN_MS:
            raise Oversized(
                "milliseconds between the batch's first and last sample",
                span_ms,
                MAX_SPAN_MS,
                advice=f"Split the batch into parts of at most {MAX_SPAN_MS // EPOCH_MS} hours",
            )
        for epoch, gpus in sorted(batch.gpus.items()):
            roster = await self._roster(batch.cluster_id, Epoch(epoch))
            own = roster.gpu_ids(batch.account)
            if foreign := set(gpus).difference(own):
                gpu = min(foreign)
                row = roster.find(gpu)
                if row is None:
                    raise UnknownGpu(to_hex(gpu), batch.cluster_id)
                raise WrongAgent(to_hex(gpu), batch.agent, to_address(row.agent))
        return len(own), len(roster)

    async def _check_agent(self, batch: PackedBatch) -> tuple[int, int]:
        """Check that the agent of an empty batch has registered GPUs, now or in the batch's hour.
        Having GPUs now is enough, because an agent may sign empty batches before it is registered,
        and deliver them afterwards."""
        for epoch in (epoch_at_ms(self._clock.now_ms()), epoch_at_ms(batch.through_ms)):
            roster = await self._roster(batch.cluster_id, epoch)
            if own := roster.gpu_ids(batch.account):
                return len(own), len(roster)
        raise WrongAgent(WrongAgent.ANY_GPU, batch.agent, f"cluster {batch.cluster_id}'s agents")

    async def _roster(self, cluster_id: ClusterId, epoch: Epoch) -> Roster:
        key = (cluster_id, epoch)
        if key not in self._rosters:
            self._rosters[key] = await self._manifests.roster(cluster_id, epoch)
        return self._rosters[key]
