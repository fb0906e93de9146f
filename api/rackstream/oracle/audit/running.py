"""Runs an audit with connections of its own, for the command and for the library."""

from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ChainStuck
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.types import ClusterId
from rackstream.oracle.archive.files import Archive
from rackstream.oracle.audit.checks.receipt_source import ReceiptSource
from rackstream.oracle.audit.checks.sample_source import SampleSource
from rackstream.oracle.audit.checks.shards import ShardOptions
from rackstream.oracle.audit.system_audit import AuditResult, SystemAudit, receipt_domain


@dataclass(frozen=True, kw_only=True)
class Sources:
    """Where an audit gets its data: the URLs of nodes, reporters and gateways, and folders."""

    nodes: Sequence[str]
    reporters: Sequence[str]
    gateways: Sequence[str]
    samples: Path | None
    receipts: Path | None
    archive: Archive | None = None


async def run_audit(
    deployment: Deployment,
    sources: Sources,
    clusters: Sequence[ClusterId],
    *,
    shards: ShardOptions,
    say: Callable[[str], None],
    schedule: RuleSchedule | None = None,
    workers: Executor | None = None,
) -> AuditResult:
    """Audit these clusters, or else all. It takes no event from the cache of other commands."""
    receipts = ReceiptSource(receipt_domain(deployment), sources.gateways)
    if sources.receipts is not None:
        receipts.add_folder(sources.receipts)
    samples = SampleSource(sources.samples, sources.reporters, archive=sources.archive)
    client = ChainClient.for_deployment(deployment, *sources.nodes, say=say, shares_cache=False)
    try:
        await client.connect()
        # A chain that has stopped can still be audited.
        with suppress(ChainStuck):
            await client.catch_up()
        audit = SystemAudit(
            Platform(client, deployment),
            samples=samples,
            receipts=receipts,
            schedule=schedule,
            workers=workers,
            shards=shards,
        )
        return await audit.run(clusters)
    finally:
        await samples.close()
        await receipts.close()
        await client.close()
