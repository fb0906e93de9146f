"""Reads a deployment's leases from events, without a call for each lease."""

from __future__ import annotations

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.lease_contract import Leases
from rackstream.chain.views import Log
from rackstream.financing.followed_events import FollowedEvents
from rackstream.market.lease_book import LEASE_EVENTS, LeaseBook


class LeaseReader:
    """Follows the Leases contract. Without one, `contract` is None and every book is empty."""

    def __init__(self, client: ChainClient, deployment: Deployment) -> None:
        self._client = client
        self.contract: Leases | None = None
        self._events: FollowedEvents | None = None
        if (record := deployment.find(Leases.ABI)) is not None:
            self.contract = Leases(client, record.address)
            self._events = FollowedEvents(self.contract, LEASE_EVENTS, record.block)
        self._book = LeaseBook()
        # The number of events in `_book`, and the last of them.
        self._count = 0
        self._last: Log | None = None

    async def book(self, block: int | None = None) -> LeaseBook:
        """The book at a block; default: the newest. Raises Unavailable or ChainError."""
        if self._events is None:
            return self._book
        if block is None:
            block = (await self._client.block()).number
        events = await self._events.until(block)
        # A log has its block's hash, which commits to all earlier blocks.
        if self._count and (len(events) < self._count or events[self._count - 1].log != self._last):
            self._book, self._count = LeaseBook(), 0
        if len(events) > self._count:
            self._book = self._book.after(events[self._count :])
            self._count, self._last = len(events), events[-1].log
        return self._book
