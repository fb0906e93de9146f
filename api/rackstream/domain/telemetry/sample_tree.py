"""Defines the Merkle tree over a cluster's samples, for rules version 3 and later. `shard_close`
computes the same roots faster. Here, a *node* is a machine with GPUs, not a node of the tree.

The tree has four levels. Each is a standard Merkle tree over the roots of the level below:

1. *Reading:* the leaves of one node's samples with the same time.
2. *Node:* its readings in the epoch and in the 300 s before it.
3. *Shard:* its nodes that have samples (see `roster`).
4. *Cluster:* its shards that have samples.

Pairs are sorted before hashing, so the levels' proofs can be concatenated into one ordinary proof.

The tree has only samples of registered GPUs, and at most one for each GPU and time. The metrics
ignore duplicates, so a duplicate in the tree could be used to "prove" that true metrics are wrong.

A sample belongs to the node to which its GPU is registered in the epoch. If the GPU has just moved,
its samples from before the epoch belong to the new node, although the old agent signed them.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from rackstream.domain.signing.merkle import MerkleTree, merkle_root
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.samples import Sample, canonical_samples, sample_leaf
from rackstream.domain.types import ZERO_DIGEST, Digest


class NodeTree:
    """The Merkle tree over one node's samples. Samples taken at the same time form a subtree."""

    def __init__(self, samples: Iterable[Sample]) -> None:
        self._leaves: defaultdict[int, list[Digest]] = defaultdict(list)
        for sample in samples:
            self._leaves[sample.at_ms].append(sample_leaf(sample))
        self._readings = MerkleTree(map(merkle_root, self._leaves.values()))

    @property
    def root(self) -> Digest:
        return self._readings.root

    def proof(
        self, sample: Sample, node_roots: Iterable[Digest], shard_roots: Iterable[Digest]
    ) -> list[Digest]:
        """Build the Merkle proof from a sample to the cluster's root. `node_roots` are the roots of
        all nodes in the sample's shard. `shard_roots` are those of all shards. Raises NotFound."""
        reading = MerkleTree(self._leaves.get(sample.at_ms, ()))
        shard = MerkleTree(node_roots)
        return [
            *reading.proof(sample_leaf(sample)),
            *self._readings.proof(reading.root),
            *shard.proof(self.root),
            *MerkleTree(shard_roots).proof(shard.root),
        ]


def counted_samples(
    gpus: Roster, samples: Iterable[Sample], start_ms: int, end_ms: int
) -> list[Sample]:
    """Select the samples that count: those of registered GPUs in the window, without duplicates."""
    registered = {gpu.gpu_id for gpu in gpus}
    return canonical_samples(
        (sample for sample in samples if sample.gpu in registered), start_ms, end_ms
    )


def node_trees(gpus: Roster, counted: Sequence[Sample]) -> dict[bytes, NodeTree]:
    """Build a tree for each agent with samples. `counted` comes from `counted_samples`."""
    agent_of = {gpu.gpu_id: gpu.agent for gpu in gpus}
    by_agent: defaultdict[bytes, list[Sample]] = defaultdict(list)
    for sample in counted:
        by_agent[agent_of[sample.gpu]].append(sample)
    return {agent: NodeTree(samples) for agent, samples in by_agent.items()}


def shard_roots(gpus: Roster, counted: Sequence[Sample]) -> dict[int, Digest]:
    """Compute the root of each shard with samples. `counted` comes from `counted_samples`."""
    nodes: defaultdict[int, list[Digest]] = defaultdict(list)
    for agent, tree in node_trees(gpus, counted).items():
        nodes[agent[0]].append(tree.root)
    return {shard: merkle_root(roots) for shard, roots in sorted(nodes.items())}


def cluster_root(roots: Iterable[Digest]) -> Digest:
    """Compute a report's sample root from its shards' roots. An empty shard's root is zero."""
    return merkle_root(root for root in roots if root != ZERO_DIGEST)
