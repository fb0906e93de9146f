"""Computes ("closes") the shards of a cluster's epoch from stored batches, and stores the results.

1. Count each shard's stored samples and proofs. If the counts are unchanged, reuse its last result.
2. Load the changed shards in jobs of about 4,096 GPUs. For a GPU that has moved to another agent,
   also load the former agent's batches from the 300 s before the epoch.
3. Run `shard_close` on each job in a worker. It leaves out GPUs that lack a required chip proof.
4. Store each shard's result under its Merkle root, and store the cluster's sums.

Requests for the same epoch run one at a time, so that a retry reuses the first request's results.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final, NamedTuple

from rackstream.base.concurrency import map_concurrently
from rackstream.base.store.samples.batches import BatchStore
from rackstream.base.store.samples.closed_shards import ClosedShardStore
from rackstream.domain.attestation.admission import Admission
from rackstream.domain.telemetry import shard_jobs
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.figures import LOOKBACK_MS, Measured, total
from rackstream.domain.telemetry.roster import SHARDS, Roster
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.telemetry.shards import PERIODS, Selection, StoredBatches
from rackstream.domain.types import ClusterId, Digest, Epoch
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.proofs.admissions import Admissions
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.oracle.server.samples.workers import LARGE_GPUS, PROCESSES, Workers

# The cache holds one epoch's results for each cluster, and this many more.
_MAX_KEPT: Final = 16


class ShardSums(NamedTuple):
    """A shard's Merkle root, and its metrics for each five-minute period."""

    root: Digest
    periods: Sequence[Measured]


@dataclass(slots=True)
class _Hour:
    """Cached state for computing one cluster's epoch. `own` has each shard's last result.
    `counts` has its numbers of samples and proofs at that time. If they change, it is recomputed.
    """

    cluster_id: ClusterId
    epoch: Epoch
    gpus: Roster
    former_shards: Mapping[int, Sequence[int]] = field(default_factory=dict)
    knows_former: bool = False
    own: dict[int, ShardSums] = field(default_factory=dict)
    counts: dict[int, Sequence[int]] = field(default_factory=dict)
    stored_sums: Sequence[Measured] = ()
    turn: asyncio.Lock = field(default_factory=asyncio.Lock)


def jobs_of(shards: Sequence[int], gpus: int) -> Iterator[Sequence[int]]:
    """Divide `shards` into jobs of about LARGE_GPUS GPUs. `gpus` is the cluster's GPU count."""
    size = max(1, SHARDS * LARGE_GPUS // max(gpus, 1))
    return (shards[at : at + size] for at in range(0, len(shards), size))


@dataclass(kw_only=True, eq=False, repr=False)
class ShardCloser:
    """Computes ("closes") each shard's metrics and Merkle root from the stored batches. All methods
    raise UnknownCluster, GpuSetUnknown or Unavailable."""

    manifests: Manifests
    batches: BatchStore
    store: ClosedShardStore
    schedule: RuleSchedule
    workers: Workers
    admissions: Admissions

    def __post_init__(self) -> None:
        self._hours: OrderedDict[tuple[ClusterId, Epoch], _Hour] = OrderedDict()
        # Anybody can ask for batches and proofs. Serve one at a time, to leave room for reports.
        self._serving = asyncio.Lock()

    async def own(self, cluster_id: ClusterId, epoch: Epoch) -> dict[int, ShardSums]:
        """Compute every shard's root and sums from all stored batches, using a cache."""
        hour = await self._hour(cluster_id, epoch)
        start_ms, end_ms = epoch_window_ms(epoch)
        async with hour.turn:
            counts = await self.batches.counts(cluster_id, start_ms - LOOKBACK_MS, end_ms)
            proofs = await self.admissions.fingerprints(cluster_id, epoch)
            stale = {}
            for shard in hour.gpus.shards:
                sources = (shard, *hour.former_shards.get(shard, ()))
                shard_counts = [counts.get(source, 0) for source in sources] + proofs(shard)
                if hour.counts.get(shard) != shard_counts:
                    stale[shard] = shard_counts
            hour.own.update(await self._close(hour, dict.fromkeys(stale)))
            hour.counts.update(stale)
            return dict(sorted(hour.own.items()))

    async def selected(
        self, cluster_id: ClusterId, epoch: Epoch, selections: Mapping[int, Selection]
    ) -> dict[int, ShardSums]:
        """Compute the given shards' roots and sums, using only the selected batches."""
        return await self._close(await self._hour(cluster_id, epoch), selections)

    async def add_up(
        self, cluster_id: ClusterId, epoch: Epoch, shards: Collection[ShardSums]
    ) -> Measured:
        """Add up the shards' sums, store them as the epoch's metrics, and return the total."""
        hour = await self._hour(cluster_id, epoch)
        periods = [total(shard.periods[number] for shard in shards) for number in range(PERIODS)]
        if periods != hour.stored_sums:
            await self.store.set_sums(cluster_id, epoch, periods)
            hour.stored_sums = periods
        return total(periods)

    async def stored(self, cluster_id: ClusterId, epoch: Epoch, shard: int) -> StoredBatches:
        """Load all stored batches that may hold a shard's samples for the epoch."""
        (stored,) = await self._load(await self._hour(cluster_id, epoch), [shard])
        return stored

    async def batch_lines(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, selection: Selection
    ) -> bytes:
        """Return a shard's selected batches as signed JSON, one batch per line."""
        hour = await self._hour(cluster_id, epoch)
        async with self._serving:
            (stored,) = await self._load(hour, [shard])
            return await self.workers.run(
                len(hour.gpus), shard_jobs.selected_json, stored, selection
            )

    async def samples(
        self, cluster_id: ClusterId, epoch: Epoch, agent: bytes, selection: Selection
    ) -> list[Sample]:
        """Load the samples of this agent's GPUs from the selected batches. Omit unproven GPUs."""
        shard = agent[0]
        hour = await self._hour(cluster_id, epoch)
        async with self._serving:
            (stored,) = await self._load(hour, [shard])
            gpu_ids = hour.gpus.shard(shard).gpu_ids(agent)
            work = shard_jobs.selected_samples
            found = await self.workers.run(len(hour.gpus), work, stored, selection, gpu_ids)
            admission = await self._admit(hour, shard, selection)
        if admission is None:
            return found
        return [sample for sample in found if sample.gpu in admission.admitted]

    async def _admit(
        self, hour: _Hour, shard: int, selection: Selection | None
    ) -> Admission | None:
        return await self.admissions.admit_shard(
            hour.cluster_id, hour.epoch, hour.gpus, shard=shard, selection=selection
        )

    async def _close(
        self, hour: _Hour, selections: Mapping[int, Selection | None]
    ) -> dict[int, ShardSums]:
        """Compute and store the given shards. A selection of None means all stored batches."""
        jobs = jobs_of(sorted(selections), len(hour.gpus))
        close = partial(self._close_job, hour, selections)
        # Run more jobs than there are threads, so that loading and computing overlap.
        done = await map_concurrently(close, jobs, PROCESSES + 1)
        return {shard: sums for job in done for shard, sums in job.items()}

    async def _close_job(
        self, hour: _Hour, selections: Mapping[int, Selection | None], shards: Sequence[int]
    ) -> dict[int, ShardSums]:
        admissions = [await self._admit(hour, shard, selections[shard]) for shard in shards]
        batches = await self._load(hour, shards, signed=False)
        work = []
        for shard, stored, admission in zip(shards, batches, admissions, strict=True):
            admitted = admission.admitted if admission else None
            work.append((hour.gpus.shard(shard), stored, selections[shard], admitted))
        xids = self.schedule.rules_at(hour.epoch).draining_xids
        results = await self.workers.run_on_arrays(shard_jobs.close_shards, work, hour.epoch, xids)
        closed = {}
        for shard, result, admission in zip(shards, results, admissions, strict=True):
            proof_ids = sorted(admission.proof_ids) if admission else []
            closed[shard] = replace(result, proof_ids=b"".join(proof_ids))
        await self.store.add(hour.cluster_id, hour.epoch, closed)
        return {shard: ShardSums(result.root, result.periods) for shard, result in closed.items()}

    async def _load(
        self, hour: _Hour, shards: Sequence[int], *, signed: bool = True
    ) -> list[StoredBatches]:
        """Load each shard's batches, plus the lookback from shards that its GPUs have left."""
        start_ms, end_ms = epoch_window_ms(hour.epoch)
        from_ms = start_ms - LOOKBACK_MS
        read = partial(self.batches.read_shards, hour.cluster_id, signed=signed)
        found = await read(shards, from_ms, end_ms)
        for shard in shards:
            if former := hour.former_shards.get(shard):
                earlier = await read(former, from_ms, start_ms)
                parts = [*earlier.values(), found[shard]]
                found[shard] = StoredBatches(
                    [block for part in parts for block in part.blocks],
                    b"".join(part.packed for part in parts),
                )
        return [found[shard] for shard in shards]

    async def _hour(self, cluster_id: ClusterId, epoch: Epoch) -> _Hour:
        key = (cluster_id, epoch)
        gpus = await self.manifests.roster(cluster_id, epoch)
        hour = self._hours.get(key)
        # A manifest that was treated as lost can still arrive.
        if hour is None or len(hour.gpus) != len(gpus):
            hour = self._hours[key] = _Hour(cluster_id, epoch, gpus)
        self._hours.move_to_end(key)
        if not hour.knows_former:
            # Without the earlier manifest, no batch of that epoch is stored. It may still arrive.
            with suppress(GpuSetUnknown):
                earlier = await self.manifests.roster(cluster_id, Epoch(max(epoch - 1, 0)))
                if earlier is not gpus:
                    hour.former_shards = await asyncio.to_thread(gpus.former_shards, earlier)
                hour.knows_former = True
        clusters = {cluster for cluster, _ in self._hours}
        if len(self._hours) > _MAX_KEPT + len(clusters):
            self._hours.popitem(last=False)
        return hour
