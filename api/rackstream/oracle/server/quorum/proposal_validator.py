"""Validates a peer's proposal and answers with a signature or the reason for a refusal.

A reporter signs a proposal only if all of these conditions hold. In parentheses is the reason that
it gives if a condition fails. Reasons marked * are temporary, and the proposer asks again.

1. The proposal is for the current set of reporters (`wrong-set`*), one of them signed it
   (`not-a-reporter`), and it is that reporter's turn (`not-proposer`).
2. The epoch is over by this reporter's clock (`not-over`*). The proposal's round is within one of
   this reporter's current round, which allows for clock differences (`wrong-round`*).
3. The epoch is the next one that the chain expects from each cluster (`not-next`).
4. The proposal was computed with the version of the rules that this reporter uses for the epoch
   (`other-rules`).
5. The proposal lists all of the epoch's batches that this reporter received in time (`omitted`).
6. This reporter has all listed batches, or gets them from the proposer, and they are valid
   (`unknown-batch`*).
7. Every agent has declared the epoch complete, or the deadline for it has passed (`not-closed`*).
8. This reporter computes the same sample root and metrics (`differs`).
9. This reporter has not signed another report of these clusters in this epoch and round
   (`signed-another`).

If several clusters fail, the refusal names the one with the lowest id. If the epoch has shards,
condition 7 is checked before 5 and 6.
"""

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from functools import partial
from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.concurrency import map_concurrently
from rackstream.domain.errors import ProposalRefused
from rackstream.domain.formatting import utc
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.telemetry.rounds import proposer_of, round_at
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.types import Address, Epoch, Signature
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.onchain.chain_watch import ChainSnapshot, ChainWatch
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal, parse_proposal
from rackstream.oracle.server.quorum.equivocation_detector import EquivocationDetector
from rackstream.oracle.server.quorum.report_signer import ReportSigner
from rackstream.oracle.server.samples.epoch_batches import EpochBatches
from rackstream.oracle.server.samples.evidence import PARALLEL, EvidenceOf
from rackstream.oracle.server.samples.manifests import Manifests

REASONS: Final = frozenset(
    {
        "wrong-set",
        "not-a-reporter",
        "not-proposer",
        "not-over",
        "wrong-round",
        "not-next",
        "other-rules",
        "omitted",
        "unknown-batch",
        "not-closed",
        "differs",
        "signed-another",
    }
)


@dataclass(kw_only=True, eq=False, repr=False)
class ProposalValidator:
    """Checks peers' proposals and signs the valid ones. `domain` comes from `oracle_domain`."""

    watch: ChainWatch
    clock: Clock
    manifests: Manifests
    epoch_batches: EpochBatches
    evidence: EvidenceOf
    schedule: RuleSchedule
    report_signer: ReportSigner
    equivocation_detector: EquivocationDetector
    peers: dict[Address, Peer]
    domain: Eip712Domain
    metrics: Metrics

    async def answer(self, body: bytes) -> Signature:
        """Validate a proposal, and return this reporter's signature of its report.

        Raises:
            ProposalRefused: With a reason from the module's list.
            InvalidInput: The body is not a proposal.
            BadSignature: The proposal's signature is malformed.
            Unavailable: The chain, the database or the signer does not respond.
        """
        signed = parse_proposal(body)
        proposal = signed.proposal
        proposer = signed.proposer(self.domain)
        try:
            snapshot = await self._snapshot_for(proposal)
            await self.equivocation_detector.record_report(proposal.report, signed.signature)
            self._check_turn(proposal, proposer, snapshot)
            self._check_time(proposal.epoch, proposal.round)
            self._check_next_epoch(proposal, snapshot)
            self._check_rules(proposal.epoch, signed.rules_version)
            await self._check_clusters(proposal, self.peers.get(proposer))
            signature = await self.report_signer.sign(proposal)
        except ProposalRefused as refusal:
            self.metrics.proposals.labels(refusal.reason).inc()
            # Unknown signers share one label, because each new key would add a time series.
            peer = proposer if proposer in self.peers else "stranger"
            self.metrics.disagreed(peer, refusal.reason)
            raise
        self.metrics.proposals.labels("signed").inc()
        return signature

    async def _snapshot_for(self, proposal: Proposal) -> ChainSnapshot:
        """Return the chain's cached state. Refresh it first if the proposal does not fit it."""
        snapshot = self.watch.current()
        is_same_set = snapshot.reporter_set_id == proposal.reporter_set_id
        has_round_begun = proposal.round <= round_at(self.clock.now(), proposal.epoch)
        is_next_epoch = all(
            snapshot.next_epochs.get(cluster.cluster_id) == proposal.epoch
            for cluster in proposal.clusters
        )
        if not (is_same_set and has_round_begun and is_next_epoch):
            snapshot = await self.watch.refresh()
        return snapshot

    def _check_turn(self, proposal: Proposal, proposer: Address, snapshot: ChainSnapshot) -> None:
        epoch = proposal.epoch
        round_ = proposal.round
        if proposal.reporter_set_id != snapshot.reporter_set_id:
            raise ProposalRefused(
                "wrong-set",
                f"the proposed report is for reporter set {proposal.reporter_set_id}, but the"
                f" current set is "
                f"{snapshot.reporter_set_id}",
                value=proposal.reporter_set_id,
                limit=snapshot.reporter_set_id,
                is_passing=True,
            )
        if proposer not in snapshot.reporters:
            raise ProposalRefused(
                "not-a-reporter",
                f"the report's proposer {proposer} is not a reporter",
                value=proposer,
            )
        expected = proposer_of(snapshot.reporters, epoch, round_)
        if proposer != expected:
            raise ProposalRefused(
                "not-proposer",
                f"in round {round_} of epoch {epoch} it is {expected}'s turn to propose the"
                f" report, not"
                f" {proposer}'s",
                value=proposer,
                limit=expected,
            )

    def _check_time(self, epoch: Epoch, round_: int) -> None:
        now = self.clock.now()
        if now < epoch_end(epoch):
            raise ProposalRefused(
                "not-over",
                f"epoch {epoch} cannot be reported yet: it ends at {utc(epoch_end(epoch))}, and"
                f" this reporter's clock shows {utc(now)}",
                value=now,
                limit=epoch_end(epoch),
                is_passing=True,
            )
        own_round = round_at(now, epoch)
        if abs(own_round - round_) > 1:
            raise ProposalRefused(
                "wrong-round",
                f"the proposed report is for consensus round {round_}, but the current round is"
                f" {own_round}",
                value=round_,
                limit=own_round,
                is_passing=True,
            )

    def _check_next_epoch(self, proposal: Proposal, snapshot: ChainSnapshot) -> None:
        epoch = proposal.epoch
        for cluster in proposal.clusters:
            next_epoch = snapshot.next_epochs.get(cluster.cluster_id)
            if next_epoch != epoch:
                raise ProposalRefused(
                    "not-next",
                    f"the next epoch to report for cluster {cluster.cluster_id} is {next_epoch},"
                    f" not {epoch}",
                    value=epoch,
                    limit=next_epoch,
                )

    def _check_rules(self, epoch: Epoch, proposed: int) -> None:
        own = self.schedule.version_at(epoch)
        if proposed != own:
            raise ProposalRefused(
                "other-rules",
                f"the proposed report was computed with version {proposed} of the measurement"
                f" rules, but this reporter"
                f" uses version {own} for epoch {epoch}",
                value=proposed,
                limit=own,
            )

    async def _check_clusters(self, proposal: Proposal, peer: Peer | None) -> None:
        peers = [] if peer is None else [peer]
        require = partial(self.manifests.require, epoch=proposal.epoch, peers=peers)
        await map_concurrently(require, [part.cluster_id for part in proposal.clusters], PARALLEL)
        await self.evidence(proposal.epoch).receive(proposal, peers)
        await self._check_closed(proposal)
        check = partial(self._check_figures, proposal.epoch, peers=peers)
        await map_concurrently(check, proposal.clusters, PARALLEL)

    async def _check_closed(self, proposal: Proposal) -> None:
        epoch = proposal.epoch
        if self.epoch_batches.is_past_deadline(epoch):
            return
        undeclared = await self.epoch_batches.undeclared(
            [cluster.cluster_id for cluster in proposal.clusters], epoch
        )
        if undeclared:
            raise ProposalRefused(
                "not-closed",
                f"cluster {min(undeclared)}: an agent has not yet confirmed that it sent all"
                f" samples of epoch {epoch}",
                value=epoch,
                is_passing=True,
            )

    async def _check_figures(
        self, epoch: Epoch, cluster: ClusterProposal, peers: Sequence[Peer]
    ) -> None:
        own = await self.evidence(epoch).recompute(epoch, cluster, peers, is_final=False)
        require_same(cluster.report, own)


def require_same(proposed: ClusterReport, own: ClusterReport) -> None:
    """Raise ProposalRefused unless a peer has proposed what this reporter computed."""
    cluster_id = proposed.figures.cluster_id
    if own.sample_root != proposed.sample_root:
        raise ProposalRefused(
            "differs",
            f"cluster {cluster_id}: the proposed sampleRoot is"
            f" {to_hex(proposed.sample_root)}, but this reporter computed"
            f" {to_hex(own.sample_root)}",
            value=to_hex(proposed.sample_root),
            limit=to_hex(own.sample_root),
        )
    if own.figures != proposed.figures:
        raise ProposalRefused(
            "differs",
            f"cluster {cluster_id}: " + _difference(proposed.figures, own.figures),
            value=str(proposed.figures.pack()),
            limit=str(own.figures.pack()),
        )


def _difference(proposed: ClusterFigures, own: ClusterFigures) -> str:
    computed = asdict(own)
    return ", ".join(
        f"the proposed {field} is {value}, but this reporter computed {computed[field]}"
        for field, value in asdict(proposed).items()
        if value != computed[field]
    )
