"""Tracks where each account ever subscribed or lent, so that a portfolio reads only those."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.followed_events import FollowedBook, FollowedEvents, Groups
from rackstream.chain.log_reader import MAX_ADDRESSES
from rackstream.concurrency import map_concurrently
from rackstream.errors import ContractReverted, UndecodableAnswer
from rackstream.features.loans.contract import Facility
from rackstream.features.offerings.contract import Offering, Vehicle
from rackstream.types import Address, ClusterId

_PARALLEL: Final = 32
_MAX_FOLLOWED: Final = 50
"""More facilities get requests of their own, so that they do not displace other events."""

_Events = tuple[DecodedEvent, ...]

_Lenders = Groups[Address, Address, _Events]
"""The facilities whose vault shares each account ever received, with its deposits."""


@dataclass(frozen=True, slots=True)
class Investments:
    """The clusters that an account subscribed to, and the facilities that it lent through, both by
    cluster. `events` are its subscriptions, withdrawals, refunds and deposits, each with its
    cluster and Unix second."""

    clusters: Sequence[ClusterId]
    facilities: Sequence[tuple[ClusterId, Address]]
    events: Sequence[tuple[ClusterId, DecodedEvent, int]]


@dataclass(frozen=True)
class _Subscribers:
    """Each subscriber's clusters with its events, and the facilities of each of these clusters.

    A cluster borrows only after a subscription. By then, the registrar has checked its Vehicle.
    """

    clusters: Groups[Address, ClusterId, _Events] = field(default_factory=Groups)
    facilities: dict[ClusterId, Sequence[Address]] = field(default_factory=dict)


class _VaultTransfers(FollowedEvents):
    """The transfers and deposits of all `facilities`. Each must be added before its first one."""

    def __init__(self, offering: Offering, start: int) -> None:
        super().__init__(offering, ["Transfer", "Deposit"], start)
        self.facilities: dict[Address, tuple[ClusterId, int]] = {}
        """The cluster of each, and its rank there."""

    async def _read(self, first: int, last: int) -> list[DecodedEvent]:
        client, addresses = self._contract.client, list(self.facilities)
        abi = Facility(client, addresses[0]).abi
        kinds = {abi.events[name].topic: abi.events[name] for name in self._names}
        for address in addresses if len(addresses) <= _MAX_FOLLOWED else ():
            client.follow(address, kinds)
        found = await map_concurrently(
            lambda at: client.logs(
                addresses=addresses[at : at + MAX_ADDRESSES],
                topics=[list(kinds)],
                from_block=first,
                to_block=last,
            ),
            range(0, len(addresses), MAX_ADDRESSES),
            _PARALLEL,
        )
        logs = [(kinds[log.topics[0]], log) for logs in found for log in logs]
        events = (DecodedEvent(of.name, of.decode(log.topics, log.data), log) for of, log in logs)
        return sorted(events, key=lambda transfer: transfer.position)


class InvestorBook:
    """Follows the events of an Offering, which was created in block `start`."""

    def __init__(self, offering: Offering, start: int) -> None:
        self._offering = offering
        names = ["SharesSubscribed", "SubscriptionWithdrawn", "InvestorRefunded"]
        self._events = FollowedEvents(offering, names, start)
        self._subscribers = FollowedBook(self._events, _Subscribers(), self._subscribed)
        self._transfers = _VaultTransfers(offering, start)
        self._lenders = FollowedBook(self._transfers, _Lenders(), _transferred)
        self._known = _Subscribers()

    async def of(self, account: Address, block: int) -> Investments:
        """Raises Unavailable or ChainError."""
        subscribers, known = await self._subscribers.at(block), self._transfers.facilities
        if subscribers is not self._known:
            self._known = subscribers
            for cluster_id, facilities in subscribers.facilities.items():
                known.update({it: (cluster_id, rank) for rank, it in enumerate(facilities)})
        lent = (await self._lenders.at(block)).of(account) if known else {}
        ranked = sorted(lent, key=known.__getitem__)
        subscribed = subscribers.clusters.of(account)
        groups = [*subscribed.items(), *((known[it][0], lent[it]) for it in ranked)]
        events = [(key, one, await self._events.time_of(one)) for key, own in groups for one in own]
        return Investments(sorted(subscribed), [(known[it][0], it) for it in ranked], events)

    async def _subscribed(
        self, before: _Subscribers, events: Sequence[DecodedEvent]
    ) -> _Subscribers:
        book = _Subscribers(Groups(before.clusters), dict(before.facilities))
        for event in events:
            own, key = book.clusters.edit(event.fields["investor"]), event.fields["clusterId"]
            own[key] = (*own.get(key, ()), event)
        new = list({event.fields["clusterId"] for event in events} - book.facilities.keys())
        found = await map_concurrently(self._facilities, new, _PARALLEL)
        book.facilities.update(zip(new, found, strict=True))
        return book

    async def _facilities(self, cluster_id: ClusterId) -> Sequence[Address]:
        """A cluster's facilities, which never change. A broken Vehicle counts as having none."""
        vehicle = (await self._offering.totals_of(cluster_id)).vehicle
        try:
            return await Vehicle(self._offering.client, vehicle).facilities()
        except (ContractReverted, UndecodableAnswer):
            return ()


async def _transferred(before: _Lenders, events: Sequence[DecodedEvent]) -> _Lenders:
    lenders = _Lenders(before)
    for event in events:
        is_deposit = event.name == "Deposit"
        own = lenders.edit(event.fields["owner" if is_deposit else "to"])
        own[event.log.address] = own.get(event.log.address, ()) + ((event,) if is_deposit else ())
    return lenders
