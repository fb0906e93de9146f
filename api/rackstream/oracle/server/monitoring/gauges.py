"""Refreshes the gauges of clusters and of the account, so that a scrape reads nothing."""

import asyncio
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.store.posted_reports import ReportStore
from rackstream.domain.errors import ChainError, Unavailable
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.types import Address
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.onchain.chain_watch import ChainWatch

_PAUSE_SECONDS: Final = 15.0


@dataclass(kw_only=True, eq=False, repr=False)
class Gauges:
    """Keeps the gauges of `Metrics` up to date. `account` is the account that pays for gas."""

    account: Address
    watch: ChainWatch
    clock: Clock
    reports: ReportStore
    metrics: Metrics

    async def run(self) -> None:
        account_due_at = 0.0
        while True:
            # Other components report what is unavailable; refresh the other gauges anyway.
            with suppress(Unavailable, ChainError):
                await self._refresh_clusters()
            # Only the account costs requests to the node.
            if time.monotonic() >= account_due_at:
                account_due_at = time.monotonic() + self.watch.client.pace(_PAUSE_SECONDS, 120)
                with suppress(Unavailable, ChainError):
                    await self._refresh_account()
            await asyncio.sleep(_PAUSE_SECONDS)

    async def _refresh_clusters(self) -> None:
        now = self.clock.now()
        # The next epoch starts at the end of the newest one on chain.
        next_epochs = self.watch.snapshot.next_epochs
        self.metrics.ages(
            {
                cluster_id: max(now - epoch_start(epoch), 0)
                for cluster_id, epoch in next_epochs.items()
            }
        )
        self.metrics.newest_hours(await self.reports.newest_figures(next_epochs.keys()))
        waiting = await self.reports.waiting()
        undisputed = [row for row in waiting if not row.is_held]
        self.metrics.waiting(
            epochs={row.cluster_id: row.count for row in waiting},
            held={row.cluster_id: row.held_count for row in waiting},
            overdue={row.cluster_id: max(now - row.final_at, 0) for row in undisputed},
        )

    async def _refresh_account(self) -> None:
        client = self.watch.client
        mined = await client.nonce_of(self.account)
        waiting = await client.nonce_of(self.account, "pending") - mined
        self.metrics.balance.set(await client.balance_of(self.account))
        self.metrics.nonce_gap.set(max(waiting, 0))
