"""The samples behind a report under rules versions 1 and 2. There, a proposal lists every batch,
and all samples form one Merkle tree without shards. That scales to about 10,000 GPUs."""

import asyncio
from collections import OrderedDict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.base.concurrency import map_concurrently
from rackstream.base.store.samples.batches import BatchStore
from rackstream.domain.errors import (
    InvalidInput,
    NotFound,
    ProposalRefused,
    RackstreamError,
    Unavailable,
)
from rackstream.domain.leases.delivery import available_ms_by_gpu
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.figures import LOOKBACK_MS, epoch_figures
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.packed_batches import unpack_batches
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.telemetry.rules import Rules, RuleSchedule
from rackstream.domain.telemetry.samples import SampleSet
from rackstream.domain.types import ClusterId, Digest, Epoch, GpuId
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.peers.client import MAX_CLUSTERS_ASKED, Peer
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal
from rackstream.oracle.server.samples.epoch_batches import deadline_ms
from rackstream.oracle.server.samples.evidence import PARALLEL, GpuSamples
from rackstream.oracle.server.samples.ingest import Accepted, Ingest
from rackstream.oracle.server.samples.manifests import Manifests

_log = structlog.get_logger(__name__)

# The result cache holds up to this many samples, and always the newest result.
_MAX_KEPT_SAMPLES: Final = 200_000
_MAX_KEPT: Final = 256

# Parallel requests to one peer.
_PARALLEL_DOWNLOADS: Final = 8

_Key = tuple[ClusterId, Epoch, frozenset[Digest], int]
"""A cache key. It includes the GPU count, which changes if a manifest arrives late."""


@dataclass(frozen=True, slots=True)
class _Computed:
    samples: SampleSet
    report: ClusterReport


@dataclass(kw_only=True, eq=False, repr=False)
class ListedEvidence:
    """Computes metrics under rules 1 and 2, where a proposal lists every batch. Results are cached,
    because the same batches always give the same result."""

    watch: ChainWatch
    manifests: Manifests
    store: BatchStore
    ingest: Ingest
    schedule: RuleSchedule

    def __post_init__(self) -> None:
        self._kept: OrderedDict[_Key, _Computed] = OrderedDict()
        self._turns: dict[ClusterId, asyncio.Lock] = {}

    async def inventory(
        self, clusters: Collection[ClusterId], epoch: Epoch
    ) -> dict[ClusterId, list[Digest]]:
        """List, by cluster, the ids of the batches that this reporter holds for the epoch."""
        start_ms, end_ms = epoch_window_ms(epoch)
        held: dict[ClusterId, list[Digest]] = {cluster_id: [] for cluster_id in clusters}
        for batch in await self.store.list_window(clusters, start_ms - LOOKBACK_MS, end_ms):
            held[batch.cluster_id].append(batch.id)
        return held

    async def compute(
        self, clusters: Collection[ClusterId], epoch: Epoch, peers: Sequence[Peer]
    ) -> list[ClusterProposal]:
        listed = await asyncio.gather(*(_batches_of(peer, clusters, epoch) for peer in peers))
        for peer, ids in zip(peers, listed, strict=True):
            await self._fetch(ids, [peer])
        held = await self.inventory(clusters, epoch)

        async def part(cluster_id: ClusterId) -> ClusterProposal:
            ids = tuple(sorted(held[cluster_id]))
            return ClusterProposal(ids, (await self._computed(cluster_id, epoch, ids)).report)

        return await map_concurrently(part, sorted(clusters), PARALLEL)

    async def receive(self, proposal: Proposal, peers: Sequence[Peer]) -> None:
        await self._check_nothing_omitted(proposal)
        listed = [batch_id for cluster in proposal.clusters for batch_id in cluster.batch_ids]
        lacking = set(await self._fetch(listed, peers))
        for cluster in proposal.clusters:
            absent = [batch_id for batch_id in cluster.batch_ids if batch_id in lacking]
            if absent:
                raise ProposalRefused(
                    "unknown-batch",
                    f"cluster {cluster.cluster_id}: this reporter cannot get {len(absent)} of the"
                    f" sample batches that the proposed report uses; the first is"
                    f" {to_hex(absent[0])}",
                    value=[to_hex(batch_id) for batch_id in absent[:100]],
                    is_passing=True,
                )

    async def recompute(
        self, epoch: Epoch, part: ClusterProposal, peers: Sequence[Peer], *, is_final: bool
    ) -> ClusterReport:
        # For a proposal, `receive` has checked and downloaded the batches.
        if is_final:
            await self._fetch(part.batch_ids, peers)
        return (await self._computed(part.cluster_id, epoch, part.batch_ids)).report

    async def batch_ids(self, epoch: Epoch, part: ClusterProposal) -> Sequence[Digest]:
        return part.batch_ids

    async def samples(self, epoch: Epoch, part: ClusterProposal, gpu_id: GpuId) -> GpuSamples:
        found = (await self._computed(part.cluster_id, epoch, part.batch_ids)).samples
        return GpuSamples([sample for sample in found.samples if sample.gpu == gpu_id], found.proof)

    async def available_ms(
        self, epoch: Epoch, part: ClusterProposal, gpu_ids: Collection[GpuId]
    ) -> Mapping[GpuId, int]:
        found = (await self._computed(part.cluster_id, epoch, part.batch_ids)).samples
        return await asyncio.to_thread(
            available_ms_by_gpu,
            await self.manifests.at(part.cluster_id, epoch),
            epoch,
            (sample for sample in found.samples if sample.gpu in gpu_ids),
            self.schedule.rules_at(epoch).measure_gpu,
        )

    async def _check_nothing_omitted(self, proposal: Proposal) -> None:
        start_ms, end_ms = epoch_window_ms(proposal.epoch)
        listed = {part.cluster_id: frozenset(part.batch_ids) for part in proposal.clusters}
        left_out: dict[ClusterId, list[Digest]] = {cluster_id: [] for cluster_id in listed}
        for batch in await self.store.with_samples(listed, start_ms - LOOKBACK_MS, end_ms):
            is_in_time = batch.received_at_ms < deadline_ms(proposal.epoch)
            if is_in_time and batch.id not in listed[batch.cluster_id]:
                left_out[batch.cluster_id].append(batch.id)
        for cluster_id, ids in left_out.items():
            if ids:
                raise ProposalRefused(
                    "omitted",
                    f"cluster {cluster_id}: the proposed report leaves out {len(ids)} of the"
                    f" sample batches that this reporter has; the first is {to_hex(ids[0])}",
                    value=[to_hex(batch_id) for batch_id in ids[:100]],
                    limit=len(listed[cluster_id]),
                )

    async def _fetch(self, ids: Collection[Digest], peers: Sequence[Peer]) -> list[Digest]:
        """Download missing batches, trying the peers in turn. Returns the ids for which no peer
        sent a valid batch. A dishonest peer can list ids of batches that do not exist."""
        missing = await self.store.missing(ids) if ids else []
        for peer in peers:
            limit = asyncio.Semaphore(_PARALLEL_DOWNLOADS)
            downloads = (self._fetch_one(batch_id, peer, limit) for batch_id in missing)
            results = zip(missing, await asyncio.gather(*downloads), strict=True)
            missing = [batch_id for batch_id, is_fetched in results if not is_fetched]
        return missing

    async def _fetch_one(self, batch_id: Digest, peer: Peer, limit: asyncio.Semaphore) -> bool:
        try:
            async with limit:
                body = await peer.batch(batch_id)
            (outcome,) = await self.ingest.accept_from_peer([body])
        except RackstreamError as error:
            outcome = error
        if isinstance(outcome, Accepted):
            return outcome.id == batch_id
        _log.warning(
            "batch not fetched", batch=to_hex(batch_id), peer=peer.address, error=outcome.message
        )
        return False

    async def _computed(
        self, cluster_id: ClusterId, epoch: Epoch, batch_ids: Collection[Digest]
    ) -> _Computed:
        gpus = len(await self.manifests.roster(cluster_id, epoch))
        unique_ids = frozenset(batch_ids)
        key = (cluster_id, epoch, unique_ids, gpus)
        async with self._turns.setdefault(cluster_id, asyncio.Lock()):
            if key not in self._kept:
                self._kept[key] = await self._compute(cluster_id, epoch, unique_ids)
            self._kept.move_to_end(key)
            while len(self._kept) > 1 and self._is_cache_too_large():
                self._kept.popitem(last=False)
            return self._kept[key]

    def _is_cache_too_large(self) -> bool:
        samples = sum(len(kept.samples) for kept in self._kept.values())
        return len(self._kept) > _MAX_KEPT or samples > _MAX_KEPT_SAMPLES

    async def _compute(
        self, cluster_id: ClusterId, epoch: Epoch, batch_ids: Collection[Digest]
    ) -> _Computed:
        spec = await self.watch.spec(cluster_id, epoch)
        gpus = await self.manifests.at(cluster_id, epoch)
        batches = await self.store.packed(batch_ids)
        if len(batches) < len(batch_ids):
            raise NotFound(
                f"cannot compute the report of cluster {cluster_id} for epoch {epoch}: this"
                f" reporter lacks {len(batch_ids) - len(batches)} of its sample batches",
                value=len(batches),
                limit=len(batch_ids),
            )
        rules = self.schedule.rules_at(epoch)
        packed = b"".join(batches.values())
        return await asyncio.to_thread(
            _compute, rules, gpus, epoch, packed, spec.gpu_max_power_watts
        )


async def _batches_of(peer: Peer, clusters: Collection[ClusterId], epoch: Epoch) -> list[Digest]:
    """Request the ids of the peer's batches. Stop at the first failed request: waiting for several
    timeouts would take longer than a round of proposals."""
    ids: list[Digest] = []
    ordered = sorted(clusters)
    try:
        for at in range(0, len(ordered), MAX_CLUSTERS_ASKED):
            ids += await peer.batch_ids(ordered[at : at + MAX_CLUSTERS_ASKED], epoch)
    except (Unavailable, InvalidInput) as error:
        _log.info("batch list not received", peer=peer.address, reason=error.message)
    return ids


def _compute(rules: Rules, gpus: GpuSet, epoch: Epoch, packed: bytes, max_watts: int) -> _Computed:
    batches = (found.signed.batch for found in unpack_batches(packed))
    own_batches = (batch for batch in batches if batch.cluster_id == gpus.cluster_id)
    samples = SampleSet(
        (sample for batch in own_batches for sample in batch.samples),
        *epoch_window_ms(epoch),
    )
    figures = epoch_figures(
        gpus, epoch, samples.samples, max_watts=max_watts, gpu_rule=rules.measure_gpu
    )
    return _Computed(samples, ClusterReport(figures, samples.root))
