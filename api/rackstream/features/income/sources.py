"""Reads who paid a cluster, how much its GPUs worked, and who holds its roles."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, TypeVar

from rackstream.audit.cross_checks import CrossChecks
from rackstream.audit.revenue_auditor import (
    RELATION_EVENTS,
    RevenueAuditor,
    measured_in,
    relations_of,
)
from rackstream.chain import roles
from rackstream.chain.contracts import Contract, DecodedEvent, RelatedParties, totals
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.revenue.income_check import HISTORY_DAYS, Day, income_days
from rackstream.domain.revenue.income_sources import (
    IncomeSources,
    income_sources,
    unrelated_payments,
)
from rackstream.domain.revenue.outside_income import unpack_line
from rackstream.domain.revenue.revenue_audit import Payment
from rackstream.domain.signing.eip712 import word
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.clusters.reader.registry import vehicle_at
from rackstream.kit.caches import cached, in_time
from rackstream.types import Address, ClusterId, Epoch

READINGS_KEPT: Final = 200

_ANCHOR_HOURS: Final = 48
"""The report before a period anchors the check for omitted ones. It is usually this recent."""

_Read = TypeVar("_Read")

OFFICES: Final = {
    roles.OPERATOR: "operator",
    roles.TRUSTEE: "trustee",
    roles.TRANSFER_AGENT: "transfer agent",
}


@dataclass(frozen=True, eq=False)
class Payers:
    """A cluster's income by payer, as of one block. `measured` has the final hourly metrics for
    `days`. `related` has the addresses of the cluster's officers and declared related parties.
    `unrelated` has the recent payments that count as income."""

    reading: BlockReader
    income: IncomeSources
    days: Sequence[Day]
    measured: Mapping[Epoch, ClusterFigures]
    offices: Mapping[str, list[Address]]
    related: frozenset[Address]
    unrelated: Sequence[Payment] = ()


@dataclass(frozen=True)
class Lifetime:
    """All of a cluster's final hours and payments. `unrelated` leaves out related parties."""

    measured: Mapping[Epoch, ClusterFigures]
    payments: Sequence[Payment]
    unrelated: Sequence[Payment]


class PayerReader:
    """Reads the payments that clusters have received, and caches them for `max_age_seconds`. With
    `finds_payers`, it also identifies who paid for inference, which costs more node requests."""

    def __init__(
        self, platform: Platform, max_age_seconds: float = 0, *, finds_payers: bool = True
    ) -> None:
        self._platform = platform
        self._finds_payers = finds_payers
        self._max_age_seconds = max_age_seconds
        self._recent: dict[int, tuple[float, BlockReader]] = {}
        self._history: dict[ClusterId, ClusterHistory] = {}

    async def read(self, reading: BlockReader, cluster_id: int) -> Payers:
        """Read a cluster's payers. Raises UnknownCluster, Unavailable or ChainError."""
        known = reading.known(cluster_id)
        now = time.monotonic()
        self._recent = {key: kept for key, kept in self._recent.items() if kept[0] > now}
        _, recent = self._recent.setdefault(known, (now + self._max_age_seconds, reading))
        return await self._read(recent, known)

    async def find(self, reading: BlockReader, cluster_id: int) -> Payers | None:
        """Like `read`, but return None if reading is slow and `max_age_seconds` is set."""
        return await self.unless_slow("payers", self.read(reading, cluster_id))

    async def unless_slow(self, part: str, reading: Awaitable[_Read]) -> _Read | None:
        """Await a reading of past events. A server that caches gives up early, and returns None."""
        return await (in_time(part, reading) if self._max_age_seconds else reading)

    @cached(READINGS_KEPT)
    async def _read(self, reading: BlockReader, cluster_id: ClusterId) -> Payers:
        platform = self._platform
        block = reading.block
        at = block.number
        now = epoch_at(block.time)
        history = self._history_of(cluster_id)
        (measured, payments), declared, grants, (first, _), issuer = await asyncio.gather(
            history.until(block, RevenueAuditor(platform, cluster_id, self._finds_payers)),
            history.relations.until(at),
            history.grants.until(at),
            platform.registry.epoch_range(cluster_id, block=at),
            self.issuer(cluster_id, at),
        )
        offices = issuer | {office: [] for office in OFFICES.values()}
        for event in grants:
            holders = offices[OFFICES[event.fields["roleId"] >> 32]]
            holders[:] = [account for account in holders if account != event.fields["account"]]
            holders += [event.fields["account"]] if event.name == "RoleGranted" else []
        officers = _officers(grants, issuer)
        relations = relations_of(declared)
        first = Epoch(first or now)
        income = income_sources(first, now, measured, payments, relations, officers)
        hours = await CrossChecks(platform).metered(cluster_id, measured, at)
        unrelated = unrelated_payments(payments, relations, officers)
        days = income_days(first, now, hours, unrelated)
        related = frozenset(officers).union(relation.account for relation in relations)
        return Payers(
            reading=reading,
            income=income,
            days=days,
            measured=measured,
            offices=offices,
            related=related,
            unrelated=unrelated,
        )

    async def officers(self, cluster_id: ClusterId, at: int) -> set[Address]:
        """Read the accounts that have, or once had, a role in the cluster."""
        grants = await self._history_of(cluster_id).grants.until(at)
        return _officers(grants, await self.issuer(cluster_id, at))

    async def lifetime(self, block: Block, cluster_id: ClusterId) -> Lifetime:
        """Read all hours and payments of a cluster. Later calls read only the new blocks."""
        history = await self._whole_history_of(cluster_id)
        auditor = RevenueAuditor(self._platform, cluster_id, finds_payers=True)
        (measured, payments), declared, officers = await asyncio.gather(
            history.until(block, auditor),
            self._history_of(cluster_id).relations.until(block.number),
            self.officers(cluster_id, block.number),
        )
        unrelated = unrelated_payments(payments, relations_of(declared), officers)
        return Lifetime(measured, payments, unrelated)

    @cached()
    async def _whole_history_of(self, cluster_id: ClusterId) -> ClusterHistory:
        return ClusterHistory(self._platform, cluster_id, kept_days=None)

    def _history_of(self, cluster_id: ClusterId) -> ClusterHistory:
        if cluster_id not in self._history:
            self._history[cluster_id] = ClusterHistory(self._platform, cluster_id)
        return self._history[cluster_id]

    @cached()
    async def issuer(self, cluster_id: ClusterId, at: int) -> dict[str, list[Address]]:
        """Read the role of the cluster's issuer, or of its sponsor if it was offered."""
        issuer = await self._platform.registry.read("issuerOf", cluster_id, block=at)
        if vehicle := await self._vehicle_at(issuer):
            return {"sponsor": [await vehicle.read("sponsor", block=at)]}
        return {"issuer": [issuer]}

    @cached()
    async def _vehicle_at(self, issuer: Address) -> Contract | None:
        return await vehicle_at(self._platform, issuer)


def _officers(grants: Sequence[DecodedEvent], issuer: Mapping[str, list[Address]]) -> set[Address]:
    """Collect the cluster's officers. A former officer still counts."""
    return {event.fields["account"] for event in grants}.union(*issuer.values())


def _is_kept(payment: Payment, oldest: Epoch) -> bool:
    """An old statement's line can be for recent days, but an old release cannot."""
    return payment.epoch >= oldest or (payment.period is not None and payment.prepaid_in is None)


@dataclass(frozen=True)
class _Progress:
    """The income read up to a block. The last events link it to the contracts' totals."""

    measured: dict[Epoch, ClusterFigures] = field(default_factory=dict)
    payments: list[Payment] = field(default_factory=list)
    last_hour: DecodedEvent | None = None
    last_income: DecodedEvent | None = None


class ClusterHistory:
    """A cache of one cluster's payments, measured hours, roles and related parties. Hours and
    payments are dropped after `kept_days`, unless that is None."""

    def __init__(
        self, platform: Platform, cluster_id: ClusterId, kept_days: int | None = HISTORY_DAYS
    ) -> None:
        self._kept_days = kept_days
        self._client = platform.client
        related = platform.get(RelatedParties)
        start = platform.block_of("RelatedParties")
        self.relations = FollowedEvents(related, RELATION_EVENTS, start, [word(cluster_id)])
        self.grants = FollowedEvents(
            platform.authority,
            ["RoleGranted", "RoleRevoked"],
            platform.block_of("Authority"),
            [word(roles.over(office, cluster_id)) for office in OFFICES],
        )
        self._last: Block | None = None
        self._hours = totals.final_hours(platform, cluster_id)
        self._income = totals.income(platform, cluster_id)
        self._progress = _Progress()
        self._turn = asyncio.Lock()

    async def until(
        self, block: Block, auditor: RevenueAuditor
    ) -> tuple[dict[Epoch, ClusterFigures], list[Payment]]:
        to = block.number
        today = epoch_at(block.time) // 24
        first_day = 0 if self._kept_days is None else max(today - self._kept_days, 0)
        oldest = Epoch(24 * first_day)
        async with self._turn:
            if self._last and await self._client.continues(self._last, block):
                known = self._progress
                since = income_since = self._last.number + 1
                if since > to:
                    return known.measured, known.payments
            else:
                since = await auditor.first_block(oldest, block)
                earlier = auditor.hours_newest_first(
                    Epoch(max(oldest - _ANCHOR_HOURS, 0)), block, since - 1
                )
                known = _Progress(last_hour=await anext(earlier, None))
                # A statement's line can be for days long after its payment.
                income_since = 0
            final, income = await asyncio.gather(
                self._hours.events(to, since=since, after=known.last_hour),
                self._income.events(to, since=income_since, after=known.last_income),
            )
            relevant = [
                event
                for event in income
                if event.log.block_number >= since or unpack_line(event.fields["ref"])
            ]
            payments = known.payments + await auditor.paid(relevant, since, to)
            measured = known.measured | measured_in(final)
            self._progress = _Progress(
                measured={epoch: hour for epoch, hour in measured.items() if epoch >= oldest},
                payments=[paid for paid in payments if _is_kept(paid, oldest)],
                last_hour=final[-1] if final else known.last_hour,
                last_income=income[-1] if income else known.last_income,
            )
            self._last = block
            return self._progress.measured, self._progress.payments
