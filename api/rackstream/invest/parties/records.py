"""Adds up what an operator's clusters did while it was in the role."""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, fields
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain import roles
from rackstream.chain.contracts import ZERO_ADDRESS, DecodedEvent
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.views import Block
from rackstream.domain.revenue.ledger.thresholds import WINDOW_HOURS
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.notices.reader import NoticeReader
from rackstream.own.clusters.reader.blocks import BlockReader

_PARALLEL: Final = 4


@dataclass(frozen=True, kw_only=True)
class Record:
    """An operator's figures. `hours` has one for each cluster's measured hour."""

    clusters: int
    hours: int
    contracted_gpu_seconds: int
    available_gpu_seconds: int
    busy_gpu_seconds: int
    holders_usd6: int
    customers_usd6: int
    related_usd6: int
    reported_usd6: int
    defaults: int
    dismissals: int

    @property
    def months(self) -> int:
        return self.hours // WINDOW_HOURS

    @classmethod
    def sum_of(cls, records: Sequence[Record]) -> Record:
        names = [field.name for field in fields(cls)]
        return cls(**{name: sum(getattr(record, name) for record in records) for name in names})


@dataclass(frozen=True)
class _Term:
    """A time in the role, including its first and last block and hour."""

    blocks: range
    epochs: range
    has_ended: bool


class RecordReader:
    """Reads operators' records. Its methods raise Unavailable or ChainError."""

    def __init__(self, shared: NoticeReader) -> None:
        self._shared = shared

    async def read(self, reading: BlockReader, operator: Address) -> Record:
        changes: defaultdict[ClusterId, list[DecodedEvent]] = defaultdict(list)
        for event in await self._shared.roles.changes(reading.block):
            office, cluster_id = divmod(event.fields["roleId"], 2**32)
            is_registered = 0 < cluster_id <= reading.cluster_count
            if office == roles.OPERATOR and is_registered and event.fields["account"] == operator:
                changes[cluster_id].append(event)

        async def in_cluster(cluster_id: ClusterId) -> Record:
            times = self._shared.loans.distributions(cluster_id)
            terms = await _terms(changes[cluster_id], times, reading.block)
            return await self._in_cluster(reading, cluster_id, terms)

        return Record.sum_of(await map_concurrently(in_cluster, changes, _PARALLEL))

    async def _in_cluster(
        self, reading: BlockReader, cluster_id: ClusterId, terms: Sequence[_Term]
    ) -> Record:
        block = reading.block
        lifetime, distributed, cluster = await asyncio.gather(
            self._shared.payers.lifetime(block, cluster_id),
            self._shared.loans.distributions(cluster_id).until(block.number),
            reading.cluster(cluster_id),
        )
        hours = [hour for epoch, hour in lifetime.measured.items() if _has_epoch(terms, epoch)]
        paid = [payment for payment in lifetime.payments if _has_epoch(terms, payment.epoch)]
        unrelated = [payment for payment in lifetime.unrelated if _has_epoch(terms, payment.epoch)]
        reported_usd6 = _sum([payment for payment in unrelated if payment.source is Source.OUTSIDE])
        last_epoch = cluster.registered.last_epoch or epoch_at(block.time)
        # A term that ended after the cluster's last hour is not a dismissal.
        dismissed = [term for term in terms if term.has_ended and term.epochs[-1] <= last_epoch]
        payouts = _during(terms, distributed)
        has_defaulted = await self._has_defaulted(reading, cluster_id, terms)
        return Record(
            clusters=1,
            hours=len(hours),
            contracted_gpu_seconds=sum(hour.contracted_gpu_seconds for hour in hours),
            available_gpu_seconds=sum(hour.available_gpu_seconds for hour in hours),
            busy_gpu_seconds=sum(hour.busy_gpu_seconds for hour in hours),
            holders_usd6=sum(event.fields["holdersUsd6"] for event in payouts),
            customers_usd6=_sum(unrelated) - reported_usd6,
            related_usd6=_sum(paid) - _sum(unrelated),
            reported_usd6=reported_usd6,
            defaults=has_defaulted,
            dismissals=len(dismissed),
        )

    async def _has_defaulted(
        self, reading: BlockReader, cluster_id: ClusterId, terms: Sequence[_Term]
    ) -> bool:
        """A default has no event. It shows while it lasts, and by the auction that it forces."""
        shared = self._shared
        block = reading.block
        loans = await shared.loans.loans(reading, cluster_id)
        if loans is None:
            return False
        is_in_office = any(not term.has_ended for term in terms)
        if is_in_office and any(loan.is_in_default for loan in loans.loans):
            return True
        sale = await shared.sale(block, cluster_id)
        if sale is None or not sale.number:
            return False
        opened = await shared.auctions.openings(sale.auction, block)
        return any(event.fields["facility"] != ZERO_ADDRESS for event in _during(terms, opened))


async def _terms(changes: Sequence[DecodedEvent], times: FollowedEvents, now: Block) -> list[_Term]:
    """Pair the grants and revocations of one account's role."""

    async def term(grant: DecodedEvent, end: DecodedEvent | None) -> _Term:
        last_block = end.log.block_number if end else now.number
        ends_at = await times.time_of(end) if end else now.time
        starts_at = await times.time_of(grant)
        return _Term(
            blocks=range(grant.log.block_number, last_block + 1),
            epochs=range(epoch_at(starts_at), epoch_at(ends_at) + 1),
            has_ended=end is not None,
        )

    terms = []
    grant: DecodedEvent | None = None
    for event in changes:
        if event.name == "RoleGranted":
            grant = grant or event
        elif grant:
            terms.append(await term(grant, event))
            grant = None
    if grant:
        terms.append(await term(grant, None))
    return terms


def _has_epoch(terms: Sequence[_Term], epoch: int) -> bool:
    return any(epoch in term.epochs for term in terms)


def _has_block(terms: Sequence[_Term], block: int) -> bool:
    return any(block in term.blocks for term in terms)


def _during(terms: Sequence[_Term], events: Sequence[DecodedEvent]) -> list[DecodedEvent]:
    return [event for event in events if _has_block(terms, event.log.block_number)]


def _sum(payments: Sequence[Payment]) -> int:
    return sum(payment.amount_usd6 for payment in payments)
