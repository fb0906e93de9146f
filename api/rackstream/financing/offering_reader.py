"""Reads the offerings of clusters' shares."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterRegistry, IdentityRegistry
from rackstream.chain.deployments import Deployment
from rackstream.chain.finance_contracts import Vehicle, first_block, offering_in
from rackstream.chain.finance_views import (
    Hardware,
    OfferingState,
    OfferingTerms,
    OfferingTotals,
    Subscription,
)
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.views import Block
from rackstream.errors import Unavailable
from rackstream.financing.lock_up import describe_lock_up
from rackstream.types import Address, ClusterId


@dataclass(frozen=True, slots=True)
class OfferingReading:
    """A cluster's offering at a block. `test_ends_with` is the last epoch of the running acceptance
    test, 0 before the cluster is live.
    """

    cluster_id: ClusterId
    state: OfferingState
    terms: OfferingTerms
    totals: OfferingTotals
    releasable_usd6: int
    hardware: Hardware
    test_ends_with: int


@dataclass(frozen=True, slots=True)
class SubscriptionReading:
    """What an account subscribed. `refundable_usd6` is what a refund would pay now."""

    cluster_id: ClusterId
    subscription: Subscription
    refundable_usd6: int


class OfferingReader:
    """Reads a deployment's Offering. Without one, no cluster has an offering."""

    def __init__(self, client: ChainClient, deployment: Deployment) -> None:
        self._client = client
        self._deployment = deployment
        self.contract = offering_in(client, deployment)
        self._events: FollowedEvents | None = None
        if self.contract is not None:
            start = first_block(deployment)
            names = ["SharesOffered", "SharesSubscribed"]
            self._events = FollowedEvents(self.contract, names, start)

    async def offered(self, block: int) -> list[ClusterId]:
        """The clusters that ever had an offering, by id."""
        if self._events is None:
            return []
        events = await self._events.until(block)
        return sorted(
            ClusterId(one.fields["clusterId"]) for one in events if one.name == "SharesOffered"
        )

    async def read(self, cluster_id: ClusterId, block: int) -> OfferingReading | None:
        """A cluster's offering; None if it has none."""
        offering = self.contract
        if offering is None:
            return None
        state, terms, totals, releasable = await asyncio.gather(
            offering.state_of(cluster_id, block=block),
            offering.terms_of(cluster_id, block=block),
            offering.totals_of(cluster_id, block=block),
            offering.releasable_usd6(cluster_id, block=block),
        )
        if state is OfferingState.NONE:
            return None
        vehicle = Vehicle(self._client, totals.vehicle)
        hardware, test_ends_with = await asyncio.gather(
            vehicle.hardware(block=block), vehicle.test_ends_with(block=block)
        )
        return OfferingReading(
            cluster_id, state, terms, totals, releasable, hardware, test_ends_with
        )

    async def lock_up(self, cluster_id: ClusterId, block: Block) -> list[str]:
        """The lock-ups of an offered cluster's shares, one a line."""
        if self.contract is None or self._events is None:
            return []
        client, address_of, at = self._client, self._deployment.address_of, block.number
        vehicle = Vehicle(client, (await self.contract.totals_of(cluster_id, block=at)).vehicle)
        # The charter is only in an event, which the Vehicle emits when it offers the shares.
        charters = [
            event.fields["charter"]
            for offer in await self._events.until(at)
            if offer.name == "SharesOffered" and offer.fields["clusterId"] == cluster_id
            for event in await vehicle.events(
                ["VehicleConstituted"],
                from_block=offer.log.block_number,
                to_block=offer.log.block_number,
            )
        ]
        if not charters:
            raise Unavailable(f"the node has no event with the charter of cluster {cluster_id}")
        registry = ClusterRegistry(client, address_of("ClusterRegistry"))
        share = (await registry.cluster(cluster_id, block=at)).share
        identities = IdentityRegistry(client, address_of("IdentityRegistry"))
        limits = await identities.read("limitsOf", share, block=at)
        return describe_lock_up(charters[0], limits, block.time)

    async def subscription(
        self, cluster_id: ClusterId, investor: Address, block: int
    ) -> SubscriptionReading | None:
        """What an account subscribed; None if nothing."""
        if self.contract is None:
            return None
        subscription, refundable = await asyncio.gather(
            self.contract.subscription_of(cluster_id, investor, block=block),
            self.contract.refundable_usd6(cluster_id, investor, block=block),
        )
        if not subscription.shares:
            return None
        return SubscriptionReading(cluster_id, subscription, refundable)

    async def subscribers(self, cluster_id: ClusterId, block: int) -> list[Address]:
        """The accounts that ever subscribed, in the order in which they first did."""
        if self._events is None:
            return []
        events = await self._events.until(block)
        return list(
            dict.fromkeys(
                Address(event.fields["investor"])
                for event in events
                if event.name == "SharesSubscribed" and event.fields["clusterId"] == cluster_id
            )
        )
