"""Reads who paid a cluster, how much its GPUs worked, and who holds its roles."""

import asyncio
import time
from collections.abc import Awaitable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Final

from rackstream.chain import roles
from rackstream.chain.contracts import Contract, DecodedEvent, RelatedParties, totals
from rackstream.chain.contracts.prepayments import Prepayments, read_prepaid
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.leases.book import LeaseReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.revenue.income_check import HISTORY_DAYS, Day, checked_days, income_days
from rackstream.domain.revenue.ledger.accruals import Accruals
from rackstream.domain.revenue.ledger.income_sources import (
    IncomeSources,
    income_sources,
    unrelated_payments,
)
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.thresholds import MEMORY_DAYS
from rackstream.domain.revenue.ledger.unsettled_rent import unsettled_rent
from rackstream.domain.revenue.outside_income import unpack_line
from rackstream.domain.revenue.prepayments import Prepaid, Prepayment
from rackstream.domain.revenue.revenue_audit import Payment, Relation
from rackstream.domain.signing.eip712 import word
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import DAY_HOURS, Address, ClusterId, Epoch
from rackstream.kit.caches import cached, in_time
from rackstream.oracle.audit.cross_checks import CrossChecks
from rackstream.oracle.audit.revenue_auditor import (
    RELATION_EVENTS,
    RevenueAuditor,
    measured_in,
    relations_of,
)
from rackstream.own.clusters.gpu_models import usual_rent_usd6
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.own.clusters.reader.registry import vehicle_at

READINGS_KEPT: Final = 200

_MAX_AGE_BLOCKS: Final = 16
"""How far a cached reading may lag. It is read further, and nodes soon forget a block's state."""

_ANCHOR_HOURS: Final = 48
"""The report before a period anchors the check for omitted ones. It is usually this recent."""

_KEPT_DAYS: Final = (HISTORY_DAYS, MEMORY_DAYS // 2, MEMORY_DAYS)
"""The lengths of history to choose from. Only a cluster that is paid slowly needs a long one."""


OFFICES: Final = {
    roles.OPERATOR: "operator",
    roles.TRUSTEE: "trustee",
    roles.TRANSFER_AGENT: "transfer agent",
}


@dataclass(frozen=True, eq=False)
class Payers:
    """A cluster's income by payer, and its ledger, as of one block. `related` has the addresses of
    the cluster's officers and declared related parties. `prepayments` leaves theirs out."""

    reading: BlockReader
    income: IncomeSources
    days: Sequence[Day]
    ledger: Ledger
    offices: Mapping[str, list[Address]]
    related: frozenset[Address]
    prepayments: Sequence[Prepayment]

    @property
    def measured(self) -> Mapping[Epoch, ClusterFigures]:
        return self.ledger.measured

    @cached_property
    def accruals(self) -> Accruals:
        return Accruals(self.ledger)


@dataclass(frozen=True)
class Lifetime:
    """All of a cluster's final hours and payments. `unrelated` leaves out related parties.
    `credits` are the officers' payments that book or deduct a credit."""

    measured: Mapping[Epoch, ClusterFigures]
    payments: Sequence[Payment]
    unrelated: Sequence[Payment]
    credits: Sequence[Payment]


@dataclass(frozen=True)
class _Parties:
    offices: Mapping[str, list[Address]]
    officers: set[Address]
    relations: Sequence[Relation]

    def unrelated(self, payments: Sequence[Payment]) -> list[Payment]:
        return unrelated_payments(payments, self.relations, self.officers)

    def rent(self, payments: Sequence[Payment], prepaid: Prepaid) -> list[Payment]:
        """List the unrelated payments. Prepayments replace their releases, which can come at any
        time. An officer's prepayment is never firm, because it may be the officer's own money."""
        rent = [paid for paid in payments if paid.prepaid_in is None]
        for prepayment in prepaid.prepayments:
            is_firm = prepayment.is_firm(is_offered="sponsor" in self.offices)
            is_firm = is_firm and not (prepayment.payer in self.officers or prepayment.is_kept_back)
            rent.append(replace(prepayment.as_payment(prepaid.now), is_firm=is_firm))
        return self.unrelated(rent)


class PayerReader:
    """Reads the payments that clusters have received. It caches them for `max_age_seconds`, a
    few blocks, or until the cluster's `progress` changes, whichever ends first. With
    `finds_payers`, it also identifies who paid for inference, which costs more node requests."""

    def __init__(
        self, platform: Platform, max_age_seconds: float = 0, *, finds_payers: bool = True
    ) -> None:
        self._platform = platform
        self.leases = LeaseReader(platform)
        self.finds_payers = finds_payers
        self._max_age_seconds = max_age_seconds
        self._recent: dict[tuple[int, tuple[int, ...]], tuple[float, BlockReader]] = {}
        self._history: dict[tuple[ClusterId, int | None], ClusterHistory] = {}

    async def read(self, reading: BlockReader, cluster_id: int) -> Payers:
        """Read a cluster's payers. Raises UnknownCluster, Unavailable or ChainError."""
        known = reading.known(cluster_id)
        state = known, (await reading.cluster(known)).progress
        now = time.monotonic()
        self._recent = {
            key: (expires_at, kept)
            for key, (expires_at, kept) in self._recent.items()
            if now < expires_at and reading.block.number - kept.block.number <= _MAX_AGE_BLOCKS
        }
        _, recent = self._recent.setdefault(state, (now + self._max_age_seconds, reading))
        return await self._read(recent, known)

    async def find(self, reading: BlockReader, cluster_id: int) -> Payers | None:
        """Like `read`, but return None if reading is slow and `max_age_seconds` is set."""
        return await self.unless_slow("payers", self.read(reading, cluster_id))

    async def unless_slow[Read](self, part: str, reading: Awaitable[Read]) -> Read | None:
        """Await a reading of past events. A server that caches gives up early, and returns None."""
        return await (in_time(part, reading) if self._max_age_seconds else reading)

    @cached(READINGS_KEPT)
    async def _read(self, reading: BlockReader, cluster_id: ClusterId) -> Payers:
        for days in _KEPT_DAYS:
            payers = await self._read_days(reading, cluster_id, days)
            if _days_needed(payers.ledger) <= days:
                break
        return payers

    async def _read_days(self, reading: BlockReader, cluster_id: ClusterId, days: int) -> Payers:
        platform = self._platform
        block = reading.block
        auditor = RevenueAuditor(platform, cluster_id, self.finds_payers)
        (measured, payments), parties, cluster, prepaid, book = await asyncio.gather(
            self._history_of(cluster_id, days).until(block, auditor),
            self._parties(cluster_id, block.number),
            reading.cluster(cluster_id),
            read_prepaid(platform, cluster_id, block),
            self.leases.book(block.number),
        )
        leases = book.leases_in(cluster_id)
        earned = [*payments, *unsettled_rent(leases, measured, epoch_at(block.time))]
        ledger = _ledger(cluster, block, measured, parties.rent(earned, prepaid))
        hours = await CrossChecks(platform).metered(cluster_id, measured)
        related = (relation.account for relation in parties.relations)
        return Payers(
            reading=reading,
            income=income_sources(ledger, payments, parties.relations, parties.officers),
            days=income_days(ledger, hours, parties.unrelated(earned)),
            ledger=ledger,
            offices=parties.offices,
            related=frozenset(parties.officers).union(related),
            prepayments=[
                prepayment
                for prepayment in prepaid.open
                if not prepayment.is_kept_back
                if parties.unrelated([prepayment.as_payment(prepaid.now)])
            ],
        )

    async def lifetime_ledger(self, reading: BlockReader, cluster_id: ClusterId) -> Ledger:
        block = reading.block
        lifetime, parties, cluster, prepaid, book = await asyncio.gather(
            self.lifetime(block, cluster_id),
            self._parties(cluster_id, block.number),
            reading.cluster(cluster_id),
            read_prepaid(self._platform, cluster_id, block),
            self.leases.book(block.number),
        )
        leases = book.leases_in(cluster_id)
        unsettled = unsettled_rent(leases, lifetime.measured, epoch_at(block.time))
        earned = [*lifetime.payments, *unsettled]
        return _ledger(cluster, block, lifetime.measured, parties.rent(earned, prepaid))

    async def _parties(self, cluster_id: ClusterId, at: int) -> _Parties:
        history = self._history_of(cluster_id)
        declared, grants, issuer = await asyncio.gather(
            history.relations.until(at), history.grants.until(at), self.issuer(cluster_id, at)
        )
        offices: dict[str, list[Address]] = issuer | {office: [] for office in OFFICES.values()}
        for event in grants:
            holders = offices[OFFICES[event.fields["roleId"] >> 32]]
            holders[:] = [account for account in holders if account != event.fields["account"]]
            holders += [event.fields["account"]] if event.name == "RoleGranted" else []
        return _Parties(offices, _officers(grants, issuer), relations_of(declared))

    async def officers(self, cluster_id: ClusterId, at: int) -> set[Address]:
        """Read the accounts that have, or once had, a role in the cluster."""
        grants = await self._history_of(cluster_id).grants.until(at)
        return _officers(grants, await self.issuer(cluster_id, at))

    async def lifetime(self, block: Block, cluster_id: ClusterId) -> Lifetime:
        """Read all hours and payments of a cluster. Later calls read only the new blocks."""
        auditor = RevenueAuditor(self._platform, cluster_id, finds_payers=True)
        (measured, payments), parties = await asyncio.gather(
            self._history_of(cluster_id, None).until(block, auditor),
            self._parties(cluster_id, block.number),
        )
        credits = [paid for paid in payments if paid.credit_usd6 and paid.payer in parties.officers]
        return Lifetime(measured, payments, parties.unrelated(payments), credits)

    def _history_of(self, cluster_id: ClusterId, days: int | None = HISTORY_DAYS) -> ClusterHistory:
        if (cluster_id, days) not in self._history:
            self._history[cluster_id, days] = ClusterHistory(self._platform, cluster_id, days)
        return self._history[cluster_id, days]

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


def _ledger(
    cluster: ClusterReading,
    block: Block,
    measured: Mapping[Epoch, ClusterFigures],
    payments: Sequence[Payment],
) -> Ledger:
    now = epoch_at(block.time)
    spec = cluster.spec
    rent_usd6 = usual_rent_usd6(spec.gpu_model, spec.price_paid_usd6 // spec.gpu_count)
    return Ledger(
        life=range(cluster.registered.first_epoch or now, now),
        measured=measured,
        payments=payments,
        usual_usd6=spec.gpu_count * rent_usd6,
    )


def _days_needed(ledger: Ledger) -> int:
    """Return how many days of hourly reports the estimate, the check and the status need."""
    oldest_day = min(ledger.reports_needed_from // DAY_HOURS, checked_days(ledger).start)
    return ledger.life.stop // DAY_HOURS - oldest_day


def _is_kept(payment: Payment, oldest: Epoch, oldest_direct: Epoch) -> bool:
    """Direct payments are kept for longer, as they show the customers' rhythm."""
    if payment.is_automatic or payment.prepaid_in is not None:
        return payment.epoch >= oldest
    return max(payment.epoch, payment.days.stop * DAY_HOURS) > oldest_direct


@dataclass(frozen=True)
class _Progress:
    """The income read up to a block. The last events link it to the contracts' totals."""

    measured: dict[Epoch, ClusterFigures] = field(default_factory=dict)
    payments: list[Payment] = field(default_factory=list)
    last_hour: DecodedEvent | None = None
    last_income: DecodedEvent | None = None


class ClusterHistory:
    """A cache of one cluster's payments, measured hours, roles and related parties. Hours and
    most payments are dropped after `kept_days`, unless that is None."""

    def __init__(self, platform: Platform, cluster_id: ClusterId, kept_days: int | None) -> None:
        self._kept_days = kept_days
        self._client = platform.client
        self._prepayments = platform.find(Prepayments)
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
        oldest_direct = Epoch(max(min(oldest, DAY_HOURS * (today - MEMORY_DAYS)), 0))
        async with self._turn:
            if self._last and await self._client.continues(self._last, block):
                known = self._progress
                since = direct_since = income_since = self._last.number + 1
                if since > to:
                    return known.measured, known.payments
            else:
                since = await auditor.first_block(oldest, block)
                earlier = auditor.hours_newest_first(
                    Epoch(max(oldest - _ANCHOR_HOURS, 0)), block, since - 1
                )
                known = _Progress(last_hour=await anext(earlier, None))
                direct_since = await auditor.first_block(oldest_direct, block)
                # A statement's line can be for days long after its payment.
                income_since = 0
            final, income = await asyncio.gather(
                self._hours.events(to, since=since, after=known.last_hour),
                self._income.events(to, since=income_since, after=known.last_income),
            )
            relevant = [
                event
                for event in income
                if event.log.block_number >= (since if self._is_release(event) else direct_since)
                or unpack_line(event.fields["ref"])
            ]
            payments = known.payments + await auditor.paid(relevant, since, to)
            measured = known.measured | measured_in(final)
            self._progress = _Progress(
                measured={epoch: hour for epoch, hour in measured.items() if epoch >= oldest},
                payments=[paid for paid in payments if _is_kept(paid, oldest, oldest_direct)],
                last_hour=final[-1] if final else known.last_hour,
                last_income=income[-1] if income else known.last_income,
            )
            self._last = block
            return self._progress.measured, self._progress.payments

    def _is_release(self, income: DecodedEvent) -> bool:
        return self._prepayments is not None and income.fields["payer"] == self._prepayments.address
