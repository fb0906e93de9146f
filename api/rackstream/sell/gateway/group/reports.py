"""Shares request counts, server load and large debts between a gateway's processes."""

import hashlib
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rackstream.base.clock import Clock
from rackstream.base.store.processes import ProcessStore
from rackstream.domain.types import Address
from rackstream.sell.gateway.inference.fleet import Fleet
from rackstream.sell.gateway.inference.slots import Slots
from rackstream.sell.gateway.inference.upstream import Upstream
from rackstream.sell.gateway.vouchers.accounts import Accounts
from rackstream.sell.gateway.vouchers.ledger import Channel


@dataclass(eq=False, repr=False)
class Reports:
    """Publishes this process's status report, and reads those of the other processes. It also
    implements `Debtors`, so the voucher collector sees the payers' debts in all processes."""

    store: ProcessStore
    fleet: Fleet
    slots: Slots
    accounts: Accounts
    clock: Clock

    def __post_init__(self) -> None:
        self._published: Mapping[str, Any] | None = None
        self._debts: dict[Address, Mapping[Address, int]] = {}

    async def publish(self, requests: Sequence[int]) -> None:
        """Store this process's report if it has changed. Raises StoreUnavailable.

        `requests` has a request count for each partition. Older requests count less than new ones.
        """
        report = {
            "requests": requests,
            "load": {
                name: server.in_flight for name, server in self._servers() if server.in_flight
            },
            "debts": self.accounts.large_debts(self.clock.now()),
        }
        if report != self._published:
            self._published = None
            await self.store.publish(report)
            self._published = report

    def read(self, others: Sequence[Mapping[str, Any]]) -> None:
        loads = [report.get("load", {}) for report in others]
        for name, server in self._servers():
            elsewhere = sum(load.get(name, 0) for load in loads)
            self.slots.share(server, elsewhere, processes=len(others) + 1)
        self._debts = {}
        for report in others:
            self._debts.update(report.get("debts", {}))

    def _servers(self) -> Iterator[tuple[str, Upstream]]:
        for cluster_id in self.fleet.clusters:
            for server in self.fleet.servers(cluster_id):
                # A URL may contain secrets.
                url_hash = hashlib.sha256(server.url.encode()).hexdigest()[:16]
                yield f"{cluster_id}/{url_hash}", server

    def max_owed_usd6(self, now: int, excluding: Collection[tuple[Address, Address]]) -> int:
        debts = [self.accounts.max_owed_usd6(now, excluding)]
        for payer, owed in self._debts.items():
            debts.append(sum(usd6 for key, usd6 in owed.items() if (payer, key) not in excluding))
        return max(debts)

    async def channel(self, payer: Address, key: Address) -> Channel:
        """Read a channel without caching it, because another process may charge it."""
        channel = await self.accounts.read(payer, key)
        if self.accounts.is_cached(payer, key):
            return channel
        # The payer's other debts are unknown here, so any withdrawal may leave too little.
        channel.payer.balance_usd6 = 0
        return channel

    def mark_public(self, payer: Address, key: Address) -> None:
        """Record in this process that a channel's vouchers are visible on chain. Other processes
        need not be told: they treat every voucher in the database as used anyway."""
        self.accounts.mark_public(payer, key)

    async def refresh_all(self, payers: Collection[Address]) -> None:
        """Reload the payers in this process. The others learn of a collection from the chain."""
        await self.accounts.refresh_all(payers)
