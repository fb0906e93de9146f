"""Indexes the clusters in which each account subscribed, lent or bid, for fast portfolios."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.followed_events import FollowedBook, FollowedEvents, Groups
from rackstream.chain.log_reader import MAX_ADDRESSES
from rackstream.chain.views import Block
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.loans.contract import Facility
from rackstream.finance.offerings.contract import Offering, Vehicle
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.own.clusters.governance import Auction, governance_of

_PARALLEL: Final = 32
_MAX_FOLLOWED: Final = 50
"""The most contracts for which `client.follow` is called. That call adds their events to the
client's shared cache, which has limited room."""

_ACCOUNT_FIELDS: Final = {"Transfer": "to", "Deposit": "owner", "Repaid": "payer"}

_Events = tuple[DecodedEvent, ...]

_Lenders = Groups[Address, Address, _Events]
"""Maps each account to every loan that it held or repaid, with its events there."""

_Bidders = Groups[Address, Address, None]
"""Maps each account to the Auction contracts in which it ever bid."""


@dataclass(frozen=True, slots=True)
class Investments:
    """The clusters to which an account subscribed, and the loan facilities to which it lent.

    `events` are the account's subscriptions, withdrawals, refunds, deposits and repayments, each
    with its cluster and Unix time. `auctioned` are the clusters for which the account has bid.
    """

    clusters: Sequence[ClusterId]
    facilities: Sequence[tuple[ClusterId, Address]]
    events: Sequence[tuple[ClusterId, DecodedEvent, int]]
    auctioned: Sequence[ClusterId]

    def in_cluster(self, cluster_id: int) -> Investments:
        return Investments(
            clusters=[key for key in self.clusters if key == cluster_id],
            facilities=[loan for loan in self.facilities if loan[0] == cluster_id],
            events=[event for event in self.events if event[0] == cluster_id],
            auctioned=[key for key in self.auctioned if key == cluster_id],
        )


class _Contracts(NamedTuple):
    facilities: Sequence[Address] = ()
    auction: Address | None = None


@dataclass(frozen=True)
class _Subscribers:
    """Indexes each subscriber's events by cluster, and each cluster's loan and auction contracts. A
    cluster is added at its first subscription. By then the registrar has vetted the cluster."""

    clusters: Groups[Address, ClusterId, _Events] = field(default_factory=Groups)
    contracts: dict[ClusterId, _Contracts] = field(default_factory=dict)


class _EventsOfMany(FollowedEvents):
    """Follows the events of many contracts that share an ABI. A contract must be added to
    `contracts` before it emits its first event."""

    def __init__(self, offering: Offering, abi: str, names: Sequence[str], start: int) -> None:
        super().__init__(offering, names, start)
        self._abi = contract_abi(abi)
        self.contracts: dict[Address, tuple[ClusterId, int]] = {}
        """Maps each contract to its cluster, and to its position among that cluster's contracts."""

    async def _read(self, first: int, last: int) -> list[DecodedEvent]:
        client = self._contract.client
        addresses = list(self.contracts)
        kinds = {self._abi.events[name].topic: self._abi.events[name] for name in self._names}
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
        return sorted(events, key=lambda event: event.position)


class InvestorBook:
    """Indexes each account's subscriptions, loans and bids from events, from block `start` on."""

    def __init__(self, offering: Offering, start: int) -> None:
        self._offering = offering
        names = ["SharesSubscribed", "SubscriptionWithdrawn", "InvestorRefunded"]
        self._events = FollowedEvents(offering, names, start)
        self._subscribers = FollowedBook(self._events, _Subscribers(), self._subscribed)
        self._transfers = _EventsOfMany(offering, Facility.ABI, list(_ACCOUNT_FIELDS), start)
        self._lenders = FollowedBook(self._transfers, _Lenders(), _transferred)
        self._bids = _EventsOfMany(offering, Auction.ABI, ["BidPlaced"], start)
        self._bidders = FollowedBook(self._bids, _Bidders(), _bid)
        self._known = _Subscribers()

    @cached(BLOCKS_KEPT)
    async def _at(self, block: Block) -> tuple[_Subscribers, _Lenders, _Bidders]:
        subscribers = await self._subscribers.at(block.number)
        known = self._transfers.contracts
        if subscribers is not self._known:
            self._known = subscribers
            for cluster_id, (facilities, auction) in subscribers.contracts.items():
                known.update({it: (cluster_id, rank) for rank, it in enumerate(facilities)})
                if auction:
                    self._bids.contracts[auction] = cluster_id, 0
        lenders, bidders = await asyncio.gather(
            self._lenders.at(block.number), self._bidders.at(block.number)
        )
        return subscribers, lenders, bidders

    async def of(self, account: Address, block: Block) -> Investments:
        """Look up an account's investments at a block. Raises Unavailable or ChainError."""
        subscribers, lenders, bidders = await self._at(block)
        known = self._transfers.contracts
        lent = lenders.of(account)
        ranked = sorted(lent, key=known.__getitem__)
        subscribed = subscribers.clusters.of(account)
        groups = [*subscribed.items(), *((known[it][0], lent[it]) for it in ranked)]
        events = [
            (cluster_id, event, await self._events.time_of(event))
            for cluster_id, own in groups
            for event in own
            if event.name != "Transfer"
        ]
        loans = [(known[it][0], it) for it in ranked if _has_held(lent[it])]
        auctioned = sorted(self._bids.contracts[auction][0] for auction in bidders.of(account))
        return Investments(sorted(subscribed), loans, events, auctioned)

    async def _subscribed(
        self, before: _Subscribers, events: Sequence[DecodedEvent]
    ) -> _Subscribers:
        book = _Subscribers(Groups(before.clusters), dict(before.contracts))
        for event in events:
            own = book.clusters.edit(event.fields["investor"])
            key = event.fields["clusterId"]
            own[key] = (*own.get(key, ()), event)
        new = list({event.fields["clusterId"] for event in events} - book.contracts.keys())
        found = await map_concurrently(self._contracts, new, _PARALLEL)
        book.contracts.update(zip(new, found, strict=True))
        return book

    async def _contracts(self, cluster_id: ClusterId) -> _Contracts:
        """Read the addresses of a cluster's loans and auction. Empty if the Vehicle's calls
        fail."""
        totals = await self._offering.totals_of(cluster_id)
        vehicle = Vehicle(self._offering.client, totals.vehicle)
        try:
            facilities = await vehicle.facilities()
            governance = await governance_of(vehicle)
        except ContractReverted, UndecodableAnswer:
            return _Contracts()
        return _Contracts(facilities, governance.auction.address if governance else None)


async def _bid(before: _Bidders, events: Sequence[DecodedEvent]) -> _Bidders:
    bidders = _Bidders(before)
    for event in events:
        bidders.edit(event.fields["bidder"])[event.log.address] = None
    return bidders


async def _transferred(before: _Lenders, events: Sequence[DecodedEvent]) -> _Lenders:
    lenders = _Lenders(before)
    for event in events:
        own = lenders.edit(event.fields[_ACCOUNT_FIELDS[event.name]])
        earlier = own.get(event.log.address, ())
        if event.name != "Transfer" or not _has_held(earlier):
            own[event.log.address] = (*earlier, event)
    return lenders


def _has_held(events: _Events) -> bool:
    return any(event.name == "Transfer" for event in events)
