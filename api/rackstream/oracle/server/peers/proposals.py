"""The JSON format of proposals, which a proposer sends to its peers.

    {"reporterSetId": 1, "epoch": 480000, "round": 0, "rulesVersion": 1, "root": "0x…",
     "clusters": [{"clusterId": 1, "batchIds": ["0x…", …], "sampleRoot": "0x…", "figures": "…"}],
     "signature": "0x…"}

Since version 3 of the rules, `batchIds` is empty. Instead, `"shardRoots": {"17": "0x…", …}` gives
the Merkle root of each shard that has samples.

`rulesVersion` is the version of the rules (`api/rackstream/domain/telemetry/rules.py`) used for the
metrics; the default is 1. `figures` is the packed word of `contracts/types/ClusterFigures.sol` in
decimal. `signature` is the proposer's ordinary signature of the report: it counts towards the
quorum, and makes the proposer liable for a wrong report. The batches need no signature, because a
peer signs only if they reproduce the report.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from rackstream.domain.errors import Incoherent, Oversized
from rackstream.domain.signing.codec import (
    parse_digest,
    parse_hex,
    parse_json,
    parse_list,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import recover
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport, Report
from rackstream.domain.telemetry.rules import FIRST_VERSION
from rackstream.domain.telemetry.shards import parse_shard_roots
from rackstream.domain.types import (
    UINT32_MAX,
    UINT256_MAX,
    Address,
    ClusterId,
    Digest,
    Epoch,
    Signature,
)

MAX_PROPOSAL_BYTES: Final = 32 * 1024 * 1024
"""The maximum size of a proposal. It is enough for half a million batch ids."""


@dataclass(frozen=True, slots=True)
class ClusterProposal:
    """One cluster's metrics in a proposal, with the batch ids or shard roots behind them."""

    batch_ids: tuple[Digest, ...]
    report: ClusterReport
    shard_roots: tuple[tuple[int, Digest], ...] = ()

    @property
    def cluster_id(self) -> ClusterId:
        return self.report.cluster_id


@dataclass(frozen=True)
class Proposal:
    """A report with its batches, for peers to verify and sign. Clusters are in ascending order."""

    reporter_set_id: int
    epoch: Epoch
    round: int
    clusters: tuple[ClusterProposal, ...]

    @cached_property
    def report(self) -> Report:
        return Report(
            reporter_set_id=self.reporter_set_id,
            epoch=self.epoch,
            round_=self.round,
            clusters=(cluster.report for cluster in self.clusters),
        )

    @property
    def root(self) -> Digest:
        return self.report.root

    @cached_property
    def content(self) -> bytes:
        """The proposal's clusters, encoded as canonical JSON for storage."""
        return _canonical([_cluster_json(cluster) for cluster in self.clusters])

    def signed_json(self, signature: Signature, rules_version: int = FIRST_VERSION) -> bytes:
        """Encode the proposal with its proposer's `signature`, for `POST /v1/peer/proposals`."""
        head = _canonical(
            {
                "reporterSetId": self.reporter_set_id,
                "epoch": self.epoch,
                "round": self.round,
                "rulesVersion": rules_version,
                "root": to_hex(self.root),
                "signature": to_hex(signature),
            }
        )
        # The clusters are large and already encoded, so insert them before the closing brace.
        return head[:-1] + b',"clusters":' + self.content + b"}"


@dataclass(frozen=True, slots=True)
class SignedProposal:
    """A proposal with its proposer's unverified signature, and the rules version that it used."""

    proposal: Proposal
    signature: Signature
    rules_version: int

    def proposer(self, domain: Eip712Domain) -> Address:
        """Recover the proposer. `domain` comes from `oracle_domain`. Raises BadSignature."""
        return recover(self.proposal.report.digest(domain), self.signature)


def parse_proposal(body: bytes) -> SignedProposal:
    """Parse a proposal from a request's body, without verifying its signature.

    Raises subclasses of InvalidInput, such as Incoherent if the root does not match the clusters.
    """
    if len(body) > MAX_PROPOSAL_BYTES:
        raise Oversized("bytes in the proposed report", len(body), MAX_PROPOSAL_BYTES)
    value = parse_object(parse_json(body, "proposal"), "proposal")
    epoch = Epoch(parse_uint(value.get("epoch"), "epoch", UINT32_MAX))
    proposal = Proposal(
        reporter_set_id=parse_uint(value.get("reporterSetId"), "reporterSetId", UINT32_MAX),
        epoch=epoch,
        round=parse_uint(value.get("round"), "round", UINT32_MAX),
        clusters=_clusters(value.get("clusters")),
    )
    claimed = parse_digest(value.get("root"), "root")
    if claimed != proposal.root:
        raise Incoherent(
            f"the proposed report states the Merkle root {to_hex(claimed)}, but its entries hash to"
            f" {to_hex(proposal.root)}",
            value=to_hex(claimed),
            limit=to_hex(proposal.root),
        )
    return SignedProposal(
        proposal,
        Signature(parse_hex(value.get("signature"), "signature", 65)),
        parse_uint(value.get("rulesVersion", FIRST_VERSION), "rulesVersion", UINT32_MAX),
    )


def restore(reporter_set_id: int, epoch: Epoch, round_: int, content: bytes) -> Proposal:
    """Rebuild a proposal from `content`, stored here or sent by a peer. Raises InvalidInput."""
    return Proposal(
        reporter_set_id=reporter_set_id,
        epoch=epoch,
        round=round_,
        clusters=_clusters(parse_json(content, "clusters")),
    )


def _clusters(value: object) -> tuple[ClusterProposal, ...]:
    value = parse_list(value, "clusters")
    clusters = tuple(_cluster(parse_object(entry, "clusters")) for entry in value)
    return tuple(sorted(clusters, key=lambda cluster: cluster.cluster_id))


def _cluster(value: Mapping[str, Any]) -> ClusterProposal:
    cluster_id = parse_uint(value.get("clusterId"), "clusterId", UINT32_MAX)
    figures = ClusterFigures.unpack(parse_uint(value.get("figures"), "figures", UINT256_MAX))
    if figures.cluster_id != cluster_id:
        raise Incoherent(
            f"in the proposed report, the entry for cluster {cluster_id} has the metrics of"
            f" cluster {figures.cluster_id}",
            value=figures.cluster_id,
            limit=cluster_id,
        )
    return ClusterProposal(
        parse_ids(value.get("batchIds")),
        ClusterReport(figures, parse_digest(value.get("sampleRoot"), "sampleRoot")),
        tuple(parse_shard_roots(value.get("shardRoots", {})).items()),
    )


def parse_ids(value: object) -> tuple[Digest, ...]:
    """Parse a list of batch ids, sort it and remove duplicates. Raises Malformed."""
    return tuple(sorted({parse_digest(text, "batchIds") for text in parse_list(value, "batchIds")}))


def _cluster_json(cluster: ClusterProposal) -> dict[str, object]:
    fields: dict[str, object] = {
        "clusterId": cluster.cluster_id,
        "batchIds": [to_hex(batch_id) for batch_id in cluster.batch_ids],
        "sampleRoot": to_hex(cluster.report.sample_root),
        "figures": str(cluster.report.figures.pack()),
    }
    if cluster.shard_roots:
        fields["shardRoots"] = {str(shard): to_hex(root) for shard, root in cluster.shard_roots}
    return fields


def _canonical(value: object) -> bytes:
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()
