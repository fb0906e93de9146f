"""Compares reporters' samples by the shard roots in a proposal (since version 3 of the rules).

If two reporters have the same roots, they exchange no samples. If a shard's root differs:

1. Ask the peer which batches it used. It lists each batch by the Merkle root of its samples.
2. Download the missing batches in bulk, and validate them as if they came from an agent.
3. Recompute the shard. The reporter that proposes the report uses all batches. A reporter that
   validates it uses the proposer's batches, plus its own that arrived in time. If the roots still
   differ, it refuses to sign.

In an attested cluster, reporters exchange the chips' proofs in the same way.
"""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from struct import iter_unpack
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.base.concurrency import map_concurrently
from rackstream.base.store.samples.closed_shards import ClosedShardStore, Part
from rackstream.domain.errors import InvalidInput, NotFound, ProposalRefused, Unavailable
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_end, epoch_window_ms
from rackstream.domain.telemetry.figures import LOOKBACK_MS, floor_figures
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.sample_tree import NodeTree, cluster_root
from rackstream.domain.telemetry.samples import canonical_samples
from rackstream.domain.telemetry.shards import Selection, split_roots
from rackstream.domain.types import ZERO_DIGEST, ClusterId, Digest, Epoch, GpuId
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.peers.client import MAX_BATCHES_ASKED, MAX_CLUSTERS_ASKED, Peer
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal
from rackstream.oracle.server.proofs.admissions import Admissions
from rackstream.oracle.server.samples.archived_batches import ArchivedBatches
from rackstream.oracle.server.samples.epoch_batches import EpochBatches, deadline_ms
from rackstream.oracle.server.samples.evidence import PARALLEL, GpuSamples
from rackstream.oracle.server.samples.ingest import Accepted, Ingest
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.oracle.server.samples.proof_exchange import ProofExchange
from rackstream.oracle.server.samples.shard_closer import ShardCloser, ShardSums
from rackstream.oracle.server.samples.workers import LARGE_GPUS

_log = structlog.get_logger(__name__)

# Shards that are compared with one peer at the same time.
_PARALLEL_SHARDS: Final = 4


@dataclass(kw_only=True, eq=False, repr=False)
class ShardedEvidence:
    """Computes metrics under rules 3 and later, where reporters compare shard roots and exchange
    only the batches of shards that differ."""

    watch: ChainWatch
    clock: Clock
    manifests: Manifests
    closer: ShardCloser
    epoch_batches: EpochBatches
    batches: ArchivedBatches
    store: ClosedShardStore
    ingest: Ingest
    admissions: Admissions
    proofs: ProofExchange

    def __post_init__(self) -> None:
        # A proposer asks again while this reporter still works on its first request.
        self._turns: dict[ClusterId, asyncio.Lock] = {}
        self._recomputed: dict[ClusterId, tuple[Epoch, ClusterProposal]] = {}

    async def compute(
        self, clusters: Collection[ClusterId], epoch: Epoch, peers: Sequence[Peer]
    ) -> list[ClusterProposal]:
        async def close(cluster_id: ClusterId) -> dict[int, ShardSums]:
            return await self.closer.own(cluster_id, epoch)

        ordered = sorted(clusters)
        closed = await map_concurrently(close, ordered, PARALLEL)
        own = dict(zip(ordered, closed, strict=True))
        listed = await asyncio.gather(*(_roots_of(peer, ordered, epoch) for peer in peers))
        for peer, theirs in zip(peers, listed, strict=True):
            for cluster_id in own.keys() & theirs.keys():
                if differing := _differing(own[cluster_id], theirs[cluster_id]):
                    with suppress(ProposalRefused):
                        await self._download(
                            cluster_id, epoch, own=own[cluster_id], roots=differing, peers=[peer]
                        )
                    own[cluster_id] = await close(cluster_id)
        return [await self._part(cluster_id, epoch, own[cluster_id]) for cluster_id in ordered]

    async def due_roots(
        self, clusters: Collection[ClusterId], epoch: Epoch
    ) -> dict[ClusterId, dict[int, Digest]]:
        """Compute the shard roots that a peer requests. Only clusters whose report for `epoch` is
        due are included, so that peers cannot trigger arbitrary work."""
        snapshot = self.watch.current()
        is_behind = any(snapshot.next_epochs.get(cluster, epoch) < epoch for cluster in clusters)
        if is_behind or self.clock.now() < epoch_end(epoch):
            snapshot = await self.watch.refresh()
        found = {}
        for cluster_id in sorted(clusters):
            is_next = snapshot.next_epochs.get(cluster_id) == epoch
            if is_next and self.clock.now() >= epoch_end(epoch):
                with suppress(GpuSetUnknown):
                    found[cluster_id] = _listed_roots(await self.closer.own(cluster_id, epoch))
        return found

    async def receive(self, proposal: Proposal, peers: Sequence[Peer]) -> None:
        epoch = proposal.epoch
        if self.epoch_batches.is_past_deadline(epoch):
            return
        clusters = [part.cluster_id for part in proposal.clusters]
        undeclared = await self.epoch_batches.undeclared(clusters, epoch)
        for cluster_id, agents in undeclared.items():
            shards = sorted({agent[0] for agent in agents})
            for peer in peers:
                # If no peer answers, the validator refuses the proposal with `not-closed`.
                with suppress(Unavailable):
                    for shard in shards:
                        bodies = await peer.declarations(cluster_id, epoch, shard)
                        await self.ingest.accept_from_peer(bodies)

    async def recompute(
        self, epoch: Epoch, part: ClusterProposal, peers: Sequence[Peer], *, is_final: bool
    ) -> ClusterReport:
        cluster_id = part.cluster_id
        async with self._turns.setdefault(cluster_id, asyncio.Lock()):
            if self._recomputed.get(cluster_id) == (epoch, part):
                return part.report
            shards = await self.closer.own(cluster_id, epoch)
            if differing := _differing(shards, dict(part.shard_roots)):
                named = await self._download(
                    cluster_id, epoch, own=shards, roots=differing, peers=peers
                )
                before_ms = 0 if is_final else deadline_ms(epoch)
                selections = {
                    shard: replace(selection, received_before_ms=before_ms)
                    for shard, selection in named.items()
                }
                shards |= await self.closer.selected(cluster_id, epoch, selections)
                for shard, root in differing.items():
                    if shards[shard].root != root:
                        await self._check_omitted(
                            cluster_id, epoch, shard, computed=shards[shard], named=named
                        )
            computed = await self._part(cluster_id, epoch, shards)
            if computed.report == part.report and computed.shard_roots != part.shard_roots:
                raise ProposalRefused(
                    "differs",
                    f"cluster {cluster_id}: the proposed report's shardRoots do not match its"
                    f" sampleRoot",
                )
            if computed == part:
                self._recomputed[cluster_id] = (epoch, part)
            return computed.report

    async def batch_ids(self, epoch: Epoch, part: ClusterProposal) -> Sequence[Digest] | None:
        if len(await self.manifests.roster(part.cluster_id, epoch)) > LARGE_GPUS:
            return None
        if await self.batches.is_removed(part.cluster_id, epoch):
            return None
        # A batch that was stored without a sample root is always listed.
        used: set[Digest | None] = {None}
        for shard, _ in part.shard_roots:
            used.update(split_roots(await self._stored("batch_roots", epoch, part, shard=shard)))
        start_ms, end_ms = epoch_window_ms(epoch)
        held = await self.batches.with_samples([part.cluster_id], start_ms - LOOKBACK_MS, end_ms)
        return sorted(batch.id for batch in held if batch.samples_root in used)

    async def samples(self, epoch: Epoch, part: ClusterProposal, gpu_id: GpuId) -> GpuSamples:
        roster = await self.manifests.roster(part.cluster_id, epoch)
        gpu = roster.find(gpu_id)
        shard_roots = dict(part.shard_roots)
        if gpu is None or gpu.agent[0] not in shard_roots:
            return GpuSamples((), lambda _: ())
        shard = gpu.agent[0]
        selection = Selection(
            await self._stored("batch_roots", epoch, part, shard=shard),
            proof_ids=await self._stored("proof_ids", epoch, part, shard=shard),
        )
        node_roots = split_roots(await self._stored("node_roots", epoch, part, shard=shard))
        found = await self.closer.samples(part.cluster_id, epoch, gpu.agent, selection)
        agent_gpus = set(roster.shard(shard).gpu_ids(gpu.agent))
        agent_samples = (sample for sample in found if sample.gpu in agent_gpus)
        counted = canonical_samples(agent_samples, *epoch_window_ms(epoch))
        tree = await asyncio.to_thread(NodeTree, counted)
        return GpuSamples(
            [sample for sample in counted if sample.gpu == gpu_id],
            lambda sample: tree.proof(sample, node_roots, shard_roots.values()),
        )

    async def available_ms(
        self, epoch: Epoch, part: ClusterProposal, gpu_ids: Collection[GpuId]
    ) -> Mapping[GpuId, int]:
        roster = await self.manifests.roster(part.cluster_id, epoch)
        found: dict[GpuId, int] = {}
        for shard, _ in part.shard_roots:
            stored = await self._stored("available_ms", epoch, part, shard=shard)
            found |= _times_by_gpu(roster.shard(shard), stored, gpu_ids)
        return found

    async def _part(
        self, cluster_id: ClusterId, epoch: Epoch, shards: Mapping[int, ShardSums]
    ) -> ClusterProposal:
        max_watts = (await self.watch.spec(cluster_id, epoch)).gpu_max_power_watts
        measured = await self.closer.add_up(cluster_id, epoch, shards.values())
        roots = _listed_roots(shards)
        report = ClusterReport(
            floor_figures(cluster_id, measured, max_watts), cluster_root(roots.values())
        )
        return ClusterProposal((), report, tuple(sorted(roots.items())))

    async def _download(
        self,
        cluster_id: ClusterId,
        epoch: Epoch,
        own: Mapping[int, ShardSums],
        roots: Mapping[int, Digest],
        peers: Sequence[Peer],
    ) -> dict[int, Selection]:
        """Download the batches and proofs from which `peers[0]` computed the shard `roots`.

        Returns each shard's batches and proofs. Raises ProposalRefused if a download fails.
        """
        # The peer may know of an older claim, even if this reporter once computed the same root.
        needs_proofs = bool(peers) and await self.admissions.are_needed(cluster_id, epoch)

        async def download(shard: int) -> Selection:
            root = roots[shard]
            key = (cluster_id, epoch, shard, root)
            if not needs_proofs:
                if root == ZERO_DIGEST:
                    return Selection(b"")
                known = await self.store.part("batch_roots", *key)
                if known is not None:
                    known_proofs = await self.store.part("proof_ids", *key)
                    return Selection(known, proof_ids=known_proofs or b"")
            try:
                if not peers:
                    raise Unavailable(
                        "cannot download samples from the reporter that proposed the report: its"
                        " URL is unknown"
                    )
                peer = peers[0]
                proof_ids = await self.proofs.download(*key, peer) if needs_proofs else b""
                named = b"" if root == ZERO_DIGEST else await peer.batch_roots(*key)
                held = await self.store.part(
                    "batch_roots", cluster_id, epoch, shard=shard, root=own[shard].root
                )
                await self._fetch(
                    cluster_id, epoch, shard, missing=_roots_not_in(named, held), peer=peer
                )
            except (Unavailable, InvalidInput) as error:
                _log.warning(
                    "shard not fetched", cluster=cluster_id, shard=shard, error=error.message
                )
                raise ProposalRefused(
                    "unknown-batch",
                    f"cluster {cluster_id}: the proposed report's sample batches for shard"
                    f" {shard} are not available:"
                    f" {error.message}",
                    value=to_hex(root),
                    is_passing=True,
                ) from error
            return Selection(named, proof_ids=proof_ids)

        selections = await map_concurrently(download, roots, _PARALLEL_SHARDS)
        return dict(zip(roots, selections, strict=True))

    async def _fetch(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, missing: set[Digest], peer: Peer
    ) -> None:
        """Download and store the batches whose roots are in `missing`. Raises Unavailable."""
        while missing:
            wanted = sorted(missing)[:MAX_BATCHES_ASKED]
            bodies = await peer.shard_batches(cluster_id, epoch, shard, wanted)
            outcomes = await self.ingest.accept_from_peer(bodies)
            delivered = set()
            errors = []
            for outcome in outcomes:
                if isinstance(outcome, Accepted):
                    delivered.add(outcome.batch.samples_root)
                else:
                    errors.append(outcome.message)
            if delivered.isdisjoint(wanted):
                reason = errors[0] if errors else f"{len(missing)} batches were not delivered"
                raise Unavailable(reason)
            missing -= delivered

    async def _check_omitted(
        self,
        cluster_id: ClusterId,
        epoch: Epoch,
        shard: int,
        computed: ShardSums,
        named: Mapping[int, Selection],
    ) -> None:
        """Refuse a proposal that lacks a proof or batch which this reporter used for the shard."""
        kinds: Sequence[tuple[Part, bytes, str, str]] = (
            ("proof_ids", named[shard].proof_ids, "proofs", "id"),
            ("batch_roots", named[shard].roots, "batches", "Merkle root"),
        )
        for part, listed, what, name in kinds:
            used = await self.store.part(part, cluster_id, epoch, shard=shard, root=computed.root)
            omitted = sorted(_roots_not_in(used, listed))
            if omitted:
                raise ProposalRefused(
                    "omitted",
                    f"the proposed report leaves out {len(omitted)} of the"
                    f" {what} that this reporter has for cluster {cluster_id}, shard {shard}."
                    f" The {name} of the first is {to_hex(omitted[0])}",
                    value=[to_hex(root) for root in omitted[:100]],
                )

    async def _stored(self, name: Part, epoch: Epoch, part: ClusterProposal, shard: int) -> bytes:
        root = dict(part.shard_roots)[shard]
        found = await self.store.part(name, part.cluster_id, epoch, shard=shard, root=root)
        if found is None:
            raise NotFound(
                f"this reporter lacks the samples of shard {shard} of cluster {part.cluster_id}"
                f" in epoch {epoch}",
                value=to_hex(root),
            )
        return found


def _roots_not_in(roots: bytes | None, others: bytes | None) -> set[Digest]:
    """Subtract one list of concatenated 32-byte values from another. None is an empty list."""
    return set(split_roots(roots or b"")).difference(split_roots(others or b""))


def _listed_roots(shards: Mapping[int, ShardSums]) -> dict[int, Digest]:
    return {shard: sums.root for shard, sums in shards.items() if sums.root != ZERO_DIGEST}


def _differing(own: Mapping[int, ShardSums], roots: Mapping[int, Digest]) -> dict[int, Digest]:
    """Return the peer's shard roots that differ from this reporter's roots."""
    theirs = {shard: roots.get(shard, ZERO_DIGEST) for shard in own}
    return {shard: root for shard, root in theirs.items() if root != own[shard].root}


def _times_by_gpu(gpus: Roster, available_ms: bytes, wanted: Collection[GpuId]) -> dict[GpuId, int]:
    times = iter_unpack("<I", available_ms)
    return {gpu.gpu_id: ms for gpu, (ms,) in zip(gpus, times, strict=True) if gpu.gpu_id in wanted}


async def _roots_of(
    peer: Peer, clusters: Sequence[ClusterId], epoch: Epoch
) -> dict[ClusterId, dict[int, Digest]]:
    """Request the peer's shard roots. Stop at the first failure, because several timeouts would
    take longer than the round."""
    roots: dict[ClusterId, dict[int, Digest]] = {}
    try:
        for at in range(0, len(clusters), MAX_CLUSTERS_ASKED):
            roots |= await peer.shard_roots(clusters[at : at + MAX_CLUSTERS_ASKED], epoch)
    except (Unavailable, InvalidInput) as error:
        _log.info("shard roots not received", peer=peer.address, reason=error.message)
    return roots
