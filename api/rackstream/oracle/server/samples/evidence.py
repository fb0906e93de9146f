"""The evidence that reporters use to agree on a report and to prove it.

A proposal identifies its samples either by batch ids (`listed_evidence`) or by the Merkle roots of
shards (`sharded_evidence`). The version of the rules decides which.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.types import ClusterId, Digest, Epoch, GpuId
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal

PARALLEL: Final = 4
"""How many clusters are computed at once. More would monopolise the chain node and the database."""


@dataclass(frozen=True, slots=True)
class GpuSamples:
    """The samples of one GPU that a report covers, oldest first, and their Merkle proofs."""

    samples: Sequence[Sample]
    proof: Callable[[Sample], Sequence[Digest]]


class Evidence(Protocol):
    """Computes, verifies and proves a cluster's metrics from the stored samples.

    All methods raise UnknownCluster, GpuSetUnknown or Unavailable. Computing metrics also raises
    OutOfRange if they exceed what the contract can store.
    """

    async def compute(
        self, clusters: Collection[ClusterId], epoch: Epoch, peers: Sequence[Peer]
    ) -> list[ClusterProposal]:
        """Compute each cluster's part of a proposal, in order of cluster id. Uses all batches that
        are stored here or fetched from peers. A peer that fails or lies is skipped."""

    async def receive(self, proposal: Proposal, peers: Sequence[Peer]) -> None:
        """Fetch the batches that are needed to check a proposal. Raises ProposalRefused."""

    async def recompute(
        self, epoch: Epoch, part: ClusterProposal, peers: Sequence[Peer], *, is_final: bool
    ) -> ClusterReport:
        """Compute a cluster's report from the batches that `part` names, downloading missing ones.

        `part` must include every batch that reached this reporter in time. `is_final` skips that
        check, for a report that is already on chain. Raises ProposalRefused or NotFound.
        """

    async def batch_ids(self, epoch: Epoch, part: ClusterProposal) -> Sequence[Digest] | None:
        """List the ids of a cluster's batches in a proposal. With shards, return None if the
        cluster is large, or if the batches were removed from the database."""

    async def samples(self, epoch: Epoch, part: ClusterProposal, gpu_id: GpuId) -> GpuSamples:
        """Return a GPU's samples with their proofs. Raises NotFound if this reporter lacks them."""

    async def available_ms(
        self, epoch: Epoch, part: ClusterProposal, gpu_ids: Collection[GpuId]
    ) -> Mapping[GpuId, int]:
        """Return each GPU's available time. Raises NotFound if samples are missing."""


EvidenceOf = Callable[[Epoch], Evidence]
"""A function that returns the `Evidence` implementation for an epoch's rules."""
