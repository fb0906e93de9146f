"""Reads the offerings of clusters' shares."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, TypeVar

import structlog

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import At, ClusterRegistry, IdentityRegistry
from rackstream.chain.deployments import Deployment
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.concurrency import map_concurrently
from rackstream.errors import ChainError, Unavailable
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.offerings.contract import (
    Hardware,
    OfferingState,
    OfferingTerms,
    OfferingTotals,
    Subscription,
    Vehicle,
    first_block,
    offering_in,
)
from rackstream.features.offerings.reader.lock_up import describe_lock_up
from rackstream.kit.caches import ENTRIES_KEPT, KeyedCache
from rackstream.types import Address, ClusterId

_log = structlog.get_logger(__name__)

_Read = TypeVar("_Read")

_PARALLEL: Final = 32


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
            ClusterId(event.fields["clusterId"])
            for event in events
            if event.name == "SharesOffered"
        )

    async def read(self, cluster_id: ClusterId, block: At) -> OfferingReading | None:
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

    async def charter(self, cluster_id: ClusterId, block: int) -> Any:
        """The struct `Charter` of an offered cluster. It is only in an event, which the Vehicle
        emits when it offers the shares."""
        for offer in await self._events.until(block) if self._events else ():
            if offer.name == "SharesOffered" and offer.fields["clusterId"] == cluster_id:
                vehicle, at = Vehicle(self._client, offer.fields["vehicle"]), offer.log.block_number
                for event in await vehicle.events(
                    ["VehicleConstituted"], from_block=at, to_block=at
                ):
                    return event.fields["charter"]
        raise Unavailable(f"the node has no event with the charter of cluster {cluster_id}")

    async def lock_up(self, cluster_id: ClusterId, block: Block) -> list[str]:
        """The lock-ups of an offered cluster's shares, one a line."""
        if self.contract is None:
            return []
        client, address_of, at = self._client, self._deployment.address_of, block.number
        charter = await self.charter(cluster_id, at)
        registry = ClusterRegistry(client, address_of("ClusterRegistry"))
        share = (await registry.cluster(cluster_id, block=at)).share
        identities = IdentityRegistry(client, address_of("IdentityRegistry"))
        limits = await identities.read("limitsOf", share, block=at)
        return describe_lock_up(charter, limits, block.time)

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


class OfferingCache:
    """Offerings for pages and the API: each is read once for a block."""

    def __init__(self, platform: Platform) -> None:
        self.reader = OfferingReader(platform.client, platform.deployment)
        self.at = KeyedCache(self._read, ENTRIES_KEPT).get
        self._lock_ups = KeyedCache(self._read_lock_up, ENTRIES_KEPT)

    async def offered(self, reading: BlockReader) -> list[ClusterId]:
        """The clusters that ever had an offering, by id."""
        return await self.reader.offered(reading.block.number)

    async def offering(self, reading: BlockReader, cluster_id: int) -> OfferingReading | None:
        """A cluster's offering; None if it has none. Raises UnknownCluster."""
        return await self.at((reading.block, reading.known(cluster_id)))

    async def offerings(
        self, reading: BlockReader, clusters: Sequence[ClusterId]
    ) -> list[OfferingReading]:
        """The offerings of these clusters."""
        found = await map_concurrently(partial(self.offering, reading), clusters, _PARALLEL)
        return [offering for offering in found if offering is not None]

    async def lock_up(self, reading: BlockReader, cluster_id: int) -> list[str]:
        """The lock-ups of an offered cluster's shares, one a line. Raises UnknownCluster."""
        return await self._lock_ups.get((reading.block, reading.known(cluster_id)))

    async def _read_lock_up(self, key: tuple[Block, ClusterId]) -> list[str]:
        block, cluster_id = key
        return await self.reader.lock_up(cluster_id, block)

    async def _read(self, key: tuple[Block, ClusterId]) -> OfferingReading | None:
        block, cluster_id = key
        return await unless_broken(self.reader.read(cluster_id, block.number), cluster_id)


async def unless_broken(reading: Awaitable[_Read | None], cluster_id: ClusterId) -> _Read | None:
    """The reading; None if a contract of the cluster cannot be read.

    A Vehicle is its sponsor's. A broken one must not affect other clusters.
    """
    try:
        return await reading
    except ChainError as error:
        _log.warning("financing left out", cluster=cluster_id, reason=error.message)
        return None
