"""Computes the reports of hours that have not passed yet, in the local reporter's database.

The running reporter takes no samples from the future, and waits for each hour's report before it
begins the next. A second `Reporter`, whose loops never run, stores and measures a day in advance.
"""

from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager

from rackstream.base.settings import OracleSettings, load
from rackstream.chain.platform import Platform
from rackstream.domain.errors import RackstreamError
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.telemetry.samples import SignedBatch
from rackstream.domain.types import ClusterId, Epoch
from rackstream.kit.service.transactions.signers import LocalSigner
from rackstream.oracle.server.peers.proposals import Proposal
from rackstream.oracle.server.reporter import Reporter


class StandIn:
    def __init__(self, reporter: Reporter) -> None:
        self._reporter = reporter

    async def store(self, batches: Sequence[SignedBatch]) -> None:
        """Verify and store batches, as if another reporter had passed them on."""
        await self._reporter.watch.refresh()
        bodies = [batch.to_json() for batch in batches]
        for outcome in await self._reporter.ingest.accept_from_peer(bodies):
            if isinstance(outcome, RackstreamError):
                raise outcome

    async def measure(self, clusters: Collection[ClusterId], epoch: Epoch) -> list[ClusterReport]:
        """Compute an hour's report, and store what its proofs and its audit need."""
        reporter = self._reporter
        snapshot = reporter.watch.snapshot
        parts = await reporter.evidence(epoch).compute(clusters, epoch, [])
        proposal = Proposal(
            reporter_set_id=snapshot.reporter_set_id, epoch=epoch, round=0, clusters=tuple(parts)
        )
        now_ms = snapshot.block.time * 1_000
        await reporter.agreements.add_proposal(proposal.root, epoch, proposal.content, now_ms)
        return [part.report for part in parts]


@asynccontextmanager
async def standing_in(
    platform: Platform, signer: Signer, database_url: str
) -> AsyncIterator[StandIn]:
    variables = {
        "RACKSTREAM_CHAIN_ID": platform.chain_id,
        "RACKSTREAM_RPC_URL": platform.client.node.url,
        "RACKSTREAM_CLOCK": "chain",
    }
    settings = load(OracleSettings, **variables)
    account = LocalSigner(signer)
    reporter = Reporter(
        settings=settings,
        signer=account,
        transmitter=account,
        deployment=platform.deployment,
        schedule=settings.rule_schedule(platform.deployment.switch_overs),
        archive=None,
        database_url=database_url,
    )
    try:
        yield StandIn(reporter)
    finally:
        await reporter.close()
