"""ReportIndexer: a new reporter gets the batches of earlier reports."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import AsyncMock

import pytest

from rackstream.base.store.posted_reports import Position
from rackstream.chain.views import Block
from rackstream.domain.errors import ChainRateLimited, NodeRefused, RackstreamError
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.types import Address, ClusterId, Digest, Epoch
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.onchain.chain_watch import ChainSnapshot
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal
from rackstream.oracle.server.queries.report_indexer import ReportIndexer
from tests.support.clock import ManualClock

CLUSTER, EPOCH = ClusterId(1), Epoch(472_223)
SAMPLE_ROOT = Digest(b"\x09" * 32)
BATCH = Digest(b"\x0a" * 32)
FIGURES = ClusterFigures(CLUSTER, 5, 3_600, 3_500, 3_000, 2_000)
PROPOSAL = Proposal(0, EPOCH, 0, (ClusterProposal((BATCH,), ClusterReport(FIGURES, SAMPLE_ROOT)),))
HEAD_BLOCK = Block(10, 1, b"\x01", b"", 1)
POSITION = Position(HEAD_BLOCK.number, Digest(HEAD_BLOCK.hash))


@dataclass
class NewReporter:
    """Test double of a new reporter's stores, which are empty; its peer has everything."""

    manifest_at_peer: bool = True
    has_manifest: bool = False
    proposals: list[Digest] = field(default_factory=list)
    indexed: Position = POSITION
    times_cleared: int = 0

    async def without_proposal(self, limit: int) -> list[tuple[Digest, Epoch]]:
        return [(PROPOSAL.root, EPOCH)]

    async def position(self) -> Position:
        return self.indexed

    async def clear(self) -> None:
        self.times_cleared += 1

    async def proposal(self, root: Digest) -> bytes:
        return PROPOSAL.content

    async def roster(self, cluster_id: ClusterId, epoch: Epoch) -> None:
        if not self.has_manifest:
            raise GpuSetUnknown(cluster_id, "0x" + "0b" * 32)

    async def fetch(self, unknown: GpuSetUnknown, peers: Sequence[object]) -> bool:
        assert unknown.cluster_id == CLUSTER
        self.has_manifest = self.manifest_at_peer
        return self.has_manifest

    async def recompute(self, epoch: Epoch, part: ClusterProposal, peers, *, is_final: bool) -> Any:
        # Batches are validated with the manifest.
        assert self.has_manifest
        assert is_final
        return part.report

    async def add_proposal(self, root: Digest, epoch: Epoch, content: bytes, at_ms: int) -> None:
        self.proposals.append(root)

    async def report(self, root: Digest) -> None:
        """Unknown, so that the indexer cannot compute the report from own batches."""

    def indexer(self, client: object = None) -> ReportIndexer:
        snapshot = ChainSnapshot(HEAD_BLOCK, 1, (), 1, {})
        everything = cast(Any, self)
        peer = SimpleNamespace(address=Address("0x" + "a1" * 20), proposal=self.proposal)
        return ReportIndexer(
            watch=cast(Any, SimpleNamespace(current=lambda: snapshot, client=client)),
            clock=ManualClock(1),
            store=everything,
            agreements=everything,
            manifests=everything,
            evidence=lambda _: everything,
            equivocation_detector=everything,
            peers=lambda: [cast(Any, peer)],
            metrics=Metrics(),
            confirmations=0,
            first_block=11,
        )


async def test_run_once__only_a_peer_has_the_manifest__fetches_it_and_stores_the_proposal():
    reporter = NewReporter(manifest_at_peer=True)
    await reporter.indexer().run_once()
    assert reporter.proposals == [PROPOSAL.root]


async def test_run_once__nobody_has_the_manifest__stores_no_proposal():
    reporter = NewReporter(manifest_at_peer=False)
    await reporter.indexer().run_once()
    assert reporter.proposals == []


class NodeAnswering:
    """Test double of a client whose node has one earlier block, or refuses to return it."""

    def __init__(self, answer: Block | RackstreamError) -> None:
        self.answer = answer

    async def block(self, number: int) -> Block:
        if isinstance(self.answer, RackstreamError):
            raise self.answer
        return self.answer


EARLIER_BLOCK = Block(9, 1, b"\x09", b"", 1)


@pytest.mark.parametrize(
    "refusal",
    [
        ChainRateLimited("a.node", "HTTP 429"),
        NodeRefused("eth_getBlockByNumber", -32001, "no block 9"),
        NodeRefused("eth_getBlockByNumber", -32603, "internal error"),
    ],
)
async def test_run_once__node_does_not_return_the_block__index_kept(refusal):
    reporter = NewReporter(indexed=Position(EARLIER_BLOCK.number, Digest(EARLIER_BLOCK.hash)))
    with pytest.raises(RackstreamError):
        await reporter.indexer(NodeAnswering(refusal)).run_once()
    assert reporter.times_cleared == 0


@pytest.mark.parametrize(("seconds", "reads"), [(45, 1), (46, 2)])
async def test_run_once__regular_blocks__waits_for_its_interval(seconds, reads):
    reporter = NewReporter()
    reporter.position = AsyncMock(return_value=POSITION)
    client = SimpleNamespace(has_regular_blocks=True)
    indexer = replace(reporter.indexer(client), interval_seconds=45)
    await indexer.run_once()

    later = Block(HEAD_BLOCK.number, HEAD_BLOCK.time + seconds, HEAD_BLOCK.hash, b"", 1)
    indexer.watch.current = lambda: ChainSnapshot(later, 1, (), 1, {})
    await indexer.run_once()

    assert reporter.position.await_count == reads


async def test_run_once__node_behind_the_index__index_kept():
    reporter = NewReporter(indexed=Position(HEAD_BLOCK.number + 3, Digest(b"\x0d")))
    await reporter.indexer().run_once()
    assert reporter.times_cleared == 0


async def test_run_once__another_block_at_the_position__indexed_again():
    reporter = NewReporter(indexed=Position(EARLIER_BLOCK.number, Digest(b"\xff")))
    await reporter.indexer(NodeAnswering(EARLIER_BLOCK)).run_once()
    assert reporter.times_cleared == 1
