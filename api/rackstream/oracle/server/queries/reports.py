"""Answers queries about clusters and reports, from the chain and the database."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.base.clock import Clock
from rackstream.base.store.agreements import AgreementStore
from rackstream.base.store.posted_reports import CountedEpoch, PostedReport, ReportStore
from rackstream.base.store.samples.batches import BatchStore
from rackstream.base.store.samples.modelled_hours import ModelledHourStore
from rackstream.chain.contracts.symbols import ClusterNames, read_symbols
from rackstream.chain.views import Cluster, ClusterSpec, MeterReading
from rackstream.domain.errors import ChainUnavailable, NotFound, ReportNotFound
from rackstream.domain.signing.codec import gpu_id_of, parse_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.telemetry.epochs import epoch_at, epoch_window_ms
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.telemetry.sequences import Progress
from rackstream.domain.types import UINT32_MAX, Address, ClusterId, Digest, Epoch, GpuId, Signature
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.onchain.chain_watch import IS_MEASURED, ChainWatch
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal, restore
from rackstream.oracle.server.samples.evidence import EvidenceOf
from rackstream.oracle.server.samples.manifests import Manifests


@dataclass(frozen=True, slots=True)
class ClusterOverview:
    """A cluster at the newest block. `next_epoch` is None while it is not measured."""

    cluster_id: ClusterId
    cluster: Cluster
    spec: ClusterSpec
    next_epoch: Epoch | None
    last_counted: CountedEpoch | None


@dataclass(frozen=True, slots=True)
class ClusterDetail:
    """A cluster's overview with its meters and each agent's progress. `gpus` is the number of GPUs,
    or None if the manifest is unknown."""

    overview: ClusterOverview
    reading: MeterReading
    is_stale: bool
    is_disputed: bool
    gpus: int | None
    agents: dict[Address, Progress]


@dataclass(frozen=True, slots=True)
class SampleProof:
    """Proves that a sample is in the set from which a cluster's metrics were computed."""

    sample: Sample
    root: Digest
    proof: Sequence[Digest]


@dataclass(frozen=True, slots=True)
class ClusterReportDetail:
    """One cluster's part of a report on chain.

    Attributes:
        counted: The metrics that the contract uses for the epoch.
        bound: The metrics as signed in the report's Merkle tree, packed. They differ from `counted`
            if the energy was reported too late, or if a dispute changed the metrics.
        signatures: None if another contract posted the report.
        part: The cluster's batches and sample root; None while this reporter does not know them,
            or if the cluster is not in the tree.
        leaf_proof: None if `part` is None.
        batch_ids: None if `part` is None, or if the cluster is large.
    """

    counted: CountedEpoch
    posted: PostedReport
    bound: int | None
    signatures: list[tuple[Address, Signature]] | None
    part: ClusterProposal | None
    leaf_proof: Sequence[Digest] | None
    batch_ids: Sequence[Digest] | None


@dataclass(kw_only=True, eq=False, repr=False)
class ReportQueries:
    """Answers the API's queries about clusters, posted reports and sample proofs. `report_domain`
    comes from `oracle_domain`."""

    watch: ChainWatch
    clock: Clock
    manifests: Manifests
    evidence: EvidenceOf
    batches: BatchStore
    agreements: AgreementStore
    reports: ReportStore
    modelled_hours: ModelledHourStore
    report_domain: Eip712Domain

    async def clusters(self, offset: int, limit: int) -> tuple[int, list[ClusterOverview]]:
        """Return the total number of clusters, and up to `limit` overviews from `offset`."""
        count = self.watch.snapshot.cluster_count
        last_id = min(offset + limit, count)
        ids = [ClusterId(number) for number in range(offset + 1, last_id + 1)]
        overviews = await asyncio.gather(*map(self._overview, ids))
        return count, list(overviews)

    async def cluster_named(self, name: str) -> int:
        """Resolve an id or a symbol. Raises the errors of `ClusterNames.find`."""
        watch = self.watch
        try:
            known_count = watch.snapshot.cluster_count
        except ChainUnavailable:
            # Stored reports are served without a node, so all digits count as an id.
            known_count = UINT32_MAX
        names = ClusterNames(
            watch.registry,
            "GET /v1/clusters",
            symbols=lambda: watch.once_per_block("symbols", lambda: read_symbols(watch.registry)),
            known_count=known_count,
        )
        return await names.find(name)

    async def cluster(self, cluster_id: ClusterId) -> ClusterDetail:
        """Read a cluster's details. Raises UnknownCluster or Unavailable."""
        overview = await self._overview(cluster_id)
        oracle = self.watch.oracle
        reading = await self.watch.once_per_block(
            ("reading", cluster_id), lambda: oracle.reading(cluster_id)
        )
        is_measured = overview.cluster.status in IS_MEASURED
        is_stale = is_measured and await self.watch.once_per_block(
            ("stale", cluster_id), lambda: oracle.is_stale(cluster_id)
        )
        is_disputed = is_measured and await self.watch.once_per_block(
            ("disputed", cluster_id), lambda: oracle.is_disputed(cluster_id)
        )
        epoch = epoch_at(self.clock.now())
        try:
            roster = await self.manifests.roster(cluster_id, epoch)
            gpus = len(roster)
        except GpuSetUnknown:
            gpus = None
        agents = await self.batches.progress(cluster_id, self.clock.now_ms())
        return ClusterDetail(
            overview=overview,
            reading=reading,
            is_stale=is_stale,
            is_disputed=is_disputed,
            gpus=gpus,
            agents=agents,
        )

    async def modelled_energy(self, cluster_id: ClusterId) -> list[range]:
        """List the runs of epochs with modelled energy. Raises UnknownCluster or Unavailable."""
        await self.watch.cluster(cluster_id)
        return await self.modelled_hours.runs(cluster_id)

    async def report(self, cluster_id: ClusterId, epoch: Epoch) -> ClusterReportDetail:
        """Look up a cluster's posted report for an epoch, with its signatures and Merkle proof.

        Raises UnknownCluster, ReportNotFound or Unavailable.
        """
        await self.watch.cluster(cluster_id)
        counted = await self.reports.counted(cluster_id, epoch)
        if counted is None:
            raise ReportNotFound(cluster_id, epoch)
        posted = await self.reports.report(counted.root)
        if posted is None:
            raise ReportNotFound(cluster_id, epoch)
        proposal = await self._proposal(posted)
        part = None if proposal is None else _part(proposal, cluster_id)
        bound = _bound_figures(posted, part, cluster_id)
        signatures = [
            (signed.signer(self.report_domain), signed.signature)
            for signed in posted.signed_reports()
        ]
        leaf_proof: Sequence[Digest] | None = None
        batch_ids: Sequence[Digest] | None = None
        if proposal is not None and part is not None:
            leaf_proof = proposal.report.proof(cluster_id)
            batch_ids = await self.evidence(epoch).batch_ids(epoch, part)
        return ClusterReportDetail(
            counted=counted,
            posted=posted,
            bound=bound,
            signatures=signatures or None,
            part=part,
            leaf_proof=leaf_proof,
            batch_ids=batch_ids,
        )

    async def part_of(self, counted: CountedEpoch) -> ClusterProposal | None:
        """Find the cluster's entry in the proposal behind a reported epoch, if it is stored."""
        posted = await self.reports.report(counted.root)
        if posted is None:
            return None
        proposal = await self._proposal(posted)
        return None if proposal is None else _part(proposal, counted.cluster_id)

    async def sample_proofs(
        self, report: ClusterReportDetail, gpu: str, at_ms: int | None
    ) -> list[SampleProof]:
        """Build the Merkle proof for a GPU's sample at `at_ms`. Without `at_ms`, build proofs for
        the first and last sample that the GPU took in the epoch while it was in service.

        `gpu` is a UUID, or an id (0x and 64 hex digits). Raises NotFound, Malformed or Unavailable.
        """
        gpu_id = GpuId(parse_hex(gpu, "gpu", 32)) if gpu.startswith("0x") else gpu_id_of(gpu)
        cluster_id = report.counted.cluster_id
        epoch = report.counted.epoch
        part = report.part
        if part is None:
            raise ReportNotFound(cluster_id, epoch)
        tree = await self.evidence(epoch).samples(epoch, part, gpu_id)
        series = tree.samples
        if at_ms is None:
            found = await self._ends(cluster_id, epoch, series)
        else:
            found = [sample for sample in series if sample.at_ms == at_ms]
        if not found:
            when = (
                "from its time in service" if at_ms is None else f"at {at_ms} (Unix milliseconds)"
            )
            raise NotFound(
                f"epoch {epoch} of cluster {cluster_id} has no sample of GPU {gpu} {when}",
                value=gpu if at_ms is None else at_ms,
            )
        return [
            SampleProof(sample, part.report.sample_root, tree.proof(sample)) for sample in found
        ]

    async def _ends(
        self, cluster_id: ClusterId, epoch: Epoch, series: Sequence[Sample]
    ) -> list[Sample]:
        """Return the first and last sample that a GPU took in the epoch while it was in service.
        All energy counted between these two samples belongs to this epoch."""
        roster = await self.manifests.roster(cluster_id, epoch)
        gpu = roster.find(series[0].gpu) if series else None
        if gpu is None:
            return []
        start_ms, end_ms = epoch_window_ms(epoch)
        in_epoch = [sample for sample in series if start_ms <= sample.at_ms < end_ms]
        in_service = [sample for sample in in_epoch if gpu.from_ms <= sample.at_ms <= gpu.until_ms]
        if len(in_service) <= 1:
            return in_service
        return [in_service[0], in_service[-1]]

    async def _overview(self, cluster_id: ClusterId) -> ClusterOverview:
        # Read the index first, so that the chain's values are never older than it.
        last_counted = await self.reports.last_counted(cluster_id)
        cluster = await self.watch.cluster(cluster_id)
        spec = await self.watch.spec(cluster_id, epoch_at(self.clock.now()))
        return ClusterOverview(
            cluster_id=cluster_id,
            cluster=cluster,
            spec=spec,
            next_epoch=self.watch.snapshot.next_epochs.get(cluster_id),
            last_counted=last_counted,
        )

    async def _proposal(self, posted: PostedReport) -> Proposal | None:
        content = await self.agreements.proposal(posted.root)
        if content is None:
            return None
        return restore(posted.reporter_set_id, posted.epoch, posted.round or 0, content)


def _bound_figures(
    posted: PostedReport, part: ClusterProposal | None, cluster_id: ClusterId
) -> int | None:
    """Return a cluster's packed metrics as the reporters signed them, if known."""
    if part is not None:
        return part.report.figures.pack()
    for word in posted.figures or ():
        word_cluster_id = word >> 160
        if word_cluster_id == cluster_id:
            return word
    return None


def _part(proposal: Proposal, cluster_id: ClusterId) -> ClusterProposal | None:
    """Find a cluster's part of a proposal; None if the cluster has no leaf in the Merkle tree."""
    return next((part for part in proposal.clusters if part.cluster_id == cluster_id), None)
