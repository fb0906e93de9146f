"""Answers queries for a cluster's revenue audit: busy time that was not billed, and payments by
related parties.

Every query reads from the chain. `rackstream.oracle.audit.revenue_auditor` has the rules.
"""

import asyncio
from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Busy, ChainTimeout
from rackstream.domain.revenue.revenue_audit import AuditedHour
from rackstream.domain.types import ClusterId
from rackstream.oracle.audit.revenue_auditor import RevenueAuditor

MAX_HOURS: Final = 24 * 31

MAX_PAYMENTS: Final = 5_000
"""The most payments that one query reads. A gateway's whole batch counts as one payment."""

MAX_RELATIONS: Final = 50_000
"""The most related-party events that one query reads. Anybody can create these in any number."""

MAX_SECONDS: Final = 30.0
"""The time limit of one query. Without it, an outsider could stall queries by emitting events."""


class RevenueAuditQuery:
    """Runs revenue audits for the API, one at a time, because each makes many chain requests."""

    def __init__(self, client: ChainClient, deployment: Deployment) -> None:
        self._client = client
        self._deployment = deployment
        self._reading = asyncio.Lock()

    async def hours(self, cluster_id: ClusterId, count: int) -> list[AuditedHour]:
        """Audit a cluster's last `count` hours, newest first.

        Raises Busy while another query runs, ChainTimeout after MAX_SECONDS, and the errors of
        `RevenueAuditor.hours`.
        """
        if self._reading.locked():
            raise Busy("another revenue audit is running; try again")
        async with self._reading:
            reader = RevenueAuditor(Platform(self._client, self._deployment), cluster_id)
            try:
                async with asyncio.timeout(MAX_SECONDS):
                    return await reader.hours(
                        count, most_payments=MAX_PAYMENTS, most_relations=MAX_RELATIONS
                    )
            except TimeoutError:
                raise ChainTimeout("the revenue audit", MAX_SECONDS) from None
