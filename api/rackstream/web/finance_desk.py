"""Offerings, loans and consents for the pages and the API: each is read once for a block."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, TypeVar

import structlog

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.finance_contracts import Facility, Vehicle
from rackstream.chain.views import Block
from rackstream.concurrency import map_concurrently
from rackstream.errors import ChainError
from rackstream.financing.loan_reader import LoanReader, LoansReading
from rackstream.financing.offering_reader import (
    OfferingReader,
    OfferingReading,
    SubscriptionReading,
)
from rackstream.financing.pending_calls import PendingCall, PendingCallReader
from rackstream.types import Address, ClusterId
from rackstream.web.readings import BlockReader
from rackstream.web.shared import SharedByKey, Turns

_log = structlog.get_logger("rackstream.web")

_Read = TypeVar("_Read")

_KEPT: Final = 1_000
_PARALLEL_CLUSTERS: Final = 32
_ACCOUNTS_AT_A_TIME: Final = 4
_ACCOUNTS_WAITING: Final = 64


@dataclass(frozen=True, slots=True)
class LentReading:
    """An account's part of a loan. `owed_usd6` is its part of the debt, `claimable_usd6` was repaid
    and waits to be claimed.
    """

    cluster_id: ClusterId
    loan: Address
    name: str
    owed_usd6: int
    claimable_usd6: int
    claimed_usd6: int


@dataclass(frozen=True, slots=True)
class AccountFinancing:
    """What an account subscribed and lent, by cluster."""

    subscriptions: tuple[tuple[OfferingReading, SubscriptionReading], ...] = ()
    loans: tuple[LentReading, ...] = ()


class _ClusterAt(NamedTuple):
    block: Block
    cluster_id: ClusterId


class _AccountAt(NamedTuple):
    block: Block
    owner: Address


class FinanceDesk:
    """Reads at a visitor's block. A deployment without an Offering simply has no offerings.

    All methods raise the errors of `ChainClient.request`.
    """

    def __init__(self, client: ChainClient, deployment: Deployment) -> None:
        self._client = client
        self._offerings = OfferingReader(client, deployment)
        self._loans = LoanReader(client, deployment)
        self._calls = PendingCallReader(deployment)
        self._turns = Turns(_ACCOUNTS_AT_A_TIME, _ACCOUNTS_WAITING)
        self._read_offerings = SharedByKey(self._read_offering, _KEPT)
        self._read_loans = SharedByKey(self._read_cluster_loans, _KEPT)
        self._read_calls = SharedByKey(self._read_pending, _KEPT)
        self._lock_ups = SharedByKey(self._read_lock_up, _KEPT)
        self._accounts = SharedByKey(self._read_account, _KEPT)

    async def offered(self, reading: BlockReader) -> list[ClusterId]:
        """The clusters that ever had an offering, by id."""
        return await self._offerings.offered(reading.block.number)

    async def offering(self, reading: BlockReader, cluster_id: int) -> OfferingReading | None:
        """A cluster's offering; None if it has none. Raises UnknownCluster."""
        return await self._read_offerings.get(_ClusterAt(reading.block, reading.known(cluster_id)))

    async def offerings(
        self, reading: BlockReader, clusters: Sequence[ClusterId]
    ) -> list[OfferingReading]:
        """The offerings of these clusters."""
        found = await map_concurrently(
            lambda one: self.offering(reading, one), clusters, _PARALLEL_CLUSTERS
        )
        return [one for one in found if one is not None]

    async def lock_up(self, reading: BlockReader, cluster_id: int) -> list[str]:
        """The lock-ups of an offered cluster's shares, one a line. Raises UnknownCluster."""
        return await self._lock_ups.get(_ClusterAt(reading.block, reading.known(cluster_id)))

    async def loans(self, reading: BlockReader, cluster_id: int) -> LoansReading | None:
        """A cluster's loans; None if it has no Vehicle. Raises UnknownCluster."""
        return await self._read_loans.get(_ClusterAt(reading.block, reading.known(cluster_id)))

    async def pending_calls(self, reading: BlockReader, cluster_id: int) -> list[PendingCall]:
        """What waits for consents or the end of its notice. Raises UnknownCluster."""
        return await self._read_calls.get(_ClusterAt(reading.block, reading.known(cluster_id)))

    async def account(self, reading: BlockReader, owner: Address) -> AccountFinancing:
        """What an account subscribed and lent. Raises Busy if too many others are being read."""
        return await self._accounts.get(_AccountAt(reading.block, owner))

    async def _read_offering(self, key: _ClusterAt) -> OfferingReading | None:
        # One broken Vehicle must not take the list of offerings with it.
        return await _readable(self._offerings.read(key.cluster_id, key.block.number), key)

    async def _read_lock_up(self, key: _ClusterAt) -> list[str]:
        return await self._offerings.lock_up(key.cluster_id, key.block)

    async def _read_cluster_loans(self, key: _ClusterAt) -> LoansReading | None:
        return await _readable(self._loans.read(key.cluster_id, key.block), key)

    async def _read_pending(self, key: _ClusterAt) -> list[PendingCall]:
        vehicle = await self._loans.vehicle_of(key.cluster_id, key.block.number)
        if vehicle is None:
            return []
        return await _readable(self._calls.read(vehicle, key.block.number), key) or []

    async def _read_account(self, key: _AccountAt) -> AccountFinancing:
        clusters = await self._offerings.offered(key.block.number)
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
            self._read_offerings.get(_ClusterAt(key.block, cluster_id)),
            self._offerings.subscription(cluster_id, key.owner, at),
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


async def _readable(reading: Awaitable[_Read | None], key: _ClusterAt) -> _Read | None:
    """The reading; None if a contract of the cluster cannot be read."""
    try:
        return await reading
    except ChainError as error:
        _log.warning("financing left out", cluster=key.cluster_id, reason=error.message)
        return None
