"""Copies the on-chain reports into the database, from which the API serves metrics and proofs.

1. Read the oracle's events from the last indexed block to the newest one with enough confirmations.
2. Read each report's metrics and signatures from the calldata of its transaction.
3. Mark disputed epochs as held, and store their metrics. Settling the dispute replaces the metrics.
4. Write the reports, their epochs and the number of the last indexed block in one database
   transaction. While blocks have no events, that number is stored only occasionally.
5. If a reorganisation has replaced the last indexed block, delete the index and start again.
   If the node does not return that block, wait: the node is behind or refuses requests.
6. If this reporter did not sign a report, ask the peers which batches the report used. Download
   missing batches and GPU manifests. Accept the answer if it reproduces the report's root.
7. If no peer's answer does, try to reproduce the root from the batches in the database: first with
   recomputed metrics, then with the posted ones. The second try finds the batches behind wrong
   metrics. A refutation needs those batches, and the dishonest signers do not disclose them.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.base.store.agreements import AgreementStore
from rackstream.base.store.posted_reports import CountedEpoch, Position, PostedReport, ReportStore
from rackstream.chain.client import depth_of
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.views import PostedCall
from rackstream.domain.errors import ChainError, InvalidInput, RackstreamError, Unavailable
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.types import Address, ClusterId, Digest, Epoch
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.onchain.chain_watch import ChainSnapshot, ChainWatch
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal, restore
from rackstream.oracle.server.quorum.equivocation_detector import EquivocationDetector
from rackstream.oracle.server.samples.evidence import EvidenceOf
from rackstream.oracle.server.samples.manifests import Manifests

_log = structlog.get_logger(__name__)

# Blocks after which the position is stored, with or without events.
_MAX_BLOCKS: Final = 2_000

# A range of blocks with fewer events is followed by one of twice the size.
_FEW_EVENTS: Final = 200
_MAX_RANGE_BLOCKS: Final = 128_000

_EVENTS: Final = (
    "ReportPosted",
    "FiguresPosted",
    "FiguresFinal",
    "FiguresHeld",
    "FiguresSettled",
)

# Reports to complete in one iteration, and the pause after a failure.
_MAX_INCOMPLETE: Final = 8
_INCOMPLETE_SECONDS: Final = 30.0


@dataclass(kw_only=True, eq=False, repr=False)
class ReportIndexer:
    """Copies the reports posted on chain into the database, and fetches the batches behind them.

    `first_block` is the block in which the oracle was deployed. `on_cleared` is called whenever
    the index was deleted after a reorganisation. If blocks come regularly, `interval_seconds` of
    them are read at once, because a provider bills each request.
    """

    watch: ChainWatch
    clock: Clock
    store: ReportStore
    agreements: AgreementStore
    manifests: Manifests
    evidence: EvidenceOf
    equivocation_detector: EquivocationDetector
    peers: Callable[[], Sequence[Peer]]
    metrics: Metrics
    confirmations: int | None
    first_block: int
    interval_seconds: float = 0
    on_cleared: Callable[[], None] = lambda: None

    def __post_init__(self) -> None:
        self._wake = asyncio.Event()
        self._indexed: ChainSnapshot | None = None
        self._indexing = asyncio.Lock()
        self._retry_at = 0.0
        self._may_be_incomplete = True
        # Maps the stored position to the last block that was read after it without finding events.
        self._read_beyond: dict[Position, Position] = {}

    def wake(self) -> None:
        self._wake.set()

    async def run(self) -> None:
        while True:
            self._wake.clear()
            try:
                await self.run_once()
            except (Unavailable, ChainError) as error:
                _log.warning("report index postponed", reason=error.message)
                await asyncio.sleep(1.0)
            with suppress(TimeoutError):
                await asyncio.wait_for(self._wake.wait(), timeout=1.0)

    async def run_once(self) -> None:
        """Index new blocks. Then fetch the missing batches of reports that were indexed before."""
        await self._index_new_blocks()
        await self._complete_proposals()

    async def catch_up(self, until_epoch: int) -> None:
        """On a local chain, look for the reports before `until_epoch` now, not at the next poll.
        On a public chain this does nothing, so that strangers cannot cause requests to the node."""
        if self.watch.client.has_regular_blocks:
            return
        if until_epoch - 1 in self.watch.snapshot.next_epochs.values():
            await self.watch.refresh()
        await self._index_new_blocks()

    async def _index_new_blocks(self) -> None:
        async with self._indexing:
            snapshot = self.watch.current()
            if self._is_due(snapshot):
                await self._index(snapshot)
                self._indexed = snapshot

    def _is_due(self, snapshot: ChainSnapshot) -> bool:
        indexed = self._indexed
        if indexed is None or not self.watch.client.has_regular_blocks:
            return snapshot is not indexed
        return snapshot.block.time > indexed.block.time + self.interval_seconds

    async def _index(self, snapshot: ChainSnapshot) -> None:
        target = snapshot.block.number - await depth_of(self.watch.client, self.confirmations)
        stored = await self.store.position()
        position = None if stored is None else self._read_beyond.get(stored, stored)
        if position is not None and await self._is_replaced(position, snapshot):
            _log.warning("chain reorganised: indexing again", from_block=position.block_number)
            await self.store.clear()
            self.on_cleared()
            stored = position = None
            self._read_beyond = {}
        at = self.first_block if position is None else position.block_number + 1
        blocks = _MAX_BLOCKS
        while at <= target:
            until = min(target, at + blocks - 1)
            stored, count = await self._read(
                from_block=at, until_block=until, snapshot=snapshot, stored=stored
            )
            at = until + 1
            blocks = min(2 * blocks, _MAX_RANGE_BLOCKS) if count < _FEW_EVENTS else _MAX_BLOCKS

    async def _is_replaced(self, position: Position, snapshot: ChainSnapshot) -> bool:
        """Whether a reorganisation has replaced the last indexed block, `position`."""
        if position.block_number > snapshot.block.number:
            return False
        if position.block_number == snapshot.block.number:
            return snapshot.block.hash != position.block_hash
        return (await self.watch.client.block(position.block_number)).hash != position.block_hash

    async def _read(
        self, from_block: int, until_block: int, snapshot: ChainSnapshot, stored: Position | None
    ) -> tuple[Position, int]:
        """Index a range of blocks. Returns the position now stored, and the number of events."""
        if until_block == snapshot.block.number:
            last = snapshot.block
        else:
            last = await self.watch.client.block(until_block)
        events = await self.watch.oracle.events(
            _EVENTS, from_block=from_block, to_block=until_block
        )
        position = Position(last.number, Digest(last.hash))
        if not events and stored and last.number - stored.block_number < _MAX_BLOCKS:
            self._read_beyond = {stored: position}
            return stored, 0
        await self._store_events(events, position)
        return position, len(events)

    async def _store_events(self, events: Sequence[DecodedEvent], position: Position) -> None:
        """Store the reports and epochs of these events, and update the metrics."""
        reports = [event for event in events if event.name == "ReportPosted"]
        by_transaction: defaultdict[bytes, list[DecodedEvent]] = defaultdict(list)
        for report in reports:
            by_transaction[report.log.tx_hash].append(report)
        newest: dict[tuple[ClusterId, Epoch], CountedEpoch] = {}
        for event in events:
            if event.name != "ReportPosted":
                entry = await self._epoch(event, by_transaction.get(event.log.tx_hash, ()), newest)
                newest[entry.cluster_id, entry.epoch] = entry
        epochs = list(newest.values())
        posted: list[PostedReport] = []
        for tx_hash, together in by_transaction.items():
            # A direct call of `postReport` posts exactly one report.
            call = None
            if len(together) == 1:
                call = await self.watch.oracle.posted_call(tx_hash, together[0].log.block_number)
            posted += [self._posted(report, call) for report in together]
        if posted:
            self._may_be_incomplete = True
        await self.store.advance(position, posted, epochs)
        for found in posted:
            for signed in found.signed_reports():
                await self.equivocation_detector.record(signed)
        for entry in epochs:
            self.metrics.counted.labels(str(entry.cluster_id)).set(entry.epoch)
        times = {report.log.block_number: report.log.time for report in reports}
        for number, in_block in groupby(posted, lambda report: report.block_number):
            time = times[number] or (await self.watch.client.block(number)).time
            for found in in_block:
                self.metrics.to_chain.observe(time - epoch_end(found.epoch))

    def _posted(self, event: DecodedEvent, call: PostedCall | None) -> PostedReport:
        fields = event.fields
        log = event.log
        root = Digest(fields["root"])
        report = PostedReport(
            root=root,
            epoch=Epoch(fields["epoch"]),
            reporter_set_id=fields["reporterSetId"],
            transmitter=Address(fields["transmitter"]),
            round=None,
            figures=None,
            signatures=None,
            final_at=fields["finalAt"],
            tx_hash=Digest(log.tx_hash),
            block_number=log.block_number,
            block_hash=Digest(log.block_hash),
        )
        if call is None or call.header.root != root:
            return report
        return replace(
            report, round=call.header.round, figures=call.figures, signatures=call.signatures
        )

    async def _epoch(
        self,
        event: DecodedEvent,
        reports: Sequence[DecodedEvent],
        unstored: Mapping[tuple[ClusterId, Epoch], CountedEpoch],
    ) -> CountedEpoch:
        cluster_id = ClusterId(event.fields["clusterId"])
        epoch = Epoch(event.fields["epoch"])
        root = _root_with(event, reports)
        if root is None:
            # The epoch was finalized or settled in a later transaction than the report's.
            earlier = unstored.get((cluster_id, epoch))
            earlier = earlier or await self.store.counted(cluster_id, epoch)
            if earlier is None:
                raise ChainError(
                    f"epoch {epoch} of cluster {cluster_id}: the RPC node returned the event"
                    f" {event.name}, but"
                    f" not the earlier report that the event refers to",
                    value=epoch,
                )
            root = earlier.root
        return CountedEpoch(
            cluster_id=cluster_id,
            epoch=epoch,
            root=root,
            figures=event.fields["figures"],
            is_final=event.name == "FiguresFinal",
            is_held=event.name == "FiguresHeld",
        )

    async def _complete_proposals(self) -> None:
        now = asyncio.get_running_loop().time()
        if not self._may_be_incomplete or now < self._retry_at:
            return
        async with self._indexing:
            incomplete = await self.store.without_proposal(_MAX_INCOMPLETE)
            self._may_be_incomplete = bool(incomplete)
        is_complete = [await self._complete_one(root, epoch) for root, epoch in incomplete]
        if not all(is_complete):
            self._retry_at = now + _INCOMPLETE_SECONDS

    async def _complete_one(self, root: Digest, epoch: Epoch) -> bool:
        proposal = await self._from_peers(root, epoch) or await self._from_own_batches(root, epoch)
        if proposal is None:
            return False
        await self.agreements.add_proposal(root, epoch, proposal.content, self.clock.now_ms())
        return True

    async def _from_peers(self, root: Digest, epoch: Epoch) -> Proposal | None:
        for peer in self.peers():
            try:
                proposal = restore(
                    reporter_set_id=0, epoch=epoch, round_=0, content=await peer.proposal(root)
                )
                if proposal.root == root and await self._has_samples(proposal, peer):
                    return proposal
            except (Unavailable, InvalidInput) as error:
                _log.debug("proposal not received", root=to_hex(root), reason=error.message)
        return None

    async def _from_own_batches(self, root: Digest, epoch: Epoch) -> Proposal | None:
        report = await self.store.report(root)
        if report is None or report.figures is None:
            return None
        try:
            posted = {word.cluster_id: word for word in map(ClusterFigures.unpack, report.figures)}
            measured = await self.evidence(epoch).compute(posted, epoch, [])
        except RackstreamError as error:
            _log.debug("report not computed", root=to_hex(root), reason=error.message)
            return None
        claimed = [
            replace(part, report=ClusterReport(posted[part.cluster_id], part.report.sample_root))
            for part in measured
        ]
        for parts in (measured, claimed):
            proposal = Proposal(reporter_set_id=0, epoch=epoch, round=0, clusters=tuple(parts))
            if proposal.root == root:
                return proposal
        return None

    async def _has_samples(self, proposal: Proposal, peer: Peer) -> bool:
        """Whether the proposal's batches are available and yield the proposal's sample roots."""
        for cluster in proposal.clusters:
            try:
                computed = await self._recompute(proposal.epoch, cluster, peer)
            except RackstreamError as error:
                _log.info(
                    "samples of a report not available",
                    epoch=proposal.epoch,
                    cluster=cluster.cluster_id,
                    reason=error.message,
                )
                return False
            if computed.sample_root != cluster.report.sample_root:
                return False
        return True

    async def _recompute(self, epoch: Epoch, part: ClusterProposal, peer: Peer) -> ClusterReport:
        try:
            await self.manifests.roster(part.cluster_id, epoch)
        except GpuSetUnknown as unknown:
            # A new reporter only has the manifests of clusters whose reports it was asked to sign.
            if not await self.manifests.fetch(unknown, [peer]):
                raise
        return await self.evidence(epoch).recompute(epoch, part, [peer], is_final=True)


def _root_with(event: DecodedEvent, reports: Sequence[DecodedEvent]) -> Digest | None:
    """The root of the event's report; None if it is not among the `reports` of its transaction."""
    if event.name == "FiguresHeld":
        return Digest(event.fields["root"])
    for report in reports:
        # The contract emits ReportPosted after the events for the report's clusters.
        if report.log.index > event.log.index and report.fields["epoch"] == event.fields["epoch"]:
            return Digest(report.fields["root"])
    return None
