"""What an account subscribed and lent, for its portfolio page."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final, NamedTuple

import structlog

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.concurrency import map_concurrently
from rackstream.errors import ChainError, Unavailable, reason_of
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.clusters.reader.figures import ClusterPage, cluster_page
from rackstream.features.loans.contract import Facility
from rackstream.features.loans.reader.loans import (
    LentReading,
)
from rackstream.features.offerings.contract import Vehicle
from rackstream.features.offerings.messages import OfferingPage, SubscriptionRow
from rackstream.features.offerings.reader.offerings import (
    OfferingCache,
    OfferingReading,
    SubscriptionReading,
)
from rackstream.kit.caches import KeyedCache, Turns
from rackstream.types import Address, ClusterId

_log = structlog.get_logger("rackstream.web")

_KEPT: Final = 1_000
_PARALLEL_CLUSTERS: Final = 32
_ACCOUNTS_AT_A_TIME: Final = 4
_ACCOUNTS_WAITING: Final = 64

_PATIENCE_SECONDS: Final = 2.0
"""The first look after a start reads all offerings' events, which can take minutes."""


@dataclass(frozen=True, slots=True)
class AccountFinancing:
    """What an account subscribed and lent, by cluster."""

    subscriptions: tuple[tuple[OfferingReading, SubscriptionReading], ...] = ()
    loans: tuple[LentReading, ...] = ()


class _AccountAt(NamedTuple):
    block: Block
    owner: Address


class InvestmentCache:
    """Reads each account once for a block. Raises the errors of `ChainClient.request`."""

    def __init__(self, platform: Platform, offerings: OfferingCache) -> None:
        self._client = platform.client
        self._offerings = offerings
        self._turns = Turns(_ACCOUNTS_AT_A_TIME, _ACCOUNTS_WAITING)
        self._accounts = KeyedCache(self._read_account, _KEPT)

    async def account(self, reading: BlockReader, owner: Address) -> AccountFinancing:
        """What an account subscribed and lent. Raises Busy if too many others are being read."""
        return await self._accounts.get(_AccountAt(reading.block, owner))

    async def _read_account(self, key: _AccountAt) -> AccountFinancing:
        clusters = await self._offerings.reader.offered(key.block.number)
        if not clusters:
            return AccountFinancing()
        async with self._turns.take():
            found = await map_concurrently(
                lambda one: self._read_part(key, one), clusters, _PARALLEL_CLUSTERS
            )
        return AccountFinancing(
            tuple(one for one, _ in found if one is not None),
            tuple(loan for _, loans in found for loan in loans),
        )

    async def _read_part(
        self, key: _AccountAt, cluster_id: ClusterId
    ) -> tuple[tuple[OfferingReading, SubscriptionReading] | None, list[LentReading]]:
        at = key.block.number
        offering, subscription = await asyncio.gather(
            self._offerings.at((key.block, cluster_id)),
            self._offerings.reader.subscription(cluster_id, key.owner, at),
        )
        if offering is None:
            return None, []
        facilities = await Vehicle(self._client, offering.totals.vehicle).facilities(block=at)
        lent = await asyncio.gather(
            *(self._read_lent(Facility(self._client, one), cluster_id, key) for one in facilities)
        )
        return (
            None if subscription is None else (offering, subscription),
            [one for one in lent if one is not None],
        )

    async def _read_lent(
        self, facility: Facility, cluster_id: ClusterId, key: _AccountAt
    ) -> LentReading | None:
        at, owner = key.block.number, key.owner
        vault_shares, claimable, claimed = await asyncio.gather(
            facility.balance_of(owner, block=at),
            facility.claimable_usd6(owner, block=at),
            facility.claimed_usd6(owner, block=at),
        )
        if not (vault_shares or claimable or claimed):
            return None
        name, owed = await asyncio.gather(
            facility.name(block=at), facility.owed_usd6(vault_shares, block=at)
        )
        return LentReading(cluster_id, facility.address, name, owed, claimable, claimed)


@dataclass(frozen=True)
class LentRow:
    """What an account lent to a cluster."""

    cluster: ClusterPage
    reading: LentReading


@dataclass(frozen=True)
class Investments:
    """What an account subscribed and lent."""

    subscriptions: tuple[SubscriptionRow, ...]
    loans: tuple[LentRow, ...]

    def __bool__(self) -> bool:
        return bool(self.subscriptions or self.loans)


async def account_investments(
    finance: InvestmentCache, reading: BlockReader, owner: Address
) -> Investments:
    """What an account subscribed and lent. Raises Busy."""
    found, now = await finance.account(reading, owner), reading.block.time
    subscriptions = [
        SubscriptionRow(
            OfferingPage(offering, await cluster_page(reading, one.cluster_id), now), one
        )
        for offering, one in found.subscriptions
    ]
    loans = [LentRow(await cluster_page(reading, one.cluster_id), one) for one in found.loans]
    return Investments(tuple(subscriptions), tuple(loans))


async def investments_in_time(
    finance: InvestmentCache, reading: BlockReader, owner: Address
) -> Investments | None:
    """None if they cannot be read in time: holders see their income all the same."""
    try:
        async with asyncio.timeout(_PATIENCE_SECONDS):
            return await account_investments(finance, reading, owner)
    except (TimeoutError, Unavailable, ChainError) as error:
        _log.warning("investments not shown", reason=reason_of(error))
        return None
