"""A report: the metrics of many clusters for one epoch, signed by a quorum of reporters.

`contracts/oracle/interfaces/IMetricsOracle.sol` defines the signed message.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise

from rackstream.domain.errors import Duplicated, InvalidInput, NotFound, OutOfRange
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage, word
from rackstream.domain.signing.hashing import hash_leaf, keccak256
from rackstream.domain.signing.merkle import MerkleTree
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import MAX_REPORTERS, UINT32_MAX, Address, ClusterId, Digest, Epoch

_REPORT_FIELDS = (
    ("reporterSetId", "uint32"),
    ("epoch", "uint32"),
    ("round", "uint32"),
    ("root", "bytes32"),
    ("figuresHash", "bytes32"),
)

_POSSESSION_FIELDS = (("operator", "address"), ("signer", "address"))


def possession_message(domain: Eip712Domain, operator: Address, signer: Address) -> TypedMessage:
    """Build the message that a reporter's signing key signs to confirm that it belongs to the
    account `operator`. `domain` comes from `reporter_registry_domain`."""
    return TypedMessage(domain, "Possession", _POSSESSION_FIELDS, (operator, signer))


def quorum(reporters: int) -> int:
    """The number of signatures that a report needs: floor(2n / 3) + 1 of n reporters.

    With n = 3f + 1 reporters the quorum is 2f + 1. Any two quorums then share an honest reporter if
    at most f are dishonest (Castro and Liskov, "Practical Byzantine Fault Tolerance", 1999).

    Raises:
        OutOfRange: n is not 1 to 31.
    """
    if not 1 <= reporters <= MAX_REPORTERS:
        raise OutOfRange("the number of reporters", reporters, 1, MAX_REPORTERS)
    return 2 * reporters // 3 + 1


def report_message(
    domain: Eip712Domain,
    reporter_set_id: int,
    epoch: Epoch,
    round_: int,
    root: Digest,
    figures: Iterable[int],
) -> TypedMessage:
    """Build the message that reporters sign. `figures` has each cluster's metrics packed into one
    word, sorted by cluster id. `domain` comes from `oracle_domain`."""
    figures_hash = keccak256(b"".join(word(packed) for packed in figures))
    values = (reporter_set_id, epoch, round_, root, figures_hash)
    return TypedMessage(domain, "Report", _REPORT_FIELDS, values)


@dataclass(frozen=True, slots=True)
class ClusterReport:
    """One cluster's metrics in a report, and its samples' Merkle root (zero if it has none)."""

    figures: ClusterFigures
    sample_root: Digest

    @property
    def cluster_id(self) -> ClusterId:
        return self.figures.cluster_id

    def leaf(self, epoch: Epoch) -> Digest:
        """Compute the Merkle leaf, `keccak256(keccak256(abi.encode(clusterId, epoch, metrics,
        sampleRoot)))`."""
        return hash_leaf(
            word(self.cluster_id) + word(epoch) + word(self.figures.pack()) + self.sample_root
        )


class Report:
    """The metrics of several clusters for one epoch, which the reporters sign together.

    Raises:
        InvalidInput: There is no cluster.
        Duplicated: A cluster occurs twice.
        OutOfRange: The reporter set, epoch or round is not a uint32.
    """

    def __init__(
        self, reporter_set_id: int, epoch: Epoch, round_: int, clusters: Iterable[ClusterReport]
    ) -> None:
        numbers = {"reporterSetId": reporter_set_id, "epoch": epoch, "round": round_}
        for name, value in numbers.items():
            if not 0 <= value <= UINT32_MAX:
                raise OutOfRange(name, value, 0, UINT32_MAX)
        self.reporter_set_id = reporter_set_id
        self.epoch = epoch
        self.round = round_
        self.clusters: tuple[ClusterReport, ...] = tuple(
            sorted(clusters, key=lambda cluster: cluster.cluster_id)
        )
        if not self.clusters:
            raise InvalidInput("an hourly report needs at least one cluster", value=0, limit=1)
        for a, b in pairwise(self.clusters):
            if a.cluster_id == b.cluster_id:
                raise Duplicated("cluster", a.cluster_id)

    @cached_property
    def _tree(self) -> MerkleTree:
        return MerkleTree(cluster.leaf(self.epoch) for cluster in self.clusters)

    @property
    def root(self) -> Digest:
        """Return the Merkle root of the clusters' metrics and samples: the report's id on chain."""
        return self._tree.root

    @property
    def figures(self) -> list[int]:
        """The metrics as the contract takes them: one packed word per cluster, sorted by id."""
        return [cluster.figures.pack() for cluster in self.clusters]

    def digest(self, domain: Eip712Domain) -> Digest:
        """Compute the EIP-712 digest that a reporter signs. `domain` comes from `oracle_domain`."""
        return self.message(domain).digest

    def message(self, domain: Eip712Domain) -> TypedMessage:
        """Build the message that a reporter signs. `domain` comes from `oracle_domain`."""
        return report_message(
            domain, self.reporter_set_id, self.epoch, self.round, self.root, self.figures
        )

    def cluster(self, cluster_id: ClusterId) -> ClusterReport:
        for cluster in self.clusters:
            if cluster.cluster_id == cluster_id:
                return cluster
        raise NotFound(
            f"the report of epoch {self.epoch} does not cover cluster {cluster_id}",
            value=cluster_id,
        )

    def proof(self, cluster_id: ClusterId) -> list[Digest]:
        """Return a cluster's Merkle proof, for `verifyFigures` on chain. Raises NotFound."""
        return self._tree.proof(self.cluster(cluster_id).leaf(self.epoch))
