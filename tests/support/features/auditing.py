"""Audits of ape's chain."""

from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from typing import Any

from ape import chain, networks

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.platform import Platform
from rackstream.chain.views import Log
from rackstream.domain.types import Address, ClusterId
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Outcome
from rackstream.oracle.audit.checks.receipt_source import ReceiptSource
from rackstream.oracle.audit.system_audit import AuditResult, SystemAudit
from tests.support.contracts.system import System


def deployment_of(system: System) -> Deployment:
    """The record of a deployment on a test chain, read from its first block on."""
    contracts = {
        "ClusterRegistry": system.registry,
        "MetricsOracle": system.oracle,
        "Waterfall": system.waterfall,
        "InferencePayments": system.payments,
        "X402Settler": system.settler,
    }
    records = {
        name: ContractRecord(Address(str(one.address)), 0, "", {}, "", "")
        for name, one in contracts.items()
    }
    stablecoin = Address(str(system.stablecoin.address))
    return Deployment(int(chain.chain_id), stablecoin, records)


class ChangedEvents(ChainClient):
    """A node whose past events `change` replaces by any number of others."""

    change: Callable[[Log], Iterable[Log]]

    async def past_logs(self, **wanted: Any) -> AsyncIterator[Log]:
        async for log in super().past_logs(**wanted):
            for changed in self.change(log):
                yield changed


async def audited(
    system: System,
    receipts: ReceiptSource | None = None,
    *,
    clusters: Sequence[ClusterId] = (),
    deployment: Deployment | None = None,
    change: Callable[[Log], Iterable[Log]] = lambda log: [log],
) -> AuditResult:
    """The audit of everything on ape's chain, with changed events."""
    client = ChangedEvents(str(networks.active_provider.http_uri), chain_id=int(chain.chain_id))
    client.change = change
    try:
        audit = SystemAudit(
            Platform(client, deployment or deployment_of(system)), receipts=receipts
        )
        return await audit.run(clusters)
    finally:
        await client.close()


def only_difference(result: AuditResult) -> tuple[AuditFinding, Line]:
    """The only finding that differs, and its first line that does."""
    (found,) = result.of(Outcome.DIFFERS)
    return found, next(line for line in found.lines if not line.agrees)
